"""Bugs that a careless reduction hides, each with a correct twin, in every kind of state."""

import importlib
import json
import re
from collections import defaultdict
from dataclasses import dataclass, field, replace
from typing import NamedTuple

import pytest

from roamcheck import Crash, Inject, Network, Node, Restart, check, counter, replay
from roamcheck.checker.verdicts.verdict import Holds, Violated

LATE = 5  # beyond every number of a coarse normal form


def network(a, b=None, may=(), **options):
    nodes = {"a": a} if b is None else {"a": a, "b": b}
    links = [] if b is None else [("a", "b")]
    options.setdefault("concurrent_moves", 1)
    return Network(nodes, links, may=[Inject("a", "go"), *may], **options)


class Source(Node):
    def __init__(self):
        self.n = counter(0)

    def receive(self, sender, message):
        self.n += 1
        self.send("b", {"n": self.n})


class Sink(Node):
    def __init__(self, bug):
        self.bug = bug
        self.n = counter(0)
        self.table = {}

    def receive(self, sender, message):
        if self.accepts(message["n"]):
            self.n = max(self.n, message["n"])


class Window(Sink):
    def accepts(self, n):
        self.table = {key: 1 for key in self.table if key[1] >= n - 1} | {("a", n): 1}
        return not (self.bug and ("a", LATE) in self.table)


class Seen(Sink):
    def accepts(self, n):
        self.table = {*sorted({*self.table, n})[-2:]}
        return not (self.bug and self.table & {len("x" * LATE)})


class Ignoring(Sink):
    ignore = ("log",)

    def __init__(self, bug):
        super().__init__(bug)
        self.log = []

    def accepts(self, n):
        self.log.append(n)
        self.table["last"] = [n]
        return not (self.bug and n % LATE == 0)


class Ordered(Sink):
    def accepts(self, n):
        is_swapped = self.bug and [*self.table] == ["y", "x"]
        self.table = dict.fromkeys("xy" if n > self.n else "yx", max(n, self.n))
        return not is_swapped


class Defaults(Sink):
    def accepts(self, n):
        is_new = max(0, n) > self.table.get("a", 0)
        self.table["a"] = max(n, self.table.get("a", 0))
        return is_new and not (self.bug and n > LATE + 0.5)


class Typed(Sink):
    def accepts(self, n):
        return not (type(n) is int and n == LATE) if self.bug else isinstance(n, int)


class Encoding(Sink):
    def accepts(self, n):
        try:
            return json.dumps(n if self.bug else "n") != str(LATE)
        except TypeError:
            return True


def agree(a, b):
    return a.n == b.n or f"a has {a.n}, but b has {b.n}"


@pytest.mark.parametrize("kind", [Window, Ignoring, Seen, Ordered, Defaults, Typed, Encoding])
def test_a_late_bug_is_found_and_its_twin_holds(kind):
    for bug in False, True:
        net = network(Source(), kind(bug), when_quiescent=[agree], order="any", concurrent_moves=2)
        result = check(net, first=True, max_states=2000)
        assert type(result["agree"].verdict) is (Violated if bug else Holds), str(result)


class Durable(Source):
    durable = ("n",)


@pytest.mark.parametrize(("source", "verdict"), [(Source, Violated), (Durable, Holds)])
def test_a_restart_goes_back_to_the_real_start(source, verdict):
    def is_close(a, b):
        return b.n - a.n < 3

    net = network(source(), Defaults(False), may=[Crash("a"), Restart("a")], always=[is_close])
    assert type(check(net, first=True, max_states=2000)["is_close"].verdict) is verdict


@dataclass(frozen=True)
class Frozen:
    n: int
    banned: int = 0
    seen: frozenset = frozenset()

    def receive(self, sender, message):
        return replace(self, n=self.n + 1, seen=frozenset({("a", self.n + 1)})), []


@dataclass(frozen=True)
class WithDefault(Frozen):
    n: int = counter(0)


@dataclass(frozen=True)
class WithFactory(Frozen):
    n: int = field(default_factory=counter)


def avoids(a):
    return ("a", a.banned) not in a.seen


def test_frozen_nodes_keep_the_marks_from_before_the_check():
    for node in Frozen(counter(0)), WithDefault(), WithFactory():
        for banned, verdict in (0, Holds), (LATE, Violated):
            net = network(replace(node, banned=banned), always=[avoids])
            assert type(check(net, max_states=200)["avoids"].verdict) is verdict


class TwoFamilies(Node):
    def __init__(self):
        self.used = counter(0, of="used")
        self.granted = counter(LATE, of="granted")

    def receive(self, sender, message):
        self.used += 1


def test_a_comparison_across_families_hides_no_bug():
    """Each family is renumbered by itself, so the two numbers look equal in every state."""

    def is_within_grant(a):
        return a.used <= a.granted

    net = network(TwoFamilies(), always=[is_within_grant])
    assert check(net, first=True, max_states=200)["is_within_grant"].failed


class Bid(NamedTuple):
    n: int


class Rival(Node):
    def __init__(self, other, limit, wrap):
        self.other, self.limit, self.wrap = other, limit, wrap
        self.bids = defaultdict(counter)

    def receive(self, sender, message):
        n = self.bids["own"] if sender is None else message[0]
        if self.limit is None or n < self.limit:
            self.bids["own"] = n + 1
            self.send(self.other, [n + 1] if self.wrap else Bid(n + 1))


def duel(limit=None, wrap=False, order="fifo"):
    return network(Rival("b", limit, wrap), Rival("a", limit, wrap), terminates=True, order=order)


@pytest.mark.parametrize("options", [{}, {"wrap": True, "order": "any"}])
def test_a_cycle_with_rising_numbers_replays(options, tmp_path):
    trace = check(duel(**options))["rests"].trace
    assert "with ever higher numbers" in str(trace)
    trace.save(tmp_path / "duel.jsonl")
    assert replay(tmp_path / "duel.jsonl", duel(**options)).has_rising_numbers


def test_a_goal_that_raises_before_its_trigger_hides_no_cycle_with_rising_numbers():
    net = replace(duel(), leads_to=[(lambda a: "won" in a.bids, lambda a: a.bids["won"] > 0)])
    assert check(net, max_states=2000)["rests"].trace.has_rising_numbers


def test_a_cycle_that_ends_at_a_high_number_is_no_counterexample():
    def is_low(a):
        return a.bids.get("own", 0) < LATE

    for limit in None, 10**9:
        net = replace(duel(limit), terminates=False, always=[is_low], at_most=1)
        trace = check(net, first=True)["is_low"].trace
        turn = [step.step for step in trace.steps[-2:]]
        model, states = trace.model, trace.vectors
        assert model.can_repeat(model, turn, states[-3], states[-1]) == (limit is None)


UNMARKED = """
from collections import defaultdict
from roamcheck import Node, counter
class Peer(Node):
    def __init__(self):
        self.marked = counter(0, of="marked")
        self.n = {}
    def receive(self, sender, message):
        self.marked += 1
        {}
"""


@pytest.mark.parametrize(
    ("start", "step"),
    [
        ("0", "self.n += 1"),
        ("{}", "self.n['a'] = self.n.get('a', 0) + 1"),
        ("defaultdict(int)", "self.n['a'] += 1"),
    ],
)
def test_the_line_that_the_diagnosis_gives_closes_the_search(start, step, tmp_path, monkeypatch):
    def checked(name, lines):
        name += f"_{len(start)}"
        (tmp_path / f"{name}.py").write_text("\n".join(lines))
        monkeypatch.syspath_prepend(tmp_path)
        return check(network(importlib.import_module(name).Peer()), max_states=50)

    lines = UNMARKED.format(start, step).split("\n")
    (fix,) = checked("unmarked_peer", lines).stats.diagnosis.cycle.fixes
    number, text = re.fullmatch(r"\w+\.py:(\d+): (.*)", fix).groups()
    lines[int(number) - 1] = " " * 8 + text
    assert checked("marked_peer", lines).stats.complete
