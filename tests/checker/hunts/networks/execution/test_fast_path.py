"""The fast path against `fire`, and the ends of its runs."""

from __future__ import annotations

import os
import subprocess
import sys
from dataclasses import dataclass, replace
from functools import partial
from itertools import combinations
from pathlib import Path
from random import Random

import pytest

from roamcheck import (
    ALL,
    LATER,
    Change,
    Crash,
    Heal,
    Inject,
    LinkDown,
    LinkUp,
    Network,
    Node,
    Partition,
    Restart,
    Walk,
)
from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.checker.hunts.networks.counterexamples.confirmation import as_hunted, confirm_run
from roamcheck.checker.hunts.networks.counterexamples.translation import Follower, Looks
from roamcheck.checker.hunts.networks.execution.launcher import Launcher
from roamcheck.checker.hunts.networks.runs import REST, GraphStep
from roamcheck.checker.hunts.networks.scheduler import driver
from roamcheck.checker.hunts.networks.scheduler.fast_hunter import driven_run
from roamcheck.checker.hunts.networks.scheduler.limits import Limits
from roamcheck.checker.hunts.networks.scheduler.swarm import swarm_config
from roamcheck.model.compiler.channels import Ended, Timed
from roamcheck.model.compiler.network_layout import slot_label
from roamcheck.model.compiler.validation import combination_errors
from roamcheck.model.interface import Disabled, StepKind, fire
from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.interface import NodeState
from roamcheck.nodes.snapshot import is_snapshot, unpack
from support.tables import sample

ROOT = Path(__file__).parents[5]
LINE = {"n00": ["n01"], "n01": ["n00", "n02"], "n02": ["n01"]}
BARE = [LinkUp, LinkDown, Walk, Crash, Restart]


class Busy(Node):
    """Uses every handler, and logs each call."""

    def __init__(self, near):
        self.near = sorted(near)
        self.log = []

    def start(self):
        self.broadcast(self.near, 2)
        self.set_timer("n01")

    def receive(self, sender, count):
        if count == 1 and len(self.log) == 1 and self.name == "n00":
            return LATER
        self.log.append((sender, count, self.choose("xy")))
        if count:
            self.broadcast(self.near, count - 1)

    def timeout(self, name):
        self.log.append(name)

    def actions(self):
        return ["dial", "hang up"] if self.name == "n00" and len(self.log) < 9 else []

    def act(self, action):
        self.log.append(action)
        self.open("n02") if action == "dial" else self.close("n01")

    def link_up(self, other):
        self.near = sorted({*self.near, other})
        self.send(other, 1)

    def opened(self, other, instead_of):
        self.link_up(other)

    def link_down(self, other):
        self.near = [name for name in self.near if name != other]

    def returned(self, other, message):
        self.log.append(("returned", other, message))


class Unsorted(Node):
    def __init__(self, near):
        self.near = set(near)
        self.order = []

    def start(self):
        self.broadcast(self.near, 0)

    def receive(self, sender, message):
        for name in self.near:
            self.order.append(name)


@dataclass(frozen=True)
class Frozen:
    near: tuple[str, ...]
    total: int = 0

    def start(self):
        return self, [(name, 2) for name in self.near]

    def receive(self, sender, count):
        after = replace(self, total=3 * self.total + count)
        yield after
        yield after, [(name, count - 1) for name in self.near if count]


@dataclass(frozen=True)
class FrozenUnsorted:
    near: frozenset[str]
    order: tuple[str, ...] = ()

    def start(self):
        return replace(self, order=tuple(self.near))


@dataclass(frozen=True)
class Tally:
    count: int = 0

    def sent(self, sender, to, message):
        return Tally(self.count + 1)


def flap(environment):
    if environment:
        return Change(cuts=[("n00", "n01")], forgets=["n02"], environment=0)
    return Change(tells=[("n02", 1)], environment=1)


def network(kind, graph=LINE, **options):
    nodes = {name: kind(tuple(near)) for name, near in graph.items()}
    return Network(nodes, graph, **options)


def launcher(net):
    return Launcher(NetworkSystem(net))


def random_run(starter, seed, max_steps=40):
    rng = Random(seed)
    running = starter.start(starter.system.network, LINE, rng)
    return driven_run(
        running, driver.Driver.disturb, swarm_config("swarm", seed, rng), rng, Limits(max_steps)
    )


def plain(value):
    if type(value) is Ended:
        return value.number, plain(value.messages)
    if type(value) is Timed:
        return unpack(value.item), value.earliest, value.latest
    if not isinstance(value, NodeState):
        return [*map(plain, value)] if type(value) is tuple else unpack(value)
    node = vars(value.node.restore()) if is_snapshot(value.node) else value.node
    return node, value.links, value.up, [clock for clock in value.clocks if clock[1:]]


def has_work(model, state):
    steps = [s for s in model.steps if s.kind is StepKind.PROTOCOL and s.action != "timeout"]
    return any(not isinstance(fire(model, step, state), Disabled) for step in steps)


def compare_with_fire(starter, runs, model):
    names = [slot.name for slot in model.layout.slots]
    for run in runs:
        running = starter.start(starter.system.network, LINE, Random(0), run.start_choices)
        steps = [step for step in run.steps if step != REST]
        path = next(Follower(model, steps, Looks(starter.system, run, steps), False).paths())
        for step, (_, state) in zip(steps, path[1:], strict=True):
            assert running.take(step)
            mine = {slot_label(name): plain(value) for name, value in running.slots()}
            theirs = dict(zip(names, map(plain, state), strict=True))
            assert {name: mine.get(name) or None for name in names} == {
                name: value or None for name, value in theirs.items()
            }
            assert {*map(slot_label, running.state.pending())} <= {*names}
            assert failed_constraint_of(model, state) is None
        # On a clock, each wait has shown that nothing was overdue.
        if not run.timing and not running.transitions.capacity:
            for position, step in enumerate(run.steps):
                done = sum(each != REST for each in run.steps[:position])
                assert step != REST or not has_work(model, path[done][1])


def failed_constraint_of(model, state):
    results = (each.check(tuple(state[slot] for slot in each.reads)) for each in model.constraints)
    return next(filter(None, results), None)


def calm(environment):
    return Change(tells=[("n01", 0)], environment=0) if environment else "it is calm"


def poke(node, message, environment):
    return Change(tells=[(node, message)], environment=1)


TCP = {"transport": "tcp"}
# The keywords of a network, by the actions that its runs must take.
FAULTS = {
    "deliver timeout act relink": {},
    "up down walk crash restart notice return": {"may": BARE, "at_most": 12},
    "up down": {"may": [LinkUp, LinkDown], "world": "ideal"},
    "lose repeat": {"losses": 2, "duplicates": 1},
    "lose repeat deliver": {"order": "any", "losses": ALL, "duplicates": 2},
    "lose": {"losses": {"n01": 2}, "return_lost": True},
    "fail split": {"crashes": 2, "partitions": 2, "return_lost": "all"},
    "fail recover cut": {"crashes": 2, "disconnects": 2},
    "inject call": {"moves": [[Inject("n00", 0), Inject("n02", 2)], flap], "environment": 1},
    "repeat": {"order": "any", "duplicates": ALL},
    "deliver": {"capacity": 3},
    "up renew_moves": {"may": [LinkUp, LinkDown], "concurrent_moves": 1},
    "early": {"early_timeouts": 2},
    "settle": {"settles": [calm], "environment": 1},
    "call on_rest": {
        "may": [partial(poke, name, 0) for name in LINE],
        "on_rest": calm,
        "background": ["beat", "n01"],
        "environment": 1,
    },
    "deliver act": {"synchronous": [("n01", "n02")]},
    "split mend": {"partitions": 2},
    "block heal": {"may": [Partition("n00", "n01"), Partition("n01", "n02", True), Heal()]},
    "crash_in_deliver": {"crashes": 3, "atomic_handlers": False},
    "read end": {**TCP, "disconnects": 3},
    "learn": {**TCP, "late_accepts": True},
    "lane_1": {**TCP, "connections": 3},
    "stall": {**TCP, "partitions": 2},
}


class Periodic(Busy):
    def timers(self):
        return {"beat": (0.5, 0.75)}

    def timeout(self, name):
        self.log.append(name)
        if name == "beat":
            self.broadcast(self.near, 0)
            self.set_timer("now", 0)
            self.set_timer("n01", 0.6)


def faulty_network(latency, *keys):
    options = {name: value for key in keys for name, value in FAULTS[key].items()}
    return network(Periodic if latency else Busy, latency=latency, **options)


def is_valid(row):
    return not any(combination_errors(faulty_network(*row)))


LATENCIES = None, (0.01, 0.20025)
SINGLES = [*filter(is_valid, ((latency, key) for latency in LATENCIES for key in FAULTS))]
PAIRS = [(latency, *keys) for latency in LATENCIES for keys in combinations(FAULTS, 2)]


def agree_with_fire(latency, *keys):
    """Follow runs that take the actions which `keys` name, and return those that none has taken."""
    starter = launcher(faulty_network(latency, *keys))
    missing = {action.replace("_", " ") for key in keys for action in key.split()}
    runs = []
    for seed in range(60):
        run = random_run(starter, seed, max_steps=60)
        taken = {step.action for step in run.steps}
        if seed < 2 or missing & taken:
            runs.append(run)
        missing -= taken
        if seed and not missing:
            break
    builder = as_hunted(starter.system).builder()
    builder.with_model(lambda model: compare_with_fire(starter, runs, model))
    return missing


@pytest.mark.parametrize("row", sample(SINGLES, rows=12), ids=str)
def test_each_step_agrees_with_fire(row):
    assert not agree_with_fire(*row)


@pytest.mark.parametrize(
    "row", sample(Random(0).sample([*filter(is_valid, PAIRS)], 12), rows=1), ids=str
)
def test_pairs_of_keywords_agree_with_fire(row):
    agree_with_fire(*row)


@pytest.mark.parametrize("kind", [Frozen, Unsorted])
def test_other_kinds_of_node_agree_with_fire(kind):
    net = network(kind, may=[LinkDown], at_most=1, losses=1)
    starter = launcher(replace(net, nodes={**net.nodes, "tally": Tally()}))
    runs = [random_run(starter, seed, max_steps=10) for seed in range(3)]
    starter.system.builder().with_model(lambda model: compare_with_fire(starter, runs, model))


@pytest.mark.parametrize("make", [Unsorted, lambda near: FrozenUnsorted(frozenset(near))])
def test_the_seed_and_not_the_interpreter_orders_a_set(make):
    def ascending(n01):
        return list(n01.order[:2]) != ["n02", "n00"]

    starter = launcher(network(make, always=[ascending]))
    assert {bool(random_run(starter, seed).failures) for seed in range(8)} == {True, False}


PRINT_RUNS = """
from tests.checker.hunts.networks.execution.test_fast_path import *

class Spray(Echo):
    def start(self):
        for name in self.near:
            self.send(name, 1)

    def receive(self, sender, message):
        pass

graph = {name: [*{*"abcde"} - {name}] for name in "abcde"}
for kind in Spray, Unsorted:
    nodes = {name: kind(set(near)) for name, near in graph.items()}
    print(random_run(launcher(Network(nodes, may=BARE, at_most=3)), 1).steps)
"""


@pytest.mark.slow
def test_a_seed_gives_one_run_under_every_hash_seed(tmp_path):
    script = tmp_path / "runs.py"
    script.write_text(PRINT_RUNS)
    search_path = os.pathsep.join([str(ROOT), str(ROOT / "tests")])
    outputs = {
        subprocess.check_output(
            [sys.executable, script],
            env={**os.environ, "PYTHONHASHSEED": seed, "PYTHONPATH": search_path},
            text=True,
        )
        for seed in "12"
    }
    (output,) = outputs
    assert "deliver" in output


# ---- properties ----------------------------------------------------------------------------------


class Clock(Node):
    def __init__(self, near):
        self.near = near
        self.hour = 0

    def timers(self):
        return ["tick"]

    def timeout(self, name):
        self.hour = (self.hour + 1) % 3


class Stopped(Clock):
    def timeout(self, name):
        pass


class Echo(Node):
    def __init__(self, near):
        self.near = near

    def start(self):
        self.broadcast(self.near, 0)

    def receive(self, sender, message):
        self.send(sender, 1 // (1 - message))  # raises for the first reply


class Endless(Echo):
    def receive(self, sender, message):
        self.send(sender, message)


def never(net):
    return False


def differ(a: Frozen, b: Frozen):
    return not a.total or a.total != b.total


def few_in_flight(net):
    return len(net.in_flight) < 5


def all_linked(net):
    return len(net.links) == 4 and not net.down


def rises(before, after):
    return before.name == after.name and before.hour < after.hour


def stays(before, after):
    return vars(before) == vars(after)


def is_new(node: Frozen):
    return not node.total


def is_one(node: Clock):
    return node.hour == 1


def is_early(n00):
    return n00.hour < 2


@pytest.mark.parametrize(
    ("kind", "options", "name", "is_lasso"),
    [
        (Frozen, {"always": [differ]}, "differ", False),
        (Frozen, {"always": [few_in_flight]}, "few_in_flight", False),
        (Frozen, {"always": [all_linked], "may": [LinkDown]}, "all_linked", False),
        (Unsorted, {"always": [all_linked], "crashes": 1}, "all_linked", False),
        (Frozen, {"when_quiescent": [never]}, "never", False),
        (Stopped, {"when_quiescent": [never]}, "never", False),
        (Frozen, {"eventually_always": [never], "crashes": 1}, "never", False),
        (Stopped, {"eventually_always": [never]}, "never", False),
        (Clock, {"eventually_always": [is_early]}, "is_early", True),
        (Endless, {"eventually_always": [never]}, "never", True),
        (Clock, {"terminates": True}, "rests", True),
        (Stopped, {"terminates": True}, "rests", True),
        (Endless, {"terminates": True, "latency": 1}, "rests", True),
        (Clock, {"every_step": [rises]}, "rises", False),
        (Frozen, {"every_step": [stays]}, "stays", False),
        (Unsorted, {"every_step": [stays]}, "stays", False),
        (Frozen, {"leads_to": [(is_new, never)]}, "is_new leads to never", False),
        (Clock, {"leads_to": [(is_one, never)]}, "is_one leads to never", True),
        (Clock, {"leads_to": [(is_one, never)], "latency": 1}, "is_one leads to never", True),
        (Echo, {}, "no_exception", False),
    ],
)
def test_fire_confirms_each_kind_of_failure(kind, options, name, is_lasso):
    run = confirmed_failure(network(kind, **options))
    assert (run.failure.property, run.loop is not None) == (name, is_lasso)


def confirmed_failure(net):
    starter = launcher(net)
    runs = (random_run(starter, seed, max_steps=2000) for seed in range(30))
    run = next(run for run in runs if run.failures and not run.failure.is_suspected)
    assert confirm_run(starter.system, run, "")[run.failure.property].failed
    return run


@pytest.mark.parametrize("latency", [None, 1])
def test_a_trigger_that_is_answered_again_and_again_passes(latency):
    def is_zero(node: Clock):
        return not node.hour

    starter = launcher(network(Clock, leads_to=[(is_one, is_zero)], latency=latency))
    for seed in range(4):
        run = random_run(starter, seed, max_steps=2000)
        assert (run.failures, run.judged) == ((), {"is_one leads to is_zero"})


def test_a_timeout_that_changes_only_a_duration_is_not_idle():
    class Slowing(Echo):
        def start(self):
            self.set_timer("retry", 1)

        def timeout(self, name):
            self.set_timer("retry", 5)

    run = confirmed_failure(network(Slowing, eventually_always=[never]))
    assert {step.nodes[0] for step in run.steps if step.action == "timeout"} == {*LINE}


def test_each_initial_state_is_drawn():
    net = network(Frozen, always=[is_new])
    net = replace(net, nodes=[{name: Frozen((), total) for name in LINE} for total in (0, 1)])
    assert confirmed_failure(net).start_choices == (1,)
    assert not all(random_run(launcher(net), seed).failures for seed in range(4))


def test_a_run_that_reaches_its_capacity_is_cut_off():
    class Flood(Echo):
        def receive(self, sender, message):
            self.broadcast([sender] * 3, 0)

    run = random_run(launcher(network(Flood, capacity=2, when_quiescent=[never])), 0)
    assert (run.failures, run.unchecked) == ((), ("never",))


def test_a_state_that_the_constraint_holds_up_is_not_final():
    def untouched(n01):
        return not n01.total

    net = network(Frozen, constraint=untouched, when_quiescent=[never], eventually_always=[never])
    run = random_run(launcher(net), 0)
    assert (run.failures, run.is_complete) == ((), False)


def test_a_timer_that_the_constraint_holds_up_is_not_idle():
    def before_one(node: Clock):
        return not node.hour

    net = network(Clock, constraint=before_one, when_quiescent=[never], eventually_always=[never])
    run = random_run(launcher(net), 0)
    assert (run.failures, run.is_complete) == ((), False)


def test_timers_that_change_a_node_keep_it_from_quiescence():
    assert not random_run(launcher(network(Clock, when_quiescent=[never])), 0, 200).failures


def test_a_goal_is_recorded_and_fails_no_run():
    run = random_run(launcher(network(Frozen, sometimes=[all_linked, never])), 0)
    assert (run.reached, run.failures) == ({"all_linked"}, ())


def test_a_large_run_names_the_properties_that_it_calls_less_often():
    def small(node: Frozen):
        return node.total < 10**9

    graph = {f"n{k:02}": [] for k in range(9)}
    options = {"always": [small, few_in_flight]}
    assert random_run(launcher(network(Frozen, graph, **options)), 0).thinned == {"few_in_flight"}
    assert not random_run(launcher(network(Frozen, **options)), 0).thinned


def test_a_step_of_a_missing_node_or_a_spent_budget_is_disabled():
    net = network(Frozen, may=[LinkDown], at_most=1)
    running = launcher(net).start(net, LINE, Random(0))
    links = ("n00", "n09"), ("n00", "n02"), ("n00", "n01"), ("n01", "n02")
    assert [running.take(GraphStep("down", ends)) for ends in links] == [False, False, True, False]


# ---- guards and obstacles ------------------------------------------------------------------------

SEEN = []


class Leaky(Echo):
    def receive(self, sender, message):
        SEEN.append(sender)


def test_a_handler_that_changes_a_global_is_refused():
    with pytest.raises(ModelError, match="SEEN"):
        random_run(launcher(network(Leaky)), 0)


def test_a_send_to_a_stranger_is_refused():
    net = replace(network(Frozen), links=[("n00", "n01")])
    with pytest.raises(ModelError, match="never linked"):
        random_run(launcher(net), 0)


def test_a_node_may_change_its_class_and_gain_handlers():
    class Changer(Echo):
        def receive(self, sender, message):
            self.__class__ = Clock
            self.hour = 0

    def early(node: Clock):
        return node.hour < 2

    pair = {"n00": ["n01"], "n01": ["n00"]}
    assert confirmed_failure(network(Changer, pair, always=[early])).failure.property == "early"


def test_a_costly_invariant_is_called_once_in_as_many_steps_as_there_are_nodes():
    def is_untouched(net):
        return not any(node.total for node in net.nodes.values())

    leaves = [f"n{k:02}" for k in range(1, 10)]
    star = {"n00": leaves, **{leaf: ["n00"] for leaf in leaves}}
    run = random_run(launcher(network(Frozen, star, always=[is_untouched])), 0)
    assert [failure.property for failure in run.failures] == ["is_untouched"]
    assert len(run.steps) == len(star)


class Misnaming(Node):
    def __init__(self, peers):
        self.peers = peers

    def start(self):
        self.broadcast(self.peers, "hello")

    def receive(self, sender, message):
        self.set_timer(("expiry", sender))


def test_a_refusal_names_the_handler():
    with pytest.raises(ModelError, match=r"n0\d\.receive\(.*\): a timer's name must be a string"):
        random_run(launcher(network(Misnaming)), seed=0)
