"""Each program has its own globals, and a property sees the right ones."""

import gc
import os
import sys
import textwrap
from contextlib import nullcontext

import pytest

from roamcheck import ModelError, check
from roamcheck.programs.runtime.discarded import COPIES
from support.commands import roamcheck
from support.tables import sample

TEMPLATE = """\
import asyncio, collections, dataclasses, enum, functools, itertools, os, threading, weakref
from roamcheck import Network, Program
{module}
class Worker(Program):
    overlaps = 0
    result = None

    async def main(self):
{body}

{properties}

def network():
    return Network({{"a": Worker(), "b": Worker()}}, {options})
"""
OWN_RESULT = "def prop(node: Worker): return node.result in (None, {})"
LOGGING = "self.log = LOG\nawait asyncio.sleep(1)\nLOG.append(self.name)"


def write(folder, module, body, properties="def prop(a): return True", options="always=[prop]"):
    path = folder / "workers.py"
    body = textwrap.indent(textwrap.dedent(body), 8 * " ")
    module = textwrap.dedent(module)
    path.write_text(TEMPLATE.format(**locals()))
    return path


def row(name, *values):
    return pytest.param(*values, id=name)


# A definition, a statement that changes it, and an expression that counts the changes.
COUNTERS = [
    row("variable", "N = 0\ndef bump():\n global N; N += 1", "bump()", "N"),
    row("new variable", "def bump():\n global N; N = globals().get('N', 0) + 1", "bump()", "N"),
    row("class", "class C: n = 0", "C.n += 1", "C.n"),
    row("own class", "", "type(self).n = getattr(self, 'n', 0) + 1", "self.n"),
    row("instance", "class C: n = 0\nc = C()", "c.n += 1", "c.n"),
    row("slot", "class C: __slots__ = 'n'\nc = C(); c.n = 0", "c.n += 1", "c.n"),
    row("nested", "D = {'k': [[]]}", "D['k'][0].append(1)", "len(D['k'][0])"),
    row("set", "S = set()", "S.add(asyncio.create_task(asyncio.Event().wait()))", "len(S)"),
    row("defaultdict", "D = collections.defaultdict(list)", "D[0].append(1)", "len(D[0])"),
    row("stream", "import io\nS = io.StringIO()", "S.close()", "2 * S.closed"),
    row(
        "context default",
        "import contextvars\nV = contextvars.ContextVar('v', default=[])",
        "V.get().append(1)",
        "len(V.get())",
    ),
    row("Counter", "C = collections.Counter()", "C[0] += 1", "C[0]"),
    row("deque", "Q = collections.deque(maxlen=2)", "Q.append(1)", "len(Q) + Q.maxlen - 2"),
    row("default", "def f(n, seen=[]):\n seen += n; return seen", "f([1])", "len(f([]))"),
    row("attribute", "def f(): pass\nf.n = 0", "f.n += 1", "f.n"),
    row(
        "cell",
        "def make(n=0):\n def f(d):\n  nonlocal n; n += d; return n\n return f\nf = make()",
        "f(1)",
        "f(0)",
    ),
    row("borg", "class C: pass\nc = C(); D = vars(c)", "setattr(c, f'n{len(D)}', 1)", "len(D)"),
    row("count", "I = itertools.count(10, 10)", "n = next(I)", "n // 10"),
    row("cycle", "I = itertools.cycle([1, 2, 3])", "n = next(I)", "n"),
    row("bytearray", "B = bytearray()", "B.append(1)", "len(B)"),
    row("local", "L = threading.local()", "L.n = getattr(L, 'n', 0) + 1", "L.n"),
    row("weak", "W = weakref.WeakKeyDictionary()", "W[self] = W.get(self, 0) + 1", "W[self]"),
    row("queue", "Q = asyncio.Queue()", "Q.put_nowait(1)", "Q.qsize()"),
    row("cache", "@functools.cache\ndef f(): return []", "f().append(1)", "len(f())"),
    row(
        "lru_cache",
        "@functools.lru_cache(2, typed=True)\ndef f(k, v=0): return []\nf(0)",
        "f('k', v=1).append(1); f(1)",
        "len(f('k', v=1))",
    ),
    row(
        "cached_property",
        "class C:\n @functools.cached_property\n def p(self): return []\nc = C()",
        "c.p.append(1)",
        "len(c.p)",
    ),
    row("environ", "", "os.environ['_N'] = os.getenv('_N', '') + 'x'", "len(os.environ['_N'])"),
]


@pytest.mark.parametrize(("module", "change", "count"), sample(COUNTERS, rows=4))
def test_a_global_belongs_to_one_life_of_one_program(module, change, count, tmp_path):
    body = f"{change}\nawait asyncio.sleep(1)\n{change}\nself.result = {count}"
    properties = OWN_RESULT.format(2) + "\ndef ends(a, b): return a.result == b.result == 2"
    options = "crashes=1, always=[prop], sometimes=[ends]"
    result = check(write(tmp_path, module, body, properties, options))
    assert result.ok
    assert not result.warnings
    assert "_N" not in os.environ


@pytest.mark.parametrize(
    "kind",
    sample(
        [row(k, k) for k in ("dict", "collections.OrderedDict", "list", "collections.deque")],
        rows=4,
    ),
)
@pytest.mark.parametrize("is_emptied", [False, True])
def test_a_task_may_wait_in_a_loop_over_a_global(kind, is_emptied, tmp_path):
    module = f"BOX = {kind}(dict.fromkeys(range(4)))"
    body = f"""
        for n in range(4) if {is_emptied} else ():
            await asyncio.sleep(1)
            if n < 2:
                BOX.pop(n) if isinstance(BOX, dict) else BOX.remove(n)
        seen = []
        for n in BOX:
            await asyncio.sleep(1)
            seen.append(n)
        self.result = seen
        BOX.clear()
    """
    properties = OWN_RESULT.format([2, 3] if is_emptied else [0, 1, 2, 3])
    assert check(write(tmp_path, module, body, properties)).ok


def test_states_that_differ_only_in_a_stale_cache_are_distinct(tmp_path):
    module = "PRICES = {0: 1}\n@functools.cache\ndef price(item): return PRICES[item]"
    body = """
        self.choose([bool, price])(0)
        await asyncio.sleep(1)
        PRICES[0] = 2
        self.result = price(0)
    """
    assert not check(write(tmp_path, module, body, OWN_RESULT.format(2))).ok


def test_a_memo_table_adds_no_states(tmp_path):
    body = "self.choose([bool, double])(0)\nawait asyncio.sleep(1)"
    modules = (f"{line}def double(n): return 2 * n" for line in ("", "@functools.cache\n"))
    plain, cached = (check(write(tmp_path, module, body)).stats.states for module in modules)
    assert plain == cached


@pytest.mark.parametrize(
    "function",
    [
        "def prop(a): return not LOG",
        "def prop(a): return not getattr(a, 'log')",
        "def prop(a, b): return not a.log or b.result == 1",
        "def prop(a, b): return not a.log or b.result == 1  # both have it",
        "def prop(net): return not net.nodes['a'].log",
    ],
)
def test_a_property_sees_the_globals_of_its_program(function, tmp_path):
    if "both" not in function and (
        "net" in function or "b." in function
    ):  # otherwise both programs lead to it
        body = LOGGING.replace("= LOG", "= LOG if self.name == 'a' else None")
    else:
        body = LOGGING
    assert not check(write(tmp_path, "LOG = []", body, function)).ok


@pytest.mark.parametrize(
    "function",
    [
        "def prop(a, b): return a.log == b.log",
        "def prop(a, b): return len(LOG) < 2",
        "def prop(a, b): return all(len(a.log) < 2 for a in (a, b))",
        "def prop(a, b): return len((a if a.result else b).log) < 2",
        "def prop(net): return not LOG",
    ],
)
def test_a_property_is_refused_if_it_could_mean_several(function, tmp_path):
    with pytest.raises(ModelError, match="prop may read LOG, of which each program has its own"):
        check(write(tmp_path, "LOG = []", LOGGING, function))


SERVERS = """
    import copy, operator, types
    @dataclasses.dataclass
    class Entry: term: int
    LOG = []
    class Server:
        nodes = []
        def __init__(self):
            self.nodes.append(self)
            self.log, self.term, self.box = LOG, 1, types.SimpleNamespace(log=LOG)
            self.weak = weakref.ref(self)
        def __len__(self): return len(LOG)
        def size(self): return len(LOG)
        def leads(self): return self.term
    get_log = operator.attrgetter("log")
"""
SERVING = "self.result = Server()\nawait asyncio.sleep(1)\nLOG.append(self.name)"


@pytest.mark.parametrize(
    ("value", "is_ambiguous"),
    sample(
        [
            row("variable", "s.leads()", False),
            row("constant name", "getattr(s, 'term', 0)", False),
            row("captures", "s.size()", True),
            row("operator", "len(s)", True),
            row("class", "s.nodes", True),
            row("namespace", "s.box", True),
            row("weak", "s.weak().log", True),
            row("computed name", "getattr(s, 'LOG'.lower())", True),
            row("copy", "copy.deepcopy(Entry(s.term)).term", False),
            row("copy of all", "copy.copy(s.box)", True),
            row("vars", "[*vars(s).values()][0]", True),
            row("attrgetter", "get_log(s)", True),
            row("format", "'{0.log}'.format(s)", True),
        ],
        rows=5,
    ),
)
def test_only_what_a_property_reads_can_be_ambiguous(value, is_ambiguous, tmp_path):
    function = f"""def prop(net):
    values = [{value} for n in net.nodes.values() if (s := n.result) is not None]
    return all(value == values[0] for value in values)"""
    path = write(tmp_path, SERVERS, SERVING, function)
    with pytest.raises(ModelError, match="prop may read") if is_ambiguous else nullcontext():
        assert check(path).ok


def test_a_property_is_warned_if_only_another_program_changes_its_global(tmp_path):
    body = "if self.name == 'b': LOG.append(1)"
    result = check(write(tmp_path, "LOG = []", body, "def prop(a): return not LOG"))
    warnings = [each for each in result.warnings if each.code != "idle-network"]
    assert ["does not see how b changes LOG" in text for text in warnings] == [True]


def test_harmless_keeps_a_variable_shared_and_is_named_if_it_matters(tmp_path):
    body = "global N\nN += 1\nself.result = N"
    with pytest.raises(
        ModelError, match=r"harmless makes all copies of a program share workers\.N;"
    ):
        check(write(tmp_path, "N = 0", body, options="harmless=['N']"))


def test_a_global_that_cannot_be_copied_is_refused(tmp_path):
    module = "IDS = (n for n in range(99))"
    with pytest.raises(ModelError, match=r"workers\.IDS.*harmless"):
        check(write(tmp_path, module, "next(IDS)"))


def test_another_kind_of_node_may_not_change_a_global(tmp_path):
    module = (
        "from roamcheck import Node\nLOG = []\nclass Plain(Node):\n def start(self): LOG.append(0)"
    )
    path = write(tmp_path, module, LOGGING)
    path.write_text(path.read_text().replace('"b": Worker()', '"b": Plain()'))
    with pytest.raises(ModelError, match=r"workers\.LOG.*harmless"):
        check(path)


@pytest.fixture
def library(tmp_path, monkeypatch):
    (tmp_path / "registry.py").write_text("PLUGINS = []\nactive = 0\nclosed = []")
    (tmp_path / "late_plugin.py").write_text("import registry\nregistry.PLUGINS.append('late')")
    os.utime(tmp_path / "registry.py", (0, 0))  # a new file would be imported anew
    monkeypatch.syspath_prepend(tmp_path)
    yield __import__("registry")
    for name in ("registry", "late_plugin"):
        sys.modules.pop(name, None)


def test_a_check_leaves_the_modules_as_they_were(library, tmp_path):
    body = """
        registry.active += 1
        try:
            await asyncio.Event().wait()
        finally:  # only when the copy is freed
            registry.active -= 1
            registry.closed.append(1)
    """
    assert check(write(tmp_path, "import registry", body), accept="idle-network").ok
    COPIES.collect()
    gc.collect()
    assert (library.active, library.closed) == (0, [])


def test_a_late_import_registers_itself_in_all_programs(library, tmp_path):
    body = """
        registry.PLUGINS.append(self.name)
        await asyncio.sleep(1)
        __import__("_".join(["late", "plugin"]))
        self.result = sorted(registry.PLUGINS) == [self.name, "late"]
    """
    assert check(write(tmp_path, "import registry", body, OWN_RESULT.format(True))).ok


@pytest.mark.parametrize(
    "definition",
    sample(
        [
            row("captures", "class C:\n def get(self): return n\nitem = C()"),
            row("member", "class C:\n m = n\n @classmethod\n def get(cls): return cls.m\nitem = C"),
            row(
                "dataclass",
                "@dataclasses.dataclass\nclass C:\n m: int = n\n"
                " def get(s): return s.m\nitem = C()",
            ),
            row("namedtuple", "item = collections.namedtuple('C', 'get')(lambda m=n: m)"),
            row("enum", "class C(enum.Enum):\n A = n\n def get(s): return s.value\nitem = C.A"),
        ],
        rows=3,
    ),
)
@pytest.mark.parametrize("wanted", [1, 2])
def test_classes_that_a_step_defines_are_compared_by_their_members(definition, wanted, tmp_path):
    module = f"def make(n):\n{textwrap.indent(definition, ' ')}\n return item"
    body = "item = make(self.choose([1, 2]))\nawait asyncio.sleep(1)\nself.result = item.get()"
    properties = f"def prop(a): return a.result == {wanted}"
    assert check(write(tmp_path, module, body, properties, "sometimes=[prop]")).ok


def test_replay_and_search_find_the_globals_again(tmp_path):
    path = write(tmp_path, "LOG = []", LOGGING, "def prop(b): return not LOG")
    for command in ("check", "hunt"):
        traces = tmp_path / command
        assert roamcheck(command, path, "--traces", traces).returncode == 1
        (trace,) = traces.rglob("*.jsonl")
        replayed = roamcheck("replay", trace, "--model", path)
        assert "global LOG" in replayed.stdout
        assert "warning" not in replayed.stderr


def test_a_write_to_a_database_of_the_import_is_refused(tmp_path):
    module = "import sqlite3\nDB = sqlite3.connect(':memory:')\nDB.execute('CREATE TABLE t (n)')"
    with pytest.raises(ModelError, match="DB"):
        check(write(tmp_path, module, "DB.execute('INSERT INTO t VALUES (1)')"))


@pytest.mark.parametrize(
    "now", [row("variable", "time.monotonic()"), row("date", "datetime.datetime.now()")]
)
def test_the_real_time_of_an_import_gets_a_warning(now, tmp_path):
    module = f"import datetime, time\nSTARTED = {now}"
    result = check(write(tmp_path, module, f"self.result = {now} > STARTED"))
    assert any("STARTED" in str(warning) for warning in result.warnings)
