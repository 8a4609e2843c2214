"""Class nodes that read clocks, in hunts and checks."""

import os
import subprocess
import sys
import time
from dataclasses import dataclass, field
from datetime import datetime
from random import Random

import pytest

import roamcheck
from roamcheck import IN_RANGE, LATER, Crash, Inject, LinkDown, LinkUp, Network, Node, Restart
from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.checker.hunts.networks.counterexamples.confirmation import as_hunted
from roamcheck.checker.hunts.networks.counterexamples.translation import Follower, Looks, Texts
from roamcheck.checker.hunts.networks.coverage.dry_run import EAGER
from roamcheck.checker.hunts.networks.execution.launcher import Launcher
from roamcheck.checker.hunts.networks.scheduler.driver import Driver
from roamcheck.checker.hunts.networks.scheduler.fast_hunter import driven_run
from roamcheck.checker.hunts.networks.scheduler.limits import Limits
from roamcheck.model.network import TIME_LIMIT
from roamcheck.nodes.errors import ModelError
from support.tables import sample

pytestmark = pytest.mark.usefixtures("few_real_runs")

PAIR = {"n00": ["n01"], "n01": ["n00"]}


def hunt(model, examples=20, **params):
    return roamcheck.hunt(
        model, nodes=2, params=params, examples=examples, strategy="swarm", first=True
    )


def pair(kind, *arguments, graph=PAIR, latency=1, **options):
    return Network({name: kind(*arguments) for name in graph}, graph, latency=latency, **options)


def play(launcher, seed):
    rng = Random(seed)
    running = launcher.start(launcher.system.network, PAIR, rng)
    return running, driven_run(running, Driver.disturb, EAGER, rng, Limits(60))


@dataclass
class Stamp:
    uptime: float = field(default_factory=time.monotonic)
    wall: int = field(default_factory=time.time_ns)


class Diary(Node):
    def __init__(self):
        self.stamps = [Stamp()]

    def start(self):
        self.set_timer("hello", (1, 2))

    def timeout(self, name):
        self.stamps.append(Stamp())
        self.send(IN_RANGE, time.perf_counter())
        if len(self.stamps) < 5:
            self.start()

    def receive(self, sender, message):
        self.stamps.append((message, Stamp()))

    def link_down(self, other):
        self.stamps.append(Stamp())


FAULTS = [
    {"losses": 2},
    {"duplicates": 2, "order": "any"},
    {"crashes": 2},
    {"crashes": 2, "atomic_handlers": False},
    {"partitions": 1},
    {"disconnects": 1},
    {"disconnects": 1, "crashes": 1, "transport": "tcp"},
    {"may": [Crash, Restart, LinkDown, LinkUp], "at_most": 4},
]


@pytest.mark.parametrize("guards", [None, "guarded"])
@pytest.mark.parametrize("faults", sample(FAULTS, rows=7), ids="-".join)
def test_fire_reads_the_same_times(faults, guards):
    system = NetworkSystem(pair(Diary, **faults))
    launcher = Launcher(system).with_guards(guards)
    for seed in range(3):
        running, run = play(launcher, seed)
        expected = [Texts.describe(running.state[name].with_clocks()) for name in PAIR]

        def ends_alike(model, run=run, expected=expected):
            paths = Follower(model, run.steps, Looks(system, run, run.steps), False).paths()
            ends = (path[-1][1][:2] for path in paths)
            return expected in ([Texts.describe(v.with_clocks()) for v in end] for end in ends)

        assert as_hunted(system, run.clock_seed).builder().with_model(ends_alike)


class Gate(Node):
    """Opens again for a token whose age is between two bounds."""

    def __init__(self, low, high, clock=time.monotonic):
        self.low, self.high, self.clock = low, high, clock
        self.used = None
        self.is_reopened = False

    def is_open(self):
        return self.used is not None and self.low < self.clock() - self.used < self.high

    def receive(self, sender, token):
        self.is_reopened |= self.is_open()
        self.used = self.clock()


def opens_once(gate: Gate):
    return not gate.is_reopened


def is_closed(gate: Gate):
    return not gate.is_open()


def is_open(gate: Gate):
    return gate.is_open()


def gates(graph=PAIR, low=5, high=1e9, limit=60, kind="always", prop=opens_once):
    options = {kind: [prop], "may": [Inject("n00", "token")], "at_most": 2, "time_limit": limit}
    return pair(Gate, low, high, graph=graph, **options)


@pytest.mark.parametrize("prop", [opens_once, is_closed])
def test_a_hunt_and_a_check_find_what_lies_between_ticks(prop):
    params = {"low": 0.2, "high": 0.8, "limit": 3, "prop": prop}
    assert roamcheck.check(gates(**params), first=True)[prop].failed
    assert hunt(gates, examples=100, **params)[prop].failed


def test_a_goal_beyond_the_limit_is_not_unreachable():
    assert roamcheck.check(gates(limit=2, kind="sometimes", prop=is_open)).exit_code == 3


@pytest.mark.parametrize("kind", ["always", "when_quiescent"])
@pytest.mark.parametrize("prop", [opens_once, is_closed])
def test_time_passes_at_rest(kind, prop):
    assert roamcheck.check(gates(limit=6, kind=kind, prop=prop))[prop].failed
    assert hunt(gates, low=5000, limit=6000, kind=kind, prop=prop)[prop].failed


@pytest.mark.parametrize("kind", ["eventually_always", "leads_to"])
def test_a_suspicion_names_the_limit_that_clears_it(kind):
    prop = (is_open, is_closed) if kind == "leads_to" else is_closed
    params = {"high": 500, "kind": kind, "prop": prop}
    [verdict] = hunt(gates, limit=50, **params).properties.values()
    assert verdict.suspected
    assert "time_limit" in verdict.reason
    assert hunt(gates, limit=600, **params).ok
    # Without a stated limit, an idle network waits for days.
    assert hunt(gates, limit=TIME_LIMIT, **params).ok


@pytest.mark.parametrize("guards", [None, "guarded"])
def test_a_run_depends_on_its_seed_alone(guards):
    system = NetworkSystem(gates(prop=is_closed))
    used = Launcher(system).with_guards(guards)
    runs = [play(used, seed)[1] for seed in range(4)]
    assert runs == [play(Launcher(system).with_guards(guards), seed)[1] for seed in range(4)]
    assert len({run.clock_seed for run in runs}) == 4


def test_a_trace_replays_under_other_hash_seeds(tmp_path):
    path = tmp_path / "gates.jsonl"
    hunt(f"{__file__}:gates")[opens_once].trace.save(path)
    assert "roamcheck-network-trace/7" in path.read_text()
    command = [sys.executable, "-m", "roamcheck", "replay", path, "--model", f"{__file__}:gates"]
    for seed in "12":
        # The model is this file, which imports `support`.
        environment = os.environ | {"PYTHONHASHSEED": seed, "PYTHONPATH": os.pathsep.join(sys.path)}
        done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
        assert "opens_once is violated" in done.stdout, done.stderr


def test_a_property_of_two_nodes_reads_the_clock_of_each():
    def agree(n01, n00):
        return n01.is_open() == n00.is_open()

    assert roamcheck.check(gates(low=1, high=3, limit=3, prop=agree))[agree].failed


def test_the_fixture_hunts(roamcheck):
    roamcheck(gates, nodes="2-3", first=True).violated("opens_once")


class Sleeper(Node):
    """Sleeps until a deadline in two parts, of which it computes the second."""

    def start(self):
        self.deadline = time.time() + 0.8
        self.set_timer("first", 0.3)

    def timeout(self, name):
        if name == "first":
            self.set_timer("second", self.deadline - time.time())
        else:
            assert time.time() > self.deadline


def test_a_timer_is_a_little_late():
    result = roamcheck.check(pair(Sleeper, latency=0.1, time_limit=1))
    assert result.ok
    assert result.stats.states < 50
    assert hunt(lambda graph: pair(Sleeper, graph=graph)).ok


class Caller(Node):
    def __init__(self, function):
        self.function = function

    def start(self):
        self.send(IN_RANGE, "hello")

    def receive(self, sender, message):
        return self.function()


def log():
    print(time.time())


def test_a_printed_reading_changes_nothing():
    assert roamcheck.check(pair(Caller, log)).ok
    networks = (pair(Caller, function, crashes=1) for function in (log, lambda: None))
    logged, silent = (play(Launcher(NetworkSystem(net)), 0)[1] for net in networks)
    assert logged == silent


class Polling(Sleeper):
    def timers(self):
        return {"poll": 1} if time.time() else {}


@pytest.mark.parametrize(
    ("kind", "options", "advice"),
    [
        ([Diary], {"latency": None}, "latency=SECONDS"),
        ([Diary], {"time_limit": 0}, "time_limit must be"),
        ([Diary], {"always": [lambda n00, n01: time.monotonic() > 0]}, "a method of the node"),
        ([Polling], {}, "read it in a handler"),
        ([Caller, lambda: datetime.now() and None], {}, "fromtimestamp"),
        ([Caller, lambda: time.process_time() and None], {}, "monotonic"),
        ([Caller, lambda: time.time() and LATER], {}, "set a timer"),
    ],
)
def test_a_refusal_says_what_to_write(kind, options, advice):
    with pytest.raises(ModelError, match=advice):
        roamcheck.check(pair(*kind, **options))
    with pytest.raises(ModelError, match=advice):
        hunt(lambda graph: pair(*kind, graph=graph, **options))
