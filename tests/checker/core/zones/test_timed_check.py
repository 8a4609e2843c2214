"""A check turns to zones by itself, and fails closed where they cannot decide."""

from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest

from roamcheck import LATER, Change, Inject, Network, Node, check, load, native, replay
from roamcheck.checker.core.networks.builder import NetworkBuilder
from roamcheck.checker.core.zones import check as timed
from roamcheck.checker.core.zones import joining, search, stage
from roamcheck.model.property_flags import needs_rest
from support.commands import roamcheck

MODELS = Path(__file__).parents[4] / "benchmarks" / "models"
LEASE = MODELS / "lease.py"


@pytest.fixture(autouse=True)
def _short_trial(monkeypatch):
    monkeypatch.setattr(timed, "TRIAL_STATES", 3)
    monkeypatch.setattr(timed, "FEW_TICKS", 0)


def by_zones(result):
    return result.stats.reductions == ("zones",)


@pytest.mark.parametrize("latency", [0.05, 0.0005])
def test_the_count_does_not_depend_on_the_latency(latency):
    result = check(load(LEASE, params={"latency": latency}))
    assert result.ok
    assert (result.stats.states, result.stats.complete) == (292, True)
    assert result.audit.steps > 100


@pytest.mark.quick
def test_a_counterexample_has_real_times_and_replays(tmp_path):
    result = check(load(LEASE, params={"round_trips": 0, "latency": 0.001}), first=True)
    trace = result["exclusive"].trace
    assert by_zones(result)
    assert 15 <= trace.time < 60
    trace.save(tmp_path / "lease.jsonl")
    assert replay(tmp_path / "lease.jsonl", LEASE).time == trace.time


def test_a_small_model_keeps_its_ticks(monkeypatch):
    monkeypatch.setattr(timed, "TRIAL_STATES", 20_000)
    result = check(load(LEASE, params={"latency": 1}))
    assert (
        result.stats.states == check(load(LEASE, params={"latency": 1}), reduce=False).stats.states
    )
    assert not by_zones(result)


class Processes(Node):
    """Fischer's protocol, as the benchmarks of timed automata have it."""

    def __init__(self, count):
        self.at = dict.fromkeys(map(str, range(count)), "idle")
        self.owner = None

    def actions(self):
        may_try = ("idle", "wait") if self.owner is None else ()
        return [p for p, at in self.at.items() if at in ("critical", *may_try)]

    def act(self, p):
        if self.at[p] == "critical":
            self.at[p], self.owner = "idle", None
        else:
            self.at[p] = "request"
            self.set_timer(f"write {p}", (0, 10))

    def timeout(self, name):
        kind, p = name.split()
        if self.owner:
            self.cancel_timer(f"enter {self.owner}")
        if kind == "write":
            self.at[p], self.owner = "wait", p
            self.set_timer(f"enter {p}", (11, 22))
        else:
            self.at[p] = "critical"


def test_fischers_protocol_has_as_many_exact_zones_as_in_tchecker():
    def count(model):
        zones = search.ZoneSearch(model, uses_hulls=False)
        while zones.queue.waiting:
            zones.queue.expand_next()
        return len(zones.zones())

    system = load(Network({"all": Processes(3)}, latency=1)).with_learned(joining.FOR_ZONES)
    assert NetworkBuilder(system).with_model(count) == 65


class Racer(Node):
    """Its alarm comes 10 s or 30 s after the start, so only a hull lets it ring in the window."""

    def __init__(self, raises=False):
        self.raises = raises
        self.is_open = self.was_hit = False

    def start(self):
        self.set_timer("choose", (0, 0.001))
        self.set_timer("open", 15)

    def timeout(self, name):
        if name == "choose":
            self.set_timer("alarm", self.choose([10, 30]))
        elif name == "open":
            self.is_open = True
            self.set_timer("close", 5)
        elif name == "close":
            self.is_open = False
        elif self.is_open:
            self.was_hit = 1 / (not self.raises)

    def actions(self):
        return ["celebrate"] if self.was_hit else []

    def act(self, _):
        self.was_hit = False


def was_hit(racer):
    return racer.was_hit


def is_missed(racer):
    return not racer.was_hit


def race(raises=False, **keywords):
    return Network({"racer": Racer(raises)}, latency=0.001, **keywords)


@pytest.mark.parametrize("raises", [False, True])
def test_what_only_a_hull_reaches_is_not_reached(raises):
    result = check(race(raises, always=[is_missed], sometimes=[was_hit]), strict=False)
    assert by_zones(result)
    assert [result[name].status for name in result] == ["holds", "never"]
    assert any("of Racer.timeout never ran" in str(each) for each in result.unreached)


def is_anything(racer):
    return racer.is_open in (True, False)


def test_a_move_that_only_a_hull_takes_is_doubted():
    result = check(race(always=[is_anything]))
    assert by_zones(result)
    assert not result.ok
    assert [each.code for each in result.doubts] == ["unused-move"]


def test_a_move_that_exact_zones_cannot_confirm_in_time_is_doubted(monkeypatch):
    def stop_exact_zones(self, zones, observe, run=stage.ZoneStage.run_until_stopped):
        return run(self, zones, observe) if self.uses_hulls else None

    monkeypatch.setattr(stage.ZoneStage, "run_until_stopped", stop_exact_zones)
    result = check(race(always=[is_anything]), max_states=30)
    assert result.lenient["is_anything"].ok
    assert any("as far as exact zones" in each for each in result.doubts)


def test_a_property_for_ticks_leaves_the_proof_of_another():
    system = load(LEASE, params={"latency": 0.005})
    network = replace(system.network, terminates=True)
    result = check(network, max_states=2_000)
    assert result["exclusive"].status == "holds"
    assert not result.ok


class Sleeper(Node):
    """Defers a message until a minute has passed."""

    def __init__(self):
        self.is_awake = self.has_blinked = self.has_heard = False

    def start(self):
        self.set_timer("wake", 60)
        self.set_timer("blink", 0.001)

    def timeout(self, name):
        self.is_awake |= name == "wake"
        self.has_blinked = True

    def receive(self, sender, message):
        if not self.is_awake:
            return LATER
        self.has_heard = True


class Caller(Node):
    def start(self):
        self.has_rested = False
        self.send("sleeper", "hello")

    def receive(self, sender, message):
        self.has_rested = True


def rest(environment):
    return "once" if environment else Change(environment=True)


def tell_of_rest(environment):
    return "once" if environment else Change(environment=True, tells=[("caller", "rest")])


def rests_before_the_blink(caller, sleeper):
    return caller.has_rested and not sleeper.has_blinked


def rests_asleep(caller, sleeper):
    return caller.has_rested and not sleeper.is_awake


def test_rest_waits_until_a_deferred_message_is_overdue():
    network = Network(
        {"caller": Caller(), "sleeper": Sleeper()},
        latency=0.002,
        environment=False,
        on_rest=tell_of_rest,
        background=["wake", "blink"],
        sometimes=[rests_before_the_blink, rests_asleep],
    )
    result = check(network)
    assert by_zones(result)
    assert result["rests_before_the_blink"].status == "never"
    assert result["rests_asleep"].trace.time == 0.002


class Beater(Node):
    def __init__(self, period):
        self.period = period

    def start(self):
        self.set_timer("beat", self.period)

    def timeout(self, name):
        self.send("watcher", "beat")
        self.start()


class Watcher(Node):
    def __init__(self):
        self.suspects = False

    def start(self):
        self.set_timer("silence", 30)

    def receive(self, sender, message):
        self.suspects = False
        self.start()

    def timeout(self, name):
        self.suspects = True


def trusts(watcher):
    return not watcher.suspects


def heartbeats(period, **keywords):
    nodes = {"beater": Beater(period), "watcher": Watcher()}
    return Network(nodes, latency=0.001, partitions=1, **keywords)


def test_zones_prove_a_liveness_property():
    result = check(heartbeats(29.998, eventually_always=[trusts]))
    assert result.ok
    assert by_zones(result)


def test_a_cycle_is_a_violation_once_it_has_real_times(tmp_path):
    network = heartbeats(30.001, eventually_always=[trusts])
    result = check(network)
    trace = result["trusts"].trace
    assert by_zones(result)
    assert trace.period == 30.001
    trace.save(tmp_path / "cycle.jsonl")
    assert replay(tmp_path / "cycle.jsonl", network).period == 30.001


def test_a_network_that_never_rests_again_does_not_pass():
    @needs_rest
    def serves(watcher):
        return watcher.suspects in (True, False)

    keywords = {"environment": False, "on_rest": rest, "eventually_always": [serves]}
    assert check(heartbeats(10, background=["beat", "silence"], **keywords)).ok
    busy = check(heartbeats(10, background=["silence"], **keywords), max_states=500, strict=False)
    assert not busy.ok


def test_a_cycle_that_is_never_quiescent_is_sought_with_zones():
    result = check(heartbeats(31, when_quiescent=[trusts], may=[Inject("watcher", "x")], at_most=1))
    assert by_zones(result)
    assert not result.ok


@pytest.mark.parametrize(
    "keywords",
    [{"order": "any"}, {"transport": "tcp"}, {"capacity": 2}, {"duplicates": 1}],
    ids=str,
)
def test_other_features_are_left_to_ticks(keywords):
    assert not by_zones(check(heartbeats(10, always=[trusts], **keywords), max_states=200))


def test_without_the_extension_there_are_no_zones(monkeypatch):
    monkeypatch.setattr(timed, "native", type("Missing", (), {"is_built": lambda: False}))
    assert native.is_built()
    assert not check(LEASE, max_states=500).stats.complete


def test_zones_obey_the_limit_of_states():
    result = check(LEASE, max_states=100)
    assert result["exclusive"].undecided
    assert result.stats.states == 100


def interrupt_zones(error, progress):
    if progress.frontier and progress.transitions < progress.states + 20 and progress.states > 3:
        raise error


def test_ctrl_c_stops_zones_and_proves_nothing(monkeypatch):
    monkeypatch.setattr(stage, "PROGRESS_INTERVAL", 0)
    result = check(LEASE, progress=partial(interrupt_zones, KeyboardInterrupt))
    assert result.stats.interrupted
    assert result["exclusive"].undecided


def test_zones_stop_when_memory_is_used_up(monkeypatch):
    monkeypatch.setattr(stage, "is_used_up", lambda limit: True)
    assert check(LEASE, max_states=500)["exclusive"].undecided


def test_any_number_of_moves_is_no_obstacle():
    moves = {"may": [Inject("watcher", "poke")], "concurrent_moves": 1}
    assert by_zones(check(heartbeats(10, always=[trusts], **moves), strict=False))


def test_a_sweep_uses_zones(tmp_path):
    options = "--set", "latency=0.001", "--max-states", "1000", "--master", "none"
    done = roamcheck("sweep", str(LEASE), *options, "--out", str(tmp_path / "runs.d"))
    assert done.returncode == 0, done.stdout


def test_an_error_in_a_property_keeps_a_violation_that_is_already_known():
    def never_suspects(watcher):
        return False

    def divides(watcher):
        return 1 / (not watcher.suspects) > 0

    result = check(heartbeats(31, always=[never_suspects, divides]))
    assert result["never_suspects"].failed
    assert [each.code for each in result.warnings] == ["unfinished-search"]


class Scanning(Node):
    """Defers its beat during a scan, whose end restarts or cancels the beat."""

    def __init__(self, beat, restarts):
        self.beat = beat
        self.restarts = restarts
        self.is_scanning = True
        self.is_late = False

    def start(self):
        self.set_timer("beat", self.beat)
        self.set_timer("late", 45)
        self.set_timer("scanned", (0, 60))

    def timeout(self, name):
        if name == "late":
            self.is_late = self.is_scanning
        elif name == "scanned":
            self.is_scanning = False
            self.cancel_timer("beat")
            if self.restarts:
                self.set_timer("beat", self.beat)
        elif self.is_scanning:
            return LATER


def is_punctual(phone):
    return not phone.is_late


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize("beat", [30, (20, 30)], ids=str)
def test_time_passes_a_deferred_timer_that_another_timer_could_remove(beat, restarts):
    result = check(Network({"phone": Scanning(beat, restarts)}, latency=1, always=[is_punctual]))
    assert by_zones(result)
    assert result["is_punctual"].trace.time == 45


def test_a_search_that_is_stopped_at_its_last_zone_proves_no_liveness_property():
    def stays_trusting(watcher):
        return not watcher.suspects

    network = Network(
        {"watcher": Watcher()},
        latency=1,
        when_quiescent=[trusts],
        eventually_always=[stays_trusting],
    )
    result = check(network, first=True)
    assert by_zones(result)
    assert result["trusts"].failed
    assert result["stays_trusting"].undecided
