"""`simulate` with fault budgets, partitions, TCP connections and time."""

from dataclasses import dataclass, replace
from pathlib import Path

import pytest
from classes.lease import lease
from classes.mqtt_takeover import takeover

from roamcheck import (
    ALL,
    Close,
    ModelError,
    Network,
    Partition,
    ResetTimer,
    Timing,
    UsageError,
    check,
    replay,
    simulate,
)
from roamcheck.model.interface import fire
from roamcheck.simulator.scheduler import Scheduler
from support.commands import roamcheck
from support.networks import Reader, Sender
from support.oracle.generator import random_network, with_class_nodes
from support.tables import sample

EXAMPLES = Path(__file__).parents[3] / "examples" / "classes"
TIMED_OR_NOT = pytest.mark.parametrize("latency", [None, 1])


@dataclass(frozen=True)
class Watchdog:
    """Expires unless a message restarts its timer."""

    duration: object
    has_expired: bool = False

    def timers(self):
        return {} if self.has_expired else {"watchdog": self.duration}

    def timeout(self, name):
        return replace(self, has_expired=True)

    def receive(self, sender, message):
        return self, [ResetTimer("watchdog")]


@dataclass(frozen=True)
class Closer:
    def start(self):
        return self, [("reader", "bye"), Close("reader")]


def expired(reader):
    return reader.has_expired


def received(reader):
    return bool(reader.got)


def first_time(net, seed=0, **timing):
    """Return when one run reaches the network's only goal."""
    (goal,) = net.sometimes
    return simulate(net, runs=1, seed=seed, timing=Timing(**timing))[goal].first_time


@TIMED_OR_NOT
def test_timer_range_is_drawn_uniformly(latency):
    net = Network({"reader": Watchdog((1, 5))}, latency=latency, sometimes=[expired])
    low, high = simulate(net, runs=400, timing=Timing(most=2.5)).interval(expired)
    assert low < 1.5 / 4 < high


@TIMED_OR_NOT
def test_reset_timer_restarts_the_duration(latency):
    nodes = {"a": Sender(("x",)), "reader": Watchdog(2)}
    net = Network(nodes, latency=latency, sometimes=[expired])
    assert first_time(net, latency=(0.5, 0.5)) == 2.5


@TIMED_OR_NOT
def test_monitor_can_reset_its_timer(latency):
    class Monitor(Watchdog):
        def arrived(self, sender, to, message):
            return self.receive(sender, message)

    nodes = {"a": Sender(("x",)), "reader": Reader(), "monitor": Monitor(2)}
    net = Network(nodes, latency=latency, sometimes=[lambda monitor: monitor.has_expired])
    (goal,) = simulate(net, runs=1, timing=Timing(latency=(0.5, 0.5))).properties.values()
    assert goal.first_time == 2.5


def test_timer_fires_on_its_tick_despite_floating_point_error():
    nodes = {"a": Sender(("x",)), "reader": Watchdog(0.2)}
    assert first_time(Network(nodes, latency=(0.1, 0.1), sometimes=[expired])) == 0.3


@pytest.mark.parametrize("order", ["fifo", "any"])
def test_latency_is_drawn_uniformly_from_the_declared_range(order):
    nodes = {"a": Sender(("x",)), "reader": Reader()}
    net = Network(nodes, order=order, latency=(2, 4), sometimes=[received])
    result = simulate(net, runs=400, timing=Timing(most=3))
    assert result.timing.latency == (2, 4)
    assert 160 < result[received].runs < 240


@pytest.mark.parametrize("latency", [(0.5, 2), (1, 2.5)])
def test_latency_outside_the_declared_range_is_refused(latency):
    with pytest.raises(UsageError, match="within the network's latency, 1–2 s"):
        simulate(lease(latency=(1, 2)), timing=Timing(latency=latency))


def test_message_keeps_its_arrival_time_when_its_connection_is_closed():
    net = Network({"a": Closer(), "reader": Reader()}, transport="tcp", sometimes=[received])
    assert simulate(net, runs=20, timing=Timing(latency=(1, 2), most=2))[received].runs == 20


def test_partitioned_connection_times_out_and_is_then_detected():
    def offline(broker):
        return not broker.sessions

    moves = [Partition("client", "broker")]
    net = replace(takeover(disconnects=0), moves=moves, sometimes=[offline])
    assert first_time(net, moves=0, notice=(3, 3), most=7) == 6


def test_time_of_a_budgeted_fault_does_not_depend_on_the_number_of_nodes():
    def crashed(net):
        return bool(net.down)

    net = Network(dict.fromkeys("abcd", Reader()), [], crashes=1, sometimes=[crashed])
    assert 75 < simulate(net, timing=Timing(moves=10, most=5))[crashed].runs < 125


@pytest.mark.parametrize("budget", [{"crashes": 5}, {"crashes": {"a": 5}}, {"partitions": 5}])
def test_run_lasts_until_each_budgeted_fault_is_over(budget):
    result = simulate(Network({"a": Reader(), "b": Reader()}, terminates=True, **budget), runs=10)
    assert (result.ok, result.steps) == (True, 100)


def test_run_with_unlimited_faults_is_cut_off():
    assert 1 < simulate(Network({"a": Reader()}, crashes=ALL), runs=1).steps < 20


def test_capacity_is_validated_but_not_applied(tmp_path):
    (tmp_path / "burst.py").write_text(
        "from roamcheck import Network\n"
        "from support.networks import Reader, Sender\n"
        "def short(reader): return len(reader.got) < 3\n"
        "net = Network({'a': Sender((1, 2, 3)), 'reader': Reader()}, capacity=1, always=[short])\n"
    )
    done = roamcheck("simulate", "burst.py", "--seeds", 1, "--traces", "t", cwd=tmp_path)
    assert (done.returncode, "capacity" in done.stdout) == (1, False)
    (trace,) = (tmp_path / "t").glob("[!.]*")
    assert replay(trace, tmp_path / "burst.py").warnings == ()
    with pytest.raises(ModelError, match="capacity"):
        simulate(Network({"a": Reader()}, capacity=0))


@pytest.mark.parametrize(
    ("name", "fix"), [("mqtt_takeover", "fixed=true"), ("lease", "margin=1.5")]
)
def test_example_fails_unless_fixed_and_every_run_replays(name, fix, tmp_path):
    model = EXAMPLES / f"{name}.py"
    args = ("simulate", model, "--seeds", 6)
    assert roamcheck(*args, "--traces", "bug", cwd=tmp_path).returncode == 1
    assert roamcheck(*args, "--set", fix, "--log", "fix", cwd=tmp_path).returncode == 0
    assert len([replay(trace, model) for trace in tmp_path.glob("*/*.jsonl")]) == 7


def random_timing(net):
    latency = None if net.latency else (0, 1)
    return Timing(latency, notice=(0, 2), moves=3, loss=0.2 if net.losses else 0, most=8)


@pytest.mark.parametrize("seed", sample(range(10), rows=1, seed=1))
def test_check_finds_every_simulated_violation(seed):
    net = replace(random_network(seed), capacity=ALL)
    exhaustive = check(net, max_states=2000)
    simulated = with_class_nodes(net) if seed % 3 == 0 else net
    result = simulate(simulated, runs=10, timing=random_timing(net))
    for name, seen in result.properties.items():
        if seen.runs:
            assert exhaustive[name].status != "holds"
            assert result.trace_of(seen.path, name).property == name  # replays the run


@pytest.mark.parametrize("seed", sample(range(20), rows=2))
def test_simulated_time_never_passes_a_tick_for_which_the_model_waits(seed, monkeypatch):
    choose = Scheduler.choose

    def checked(scheduler, agenda):
        before, step, table = scheduler.now, choose(scheduler, agenda), scheduler.table
        if step != table.tick_step and scheduler.now // table.tick > before // table.tick:
            tick = table.model.steps[table.tick_step]
            assert fire(table.model, tick, agenda.state) == agenda.state
        return step

    monkeypatch.setattr(Scheduler, "choose", checked)
    net = replace(random_network(seed), latency=(seed % 3, 2), early_timeouts=0, duplicates=0)
    assert simulate(net, runs=10, timing=random_timing(net)).runs == 10
