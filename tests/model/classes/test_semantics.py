"""What a class node's state preserves from one step to the next."""

import pytest

from support.class_nodes import CRASH, Program, is_violated
from support.tables import sample

RECORD = (
    "@dataclass(frozen=True)\nclass Record:\n    key: int\n    note: str = field(compare=False)"
)
COUNTS = "self.total += 1; assert self.total == self.n"

HOLDING = {
    "sorted set": Program("self.x = {'p', 'q'}", "assert sorted(self.x) == ['p', 'q']"),
    "stable set order": Program("self.x = {1, 2, 3}", "assert list(self.x) == list(self.x)"),
    "alias": Program("self.x = self.y = []", "self.x.append(m); assert m in self.y"),
    "cycle": Program("self.x = [self]; self.x.append(self.x)", "assert self.x[1][1][0] is self"),
    "cycle through a key": Program(
        "self.x = Member()",
        "assert self.x in self.x.group",
        module="class Member:\n"
        "    def __init__(self): self.group = None; self.id = 7; self.group = {self}\n"
        "    def __hash__(self): return self.id",
    ),
    "shared record": Program(
        "self.x = self.y = Record(1, '')", "assert self.x is self.y", module=RECORD
    ),
    "copy at send": Program(
        "self.x = []",
        "if sender: assert m == []\nif self.n == 1: self.send('node', self.x); self.x.append(0)",
    ),
    "copy at delivery": Program("", "if sender: assert m.pop() == 0\nelse: self.send('node', [0])"),
    "copied argument": Program(
        "self.x = argument",
        "self.x.append(m); assert not EMPTY",
        module="EMPTY = []",
        argument="EMPTY",
    ),
    "deque": Program("self.x = deque(maxlen=1)", "self.x.append(m); assert [*self.x] == [m]"),
    "defaultdict": Program("self.x = defaultdict(lambda: [7])", "assert self.x[m] == [7]"),
    "Counter": Program("self.x = Counter()", "self.x[m] += 1; assert self.x.total() == self.n"),
    "bytearray": Program("self.x = bytearray()", "self.x.append(0)", "assert self.x == bytes(2)"),
    "slots": Program(
        "self.x = Cell(0)",
        "self.x.value += 1",
        "assert self.x.value == 2",
        "@dataclass(slots=True)\nclass Cell: value: int",
    ),
    "namedtuple and Flag": Program(
        "self.x = Pair([], Mode.R | Mode.W)",
        "assert self.x.mode is Mode.R | Mode.W",
        module="Pair = namedtuple('Pair', 'log mode'); Mode = enum.Flag('Mode', 'R W')",
    ),
    "sentinel": Program("self.x = UNSET", "assert self.x is UNSET", module="UNSET = object()"),
    "sentinel as an argument": Program(
        "self.x = argument",
        module="class Mark: pass\nMARK = Mark()",
        argument="MARK",
        invariant="node.x is MARK",
    ),
    "sentinel as a message": Program(
        "self.x = 'a'",
        "self.x = m",
        module="class Mark: pass\nMARK = Mark()",
        moves="Inject('node', MARK)",
        invariant="node.x in ('a', 'b', MARK)",
    ),
    "code": Program(
        "self.x = Subject, len, invariant", "assert self.x == (Subject, len, invariant)"
    ),
    "logger": Program("self.x = logging.getLogger('x')", "assert self.x is logging.getLogger('x')"),
    "closure in a partial": Program(
        "self.x = log = []; self.add = functools.partial(lambda k: log.append(k), 1)",
        "self.add()",
        "assert self.x == [1, 1]",
    ),
    "recursive closure": Program(
        "def total(k): return k and k + total(k - 1)\nself.f = total", "assert self.f(3) == 6"
    ),
    "free lock": Program("self.x = threading.RLock()", "with self.x, self.x: pass"),
    "Queue": Program("self.x = queue.Queue()", "self.x.put(m)", "assert self.x.qsize() == 2"),
    "count": Program("self.x = itertools.count(1)", "assert next(self.x) == self.n"),
    "BytesIO": Program("self.x = io.BytesIO()", "self.x.write(b'.')", "assert self.x.tell() == 2"),
    "Decimal": Program("self.x = decimal.Decimal('1.50')", "assert str(self.x) == '1.50'"),
    "seeded Random": Program(
        "self.x = random.Random(1); self.y = 0",
        "y = self.x.random(); assert y != self.y; self.y = y",
    ),
    "ignored hash": Program(
        "self.x = hashlib.md5()",
        "self.x.update(b'.')",
        "assert self.x.digest() == hashlib.md5(b'..').digest()",
        members="ignore = ('x',)",
    ),
    "mutating invariant": Program(
        "self.x = defaultdict(int)", "assert not self.x", invariant="not node.x and node.x[1] == 0"
    ),
    "mutating getter": Program(
        "self.k = 0",
        "assert self.ticket == self.n",
        members="@property\ndef ticket(self): self.k += 1; return self.k",
        invariant="node.ticket == node.n + 1",
    ),
    "LATER": Program(
        "",
        "if (m, self.n) == ('b', 1): self.send('node', 'lost'); return LATER\n"
        "assert (m, self.n) in [('a', 1), ('b', 2)]",
    ),
    "LATER for some choices": Program(
        "self.x = {1, 2}", "if [*self.x][0] != self.choose([1, 2]): return LATER"
    ),
    "durable": Program("self.total = 0", COUNTS, members="durable = ('n', 'total')", moves=CRASH),
}
VIOLATED = {
    "second choice": Program("", "assert (self.choose([0, 1]), self.choose('xyz')) != (1, 'z')"),
    "volatile": Program("self.total = 0", COUNTS, members="durable = ('total',)", moves=CRASH),
}
# After each of these, the expression reveals which message came last.
DISTINCT = {
    "sharing": ("self.y = []", "self.x = self.y if m == 'a' else []", "self.x is self.y"),
    "bool": ("", "self.x = True if m == 'a' else 1", "self.x is True"),
    "float": ("", "self.x = 1.0 if m == 'a' else 1", "type(self.x) is int"),
    "negative zero": ("", "self.x = -0.0 if m == 'a' else 0.0", "str(self.x) == '0.0'"),
    "IntEnum": ("", "self.x = Level.LOW if m == 'a' else 1", "type(self.x) is int"),
    "list": ("", "self.x = [] if m == 'a' else ()", "self.x == []"),
    "uncompared field": ("", "self.x = Record(1, m)", "self.x.note == 'a'"),
    "generator stack": (
        "self.x = (0 for _ in [0, 0]); next(self.x)",
        "if (m, self.n) == ('a', 2): next(self.x)",
        "next(self.x, 1) == 1",
    ),
}


@pytest.mark.parametrize("name", HOLDING)
def test_state_behaves_as_in_plain_python(name, tmp_path):
    result = HOLDING[name].check(tmp_path)
    assert result.lenient.ok, result
    # There the property changes its argument.
    assert len(result.warnings) == (name == "mutating getter")


@pytest.mark.parametrize("name", VIOLATED)
def test_violation_is_found(name, tmp_path):
    assert is_violated(VIOLATED[name].check(tmp_path))


@pytest.mark.parametrize("expected", [True, False])
@pytest.mark.parametrize("name", DISTINCT)
def test_states_that_compare_equal_stay_distinct(name, expected, tmp_path):
    init, receive, expression = DISTINCT[name]
    module = f"{RECORD}\nLevel = enum.IntEnum('Level', 'LOW')"
    program = Program(init, receive, f"assert ({expression}) is {expected}", module)
    assert is_violated(program.check(tmp_path))


@pytest.mark.parametrize("member", [1, 2])
@pytest.mark.parametrize(
    "first",
    sample(
        [
            "next(iter(self.x))",
            "(self.x - {3}).pop()",
            "[*self.x][0]",
            "min(self.x, key=bool)",
            "sorted(self.x, key=bool)[0]",
            "[*dict.fromkeys(self.x)][0]",
            "copy.copy(self.x).pop()",
            "copy.deepcopy(self.x).pop()",
            "({1} | self.x).pop()",
        ],
        rows=13,
    ),
)
def test_stored_set_is_iterated_in_every_order(first, member, tmp_path):
    assert is_violated(Program("self.x = {1, 2}", f"assert {first} == {member}").check(tmp_path))


def test_changing_a_set_during_iteration_raises(tmp_path):
    result = Program("self.x = {1, 2}", "for k in self.x: self.x.remove(k)").check(tmp_path)
    assert "Set changed size" in str(result.failure)
