"""In every kind of code, a stored set is read in each order. `test_set_reads.py` has other sets."""

import itertools
import linecache
import sys
from textwrap import indent
from types import ModuleType

import pytest

import roamcheck
from roamcheck import ModelError
from support import set_forms
from support.tables import sample

PRELUDE = set_forms.PRELUDE + "from roamcheck import Change, Network, Node, Inject\n"
# In each model, `compute` gets a stored set. `same` fails if two calls can give different results.
MODELS = {
    "frozen node": """
@dataclass(frozen=True)
class Subject:
    members: frozenset
    result: Any = None
    def receive(self, sender, message):
        return replace(self, result=repr(compute(self.members)))
def same(a, b): return None in (a.result, b.result) or a.result == b.result
def network():
    nodes = dict(a=Subject(frozenset(MEMBERS)), b=Subject(frozenset(MEMBERS)))
    return Network(nodes, moves=[Inject("a", 0), Inject("b", 0)], always=[same])
""",
    "class node": """
class Subject(Node):
    def __init__(self):
        self.members = set(MEMBERS)
        self.result = None
    def receive(self, sender, message):
        self.result = repr(compute(self.members))
def same(a, b): return None in (a.result, b.result) or a.result == b.result
def network():
    nodes = dict(a=Subject(), b=Subject())
    return Network(nodes, moves=[Inject("a", 0), Inject("b", 0)], always=[same])
""",
    "message": """
@dataclass(frozen=True)
class Subject:
    result: Any = None
    def receive(self, sender, message):
        return replace(self, result=repr(compute(message[0])))
class Sender(Node):
    def start(self): self.broadcast(["a", "b"], [set(MEMBERS)])
def same(a, b): return None in (a.result, b.result) or a.result == b.result
def network(): return Network(dict(a=Subject(), b=Subject(), c=Sender()), always=[same])
""",
    "property of frozen nodes": """
@dataclass(frozen=True)
class Subject:
    members: frozenset
    def receive(self, sender, message): return self
def same(a, net): return repr(compute(a.members)) == repr(compute(net.nodes["b"].members))
def network():
    nodes = dict.fromkeys("ab", Subject(frozenset(MEMBERS)))
    return Network(nodes, moves=[Inject("a", 0)], always=[same])
""",
    "property of class nodes": """
class Subject(Node):
    def __init__(self): self.members = set(MEMBERS)
    def receive(self, sender, message): pass
def same(a, b): return repr(compute(a.members)) == repr(compute(b.members))
def network(): return Network(dict(a=Subject(), b=Subject()), moves=[Inject("a", 0)], always=[same])
""",
    "move": """
@dataclass(frozen=True)
class Subject:
    def receive(self, sender, message): return self
def move(environment): return Change(tells=[("a", repr(compute(environment)))])
def same(a): return bool(a)
def network():
    return Network(dict(a=Subject()), moves=[move], environment=frozenset(MEMBERS), always=[same])
""",
}
# The last line is the one to name.
DOUBTED = [
    "return hash('key') % 64",
    "return sorted('ab', key=hash)",
    "return 'key'.__hash__()",
    "return type(s) in (set, frozenset)",
    "kind = s.__class__\nreturn kind is frozenset",
    "return {set: 1, frozenset: 2}.get(type(s))",
    "return SIZES.get(type(s))",
]
SETS = ["s", "set(s)", "KINDS", "s | {'w'}", "TABLE.keys() - s", "{p for p in s}", "pair()"]
INNOCENT_USES = """\
result = ["x" in t, len(t), size(t), sorted(t), t == s, t <= s, bool(t), min(t, default="")]
result += [all(size(p) for p in t), any(p == q for p in t for q in t), has_x(t)]
result += [sum(1 for p in t), sum(TABLE.get(p, 0) for p in t), sum(size(p) for p in t)]
result += [max((TABLE.get(p, 0) for p in t), default=0), len({(p, 1) for p in t})]
return result, sorted(p.upper() for p in t), [p for p in sorted(t)], sorted(map(str, t))"""
INNOCENT_IDIOMS = """\
LOG.debug(f"members: {s}")
if not s:
    text = f"none of {KINDS}"
    raise ValueError(text)
result = []
seen, groups = set(), defaultdict(set)
for quorum in combinations(KINDS, 2):
    values = {TABLE[p] for p in quorum}
    if len(values) == 2: seen |= values
seen.update(list({4, 5}))
for p in sorted(s): groups[len(p)].add(p)
result += [sorted(seen), [len(g) for g in groups.values()], sorted(groups), type(len(s)) is int]
result += [any(set(q) <= s for q in combinations(KINDS, 2)), isinstance(s, (set, frozenset))]
pairs = type(s)((p, 0) for p in sorted(s))
table = dict(pairs)
result += [table["x"], "y" in table, sorted(table.items()), dict(pairs).get("w")]
result += [min(KINDS, key=lambda p: (TABLE[p], p)), sorted(set.union(*[set(s), set("w")]))]
result += [list(map(sorted, [KINDS])), len(functools.reduce(operator.or_, [set(s), KINDS]))]
alive = [p for p in KINDS if p in s]
marks = {p: TABLE[p] for p in KINDS}
names = list(KINDS)
names.sort()
lengths = {len(p) for p in s}
result += [len(alive), marks["x"], names, lengths.pop() if len(lengths) == 1 else None]
count = 0
for p in KINDS:
    if p in s: count += 1
result += [count, sorted({1: KINDS}.items(), key=lambda item: item[0])[0][0]]
return result, list(Box(set(s), (1, 2)).other)"""
# Each set has its own model, since the orders of all sets in one call multiply.
INNOCENT = {each: f"t = {each}\n{INNOCENT_USES}" for each in SETS} | {"idioms": INNOCENT_IDIOMS}
HAS_X = """
SIZES = {set: 1, frozenset: 2}
def has_x(t):
    for p in t:
        if p == 'x': return True
    return False
"""
serials = itertools.count()
every_kind = pytest.mark.parametrize("kind", MODELS)


@pytest.fixture
def check(monkeypatch):
    """Return a function that checks a source text, and gives the result and the file's name."""

    def check_source(source):
        module = ModuleType(f"case{next(serials)}")
        file = module.__file__ = f"{module.__name__}.py"
        monkeypatch.setitem(sys.modules, module.__name__, module)
        monkeypatch.setitem(linecache.cache, file, (0, None, source.splitlines(True), file))
        exec(compile(source, file, "exec"), vars(module))
        return roamcheck.check(module.network()), file

    return check_source


def function(body):
    return f"{PRELUDE}def compute(s):\n{indent(body, '    ')}\n"


def model(kind, body, members="xyz"):
    return f"{function(body)}{HAS_X}MEMBERS = {members!r}{MODELS[kind]}"


@pytest.mark.parametrize("body", sample(set_forms.DIRECT_FORMS, rows=50))
@pytest.mark.parametrize("kind", MODELS)
def test_stored_set_is_explored_in_every_order(kind, body, check):
    if kind == "move":
        with pytest.raises(ModelError, match="move depends on the iteration order of a set"):
            check(model(kind, body))
    else:
        result, _ = check(model(kind, body))
        assert result["same"].failed


@pytest.mark.parametrize("body", sample(DOUBTED, rows=18))
@pytest.mark.parametrize("kind", MODELS)
def test_a_hash_or_an_exact_type_is_located(kind, body, check):
    result, file = check(model(kind, body))
    (warning,) = result.warnings
    assert f"{file}:{len(function(body).splitlines())}" in warning


@every_kind
def test_set_with_too_many_orders_is_located(kind, check):
    body = "return ''.join(s) == 'vxtuzwy'"
    result, file = check(model(kind, body, members="tuvwxyz"))
    (warning,) = result.warnings
    assert f"{file}:{len(function(body).splitlines())}, and only some of its orders" in warning


@pytest.mark.parametrize("name", sample(INNOCENT, rows=8))
@pytest.mark.parametrize(("kind", "members"), [*zip(MODELS, itertools.cycle(["xy", "uvwxyz"]))])
def test_use_that_is_free_of_order_gets_no_warning(kind, members, name, check):
    result, _ = check(model(kind, INNOCENT[name], members))
    assert (result.ok, [*result.warnings]) == (True, [])


BROADCASTS = {
    "comprehension": "return self, [(p, 0) for p in PEERS]",
    "loop": "out = []\n        for p in PEERS: out += [(p, 0), (p, 1)]\n        return self, out",
    "class loop": "for p in PEERS: self.send(p, 0)",
    "class method": "self.broadcast(PEERS, 0)",
}


@pytest.mark.parametrize("form", BROADCASTS)
@pytest.mark.parametrize("is_watched", [False, True])
def test_broadcast_to_a_constant_set_branches_only_if_its_order_shows(form, is_watched, check):
    header = "class A(Node)" if form.startswith("class") else "@dataclass(frozen=True)\nclass A"
    result, _ = check(f"""{PRELUDE}PEERS = frozenset("bc")
{header}:
    def start(self):
        {BROADCASTS[form]}
@dataclass(frozen=True)
class B:
    first: Any = None
    def receive(self, sender, message): return self
    {"def sent(self, _, to, message): return replace(self, first=self.first or to)" * is_watched}
def b_first(b): return b.first != "c"
def network(): return Network(dict(a=A(), b=B(), c=B()), always=[b_first])
""")
    assert (result["b_first"].failed, [*result.warnings]) == (is_watched, [])


@pytest.mark.parametrize(
    "node",
    [
        "class A(Node):\n    def __init__(self): self.s = CONFIG.items",
        "class A(Node):\n    ignore = ('n',)\n    def __init__(self): self.s = set('xy')",
        "class Peers(frozenset): pass\n@dataclass(frozen=True)\nclass A:\n    s: Any = Peers('xy')",
    ],
    ids=["constant", "rerun", "subclass"],
)
def test_stored_set_that_is_no_view_is_explored(node, check):
    source = (
        f"{PRELUDE}{node}\n    def receive(self, sender, message): assert [*self.s][0] != 'x'\n"
    )
    result, _ = check(f"{source}def network(): return Network(dict(a=A()), moves=[Inject('a', 0)])")
    assert result.failure


HANDLER = """
class A(Node):
    def __init__(self, given):
        self.seen, self.table, self.given = set(), {{}}, given
        self.groups = defaultdict(set)
        self.nested = defaultdict(lambda: defaultdict(set))
        self.pending = defaultdict(lambda: set("xy"))
    def join(self, name): self.groups[0].add(name)
    def receive(self, sender, names):
        {}
class B(Node):
    def receive(self, sender, message): self.got = message
def network(): return Network(dict(a=A(defaultdict(set)), b=B()), moves=[Inject("a", "xy")])
"""
SHOWS_ORDER = [
    "self.send('b', list(set(names)))",
    "self.send('b', [p for p in KINDS])",
    "self.broadcast(['b'], tuple(KINDS))",
    "self.table.update((p, 0) for p in KINDS); self.first = next(iter(self.table))",
    "self.groups[0].update(names); self.first = list(self.groups[0])",
    "self.given[0] |= set(names); self.first = list(self.given[0])",
    "self.join('x'); self.join('y'); self.first = self.groups[0].pop()",
    "[self.join(p) for p in names]; self.first = list(self.groups[0])",
    "x = self.nested[0][0]; x.update(names); self.first = list(self.nested[0][0])",
    "x = self.table.setdefault(0, set()); x.add('x'); x.add('y'); self.first = list(x)",
    "self.first = list(self.pending[0])",
    "add = self.groups[0].add; add('x'); add('y'); self.first = list(self.groups[0])",
]
HIDES_ORDER = [
    "self.send('b', (set(names), sorted(KINDS), {0: KINDS})); self.broadcast({'b'}, set(names))",
    "self.seen.update(set(names), [p for p in KINDS]); self.seen.discard(frozenset(names))",
    "self.table[0] = set(); self.table[0].update(KINDS); self.first = max(self.table[0])",
    "self.groups[0].update(names); self.first = [f'{key}' for key in sorted(self.groups)]",
    "self.join('x'); self.first = list(self.groups[0])",
    "self.table.setdefault(0, set()).add('x'); self.first = list(self.table[0])",
    "self.groups[0].update(names); self.first = sorted(self.groups[0]), len(self.pending[0])",
    "for p in self.table.keys() - KINDS: del self.table[p]",
    "for p in KINDS: self.seen.add(p); self.table.pop(p, None)",
    "self.first = {str: 1, int: 2}[type(names)], type(self.seen).__name__",
]


@pytest.mark.parametrize("body", sample(SHOWS_ORDER + HIDES_ORDER, rows=14))
def test_class_node_branches_only_if_an_order_shows(body, check):
    result, _ = check(PRELUDE + HANDLER.format(body))
    is_explored = result.stats.quiescent > 2  # the start, and one end
    assert (is_explored, [*result.warnings]) == (body in SHOWS_ORDER, [])


INDIRECT = """
class Roster:
    def __init__(self, names): self.names = set(names)
    def __iter__(self): yield from self.names
    def __getitem__(self, key): return self.names
    def __call__(self): return {"x", "y"}
    def __or__(self, other): return Roster("xy")
@functools.singledispatch
def encode(value): return value
@encode.register(set)
def _(value): return [*value][0]
def second(first, other): return list(other)
"""


@pytest.mark.parametrize(
    ("body", "shows_order"),
    [
        ("return [p for p in Roster(s)]", True),
        ("return list(Roster(s)[0])", True),
        ("roster = Roster(s)\nreturn list(roster())", True),
        ("return list((Roster(s) | 0).names)", True),
        ("return encode(set(s))", True),
        ("return second(*[0, set(s)])", True),
        ("return second(**{'first': 0, 'other': set(s)})", True),
        ("try: raise ValueError(f'{KINDS}')\nexcept ValueError as e: return str(e)", True),
        ("try: raise ValueError(f'{KINDS}')\nexcept ValueError as e: LOG.info(e)", False),
        ("return sorted(Roster(s)), len(Roster(s)[0])", False),
    ],
)
def test_set_is_followed_where_no_call_names_its_receiver(body, shows_order, check):
    result, _ = check(model("class node", body) + INDIRECT)
    assert (result["same"].failed, [*result.warnings]) == (shows_order, [])


@pytest.mark.parametrize("iterator", ["cycle(peers)", "iter(peers)", "(p for p in peers)"])
def test_stored_iterator_gives_each_member_once_in_any_order(iterator, check):
    result, _ = check(f"""{PRELUDE}
class A(Node):
    def __init__(self, peers): self.turns, self.taken = {iterator}, ""
    def receive(self, sender, message): self.taken += next(self.turns)
def distinct(a): return len(set(a.taken)) == len(a.taken)
def not_zx(a): return a.taken != "zx"
def network():
    moves = [Inject("a", 0), Inject("a", 1)]
    return Network(dict(a=A(set("xyz"))), moves=moves, always=[distinct, not_zx])
""")
    assert (result["distinct"].status, result["not_zx"].failed) == ("holds", True)


def test_equal_sets_may_have_different_orders(check):
    source = model("frozen node", "return list(s[0]) == list(s[1])")
    result, _ = check(source.replace("frozenset(MEMBERS)", "(frozenset('xy'), frozenset('yx'))"))
    assert result["same"].failed


def test_goal_is_reached_in_some_order_and_leads_to_warns(check):
    source = model("property of frozen nodes", "return next(iter(s))")
    source += "def last(a): return compute(a.members) == 'z'\n"
    result, _ = check(source.replace("always=[same]", "sometimes=[last], leads_to=[(last, last)]"))
    assert result.lenient["last"].status == "comes-about"
    assert "only some of its orders" in " ".join(result.warnings)


def test_property_may_group_nodes_in_sets_and_show_them(check):
    source = model("property of frozen nodes", "return s")
    source += """
def unique(net):
    holders = defaultdict(set)
    for name, node in net.nodes.items(): holders[len(node.members)].add(name)
    for count, names in holders.items():
        if len(names) > 2 or str(count) == "0": return f"{names} have {count}"
    return len(holders) == 1 or f"{holders}"
"""
    result, _ = check(source.replace("always=[same]", "always=[unique]"))
    assert (result.ok, [*result.warnings]) == (True, [])


def test_two_nodes_that_a_property_asks_may_order_a_global_set_differently(check):
    result, _ = check(f"""{PRELUDE}
class A(Node):
    def receive(self, sender, message): pass
    def leader(self): return next(iter(KINDS))
def agree(a, b): return a.leader() == b.leader()
def steady(a): return a.leader() == a.leader()
def network(): return Network(dict(a=A(), b=A()), moves=[Inject("a", 0)], always=[agree, steady])
""")
    assert (result["agree"].failed, result["steady"].status) == (True, "holds")


def test_numbers_that_collide_in_a_property_are_a_doubt_only_if_their_order_decides(check):
    source = model("property of class nodes", "return [*{0, 8}]")
    result, _ = check(source)
    assert (result.lenient["same"].status, result.warnings[0].code) == ("holds", "set-order")
    assert check(source.replace("[*{0, 8}]", "len([*{0, 8}])"))[0].ok


CONSTRUCTOR = """
class A(Node):
    def __init__(self): self.peers = {}
    def receive(self, sender, message): self.done = True
def network(): return Network({{n: A() for n in {!r}}}, moves=[Inject("a", 0)])
"""


def test_constructors_that_only_fill_a_dict_add_no_state(check):
    ordered, _ = check(PRELUDE + CONSTRUCTOR.format("dict.fromkeys('xyz')", "abcde"))
    result, _ = check(PRELUDE + CONSTRUCTOR.format("dict.fromkeys(KINDS)", "abcde"))
    assert (result.ok, result.stats.states) == (True, ordered.stats.states)


@pytest.mark.parametrize(
    ("names", "starts", "is_doubted"), [("abc", 6**3, False), ("abcd", 1 + 4 * 5, True)]
)
def test_constructors_multiply_the_initial_states_up_to_a_limit(names, starts, is_doubted, check):
    result, _ = check(PRELUDE + CONSTRUCTOR.format("list(KINDS)", names))
    assert (result.stats.states, bool(result.warnings)) == (2 * starts, is_doubted)


def test_a_scope_has_the_initial_states_of_each_graph(tmp_path):
    (path := tmp_path / "parents.py").write_text("""
from roamcheck import Network, Node
class A(Node):
    def __init__(self, near): self.near, self.parent = near, [*set(near), None][0]
    def start(self): self.broadcast(self.near, 0)
    def receive(self, sender, message): pass
def is_near(a: A, net): return a.parent is None or (a.name, a.parent) in net.links
def is_least(a: A): return a.parent == min(a.near, default=None)
def model(graph):
    return Network({n: A(near) for n, near in graph.items()}, graph, always=[is_near, is_least])
""")
    assert roamcheck.check(path, nodes=3, properties=["is_near"]).ok
    assert roamcheck.check(path, nodes=3, properties=["is_least"]).exit_code == 1


@pytest.mark.parametrize(("table", "is_doubted"), [("list", True), ("dict.fromkeys", False)])
@pytest.mark.parametrize("node", ["Frozen()", "A(Ring())"])
def test_a_method_that_the_models_function_runs_is_doubted_if_its_order_shows(
    node, table, is_doubted, tmp_path
):
    (path := tmp_path / "rings.py").write_text(f"""{PRELUDE}
class Ring:
    def __init__(self): self.order = {table}(KINDS)
@dataclass(frozen=True)
class Frozen:
    ring: Any = ()
    def __post_init__(self):
        ring = {table}(KINDS)
        object.__setattr__(self, "ring", (frozendict if type(ring) is dict else tuple)(ring))
    def receive(self, sender, message): return self
class A(Node):
    def __init__(self, ring): self.ring = ring
    def receive(self, sender, message): pass
def model(): return Network({{n: {node} for n in set("ab")}}, moves=[Inject("a", 0)])
""")
    assert [each.code for each in roamcheck.check(path).warnings] == ["set-order"] * is_doubted


def test_a_built_set_of_objects_that_are_hashed_by_address_is_explored(check):
    body = "return next(iter({Peer(p) for p in sorted(s)})).name"
    peer = "class Peer:\n    def __init__(self, name): self.name = name\n"
    result, _ = check(model("class node", body) + peer)
    assert result["same"].failed


def test_too_many_orders_of_stored_sets_are_sampled(check):
    body = "return len([p for t in (s, s - {'w'}, s - {'x'}, s - {'y'}, s - {'z'}) for p in t])"
    result, _ = check(model("class node", body, members="wxyz"))
    assert (result.lenient["same"].status, result.warnings[0].code) == ("holds", "set-order")
