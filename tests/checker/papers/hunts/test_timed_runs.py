"""Random runs fire a variant's timers: in hunts, measurements of delivery and comparisons."""

from dataclasses import replace
from pathlib import Path

import pytest

import roamcheck
from roamcheck import Timer, check, hunt, load, variant
from roamcheck.checker.delivery import KINDS, Workload
from roamcheck.checker.papers.families.hunt import make_hunt
from roamcheck.checker.papers.families.runs import Placement, Setup
from roamcheck.checker.papers.families.shrinking import Schedule, ScheduleStep, renamed
from roamcheck.checker.papers.hunts.delivery import CONVERGED, LossyRun, universe_of
from roamcheck.checker.papers.hunts.hunter import Hunter
from roamcheck.checker.papers.hunts.lockstep import LockstepHunter
from roamcheck.spec.algorithms.clients import ClientReaction
from roamcheck.spec.rules import Reaction
from roamcheck.spec.state import Broker
from support import commands
from support.timed_variants import (
    BASE,
    CASES,
    EXPIRY,
    Insistent,
    Leasing,
    batching,
    counting,
    do_nothing,
    expiring,
    resending,
    send_queue,
)

SMALL = {"brokers": 2, "kinds": ["client-move"], "moves": 8, "examples": 10, "workers": 1}
WORKLOAD = Workload(range(3, 4), range(2, 3), range(6, 7), range(12, 13), KINDS)


def violated(result):
    return {name for name in result if result[name].status == "violated"}


def on_start(i, z, rules):
    return Reaction(replace(i, lease="over"))


def has_started(i: Leasing):
    return i.lease == "over"


def starting(timeout=on_start):
    """Return a variant in which each node has a timer for itself, which runs from the start."""
    own = Timer(lambda s: [] if s.fired else [s.me], lambda s, z, rules: tick(s))
    return variant(
        BASE,
        broker=Leasing,
        subscriber=Insistent,
        timers={"start": Timer(lambda i: [] if i.lease else [i.me], timeout)},
        subscriber_timers={"start": own},
        when_quiescent=[has_started],
    )


def tick(s):
    return ClientReaction(replace(s, fired=1), ())


# ---- hunts ---------------------------------------------------------------------------------------


@pytest.mark.parametrize("name", ["batches", "two-timers", "resends"])
def test_a_hunt_passes_a_correct_timer(name):
    assert hunt(protocol=CASES[name][1], **SMALL).ok


def test_traffic_that_only_a_timer_ends_is_no_livelock():
    result = hunt(protocol=CASES["lease-runs-on"][1], **SMALL)
    assert not result.findings
    assert [each.code for each in result.warnings if "even" not in each] == []


@pytest.mark.parametrize("name", ["armed-only-at-home", "never-stops", "sends-twice", "expires"])
def test_a_faulty_timer_is_blamed_in_a_scenario_that_a_check_confirms(name):
    _, protocol, broken = CASES[name]
    result = hunt(protocol=protocol, first=True, **SMALL | {"examples": 40})
    assert broken & violated(result)
    assert not result.disagreements
    finding = result.findings[0]
    assert finding.blame == "own"
    assert len(finding.scenario.moves) <= 4
    assert finding.name in violated(check(load(finding.scenario, protocol=protocol)))


@pytest.mark.parametrize("name", ["batches", "never-stops", "expires"])
def test_a_hunt_of_a_scenario_fires_timers(name):
    scenario, protocol, broken = CASES[name]
    result = hunt(load(scenario, protocol=protocol), examples=60, workers=1)
    assert result.ok == (not broken)
    assert broken <= violated(result)


@pytest.mark.parametrize("selected", ["delivered", "no-stranded-event"])
def test_an_endless_timer_fails_a_hunt_of_any_property_of_quiescent_states(selected):
    result = hunt(protocol=starting(do_nothing), properties=[selected], first=True, **SMALL)
    assert violated(result) == {"eventual-quiescence"}


def test_a_start_with_running_timers_is_not_quiescent():
    assert hunt(protocol=starting(), **SMALL).ok


def test_shrinking_keeps_the_steps_of_a_timer_for_its_own_node():
    setup = Setup({"b1": None, "b2": "b1"}, {"s1": Placement("b1", ())}, {})
    steps = [ScheduleStep(("expire start", "s1", "s1")), ScheduleStep(("deliver", "b1", "b2"))]
    assert renamed(Schedule(setup, steps), {"b2": "b1"}).steps == steps[:1]


@pytest.mark.parametrize(("repeats", "most"), [(None, 1), (0, 0), (2, 2)])
def test_a_timer_fires_early_within_the_budget_of_a_check(repeats, most):
    options = {"brokers": range(2, 3), "moves": range(12, 13), "kinds": ["client-move"]}
    hunter = Hunter(make_hunt(protocol=resending(), repeats=repeats, **options))
    runs = map(hunter.run, range(40))
    assert max(sum(step[0] == "repeat retry" for step in run.steps) for run in runs) == most


def test_an_early_timeout_is_kept_in_the_shrunk_scenario():
    result = hunt(protocol=counting(0), first=True, **SMALL | {"examples": 60})
    assert violated(result) == {"is_patient"}
    assert result.findings[0].scenario.free.repeats == 1


def test_some_runs_fire_an_expiry_promptly_and_others_postpone_it():
    options = {"brokers": range(2, 3), "kinds": ["client-move"], "properties": ["no-duplicate"]}
    hunter = Hunter(make_hunt(protocol=expiring, **options))
    runs = [hunter.run(seed) for seed in (82, 331, 580, 663, 912, 1161)]  # long, with many events
    queues = [run.peaks.longest_queue for run in runs]
    assert min(queues) < 30 < 200 < max(queues)


def has_room(i: Broker):
    return all(len(queue) <= 12 for _, queue in i.queues)


def test_a_burst_fills_a_queue_despite_its_expiry():
    protocol = variant(expiring, always=[has_room])
    options = {"brokers": 2, "kinds": ["client-move"], "examples": 40, "workers": 1}
    result = hunt(protocol=protocol, properties=["has_room"], first=True, **options)
    assert violated(result) == {"has_room"}
    assert not result.disagreements


# ---- measurements of delivery --------------------------------------------------------------------


def measured(protocol, seed, rate=0, **options):
    options |= {"assumptions": {"radio": "detected"}, "losses": 0, "properties": [CONVERGED]}
    hunt = make_hunt(brokers=WORKLOAD.brokers, protocol=protocol, **options)
    return LossyRun(Hunter(hunt, scenario=universe_of(WORKLOAD)), WORKLOAD, seed, rate).counts()


@pytest.mark.parametrize(("rate", "links"), [(0, "off"), (0.2, "on")])
def test_a_measurement_ends_only_when_the_timers_have_delivered_everything(rate, links):
    for seed in range(6):
        counts = measured(batching(), seed, rate, reading={"acknowledged-links": links})
        assert (counts.delivered, counts.converged, counts.restless) == (24, True, False)
        assert bool(counts.lost) == bool(rate)


def send_one(i, s, rules):
    _, sends = send_queue(i, s, rules)
    return Reaction(i.with_queue(s, i.queue(s)[1:]), sends[:1])


def test_a_measurement_waits_for_timers_that_pass_on_one_event_each():
    workload = replace(WORKLOAD, brokers=range(6, 7), events=range(100, 101))
    hunt = make_hunt(brokers=range(6, 7), protocol=batching(timeout=send_one))
    hunter = Hunter(hunt, scenario=universe_of(workload))
    for seed in range(6):
        counts = LossyRun(hunter, workload, seed, 0).counts()
        assert (counts.delivered, counts.restless) == (200, False)


def test_a_measured_expiry_takes_some_stored_events_but_not_all():
    def delivered(protocol):
        return sum(measured(protocol, seed).delivered for seed in range(8))

    at_once = expiring_at_once()
    assert delivered(at_once) < delivered(expiring) < delivered(BASE) == 8 * 24


def expiring_at_once():
    """Return a variant whose queues expire as soon as no message is in flight."""

    def queued_for(i):
        return [s for s, _ in i.queues]

    def expire(i, s, rules):
        return Reaction(i.with_queue(s, ()))

    return variant(BASE, timers={"expiry": Timer(queued_for, expire, awaits_reply=True)})


@pytest.mark.parametrize("links", ["off", "on"])
@pytest.mark.parametrize("rate", [0, 0.2])
def test_an_endless_timer_makes_a_measured_run_restless(rate, links):
    protocol = variant(BASE, timers={"t": Timer(lambda i: [i.me], do_nothing)})
    counts = measured(protocol, 0, rate, reading={"acknowledged-links": links})
    assert (counts.restless, counts.converged) == (True, False)
    assert counts.delivered


def test_a_measured_retransmission_fires_only_after_a_loss():
    def timeouts(rate):
        hunt = make_hunt(
            brokers=WORKLOAD.brokers,
            protocol=counting(0),
            properties=[CONVERGED],
            assumptions={"radio": "silent"},
        )
        workload = replace(WORKLOAD, kinds=("client-move",))
        run = LossyRun(Hunter(hunt, scenario=universe_of(workload)), workload, 0, rate)
        assert not run.counts().restless
        return sum(run.value(s).fired for s in run.setup.subscribers)

    assert timeouts(0) == 0 < timeouts(0.4)


def test_the_report_of_a_measurement_says_when_timers_fire(tmp_path):
    Path(tmp_path, "expiry.py").write_text(EXPIRY, encoding="utf-8")
    command = "sweep --protocol expiry.py --brokers 3 --loss 0 --seeds 2 --master none --out d"
    done = commands.roamcheck(*command.split(), cwd=tmp_path)
    assert "expiry lasts 0–16 steps" in done.stdout


# ---- comparisons ---------------------------------------------------------------------------------


def test_timers_do_not_change_the_moves_of_a_paired_run():
    base, timed = (
        LockstepHunter(make_hunt(protocol=each, brokers=range(2, 4), moves=range(10, 11)))
        for each in (BASE, variant(resending(), timers={"t": Timer(lambda i: [], do_nothing)}))
    )
    assert all(base.run(seed).moves == timed.run(seed).moves for seed in range(10))


@pytest.mark.slow
def test_a_comparison_finds_what_an_expiry_breaks(tmp_path):
    path = Path(tmp_path, "expiry.py")
    path.write_text(EXPIRY, encoding="utf-8")
    options = {"seeds": 10, "brokers": "2-3", "scenarios": "client-then-broker"}
    assert roamcheck.compare(str(path), out=tmp_path / "out", **options).verdict == "worse"


def running_for(name):
    return variant(BASE, timers={"t": Timer(lambda i: [name], do_nothing)})


def test_shrinking_keeps_the_node_that_a_timer_names():
    result = hunt(protocol=running_for("s1"), **SMALL)
    assert "eventual-quiescence" in violated(result)
    assert result.exit_code == 1


def test_a_timer_for_a_node_that_a_run_lacks_is_refused():
    with pytest.raises(roamcheck.ModelError, match="'b5', which is no node"):
        hunt(protocol=running_for("b5"), **SMALL)
