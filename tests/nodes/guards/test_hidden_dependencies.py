"""Each hazard and each harmless idiom, in a frozen node, a class node, a move and a property."""

import os
import re
import sys
from textwrap import indent

import pytest

from roamcheck import ModelError, check
from roamcheck.nodes.guards.functions import FunctionGuards
from roamcheck.nodes.guards.purity import REPEATED_CALLS
from support.class_nodes import IMPORTS
from support.tables import sample

# Each model calls `subject(self, n)` for n = 0, 1, ... and requires a true result.
FROZEN = """
@dataclass(frozen=True)
class Subject:
    n: int = 0
    ok: bool = True
    shared = []
    def receive(self, sender, message):
        ok = bool({handler})
        return Subject(self.n + 1, ok), [('node', 0)] * (self.n < LAST)
"""
CLASS = """
class Subject(Node):
    shared = []
    def __init__(self):
        self.n = 0
        self.ok = True
    def receive(self, sender, message):
        self.ok = bool({handler})
        if self.n < LAST:
            self.send('node', 0)
        self.n += 1
"""
NETWORK = """
def move(environment):
    return Change(environment=min(environment + 1, LAST)) if {move} else 'it is false'
def is_ok(node):
    return node.ok and bool({property})
def is_inside(node):
    return bool({within})
def network():
    return Network(
        dict(node=Subject()), always=[is_ok], constraint=is_inside, {moves},
        harmless={harmless!r},
    )
"""
STEPS = ["frozen", "class", "move"]
PROPERTIES = ["property", "property of a class node", "within"]
KINDS = STEPS + PROPERTIES


@pytest.fixture
def run(tmp_path, monkeypatch):
    """Return a function that checks a model in which one kind of code runs `body`."""
    monkeypatch.setenv("GUARD_TEST", "")
    (tmp_path / "helper.py").write_text(
        "import time\nLOG, MARK, PLUGINS, T = [], object(), [], time.time()\n"
        "def record(): LOG or LOG.append(1)"
    )
    (tmp_path / "plugin.py").write_text("import helper\nhelper.PLUGINS.append(1)")

    def run(kind, module, body, harmless=(), last=2):
        role = {"frozen": "handler", "class": "handler"}.get(kind, kind.split()[0])
        calls = dict.fromkeys(["handler", "move", "property", "within"], "True")
        calls[role] = "subject(self, self.n)" if role == "handler" else "subject(node, node.n)"
        template = (CLASS if "class" in kind else FROZEN) + NETWORK
        if kind == "move":
            calls["move"] = "subject(Subject(), environment)"
        moves = "may=[move], environment=0" if kind == "move" else "moves=[Inject('node', 0)]"
        source = (
            f"{IMPORTS}from roamcheck import Change\nLAST = {last}\n{module}\n"
            f"def subject(self, n):\n{indent(body, '    ')}\n    return True\n"
            + template.format(**calls, moves=moves, harmless=[*harmless])
        )
        (tmp_path / "case.py").write_text(source)
        return check(f"{tmp_path / 'case.py'}:network")

    return run


def cases(rows, kinds):
    """Return every row with every kind."""
    return [
        pytest.param(kind, *row, id=f"{kind}: {'; '.join(row[:2])}")
        for row in rows
        for kind in kinds
    ]


# The module's text, the code, and the reported change.
SHARED = [
    ("SEEN = set()", "SEEN.add('a')", "case.SEEN"),
    ("X = 0", "global X; X += 1", "case.X"),
    ("X = 0", "global X; X = 1 - X", "case.X"),
    ("X = 1", "global X; X = True", "case.X"),
    ("", "global X; X = 1", "case.X"),
    ("X = {'k': ([],)}", "X['k'][0].append(1)", "case.X['k'][0]"),
    ("X = OrderedDict(p=1, q=1)", "X.move_to_end('p')", "case.X"),
    ("import types; X = types.SimpleNamespace(k=0)", "X.k += 1", "case.X.k"),
    ("", "self.shared.append(1)", "case.Subject.shared"),
    ("", "Subject.last = 1", "case.Subject.last"),
    ("def f(log=[]): log.append(1)", "f()", "case.f.log"),
    ("def f(): f.called = True", "f()", "case.f.called"),
    ("f = (lambda log: lambda: log.append(1))([])", "f()", "<lambda>.log"),
    ("def g(k=0):\n    def f():\n        nonlocal k; k += 1\n    return f\nf = g()", "f()", "f.k"),
    ("X = bytearray(1)", "X[0] = 1", "case.X"),
    ("class C: __slots__ = ('k',)\nX = C()", "X.k = 1", "case.X.k"),
    ("X = [[] for _ in range(500)]", "X[-1].append(1)", "case.X[499]"),
    ("import helper", "helper.LOG.append(1)", "helper.LOG"),
    ("import helper", "helper.fresh = 1", "helper.fresh"),
    ("import helper", "getattr(helper, 'log'.upper()).append(1)", "helper.LOG"),
    ("", "from helper import LOG; LOG.append(1)", "helper.LOG"),
    ("", "__import__('helper').record()", "helper.LOG"),
    ("", "__import__('helper').LOG.append(1)", "helper.LOG"),
    ("X = []", "sys.modules[__name__].X.append(1)", "case.X"),
    ("X = []", "X or X.append(1); __import__('helper')", "case.X"),
]
# As above, for changes that get a trial in all code but a class node's.
MANAGED = [
    ("", "globals()['X'] = 1", "case.X"),
    ("import collections; X = collections.UserDict()", "X[0] = 1", "case.X"),
    ("import collections; X = collections.ChainMap()", "X[0] = 1", "case.X"),
    ("add = [].append", "add(1)", "case.add"),
    ("IDS = itertools.count()", "next(IDS)", "case.IDS"),
    ("IDS = iter(range(999))", "next(IDS)", "case.IDS"),
    ("IDS = (0 for _ in range(999)); next(IDS)", "next(IDS)", "case.IDS"),
    ("X = random.Random(1)", "X.random()", "case.X"),
    ("X = array.array('i', [0])", "X[0] = 1", "case.X"),
    ("X = queue.Queue()", "X.put(1)", "case.X"),
    ("X = queue.SimpleQueue()", "X.put(1)", "case.X"),
    ("X = threading.Lock()", "X.acquire(False)", "case.X"),
    ("X = threading.Event()", "X.set()", "case.X"),
    ("X = hashlib.md5()", "X.update(b'.')", "case.X"),
    ("X = threading.local()", "X.k = 1", "case.X"),
    ("X = contextvars.ContextVar('x')", "X.set(1)", "case.X"),
    # These get one in a class node too.
    ("@functools.cache\ndef f(): return set()", "f().add(0)", "case.f"),
    ("@functools.cache\ndef f(): return {}\nf()", "f()[0] = 1", "case.f"),
    ("@functools.lru_cache\ndef f(): return {}\nf()", "f()[0] = 1", "case.f"),
]
# Properties that hold on each first sight of a state, in the order of the search.
REMEMBERING = [
    ("X = set()", "if n in X: return False\nX.add(n)"),
    ("X = {}", "X[0] = max(n, X.get(0, 0))\nif X[0] != n: return False"),
    ("X = 0", "global X\nif n > X + 1: return False\nX = max(X, n)"),
    ("class C: top = 0", "if n > C.top + 1: return False\nC.top = max(C.top, n)"),
    ("X = contextvars.ContextVar('x', default=0)", "if n < X.get(): return False\nX.set(n)"),
    ("@functools.cache\ndef f(): return [0]", "if n < f()[-1]: return False\nf().append(n)"),
]
# The module's text, the code, and the reported function.
EXTERNAL = [
    ("", "assert random.random() > 1e-9", "random.random"),
    ("", "random.choice('ab')", "random.choice"),
    ("", "random.Random()", "random.Random"),
    ("", "uuid.uuid4()", "uuid.uuid4"),
    ("", "os.urandom(1)", "os.urandom"),
    ("", "os.getpid()", "os.getpid"),
    ("", "os.getppid()", "os.getppid"),
    ("", "os.environ['GUARD_TEST'] = 'x'", "os.putenv"),
    ("", "if time.monotonic() < 0: return False", "time.monotonic"),
    ("", "try: time.monotonic()\nexcept BaseException: pass", "time.monotonic"),
    ("", "logging.getLogger('x').error('.'); time.time()", "time.time"),
    ("", "print(now := time.time())", "time.time"),
    ("", "[].append(time.time())", "time.time"),
    ("", "time.strftime('%Y')", "time.strftime"),
    ("", "datetime.datetime.now()", "datetime.now"),
    ("", "datetime.date.today()", "date.today"),
    ("", "import time as clock; clock.time_ns()", "time.time_ns"),
    ("@dataclass\nclass C: t: float = field(default_factory=time.time)", "C()", "time.time"),
    ("", "socket.socketpair()", "socket.socketpair"),
]
FILES = [("", "pathlib.Path(__file__).read_text()"), ("", "os.path.getsize(__file__)")]
# The module's text, the code, and the warning.
UNSEEN = [
    ("", "if id(self) % 2: return False", "id() is used"),
    ("", "if os.environ['GUARD_TEST']: return False", "os.environ is used"),
    ("", "if os.getenv('GUARD_TEST'): return False", "os.environ is used"),
    ("NOW = functools.partial(time.time)", "NOW()", "randomness or I/O"),
]
ORDINARY = [
    ("LOG = logging.getLogger('x')", "LOG.error('%s', n, stack_info=True)"),
    ("LOG = logging.getLogger('x')", "LOG.debug('%s in %s', time.time(), os.getpid())"),
    ("", "print(f'{datetime.datetime.now()}: {n}')"),
    ("", "logging.getLogger('x').info(time.time()); sys.stderr.write(str(os.getpid()))"),
    ("class C: log = logging.getLogger('x')", "C.log.info(time.time())"),
    ("", "warnings.warn('old')"),
    ("from sys import stderr", "print(n, file=stderr)"),
    ("import rich", "rich.print({n: 1})"),
    ("from rich.console import Console; OUT = Console()", "OUT.log(n)"),
    ("import numpy; X = numpy.arange(3)", "assert numpy.median(X) == 1"),
    ("import pytest", "with pytest.raises(KeyError): {}[n]"),
    ("", "import colorsys"),
    ("", "import helper; assert helper.MARK"),
    ("helper = None", "global helper; import helper"),
    ("import helper", "__import__('plugin'); assert helper.PLUGINS"),
    ("", "try: import not_installed\nexcept ImportError: pass"),
    ("X = re.compile('a'); P = pathlib.PurePath('a/b')", "X.match(str(P)); re.match('b', 'b')"),
    ("Mode = enum.Flag('Mode', 'R W X')", "~Mode.R | Mode.W"),
    ("class C: pass", "C.__annotations__"),  # Python then sets C.__annotate_func__
    ("class C: pass", "copy.deepcopy([C(), random.Random(1)])"),
    ("class C:\n    @functools.cached_property\n    def k(self): return 1\nX = C()", "X.k"),
    ("@functools.singledispatch\ndef f(n): pass", "f(n)"),
    ("@functools.cache\ndef f(n): return 2 * n", "f(n)"),
    ("@functools.lru_cache(1)\ndef f(n): return [n]\nf(9)", "f(n)"),
    ("X = {'step': [1]}", "X['step'][0]"),
    ("X = []", "X.append(n); X.pop()"),
    ("X = threading.Lock()", "with X: pass"),
    ("", "random.Random(n).random()"),
    ("", "time.strftime('%Y', time.gmtime(0)); io.BytesIO().read()"),
    ("", "datetime.datetime.strptime('2000', '%Y')"),
]
# The module's text, the code, and the entry of `harmless`.
DECLARED = [
    ("CALLS = Counter()", "CALLS[n] += 1", "CALLS"),
    ("calls = 0", "global calls; calls += 1", "case.calls"),
    ("@functools.cache\ndef f(): return []", "f().append(n)", "f"),
    ("", "started = time.monotonic()", "time.monotonic"),
    ("", "pathlib.Path(__file__).read_text()", "open"),
    ("", "os.environ['GUARD_TEST'] = 'x'", "os.environ"),
    ("", "id(self)", "id"),
]


@pytest.mark.parametrize(
    ("kind", "module", "body", "path"), sample(cases(SHARED + MANAGED, KINDS), rows=51)
)
def test_change_to_shared_state_is_reported(run, kind, module, body, path):
    gets_trial = (module, body, path) in MANAGED and (kind != "class" or "cache" in module)
    if kind in STEPS and not gets_trial:
        with pytest.raises(ModelError, match="changes state outside the node") as raised:
            run(kind, module, body)
        assert path in str(raised.value)
    elif "class" in kind and "Subject" in path:  # the handlers can see it too
        with pytest.raises(ModelError, match=path):
            run(kind, module, body)
    else:
        result = run(kind, module, body)
        assert result.is_refused
        assert any(path in warning for warning in result.warnings)


@pytest.mark.parametrize(("kind", "module", "body"), cases(REMEMBERING, PROPERTIES))
def test_property_that_depends_on_earlier_calls_is_refused(run, kind, module, body):
    with pytest.raises(ModelError, match=r"is_\w+ depends on earlier calls \(case.*monitor"):
        run(kind, module, body)


def passes(run, *case):
    try:
        return run(*case).ok
    except ModelError:
        return False


def memo(*lines, parameters="k"):
    return f"X = {{}}\ndef f({parameters}):\n" + indent("\n".join(lines), "    ")


FILLED = "if k not in X: X[k] = 2 * k", "return X[k]"
MEMOS = [
    ("X = {}", "if n not in X: X[n] = n < 9\nif not X[n]: return False"),
    ("X = {}", "key = self.n, n\nif key not in X:\n    t = self.n + n\n    X[key] = t\nX[key]"),
    (memo("if k not in X: X[k] = k and k + f(k - 1)", "return X[k]"), "f(n)"),
    (memo("if k in X: return X[k]", "v = 2 * k", "X[k] = v", "return v"), "f(n)"),
    (memo("try: return X[k]", "except KeyError:", "    X[k] = 2 * k", "    return X[k]"), "f(n)"),
    (memo("v = X.get(k)", "if v is None: v = X[k] = 2 * k", "return v"), "f(n)"),
    (memo("return X.setdefault((j, k), j + k)", parameters="j, k"), "f(1, n)"),
]
# None of these changes a result in so short a run, but each could in a longer one.
NOT_MEMOS = [
    (memo("if k not in X: X[k] = j > 99", "return X[k]", parameters="j, k"), "f(n, 1)"),
    (memo("return X.setdefault(k, j > 99)", parameters="j, k"), "f(n, 1)"),
    (memo("if k in X: return X[k]", "X[k] = k < 99", "return True"), "f(n)"),
    (memo("new = False", "if k not in X:", "    new = True", "    X[k] = 1", "return new"), "f(n)"),
    (memo("if k not in X: X[k] = [k]", "return X[k]"), "f(n)"),
    (memo(*FILLED), "f(n)\nif len(X) > 99: return False"),
    (memo(*FILLED) + "\nY = [X]", "f(n)\nif len(Y[0]) > 99: return False"),
    ("X = {}", "if n not in X: X[n] = self.n > 99"),
    ("X = {}", "if n not in X: X[n] = 1\nif n > 99: X[n] = 2"),
]


@pytest.mark.parametrize(("kind", "module", "body"), cases(MEMOS, PROPERTIES[:2]))
def test_property_may_memoize_in_a_dict(run, kind, module, body):
    result = run(kind, module, body)
    assert (result.ok, result.warnings) == (True, ())


@pytest.mark.parametrize(("kind", "module", "body"), cases(NOT_MEMOS, PROPERTIES[:1]))
def test_dict_that_may_change_a_result_is_no_memo(run, kind, module, body):
    assert {each.code for each in run(kind, module, body).doubts} == {"shared-state"}


@pytest.mark.parametrize("kind", ["frozen", "class"])
@pytest.mark.parametrize(("value", "is_memo"), [("n * n", True), ("self.n > 99", False)])
def test_handler_may_memoize_in_the_result_of_a_cached_function(run, kind, value, is_memo):
    module = "@functools.cache\ndef table(): return {}"
    assert run(kind, module, f"table().setdefault(n, {value})").ok is is_memo


LOG = "LOG = logging.getLogger('x')\n"
# The module's text, and code that only logs a value that differs between runs or processes.
LOGGED = [
    (LOG, "pid = os.getpid()\nLOG.info('%s got %s', pid, n)"),
    (LOG, "began = time.perf_counter()\nLOG.debug('took %f', time.perf_counter() - began)"),
    (LOG, "t = time.monotonic()\nt = time.monotonic() - t\nif t > 1: LOG.warning('slow: %f', t)"),
    ("", "stamp = datetime.datetime.now().isoformat()\nprint(stamp, n, file=sys.stderr)"),
    ("", "logging.getLogger(f'node.{os.getpid()}').name"),
    (LOG + "def tag(): return f'[{os.getpid()}]'", "LOG.info('%s %s', tag(), n)"),
    (LOG + "def say(text): LOG.info(text.upper())", "say(f'{os.getpid()} {n}')"),
    ("", "if os.environ.get('GUARD_TEST'): print(n)"),
    (LOG, "LOG.info('%s on %s', id(self), os.getenv('HOSTNAME'))"),
]
# The same values, but a result may depend on them.
NOT_ONLY_LOGGED = [
    (LOG, "pid = os.getpid()\nLOG.info('%s', pid)\nif not pid: return False"),
    (LOG, "t = time.monotonic()\nif t < 0:\n    LOG.warning('odd')\n    return False"),
    (LOG + "def stop(): raise OSError", "t = time.monotonic()\nif t < 0: LOG.info(stop())"),
    (LOG + "def tag(): return os.getpid()", "LOG.info(tag())\nif not tag(): return False"),
    (
        LOG + "def say(pid):\n    LOG.info(pid)\n    return pid",
        "if not say(os.getpid()): return False",
    ),
    (
        "",
        "f = io.StringIO()\np = os.getpid()\nprint(p, file=f)\nif not f.tell(): return False",
    ),
    ("", "pid = os.getpid()\nprint(pid)\nif not (lambda: pid)(): return False"),
    ("", "v = os.environ.get('GUARD_TEST')\nprint(v)\nif v: return False"),
    ("", "print(os.environ.pop('GUARD_OTHER', None))"),
]


@pytest.mark.parametrize(("kind", "module", "body"), cases(LOGGED, [*STEPS, "property"]))
def test_value_that_is_only_logged_leaves_no_doubt(run, kind, module, body):
    result = run(kind, module, body)
    assert (result.ok, result.warnings) == (True, ())


@pytest.mark.parametrize(("kind", "module", "body"), cases(NOT_ONLY_LOGGED, ["frozen", "class"]))
def test_value_that_is_logged_and_used_does_not_pass(run, kind, module, body):
    assert not passes(run, kind, module, body)


@pytest.mark.parametrize(("kind", "module", "body", "name"), cases(EXTERNAL, KINDS))
@pytest.mark.usefixtures("few_real_runs")
def test_clock_randomness_and_process_are_reported(run, kind, module, body, name):
    is_of_process = name in ("os.getpid", "os.getppid", "os.putenv")
    if kind == "class" and re.search("random|uuid", body):  # a draw; see test_draws.py
        assert run(kind, module, body).ok == ("assert" not in body)
    elif "socket" in name or (kind == "class" and not is_of_process):
        with pytest.raises(ModelError, match=rf"calls {name}\(\) at "):
            run(kind, module, body)
    else:
        result = run(kind, module, body)
        assert result.is_refused
        assert f"{name}() is called at " in result.warnings[0]


@pytest.mark.parametrize("kind", sample(KINDS, rows=2))
@pytest.mark.parametrize("hazard", ["os.getpid()", "import os; os.getpid()"])
def test_hazard_is_found_after_many_calls(run, kind, hazard):
    last = REPEATED_CALLS + 5
    (warning,) = run(kind, "", f"if n == {last}: {hazard}", last=last).warnings
    assert "os.getpid() is called at case.py" in warning


@pytest.mark.parametrize(("kind", "module", "body"), cases(FILES, KINDS))
def test_use_of_files_is_reported(run, kind, module, body):
    if kind == "class":
        with pytest.raises(ModelError, match=r"calls (open|os\.stat)\(\) at case\.py"):
            run(kind, module, body)
    else:
        (warning,) = run(kind, module, body).warnings
        assert "files are used at case.py" in warning


@pytest.mark.parametrize("kind", KINDS)
def test_state_in_a_file_is_refused(run, kind):
    module = "FLAG = pathlib.Path(__file__).with_name('flag')"
    with pytest.raises(ModelError, match=r"files are used|calls os\.|would change a real file"):
        run(kind, module, "if n == 2: FLAG.touch()\nelif n < 2 and FLAG.exists(): return False")


@pytest.mark.parametrize(("kind", "module", "body", "text"), cases(UNSEEN, KINDS))
def test_dependency_that_cannot_be_watched_gets_a_warning(run, kind, module, body, text):
    (warning,) = run(kind, module, body).warnings
    assert f"{text} at case.py" in warning


@pytest.mark.filterwarnings("ignore:old")
@pytest.mark.parametrize(("kind", "module", "body"), sample(cases(ORDINARY, KINDS), rows=19))
def test_ordinary_code_is_accepted_silently(run, kind, module, body):
    result = run(kind, module, body)
    assert result.ok, result
    assert not result.warnings


@pytest.mark.parametrize(
    ("kind", "module", "body", "name"), sample(cases(DECLARED, KINDS), rows=13)
)
def test_declared_code_is_accepted_silently(run, kind, module, body, name):
    result = run(kind, module, body, harmless=[name])
    assert result.ok, result
    assert not result.warnings
    assert os.environ["GUARD_TEST"] == "x" * ("environ" in body)


@pytest.fixture
def library(tmp_path_factory, monkeypatch):
    """Install a library with a cache and with state."""
    folder = tmp_path_factory.mktemp("library") / "site-packages"
    folder.mkdir()
    (folder / "stateful.py").write_text(
        "import functools\n"
        "CACHE, SEEN = {}, set()\n"
        "@functools.cache\ndef table(n): return [n]\n"
        "def double(n): return CACHE.setdefault(n, 2 * n)\n"
        "def highest(n): SEEN.add(n); return max(SEEN)"
    )
    monkeypatch.syspath_prepend(folder)
    yield
    sys.modules.pop("stateful", None)


@pytest.mark.usefixtures("library")
@pytest.mark.parametrize("kind", ["frozen", "move", "property"])
def test_library_may_keep_a_cache_but_no_state(run, kind):
    (warning,) = run(kind, "import stateful", "stateful.double(n)").warnings
    assert "stateful.CACHE changes" in warning
    with pytest.raises(ModelError, match=r"depends on earlier calls \(stateful\.SEEN"):
        run(kind, "import stateful", "if stateful.highest(n) != n: return False")


@pytest.mark.usefixtures("library")
@pytest.mark.parametrize("kind", KINDS)
def test_a_cached_result_of_a_library_gets_a_warning_only_if_it_changes(run, kind):
    assert not run(kind, "import stateful", "stateful.table(n)").warnings
    (warning,) = run(kind, "import stateful", "stateful.table(0).append(0)").warnings
    assert "stateful.table changes" in warning


@pytest.mark.parametrize("kind", ["frozen", "move", "property"])
def test_printing_into_a_shared_buffer_is_only_a_doubt(run, kind):
    assert run(kind, "OUT = io.StringIO()", "print(n, file=OUT)").is_refused


@pytest.mark.parametrize(
    ("module", "expression", "is_cleared"),
    [
        ("P = namedtuple('P', 'n')", "P(max(1, 2)), LATER", True),
        ("class Mode(enum.Enum): A = 1", "Mode.A", True),
        ("@dataclass(frozen=True, slots=True)\nclass C: n: tuple = ()", "copy.copy(C())", True),
        ("LOG = logging.getLogger('x')", "LOG.info('.'), print()", True),
        ("", "time", False),
        ("", "object(), id(0)", False),
        ("", "__import__('time')", False),
        ("from time import time as now", "now", False),
        ("from random import random", "random", False),
        ("@dataclass\nclass C: t: float = field(default_factory=time.time)", "C()", False),
    ],
)
def test_only_known_code_is_spared_the_slow_path(module, expression, is_cleared):
    cell = {"__name__": "__main__"}
    exec(f"{IMPORTS}{module}\ndef subject(): return {expression}", cell)
    assert FunctionGuards([cell["subject"]], []).shared.traits.is_known_pure == is_cleared
