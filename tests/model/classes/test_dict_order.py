"""Merging local states that differ only in order never hides a behaviour."""

import pytest

import roamcheck
from roamcheck import Network, Node
from roamcheck.checker.engines.memoized.predicate_memo import PredicateMemo
from support.class_nodes import CRASH, Program, is_violated

INIT, INSERT = "self.d = {}", "self.d[m] = 1"
RECORD = "@dataclass(frozen=True)\nclass Record: key: int\nONE = Record(1)"
OWNER = "class Part:\n    def __init__(self, owner): self.owner = owner"
TIMEOUT = "\ndef timeout(self, name): assert False"


def programs(order):
    """Return programs that fail only if the messages arrive in this order, such as ['b', 'a']."""
    differs, first = f"list(self.d) != {order}", repr(order[0])

    def reading(keys, init=INIT, **parts):
        return Program(init, INSERT, invariant=f"list({keys}) != {order}", **parts)

    return {
        "handler": Program(INIT, INSERT, f"assert {differs}"),
        "tie in max": Program(INIT, INSERT, f"assert max(self.d, key=self.d.get) != {first}"),
        "one choice": Program(INIT, INSERT, f"assert self.choose([1, 0]) or {differs}"),
        "attribute order": Program(
            "", "setattr(self, m, 1)", f"assert [*vars(self)][-2:] != {order}"
        ),
        "message": Program(
            INIT,
            f"if sender: assert list(m) != {order}\nelse: {INSERT}",
            "self.send('node', self.d)",
        ),
        "copied dict": Program(
            f"{INIT}; self.e = {{}}",
            INSERT,
            "self.e, self.d = dict(self.d), None",
            invariant=f"list(node.e) != {order}",
        ),
        "timers": Program(
            INIT, INSERT, members=f"def timers(self): return [] if {differs} else ['t']{TIMEOUT}"
        ),
        "actions": Program(
            INIT,
            INSERT,
            members="def actions(self): return [list(self.d)]\n"
            f"def act(self, keys): assert keys != {order}",
        ),
        "restart": Program(
            INIT,
            INSERT,
            members=f"durable = ('d',)\ndef start(self): assert {differs}",
            moves=CRASH,
        ),
        "deferral": Program(
            INIT,
            INSERT,
            f"if not {differs}: return LATER\nself.n = 3",
            module="def done(node): return node.n == 3",
            options="eventually_always=[done]",
        ),
        "constraint": Program(
            INIT,
            INSERT,
            "assert False",
            module=f"def bound(node): return list(node.d) != {order[::-1]}",
            options="constraint=bound",
        ),
        "liveness": Program(
            INIT,
            INSERT,
            module=f"def final(node): return list(node.d) != {order}",
            options="eventually_always=[final]",
        ),
        "invariant": reading("node.d"),
        "net": reading("net.nodes['node'].d", parameters="net"),
        "node and net": reading("node.d", parameters="node, net"),
        "vars": reading("vars(node)['d']"),
        "__dict__": reading("node.__dict__['d']"),
        "method": reading("node.keys()", members="def keys(self): return self.d"),
        "getter": reading("node.keys", members="keys = property(lambda self: self.d)"),
        "__getattr__": reading(
            "node.keys",
            members="def __getattr__(self, name):\n"
            "    return object.__getattribute__(self, name.replace('keys', 'd'))",
        ),
        "closure": reading("node.keys()", f"{INIT}; self.keys = lambda: self.d"),
        "back reference": reading(
            "node.part.owner.d", f"{INIT}; self.part = Part(self)", module=OWNER
        ),
        "Counter": reading("node.d", "self.d = Counter()"),
        "OrderedDict": reading("node.d", "self.d = OrderedDict()"),
        "rerun node": reading("node.d", f"{INIT}; self.g = (k for k in 'ab')"),
        "shared record": Program(
            "self.x = Record(1); self.y = None",
            f"self.y = self.x if m == {first} else Record(1)",
            module=RECORD,
            invariant="node.n < 2 or node.x is node.y",
        ),
        "constant record": Program(
            "self.x = None",
            f"self.x = ONE if m == {first} else Record(1)",
            module=RECORD,
            invariant="node.n < 2 or node.x is ONE",
        ),
    }


def test_unread_order_is_merged(tmp_path):
    result = Program(INIT, INSERT, invariant="len(node.d) == node.n").check(tmp_path)
    assert (result.ok, result.stats.states) == (True, 4)


@pytest.mark.parametrize("order", ["ab", "ba"])
@pytest.mark.parametrize("name", programs("ab"))
def test_violation_in_one_order_is_found(name, order, tmp_path):
    assert is_violated(programs([*order])[name].check(tmp_path))


def test_variant_found_after_its_snapshot_was_expanded_is_checked(tmp_path):
    program = Program(
        "self.d = dict(p=1, q=1); self.k = 0",
        members="def actions(self): return ['step']\n"
        "def act(self, action):\n"
        "    self.k = (self.k + 1) % 5\n"
        "    if not self.k: self.d = dict(q=1, p=1)",
        invariant="node.k != 3 or [*node.d] == ['p', 'q']",
    )
    assert program.check(tmp_path)["invariant"].trace.length == 8


@pytest.mark.parametrize(
    "options", ["terminates=True", "when_quiescent=[never]", "eventually_always=[never]"]
)
def test_step_that_only_reorders_counts_as_a_step(options, tmp_path):
    def statuses(kind):
        program = Program(
            f"self.d = {kind}([(1, 1), (2, 2)])",
            module="def never(node): return False",
            members="def timers(self): return ['t']\n"
            f"def timeout(self, name): self.d = {kind}(reversed(dict(self.d).items()))",
            options=options,
        )
        return {name: prop.status for name, prop in program.check(tmp_path).properties.items()}

    assert statuses("dict") == statuses("list")


def test_property_does_not_see_a_change_that_another_one_undoes(tmp_path):
    program = Program(
        "self.x = []",
        "self.x.append(self.n)",
        module="def ascending(node):\n    node.x.reverse()\n    return node.x != [2, 1]",
        invariant="node.x.reverse() is None",
        options="when_quiescent=[ascending]",
    )
    assert program.check(tmp_path)["ascending"].failed


def test_duplicate_that_only_reorders_is_delivered(tmp_path):
    program = Program(
        "self.d = dict(p=1, q=1, r=1)",
        "",
        "self.d[k] = self.d.pop(k := [*self.d][0])",
        invariant="[*node.d][0] != 'r'",
        options="duplicates=1, order='any'",
    )
    assert is_violated(program.check(tmp_path))


def two_phases(invariant):
    """Return a node whose dict has both orders only at k = 2, after k = 0 had the same dict."""
    return Program(
        "self.d = dict(p=1, q=1); self.k = 0",
        members="def actions(self): return ['keep', 'swap'] if self.k < 2 else []\n"
        "def act(self, action):\n"
        "    self.k += 1\n"
        "    if self.k == 2 and action == 'swap': self.d = dict(q=1, p=1)",
        invariant=invariant,
    )


def test_property_is_evaluated_once_for_nodes_with_equal_dicts(tmp_path, monkeypatch):
    computed = []
    compute = PredicateMemo.compute
    monkeypatch.setattr(PredicateMemo, "compute", lambda *a: computed.append(a) or compute(*a))
    result = two_phases("node.d['p'] == 1").check(tmp_path)
    assert (result.ok, result.stats.states, len(computed)) == (True, 12, 1)


def test_later_order_of_a_node_that_shared_an_evaluation_is_checked(tmp_path):
    assert two_phases("[*node.d] == ['p', 'q']").check(tmp_path)["invariant"].trace.length == 2


class Swapper(Node):
    """Once `b` is ready, its dict may get either order."""

    def __init__(self):
        self.d = {"p": 1, "q": 1}
        self.is_done = False

    def receive(self, sender, message):
        self.is_done = True
        self.d = dict.fromkeys(self.choose(["pq", "qp"]), 1)


class Starter(Node):
    def __init__(self):
        self.is_ready = False

    def actions(self):
        return [] if self.is_ready else ["go"]

    def act(self, action):
        self.is_ready = True
        self.send("a", "go")


def ordered_until_ready(a, b):
    return b.is_ready or [*a.d] == ["p", "q"]


def raises_unless_ordered(a, b):
    return b.is_ready or 1 / ([*a.d] == ["p", "q"]) > 0


@pytest.mark.parametrize("invariant", [ordered_until_ready, raises_unless_ordered])
def test_order_that_matters_only_in_a_combination_that_never_occurs_stays_merged(invariant):
    result = roamcheck.check(Network({"a": Swapper(), "b": Starter()}, always=[invariant]))
    assert (result.ok, result.stats.states) == (True, 3)
