"""Values from import time that differ between real processes, but that nodes share in a check."""

import importlib
import sys
from textwrap import indent

import pytest

from roamcheck import check
from roamcheck.nodes.guards.purity import Guards
from support.commands import roamcheck
from support.tables import sample

HEADER = (
    "import dataclasses, datetime, enum, functools, itertools, logging, os, random, secrets,"
    " socket, time, types, uuid, zlib; from dataclasses import dataclass, field;"
    " from roamcheck import Inject, Network, Node, Program; NAMES = ['a', 'b', 'c']\n"
)
STYLES = {
    "class": """
class Reader(Node):
{members}
    def __init__(self, argument=None):
        self.argument = argument
        self.seen = None
    def receive(self, sender, message):
        self.seen = str({read})
""",
    "frozen": """
@dataclass(frozen=True)
class Reader:
    argument: object = None
    seen: object = None
{members}
    def receive(self, sender, message):
        return dataclasses.replace(self, seen=str({read}))
""",
    "program": """
class Reader(Program):
{members}
    def __init__(self, argument=None):
        self.argument = argument
        self.seen = None
    async def main(self):
        self.seen = str({read})
""",
}
MODEL = """
def fine(a):
    return a.seen != "never"
def model():
    return Network({{"a": Reader({argument})}}, moves={moves}, always=[fine], harmless={harmless})
"""
SETTINGS = """\
@dataclass(frozen=True)
class Settings:
    port: int = 1
    ident: str = {}
"""
FACTORY = SETTINGS.format("field(default_factory=lambda: uuid.uuid4().hex)") + "S = Settings()"
DEFAULT = SETTINGS.format("uuid.uuid4().hex")
PLAIN = """\
class Settings:
    def __init__(self):
        self.port = 1
        self.ident = os.getpid()
    def label(self):
        return f"n{self.ident}"
S = Settings()
"""
TABLE = "X = {'id': uuid.uuid4(), 'port': 1}"
RING = "X = list(set(NAMES))"

# The module's statements, what the node reads, and the line of the cause among those statements.
VARYING = [
    *(
        (f"X = {expression}", "X", 1)
        for expression in (
            *("uuid.uuid4().hex", "os.getpid()", "socket.gethostname()", "random.randint(1, 9)"),
            *("secrets.token_hex(4)", "os.urandom(4)", "int(time.time())", "id(NAMES)"),
            *("datetime.datetime.now()", "hash('a') % 3", "random.Random().random()"),
            *("random.Random(os.getpid()).random()", "random.SystemRandom().choice(NAMES)"),
            *("list(set(NAMES))", "next(iter(set(NAMES)))", "','.join({'a', 'b'})"),
            *("[n.upper() for n in set(NAMES)]", "[*{*NAMES}]", "set(NAMES).pop()"),
            *("tuple(frozenset(NAMES) - {'a'})", "sorted(NAMES, key=hash)", "str(set(NAMES))"),
            *("sorted(list(set(NAMES))[:2])", "list(dict.fromkeys(set(NAMES)))"),
            *("list({'a': 1, 'b': 2, 'c': 3}.keys() - {'a'})", "list(map(str.upper, set(NAMES)))"),
            *("os.environ.get('NO_SUCH_VARIABLE') or uuid.uuid4().hex", "f'n-{os.getpid()}'"),
            *("sorted(NAMES, key=lambda n: hash(n))", "random.Random(1).choice(list(set(NAMES)))"),
        )
    ),
    ("X = {n: i for i, n in enumerate(set(NAMES))}", "X['a']", 1),
    ("X = {n: hash(n) for n in NAMES}", "X['a']", 1),
    ("from uuid import uuid4 as new\nA = new()\nX = str(A)[:4]", "X", 2),
    ("X = []\nfor n in set(NAMES):\n    X.append(n)", "X", 2),
    ("X = {}\nfor n in set(NAMES):\n    X[n] = len(X)", "X['a']", 2),
    ("X = {}\ni = 0\nfor n in set(NAMES):\n    X[n] = i\n    i += 1", "X['a']", 3),
    ("for n in set(NAMES):\n    X = n", "X", 1),
    ("X, *_ = set(NAMES)", "X", 1),
    ("X = NAMES[:]\nrandom.shuffle(X)", "X[0]", 2),
    ("X = 1\nif os.getpid() % 2:\n    X = 2", "X", 2),
    ("def ring(names):\n    return list(set(names))\nX = ring(NAMES)", "X", 2),
    ("def setup():\n    global X\n    X = os.getpid()\nsetup()", "X", 3),
    ("def ident(x=uuid.uuid4()):\n    return x", "ident()", 1),
    ("def make():\n    x = os.getpid()\n    return lambda: x\nident = make()", "ident()", 2),
    ("X = os.getpid()\ndef ident():\n    return X", "ident()", 1),
    ("@functools.cache\ndef ident():\n    return uuid.uuid4()\nident()", "ident()", 3),
    ("class C:\n    ID = uuid.uuid4()", "C.ID", 2),
    ("X = types.SimpleNamespace(a=1, b=time.time())", "X.b", 1),
    ("G = {'g': {'a', 'b'}}\nX = {k: list(v) for k, v in G.items()}", "X['g']", 2),
    ("class E(enum.Enum):\n    A = 1\n    B = 2\nX = list({E.A, E.B})", "X", 4),
    (
        "class R:\n    def __init__(self):\n        self.all = []\n    def add(self, n):\n"
        "        self.all.append(n)\nX = R()\nfor n in set(NAMES):\n    X.add(n)",
        "X.all[0]",
        7,
    ),
    ("S = {'a', 'b'}\nX = S.pop()", "X", 2),
    ("S = set(NAMES)\nX = []\nwhile S:\n    X.append(S.pop())", "X[0]", 4),
    ("X = []\nX += set(NAMES)", "X[0]", 2),
    ("X = os.getpid()", "bool(X % 2)", 1),
    ("X = os.getpid()", "len([n for n in (1, 2) if n != X])", 1),
    (TABLE, "X['id']", 1),
    (FACTORY, "S.ident", 4),
    (DEFAULT, "Settings()", 4),
    (PLAIN, "S.ident", 4),
    (PLAIN, "S.label()", 4),
]
STABLE = [
    *(
        (f"X = {expression}", "X")
        for expression in (
            *("sorted(set(NAMES))", "len(set(NAMES))", "min(set(NAMES))", "'a' in set(NAMES)"),
            *("random.Random(1).random()", "uuid.uuid5(uuid.NAMESPACE_DNS, 'a')", "hash(7)"),
            *("list({3, 1, 2})", "list(set(range(4)) - {1})", "[str(i) for i in {1, 2}]"),
            *("list({len(n) for n in NAMES})", "sorted(n.upper() for n in set(NAMES))"),
            *("sorted(list(set(NAMES)))", "','.join(sorted({'a', 'b'}))", "list({'a'})"),
            *("list(dict.fromkeys(NAMES))", "sum(len(n) for n in set(NAMES))", "time.gmtime(0)"),
            *("sorted(set(NAMES), key=lambda n: zlib.crc32(n.encode()))", "hash((1, 2))"),
            "os.environ.get('PATH') or uuid.uuid4().hex",
        )
    ),
    ("X = uuid.uuid4()", "1"),
    (RING, "len(X), 'a' in X, sorted(X), max(X), any(n == 'a' for n in X)"),
    (RING + "\nX.sort()", "X"),
    (RING + "\nX = sorted(X)", "X"),
    ("X = {n: n.upper() for n in set(NAMES)}", "X['a'], X.get('b')"),
    ("X = {}\nfor n in set(NAMES):\n    X[n] = len(n)", "X['a']"),
    ("X = 0\nfor n in set(NAMES):\n    X += len(n)", "X"),
    ("X = ''\nfor n in set(NAMES):\n    X = max(X, n)", "X"),
    ("X = set()\nfor n in set(NAMES):\n    X.add(n)", "sorted(X)"),
    ("PORTS = [1, 2, 1]\nX = list(set(PORTS))", "X"),
    ("random.seed(1)\nX = random.random()", "X"),
    ("def unique(x):\n    return list(set(x))\nA = unique(NAMES)\nX = unique([1, 2])", "X"),
    ("A, X = os.getpid(), 1", "X"),
    ("X = 1\nif __name__ == '__main__':\n    X = os.getpid()", "X"),
    ("X = os.getpid()\nlog = logging.getLogger(f'n{X}')", "log.debug('%s', X)"),
    ("X = os.getpid()\ndef say(text): print(text)", "say(f'{X} is up')"),
    ("X = os.getpid()\ndef shadow(X):\n    return X", "shadow(1)"),
    ("class E(enum.IntEnum):\n    A = 1\n    B = 2\nX = list({E.A, E.B}), list(set(E))", "X"),
    ("S = set(NAMES)\nX = {}\nfor n in S:\n    X[n] = len(S)", "X['a']"),
    ("X = [uuid.uuid4() for _ in NAMES]", "len(X)"),
    (TABLE, "X['port']"),
    (FACTORY, "S.port"),
    (DEFAULT, "Settings(ident='a').ident"),
    (PLAIN, "S.port"),
]


@pytest.fixture
def write(tmp_path, monkeypatch):
    """Return a function that writes the module `shared_model`."""
    monkeypatch.syspath_prepend(tmp_path)

    def write(setup, read, style="class", members="", argument="", harmless=()):
        node = STYLES[style].format(read=read, members=indent(members, "    "))
        moves = "[]" if style == "program" else "[Inject('a', 'go')]"
        model = MODEL.format(argument=argument, moves=moves, harmless=[*harmless])
        (tmp_path / "shared_model.py").write_text(HEADER + setup + node + model)

    yield write
    for name in ("shared_model", "shared_config"):
        sys.modules.pop(name, None)


def warnings():
    """Check the model after an ordinary import, as under pytest."""
    result = check(importlib.import_module("shared_model").model())
    return [text for text in result.warnings if "share one import" in text]


def warnings_from_source():
    """Ask the guards alone, which is much faster than a check."""
    return [*Guards([importlib.import_module("shared_model").Reader], ()).runtime_warnings()]


@pytest.mark.parametrize(("setup", "read", "line"), VARYING)
def test_a_value_that_varies_is_named_with_its_line(write, setup, read, line):
    write(setup, read)
    [warning] = warnings_from_source()
    assert f" at shared_model.py:{line + 1}," in warning


@pytest.mark.parametrize(("setup", "read"), STABLE)
def test_a_value_that_all_processes_agree_on_gets_no_warning(write, setup, read):
    write(setup, read)
    assert warnings_from_source() == []


@pytest.mark.parametrize("style", STYLES)
def test_each_style_of_node_is_warned_of_a_class_attribute(write, style):
    write("", "self.ID", style, members="ID = uuid.uuid4().hex\nUNREAD = os.getpid()")
    [warning] = warnings()
    assert warning.startswith("Reader.ID depends on uuid.uuid4()")


@pytest.mark.parametrize(
    ("setup", "argument", "read", "count"),
    [
        (FACTORY, "S", "self.argument.ident", 1),
        (FACTORY, "S", "self.argument.port", 0),
        (DEFAULT, "Settings()", "self.argument.ident", 1),
        (DEFAULT, "Settings(ident='a')", "self.argument.ident", 0),
        ("X = os.getpid()", "X", "self.argument", 0),
    ],
)
def test_arguments_from_the_models_function(write, setup, argument, read, count):
    write(setup, read, argument=argument)
    assert len(warnings()) == count


@pytest.mark.parametrize(
    ("setup", "read"),
    [
        ("from shared_config import X", "X"),
        ("from shared_config import *", "X"),
        ("import shared_config as config", "config.X"),
        ("import shared_config\nY = shared_config.X + 1", "Y"),
    ],
)
def test_another_module_is_read_but_not_imported_again(write, tmp_path, capsys, setup, read):
    (tmp_path / "shared_config.py").write_text("import os\nX = os.getpid()\nprint('imported')")
    write(setup, read)
    [warning] = warnings()
    assert "os.getpid() at shared_config.py:2" in warning
    assert capsys.readouterr().out.count("imported") == 1


@pytest.mark.parametrize("style", sample(STYLES, rows=4, seed=1))
@pytest.mark.parametrize(
    ("setup", "read", "name"), [(RING, "X[0]", "X"), (FACTORY, "S.ident", "S.ident")]
)
def test_it_is_a_doubt_and_the_advice_works(write, tmp_path, style, setup, read, name):
    write(setup, read, style)
    doubted = roamcheck("check", "shared_model.py", cwd=tmp_path)
    assert doubted.returncode == 3
    assert f"harmless=[{name!r}]" in doubted.stdout + doubted.stderr
    write(setup, read, style, harmless=[name])
    assert roamcheck("check", "shared_model.py", cwd=tmp_path).returncode == 0


CATALOG = "class Catalog:\n    def info(self, x):\n        self.x = x\n"


@pytest.mark.parametrize(
    ("setup", "members", "owner", "count"),
    [
        (CATALOG, "def start(self): self.log = Catalog()", "self.log", 1),
        (CATALOG + "log = Catalog()", "", "log", 1),
        (CATALOG, "", "self.argument.log", 1),
        ("", "def start(self): self.log = types.SimpleNamespace()", "self.log", 1),
        (CATALOG, "def start(self): self.out = logging.getLogger('n')", "self.out", 0),
        (CATALOG, "out = logging.getLogger('n')", "self.out", 0),
        (
            CATALOG + "L = logging.getLogger()",
            "def start(self): self.o = L.getChild('n')",
            "self.o",
            0,
        ),
        ("def make(): return logging.root", "def start(self): self.out = make()", "self.out", 0),
        ("", "", "self.argument", 0),
    ],
)
def test_a_logger_is_known_by_its_object(write, setup, members, owner, count):
    write(f"X = os.getpid()\n{setup}", f"{owner}.info(X)", members=members)
    assert len(warnings_from_source()) == count


def test_a_logger_may_be_an_attribute_of_a_parameter(write):
    members = "def attach(self, surroundings): self.out = surroundings.out"
    write("X = os.getpid()", "self.out.info(X)", members=members)
    assert not warnings_from_source()
