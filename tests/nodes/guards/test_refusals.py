"""A class node that cannot be checked soundly is refused, with the cause and its place."""

import pytest

from roamcheck import ModelError
from support.class_nodes import CRASH, Program
from support.commands import roamcheck

TIMEOUT = "\ndef timeout(self, name): pass"
MISUSE = {
    "node.x['z'] is a zlib.Compress, whose state": Program("self.x = {'z': zlib.compressobj()}"),
    "HASH, whose state cannot be read": Program("self.x = hashlib.md5()"),
    "node.x is a weak": Program("self.x = weakref.ref(self)"),
    "node.x is a lock that is still held": Program(
        "self.x = threading.Lock()", "self.x.acquire(False)"
    ),
    "does something else when it runs again": Program(
        "", "self.x = next(ids())", module="ids = functools.cache(lambda: itertools.count())"
    ),
    "returns a value: change self": Program("", "return self, []"),
    "is a generator or `async def`": Program("", "yield"),
    "message is a node": Program("", "self.send('node', [self])"),
    "a node's method": Program("", "self.send('node', self.receive)"),
    "a generator, or holds one": Program("", "self.send('node', (k for k in 'ab'))"),
    "node.__init__(): send() is for handlers": Program("self.send('node', 1)"),
    "properties cannot use it": Program(invariant="node.send('node', 1)"),
    "node.timers(): send() is for": Program(
        members="def timers(self): self.send('node', 1)" + TIMEOUT
    ),
    "node.timers() changes the node: node.n 0 → 1": Program(
        members="def timers(self): self.n += 1; return []" + TIMEOUT
    ),
    "node.actions() changes the node": Program(
        members="def actions(self): self.n += 1; return []\ndef act(self, action): pass"
    ),
    "which decides whether it returns LATER": Program(
        "self.x = {1, 2}", "if [*self.x][0] == 1: return LATER"
    ),
    "chooses among no options": Program("", "self.choose([])"),
    "shares durable 'k' with another attribute": Program(
        "self.k = []; self.all = [self.k]", members="durable = ('k',)", moves=CRASH
    ),
    "durable names 'k'": Program(members="durable = ('k',)"),
}
# The module's text, the handler's, and the reported change.
SHARED = [
    ("SEEN = set()", "SEEN.add('a')", "case.SEEN set() → {'a'}"),
    ("X = 0", "global X; X = 1 - X", "case.X 0 → 1"),
    ("X = 1", "global X; X = True", "case.X 1 → True"),
    ("", "global X; X = 1", "case.X (unset) → 1"),
    ("", "globals()['X'] = 1", "case.X (unset) → 1"),
    ("X = {'k': ([],)}", "X['k'][0].append(1)", "case.X['k'][0] [] → [1]"),
    ("X = OrderedDict(p=1, q=1)", "X.move_to_end('p')", "case.X"),
    ("", "self.shared.append(1)", "case.Subject.shared [] → [1]"),
    ("", "type(self).last = 1", "case.Subject.last (unset) → 1"),
    ("def f(log=[]): log.append(1)", "f()", "case.f.log [] → [1]"),
    ("def f(): f.called = True", "f()", "case.f.called"),
    ("f = (lambda log: lambda: log.append(1))([])", "f()", "log [] → [1]"),
    ("add = [].append", "add(1)", "case.add [] → [1]"),
    ("IDS = itertools.count()", "next(IDS)", "case.IDS"),
    ("IDS = iter(range(99))", "next(IDS)", "case.IDS"),
    ("IDS = (0 for _ in range(99)); next(IDS)", "next(IDS)", "case.IDS"),
    ("X = random.Random(1)", "X.random()", "case.X"),
    ("X = bytearray(1)", "X[0] = 1", "case.X"),
    ("X = queue.Queue()", "X.put(1)", "case.X"),
    ("X = queue.SimpleQueue()", "X.put(1)", "case.X"),
    ("X = threading.Lock()", "X.acquire(False)", "case.X"),
    ("X = hashlib.md5()", "X.update(b'.')", "case.X"),
    ("X = threading.local()", "X.k = 1", "case.X.k"),
    ("X = contextvars.ContextVar('x')", "X.set(1)", "case.X"),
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
EXTERNAL = {
    "assert random.random() > 1e-9": "random.random",
    "random.choice('ab')": "random.choice",
    "random.Random()": "random.Random",
    "uuid.uuid4()": "uuid.uuid4",
    "os.urandom(1)": "os.urandom",
    "os.getpid()": "os.getpid",
    "os.getppid()": "os.getppid",
    "try: time.monotonic()\nexcept BaseException: pass": "time.monotonic",
    "logging.getLogger('x').error('.'); time.time()": "time.time",
    "self.send('node', []); time.time()": "time.time",
    "time.strftime('%Y')": "time.strftime",
    "datetime.datetime.now()": "datetime.now",
    "datetime.date.today()": "date.today",
    "pathlib.Path(__file__).read_text()": "open",
    "os.path.getsize(__file__)": "os.stat",
    "socket.socketpair()": "socket.socketpair",
}


def refusal(program, folder):
    with pytest.raises(ModelError) as raised:
        program.check(folder)
    return str(raised.value)


@pytest.mark.parametrize("message", MISUSE)
def test_misuse_is_refused(message, tmp_path):
    assert message in refusal(MISUSE[message], tmp_path)


@pytest.mark.integration
@pytest.mark.parametrize(("module", "receive", "change"), SHARED)
def test_change_outside_the_node_is_refused(module, receive, change, tmp_path):
    (tmp_path / "helper.py").write_text("LOG = []\ndef record(): LOG or LOG.append(1)")
    text = refusal(Program("", receive, module=module, members="shared = []"), tmp_path)
    assert "changes state outside the node" in text
    assert change in text


@pytest.mark.parametrize("statement", EXTERNAL)
def test_clock_randomness_and_io_are_refused(statement, tmp_path):
    program = Program("", statement)
    place = program.location(statement.splitlines()[0])
    assert f"calls {EXTERNAL[statement]}() at {place}" in refusal(program, tmp_path)


def test_constructor_is_guarded(tmp_path):
    assert "node.__init__(): calls uuid" in refusal(Program("self.x = uuid.uuid4()"), tmp_path)


def test_refusal_names_the_call_and_exits_with_2(tmp_path):
    target = Program("", "SEEN.add(m)", module="SEEN = set()").write(tmp_path)
    done = roamcheck("check", target)
    assert done.returncode == 2
    assert "node.receive(None, 'a') changes state outside the node" in done.stderr
