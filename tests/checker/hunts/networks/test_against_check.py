"""A hunt is a second way to run a model, so it is compared with `check` on generated ones.

Run this file with a number of models, as in `python test_against_check.py 300`, for a larger table.
"""

import sys
from collections import Counter
from itertools import combinations
from random import Random

import pytest

from roamcheck import (
    IN_RANGE,
    LATER,
    Crash,
    Inject,
    LinkDown,
    LinkUp,
    Network,
    Node,
    Restart,
    check,
    hunt,
)
from roamcheck.checker.verdicts.gate import Gate
from support.tables import sample

PAIR = {"n00": ["n01"], "n01": ["n00"]}
LINKS = {"may": [LinkUp, LinkDown], "at_most": 2}
OUTAGES = [LINKS, {"crashes": 1}, {"partitions": 1}]
FAULTS = [
    *OUTAGES,
    {"losses": 1},
    {"losses": 1, "return_lost": True},
    {"duplicates": 1},
    {"order": "any"},
    {"disconnects": 1},
    {"may": [Crash, Restart], "at_most": 2},
    {"moves": [Inject("n00", "ping")]},
]


class Periodic(Node):
    """n00 has a timer, and n01 listens. Every number ends at `limit`, so that a check does too."""

    def __init__(self, limit, is_fixed):
        self.limit = limit
        self.is_fixed = is_fixed
        self.number = 0
        self.is_well = True

    def start(self):
        if self.name == "n00":
            self.set_timer("beat", 1)

    def count(self):
        self.number = min(self.number + 1, self.limit)


class Restarting(Periodic):
    """A number that starts again is taken for a replay, once it is far enough behind."""

    def timeout(self, name):
        self.count()
        self.send("n01", self.number)
        self.set_timer("n01", 1)

    def receive(self, sender, number):
        self.is_well &= self.is_fixed or self.number - number < self.limit - 1
        self.number = number


class BackingOff(Periodic):
    """News waits for a timer that has slowed down."""

    def timeout(self, name):
        self.count()
        self.is_well = True
        self.set_timer("beat", 2 ** (3 * self.number // self.limit))

    def receive(self, sender, news):
        self.is_well = False
        if self.is_fixed:
            self.start()


class Expiring(Periodic):
    """A peer that has been silent for long is forgotten, and is then refused as a stranger."""

    def timeout(self, name):
        self.count()
        self.send("n01", "hello")
        self.set_timer("n01", 2)

    def receive(self, sender, message):
        if message == "hello":
            self.send(sender, "here")
        else:
            self.is_well &= self.is_fixed or self.number < self.limit
            self.number = 0


class Tabled(Node):
    """Each event draws its next mode and its reaction from a table."""

    EVENTS = ("start", "ping", "pong", "short", "long", "up", "down", "returned")
    REACTIONS = ("ping", "ping", "pong", "short", "long", "cancel", "choose", "defer", "", "")
    durable = ("sends_left",)

    def __init__(self, table):
        self.table = table
        self.mode = 0
        self.sends_left = 2

    @property
    def is_well(self):
        return self.mode != 2

    def react(self, event):
        self.mode, reaction = self.table[3 * self.EVENTS.index(event) + self.mode]
        is_message = event in ("ping", "pong")
        if reaction in ("ping", "pong") and self.sends_left:
            self.sends_left -= 1
            self.send(IN_RANGE, reaction)
        elif reaction in ("short", "long"):
            self.set_timer(reaction, 1 if reaction == "short" else (2, 3))
        elif reaction == "cancel":
            self.cancel_timer("long")
        elif reaction == "choose" and is_message:
            self.mode = self.choose([0, self.mode])
        return LATER if reaction == "defer" and is_message else None

    def start(self):
        self.react("start")

    def receive(self, sender, message):
        return self.react(message)

    def timeout(self, name):
        self.react(name)

    def link_up(self, other):
        self.react("up")

    def opened(self, other, instead_of):
        self.react("up")

    def link_down(self, other):
        self.react("down")

    def returned(self, other, message):
        self.react("returned")


def all_well(net):
    return all(node.is_well for node in net.nodes.values())


def is_unwell(n00):
    return not n00.is_well


def is_well(n00):
    return n00.is_well


def stays_well(before, after):
    return after.is_well or not before.is_well


CLAIMS = [
    {"always": [all_well]},
    {"eventually_always": [all_well]},
    {"every_step": [stays_well]},
    {"leads_to": [(is_unwell, is_well)]},
    {"when_quiescent": [all_well]},
    {"terminates": True},
]


def aging(graph, kind, limit, is_fixed, **keywords):
    nodes = {name: kind(limit, is_fixed) for name in graph}
    return Network(nodes, graph, transport="link", **keywords)


def generated(graph, seed):
    rng = Random(seed)
    kind = (Restarting, Tabled, BackingOff, Tabled, Expiring, Tabled)[seed % 6]
    keywords = {"latency": rng.choice([None, 1, (1, 1)])}
    if kind is Tabled:
        rows = range(3 * len(Tabled.EVENTS))
        tables = [
            [(rng.choice((0, 0, 1, 1, 2)), rng.choice(kind.REACTIONS)) for _ in rows] for _ in graph
        ]
        keywords |= rng.choice(FAULTS) | rng.choice(FAULTS) | rng.choice(CLAIMS)
        nodes = {name: Tabled(tuple(table)) for name, table in zip(graph, tables, strict=True)}
        return Network(nodes, graph, transport="link", **keywords)
    if kind is BackingOff:
        keywords = (
            CLAIMS[1] | FAULTS[-1] | {"latency": 1, "converges_within": rng.choice((3, 5, 9))}
        )
    else:
        keywords |= rng.choice(CLAIMS[:3])
        keywords |= {"crashes": 1} if kind is Restarting else rng.choice(OUTAGES)
    return aging(graph, kind, rng.choice((6, 20, 40)), rng.random() < 0.3, **keywords)


# Budgets of two, each with what a receiver can see of it.
SYMPTOMS = [
    ({"crashes": 2}, ("restart", "restart")),
    ({"losses": 2}, ("gap", "gap")),
    ({"duplicates": 2}, ("repeat", "repeat")),
    ({"partitions": 2}, ("gap", "gap")),
    (LINKS, ("down", "up")),
]
MIXTURES = [*combinations(SYMPTOMS, 2)]


class Susceptible(Node):
    """n00 sends four numbers. n01 fails once it has seen its symptoms, in their order."""

    durable = ("awaited", "number", "has_started")

    def __init__(self, symptoms):
        self.awaited = symptoms
        self.number = 0
        self.has_started = False

    @property
    def is_well(self):
        return bool(self.awaited)

    def see(self, symptom):
        if self.name == "n01" and self.awaited[:1] == (symptom,):
            self.awaited = self.awaited[1:]

    def start(self):
        if self.has_started:
            self.see("restart")
        self.has_started = True
        if self.name == "n00":
            self.timeout("next")

    def timeout(self, name):
        if self.number < 4:
            self.number += 1
            self.send("n01", self.number)
            self.set_timer("next", 1)

    def receive(self, sender, number):
        if number != self.number + 1:
            self.see("gap" if number > self.number else "repeat")
        self.number = max(self.number, number)

    def link_down(self, other):
        self.see("down")

    def link_up(self, other):
        self.see("up")


def mixed(graph, seed):
    """Return a network with two budgets of two, whose bug needs three faults in one order."""
    rng = Random(seed)
    turn, index = divmod(seed, len(MIXTURES))
    (first, first_symptoms), (second, second_symptoms) = MIXTURES[index]
    symptoms = tuple(rng.sample(first_symptoms + second_symptoms, 3))
    nodes = {name: Susceptible(symptoms) for name in graph}
    keywords = first | second | {"latency": 1 if (turn + index) % 2 else None}
    return Network(nodes, graph, transport="link", always=[all_well], **keywords)


def doubts_of(result):
    return Gate().objections(result.warnings)


def compare(model, seed, effort=1):
    """A hunt has `effort` times its default length, but only where there is something to find."""
    checked = check(model(PAIR, seed), max_states=50_000, audit=0)
    (name,) = checked
    length = {"examples": 30}
    if checked[name].failed:
        length = {"examples": 2_000 * effort, "seconds": 60 * effort}
    hunted = hunt(model, params={"seed": seed}, nodes=2, first=True, **length)
    if hunted.disagreements:
        return "no replay"
    if checked[name].failed:
        return "found" if hunted[name].failed else "missed"
    if not checked.stats.complete:
        return "undecided"
    if hunted[name].failed or hunted[name].suspected:
        return "false alarm"
    # A check calls a property vacuous where a hunt warns that it was never judged.
    expected = doubts_of(checked)
    given = doubts_of(hunted)
    if checked.ok == bool(given) or len(given) < len(expected):
        return f"other warnings: {expected} and {given}"
    return "passed"


@pytest.mark.parametrize("seed", [*range(12), 141])  # the last never ends, on a timer with jitter
def test_a_hunt_agrees_with_a_check(seed):
    assert compare(generated, seed) in ("found", "passed")


@pytest.mark.parametrize(
    "seed", sample(range(2 * len(MIXTURES)), rows=3)
)  # with a clock, and without
def test_a_hunt_agrees_with_a_check_on_mixed_faults(seed):
    # Two partitions that each drop one certain message can take several default hunts.
    assert compare(mixed, seed, effort=20) in ("found", "passed")


@pytest.mark.parametrize("latency", [None, 0.1])
def test_a_pause_is_shrunk_to_what_the_failure_needs(latency):
    def model(graph):
        return aging(graph, Restarting, 40, False, crashes=1, latency=latency, always=[all_well])

    (finding,) = hunt(model, graph=PAIR, strategy="swarm", first=True).findings
    assert 40 < sum(step.action == "timeout" for step in finding.trace.steps) < 45


class Tiring(Periodic):
    def timeout(self, name):
        self.number += 1
        self.is_well = self.number < self.limit and not self.is_well
        self.start()


def test_a_trigger_late_in_a_run_needs_its_response():
    def model(graph):
        return aging(graph, Tiring, 256, False, latency=0.1, **CLAIMS[3])

    (outcome,) = hunt(model, nodes=2, seed=19, examples=1, strategy="swarm").properties.values()
    assert outcome.suspected


if __name__ == "__main__":
    outcomes = Counter()
    for seed in range(*map(int, sys.argv[1:])):
        for model in generated, mixed:
            outcomes[outcome := compare(model, seed)] += 1
            print(model.__name__, seed, outcome, flush=True)
    print(outcomes)
