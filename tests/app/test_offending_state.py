"""A failure shows the part of a large state that offends, and the remedy for a common mistake."""

import random
from dataclasses import dataclass, replace

import pytest

from roamcheck import Inject, Network, Node, Walk, check
from roamcheck.checker.counterexamples.wording.edits import format_change
from roamcheck.checker.counterexamples.wording.shortening import abridged
from roamcheck.checker.verdicts.gate import Gate
from roamcheck.nodes.warning_codes import Code, CodedWarning


@pytest.fixture(autouse=True)
def narrow_screen(monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")


class Server(Node):
    def __init__(self):
        self.banner = "welcome " * 300
        self.leases = {f"host{n:02}": {"age": 0, "pool": "office"} for n in range(40)}
        self.log = [f"entry{n}" for n in range(200)]
        self.seen = {f"id{n}" for n in range(200)}

    def receive(self, sender, host):
        self.leases[host]["age"] -= 7
        self.log = [*self.log[1:], host]
        self.seen = self.seen - {"id77"} | {host}


@dataclass(frozen=True)
class Window:
    slots: tuple = tuple(range(100, 300))

    def receive(self, sender, message):
        return replace(self, slots=(*self.slots[:90], -1, *self.slots[91:]))


def sane(server):
    return all(lease["age"] >= 0 for lease in server.leases.values())


def all_sane(net):
    return all(sane(node) for node in net.nodes.values())


def total(server):
    return sum(lease["age"] for lease in server.leases.values()) == 0


def quoted(server):
    return "host17" not in server.seen or f"the log is {server.log}"


def in_order(server):
    return server.log == [f"entry{n}" for n in range(200)]


def few(net):
    return sum(len(node.log[-1]) == 6 for node in net.nodes.values()) < 1


def failure(prop, others=0):
    nodes = {f"n{n}": Server() for n in range(others)} | {"server": Server()}
    return check(Network(nodes, moves=[Inject("server", "host17")], always=[prop]))


def flat(text):
    return " ".join(str(text).split())


@pytest.mark.parametrize(
    ("prop", "others", "cause"),
    [
        (sane, 0, "because lease['age'] >= 0 is false, with lease['age'] = -7, for lease = {"),
        (all_sane, 12, "lease['age'] = -7"),
        (total, 0, "server.leases.values())) = -7"),
        (in_order, 0, "server.log = [… 199 more, 'host17']"),
        (few, 2, "net.nodes.values())) = 1"),
        (quoted, 0, "'host17']"),
    ],
)
def test_a_large_state_is_not_dumped(prop, others, cause):
    result = failure(prop, others)
    assert cause in result.ending().cause
    assert len(result.ending().cause) <= 4 * 78
    assert len(result[prop].trace.text()) < 1_600
    with pytest.raises(AssertionError) as error:
        result.assert_holds()
    assert cause in flat(error.value).partition("FAILED")[2]


def test_the_offending_item_stays_and_the_whole_is_available():
    trace = failure(sane)[sane].trace
    assert "… 17 more, 'host17': {'age': -7, 'pool': 'office'}, … 22 more" in trace.text()
    assert "host30" not in trace.text()
    assert "host30" in trace.text(is_verbose=True)


def test_json_explains_only_a_part_of_a_property():
    assert "explanation" not in failure(total)[total].to_json()


def test_a_step_shows_what_a_long_collection_gains_and_loses():
    text = failure(sane)[sane].trace.text()
    assert "log: − 'entry0' at [0]; + 'host17' at [199] (now 200 items)" in text
    assert "seen: − 'id77'; + 'host17' (now 200 items)" in text


def test_a_frozen_node_shows_the_changed_item():
    def positive(w):
        return min(w.slots) > 0

    result = check(Network({"w": Window()}, moves=[Inject("w", 1)], always=[positive]))
    assert "slots [90] 190 → -1 (now 200 items)" in result[positive].trace.text()


LONG = ", ".join(map(str, range(100)))


@pytest.mark.parametrize(
    ("old", "new", "change"),
    [
        ("[1]", "[1, 2]", "[1] → [1, 2]"),
        (f"deque([{LONG}])", f"deque([{LONG}, 7])", "+ 7 at [100] (now 101 items)"),
        (f"L(a=({LONG}), n=1)", f"L(a=({LONG}), n=2)", "n: 1 → 2"),
        (f"[{LONG}]", "[]", "more, "),
        (f"'{'a' * 500}'", f"'{'a' * 500}b'", "aab'"),
    ],
)
def test_changes_stay_short(old, new, change):
    assert change in format_change(old, new)
    assert len(format_change(old, new)) < 140


def test_a_text_that_has_lost_items_gets_no_count():
    assert "more" not in abridged(f"[{LONG}, …]", 50)


class Lift(Node):
    def __init__(self):
        self.orders = []

    def receive(self, sender, order):
        self.orders.append(order)


def arrives(lift):
    return lift.orders == ["pick"]


def idle(lift):
    return not lift.orders


def fleet(**properties):
    return check(Network({"lift": Lift()}, moves=[Inject("lift", "pick")], **properties))


def test_a_goal_under_always_gets_advice_that_works():
    assert "false before anything has happened" in flat(fleet(always=[arrives]))
    assert "eventually_always=" in flat(fleet(always=[arrives]))
    assert fleet(eventually_always=[arrives]).ok
    assert "eventually_always" not in flat(fleet(always=[idle]))


class Gambler(Node):
    def start(self):
        self.stake = random.choice([0, 1, 2])


@pytest.mark.parametrize("least", [1, 3])
def test_the_advice_is_given_only_if_no_draw_in_start_satisfies_the_property(least):
    def bets(gambler):
        return gambler.stake >= least

    result = check(Network({"gambler": Gambler()}, always=[bets]))
    assert not result.ok
    assert ("eventually_always" in flat(result)) == (least == 3)


class Greeter(Node):
    def link_up(self, peer):
        self.send(peer, "pick")


def test_a_warning_that_may_explain_the_failure_is_in_the_block():
    nodes = {"old": Lift(), "lift": Lift(), "g": Greeter()}
    moves = [Walk("g", "old", "lift")]
    result = check(Network(nodes, [("old", "g")], moves, eventually_always=[arrives]))
    with pytest.raises(AssertionError) as error:
        result.assert_holds()
    for text in (result, error.value):
        assert "define opened(" in flat(text).partition("FAILED")[2]


@pytest.mark.parametrize(
    ("warning", "gate", "failed", "labels"),
    [
        (CodedWarning(Code.UNUSED_HANDLER, "x"), Gate(), None, ["warnings"]),
        (CodedWarning(Code.UNUSED_HANDLER, "x"), Gate(accept=("unused-handler",)), "p", []),
        (CodedWarning(Code.SET_ORDER, "x"), Gate(), "p", ["warnings"]),
        (CodedWarning(Code.BLIND_PROPERTY, "x", "q"), Gate(), "p", ["warnings"]),
        (CodedWarning(Code.BLIND_PROPERTY, "x", "p"), Gate(), "p", ["warning"]),
    ],
)
def test_other_warnings_are_only_named(warning, gate, failed, labels):
    assert [fact.label for fact in gate.warning_facts([warning], failed)] == labels


def test_a_long_warning_keeps_its_subject_and_remedy():
    warning = CodedWarning(Code.COPIED_VALUE, f"Hub.peers {'is long ' * 60}; store a copy")
    (fact,) = Gate().warning_facts([warning], "p")
    assert fact.text.startswith("Hub.peers")
    assert fact.text.endswith("store a copy [copied-value]")
    assert len(fact.text) <= 3 * 67
