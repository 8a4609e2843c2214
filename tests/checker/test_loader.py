"""Loading models from real project layouts, and parsing their parameters."""

import os
import py_compile
import sys
from importlib import import_module
from pathlib import Path

import pytest

from roamcheck import ALL, ModelError, UsageError, check, load
from roamcheck.checker.core.loading.factories import ParamText, convert
from support.tables import sample

MODEL = """
from dataclasses import dataclass
from roamcheck import Network, Inject
{top}

@dataclass(frozen=True)
class Counter:
    count: int = 0

    def receive(self, sender, message):
        {inner}
        return Counter(limits.STEP)

def small(node):
    return node.count < 5

def build(messages{default}):
    return Network(dict(node=Counter()), moves=[Inject("node", 0)] * messages, always=[small])
"""


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def write(path, text=""):
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    Path(path).write_text(text)


def model(top="import limits", inner="", default="=1"):
    return MODEL.format(top=top, inner=inner, default=default)


@pytest.mark.parametrize("has_init", [True, False])
@pytest.mark.parametrize("target", ["proto/core/net.py", "proto.core.net", "proto.core.net:build"])
@pytest.mark.parametrize(
    "source",
    sample(
        [
            model("from .. import limits"),
            model("import proto.limits as limits"),
            model("", "from .. import limits"),
        ],
        rows=14,
    ),
    ids=["relative", "absolute", "lazy"],
)
def test_reloading_a_model_in_a_package_picks_up_edits_to_its_imports(source, target, has_init):
    for folder in ("proto", "proto/core") if has_init else ():
        write(f"{folder}/__init__.py")
    write("proto/core/net.py", source)
    write("proto/limits.py", "STEP = 1")
    path, before = sys.path[:], load(target)
    assert check(before).ok
    assert load(target).digest() == before.digest()
    write("proto/limits.py", "STEP = 7")
    assert check(target)["small"].trace.states[-1].nodes["node"].count == 7
    assert load(target).digest() != before.digest()
    assert (sys.path, "proto" in sys.modules) == (path, False)


@pytest.mark.parametrize(
    "source",
    [model(), model("", "import limits"), model("limits = __import__('limits')")],
    ids=["eager", "lazy", "dynamic"],
)
def test_two_models_each_import_their_own_helper_module_of_the_same_name(source, monkeypatch):
    for folder, step in (("good", 1), ("bad", 7)):
        write(f"{folder}/net.py", source)
        write(f"{folder}/limits.py", f"STEP = {step}")
    monkeypatch.syspath_prepend("good")
    callers = import_module("limits")
    try:
        good, bad = load("good/net.py"), load("bad/net.py")
        assert [check(system).ok for system in (good, bad, good)] == [True, False, True]
        assert good.digest() != bad.digest()
        assert sys.modules["limits"] is callers
    finally:
        del sys.modules["limits"]


@pytest.mark.parametrize(
    "source",
    [
        "from helpers import build\ndef two():\n    return build(2)",
        "import helpers\ndef two():\n    return helpers.build(2)",
        "import functools, helpers\ntwo = functools.partial(helpers.build, 2)",
        model(default="") + "def two():\n    return build(2)",
    ],
)
def test_loader_finds_a_model_factory_that_delegates_to_a_helper(source):
    write("limits.py", "STEP = 1")
    write("helpers.py", model(default=""))
    write("net.py", source)
    result = check("net.py")
    assert (result.system.name, result.stats.depth) == ("two", 2)


def test_model_file_named_like_a_stdlib_module_loads_without_shadowing_it():
    write("limits.py", "STEP = 1")
    write("queue.py", model())
    assert check("queue.py").ok
    assert hasattr(import_module("queue"), "SimpleQueue")


def factory(flag=True, count=1, name="x", limit: int | None = None): ...


@pytest.mark.parametrize(
    ("key", "text", "value"),
    [
        ("flag", "false", False),
        ("flag", "True", True),
        ("flag", "0", 0),
        ("count", "1.5", 1.5),
        ("count", "None", None),
        ("count", "ALL", ALL),
        ("name", "false", "false"),
        ("name", "(1, 2)", (1, 2)),
    ],
)
def test_set_flag_parses_literals_and_booleans(key, text, value):
    parsed = convert("factory", factory, key, ParamText(text))
    assert (parsed, type(parsed)) == (value, type(value))


@pytest.mark.parametrize(
    ("key", "text"), [("flag", "no"), ("flag", "'false'"), ("count", "true"), ("limit", "many")]
)
def test_set_flag_rejects_invalid_values_for_boolean_and_numeric_parameters(key, text):
    with pytest.raises(UsageError, match=f"parameter {key} must be"):
        convert("factory", factory, key, ParamText(text))


@pytest.mark.parametrize("file", ["model.py", "limits.py"])
@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-le", "cp1252"])
def test_a_source_in_another_encoding_is_named(file, encoding):
    write("limits.py", "STEP = 1")
    write("model.py", model())
    Path(file).write_text(Path(file).read_text() + "\nTOWN = 'Zürich'", encoding=encoding)
    with pytest.raises(ModelError, match=f"{file}: .*save it as UTF-8"):
        load("model.py")


@pytest.mark.parametrize("top", ["import limits", "from . import limits"])
@pytest.mark.parametrize("target", ["shop/MODEL.PY", "shop/MODEL.PY:build"])
def test_the_suffix_may_be_in_upper_case(top, target):
    write("shop/limits.py", "STEP = 7")
    write("shop/MODEL.PY", model(top))
    assert check(target)["small"].trace is not None


@pytest.mark.parametrize("may_write", [True, False])
def test_only_installed_modules_get_bytecode(may_write, monkeypatch):
    library = f"library_{may_write}"
    write(f"site-packages/{library}.py")
    write("limits.py", "STEP = 1")
    write("net.py", model(f"import limits, {library}"))
    monkeypatch.syspath_prepend(Path("site-packages").resolve())
    monkeypatch.setattr(sys, "dont_write_bytecode", not may_write)
    monkeypatch.setattr(sys, "pycache_prefix", None)
    finders = [*sys.meta_path]
    load("net.py")
    del sys.modules[library]
    cached = [file.name.partition(".")[0] for file in Path().rglob("*.pyc")]
    assert cached == [library] * may_write
    assert sys.meta_path == finders
    assert sys.dont_write_bytecode is not may_write


def edit_after_caching(path):
    """Cache a module with `STEP = 1`, and raise the step to 7 within the same second."""
    write(path, "STEP = 1")
    os.utime(path, (1e9 + 0.1,) * 2)
    py_compile.compile(path, invalidation_mode=py_compile.PycInvalidationMode.TIMESTAMP)
    write(path, "STEP = 7")
    os.utime(path, (1e9 + 0.9,) * 2)


BY_PATH = """
from importlib.util import module_from_spec, spec_from_file_location
limits = module_from_spec(spec_from_file_location("limits", "limits.py"))
limits.__loader__.exec_module(limits)
"""


@pytest.mark.parametrize("may_write", [True, False])
@pytest.mark.parametrize(
    ("helper", "source"),
    [
        pytest.param("limits.py", model(), id="helper"),
        pytest.param("limits/__init__.py", model(), id="package"),
        pytest.param("shop/limits.py", model("from shop import limits"), id="submodule"),
        pytest.param("limits.py", model("lazy import limits"), id="lazy"),
        pytest.param("limits.py", model("", "import limits"), id="late"),
        pytest.param("limits.py", model(BY_PATH), id="by-path"),
    ],
)
def test_stale_bytecode_is_not_run(helper, source, may_write, monkeypatch):
    monkeypatch.setattr(sys, "dont_write_bytecode", not may_write)
    edit_after_caching(helper)
    write("net.py", source)
    assert check("net.py")["small"].trace is not None


def test_a_helper_that_the_caller_got_from_stale_bytecode_is_imported_again(monkeypatch):
    edit_after_caching("limits.py")
    write("net.py", model())
    monkeypatch.syspath_prepend(Path.cwd())
    try:
        assert import_module("limits").STEP == 1
        assert check("net.py")["small"].trace is not None
    finally:
        del sys.modules["limits"]


def test_a_network_from_python_imports_late_from_source(monkeypatch):
    edit_after_caching("limits.py")
    write("net.py", model("", "import limits"))
    monkeypatch.syspath_prepend(Path.cwd())
    try:
        assert check(import_module("net").build())["small"].trace is not None
    finally:
        del sys.modules["net"], sys.modules["limits"]


def test_a_function_from_python_imports_from_source(monkeypatch):
    edit_after_caching("limits.py")
    late_import = "global limits; import limits; return Network"
    write("net.py", model("").replace("return Network", late_import))
    monkeypatch.syspath_prepend(Path.cwd())
    try:
        assert check(import_module("net").build)["small"].trace is not None
    finally:
        del sys.modules["net"], sys.modules["limits"]
