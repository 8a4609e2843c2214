"""A model with `lazy import` gets the same answer as with ordinary imports."""

import sys

import pytest

from roamcheck import Harness, ModelError
from support.class_nodes import Program

HELPERS = {
    "aid.py": """\
{lazy}import random
{lazy}from time import time as now
{lazy}from uuid import uuid4
SEEN = []
LIMIT = 2
PEERS = {{"x", "y"}}
ID = uuid4()
class Vote: pass
def double(n): return 2 * n
def remember(m): SEEN.append(m)
def draw(): return random.random()
def stamp(): return now()
""",
    "kit/__init__.py": "",
    "kit/part.py": "SEEN = []\nLIMIT = 2\n",
    "plugin.py": "import registry\nregistry.KINDS.append('p')\nLIMIT = 2\n",
    "registry.py": "KINDS = []\n",
    "writer.py": "open(__file__ + '.log', 'w').close()\nLIMIT = 2\n",
}
STUB = "stubs = {'os.urandom': lambda node, n: bytes(n)}"
# Each row has the imports, the parts of the model, and a text from the expected answer.
MODELS = [
    ("import aid", {"receive": "assert aid.double(self.n) <= 4"}, "holds"),
    ("from aid import LIMIT, Vote", {"receive": "self.v = Vote(), LIMIT"}, "holds"),
    ("from aid import LIMIT", {"invariant": "node.n < LIMIT"}, "violated"),
    ("import kit.part", {"receive": "assert self.n <= kit.part.LIMIT"}, "holds"),
    ("import kit.part", {"receive": "kit.part.SEEN.append(m)"}, "outside the node"),
    ("import aid", {"receive": "aid.remember(m)"}, "outside the node"),
    ("from aid import SEEN", {"receive": "SEEN.append(m)"}, "outside the node"),
    ("import aid", {"receive": "self.x = aid.draw()"}, "partly-tried"),
    ("import aid", {"receive": "self.x = aid.stamp()"}, "time.time()"),
    ("from aid import PEERS", {"invariant": "node.n < 3 and [*PEERS] == sorted(PEERS)"}, "violat"),
    ("from aid import ID", {"receive": "self.x = ID"}, "import-time-value"),
    ("from os import environ", {"receive": "self.x = environ.get('X')"}, "process-state"),
    (
        "from os import urandom",
        {"receive": "assert urandom(1) == b'\\0'", "members": STUB},
        "holds",
    ),
    ("import plugin, registry", {"receive": "self.x = len(registry.KINDS), plugin.LIMIT"}, "holds"),
    ("import writer", {"receive": "self.x = writer.LIMIT"}, "holds"),
    (
        "from time import monotonic",
        {"receive": "self.x = monotonic() > 0", "options": "latency=1, time_limit=2"},
        "unknown",
    ),
]


@pytest.fixture(autouse=True)
def forgotten_helpers():
    yield
    forget_helpers()


def forget_helpers():
    for name in ("aid", "kit", "kit.part", "plugin", "registry", "writer"):
        sys.modules.pop(name, None)


def answer(folder, lazy, imports, parts):
    (folder / "kit").mkdir(parents=True)
    for name, text in HELPERS.items():
        (folder / name).write_text(text.format(lazy=lazy))
    forget_helpers()
    try:
        result = Program(module=f"{lazy}{imports}", **parts).check(folder)
    except ModelError as error:
        return str(error)
    verdicts = [str(each.verdict) for each in result.properties.values()]
    return f"{verdicts} {result.failure} {[each.code for each in result.warnings]}".lower()


@pytest.mark.parametrize(("imports", "parts", "expected"), MODELS)
def test_a_lazy_import_acts_like_an_ordinary_one(imports, parts, expected, tmp_path):
    lazy = answer(tmp_path / "lazy", "lazy ", imports, parts)
    assert expected in lazy
    assert lazy == answer(tmp_path / "eager", "", imports, parts)


def test_an_import_that_the_model_does_not_name_stays_lazy(tmp_path):
    assert "holds" in answer(tmp_path, "lazy ", "import writer", {})
    assert not (tmp_path / "writer.py.log").exists()


def test_a_missing_module_matters_only_once_it_is_used(tmp_path):
    model = Program(module="lazy import absent", receive="if self.n > 2: absent.f()")
    assert model.check(tmp_path).ok
    model = Program(module="lazy import absent", receive="absent.f()")
    with pytest.raises(ModelError, match="cannot import what it uses"):
        model.check(tmp_path)


def test_a_lazy_import_does_not_keep_a_stub(tmp_path, monkeypatch):
    model = Program(module="lazy from os import urandom", receive="urandom(1)", members=STUB)
    (tmp_path / "aid.py").write_text(model.source())
    monkeypatch.syspath_prepend(tmp_path)
    import aid

    Harness(aid.Subject(None), stubs=True).receive("a", "m")
    assert aid.urandom is aid.os.urandom
