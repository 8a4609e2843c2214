"""The step that advances all clocks together, in the guarded model and in stored traces."""

import json
from pathlib import Path

import pytest

from roamcheck import Network, check, load, replay
from roamcheck.checker.core.results.replay import Execution, build_trace, enabled_steps
from roamcheck.checker.hunts.sampling.search import search_system
from roamcheck.checker.support.options import SamplingOptions
from roamcheck.model.compiler.durations import WAIT
from roamcheck.nodes.errors import ReplayMismatch
from roamcheck.nodes.learned import COMMON_CLOCK, COMMON_TIME, Learned
from support.tables import sample
from tests.extensions.programs.models.common_clocks import Bell, Sleeper

MODELS = Path(__file__).parent / "models"


def run(nodes, steps, learned=COMMON_CLOCK, **options):
    """Return the trace of steps such as "wait; timeout(a)", and what is enabled after it."""
    builder = load(Network(nodes, **options)).with_learned(learned).builder()

    def label(step):
        return "wait" if step.action == WAIT else str(step)

    def follow(model):
        labels = [*map(label, model.steps)]
        path = Execution(tuple(labels.index(each) for each in steps.split("; ") if each))
        trace = build_trace(builder.system, model, path, engine="test")
        return trace, {*map(label, enabled_steps(model, trace.vectors[-1]))}

    return builder.with_model(follow)


def random_runs(target, **params):
    options = SamplingOptions(strategy="swarm", examples=4, max_steps=30, seed=1, deviates=False)
    return search_system(load(str(MODELS / target), params=params), options)


def log(trace, name):
    return trace.states[-1].nodes[name].log


def test_a_clock_moves_without_timers_of_its_own():
    trace, enabled = run({"a": Sleeper([2], peer="b"), "b": Sleeper()}, "wait; deliver(a, b)")
    assert log(trace, "b") == [("start", 0), ("message", 2)]
    assert enabled == {"timeout(a)"}
    # The readings need no rebuild.
    assert trace.system.learned.runtime_settings == COMMON_CLOCK.runtime_settings


def test_a_timer_cannot_fire_before_it_is_due():
    with pytest.raises(ReplayMismatch, match="a timer of b is due"):
        run({"a": Sleeper([1]), "b": Sleeper([2])}, "wait; timeout(b)")


def test_the_clock_of_a_crashed_node_goes_on():
    trace, _ = run(
        {"a": Sleeper([1]), "b": Sleeper([5])},
        "crash(a, crashes); wait; restart(a, crashes)",
        crashes=1,
    )
    assert log(trace, "a") == [("start", 5)]


def test_a_program_never_sees_a_time_beyond_a_timer_that_has_not_fired():
    nodes = {"a": Sleeper([2, 1]), "b": Sleeper([5], peer="a")}
    trace, _ = run(nodes, "wait; wait; deliver(b, a)")
    assert log(trace, "a") == [("start", 0), ("message", 5), (1, 5), (2, 5)]
    assert str(trace.merged_steps[0]) == "time advances by 5 s to t = 5 s"


def test_overdue_timers_fire_one_by_one_only_in_traces_of_release_0_5():
    nodes = {"a": Sleeper([2, 1], reads=False), "b": Sleeper([5])}
    trace, _ = run(nodes, "wait; wait; timeout(a)")
    assert log(trace, "a") == ["start", 1, 2]
    trace, enabled = run(
        nodes, "wait; wait; timeout(a)", Learned(runtime_settings={COMMON_TIME: 1})
    )
    assert log(trace, "a") == ["start", 1]
    assert enabled == {"timeout(a)", "timeout(b)"}


def test_class_nodes_share_the_clock():
    trace, enabled = run({"a": Sleeper([2]), "b": Bell()}, "wait; timeout(b); wait")
    assert trace.states[-1].nodes["b"].rung == "soon"
    assert trace.time == 2
    assert "timer late: due in 1 s" in trace.slot_lines(3, 1)
    assert enabled == {"timeout(a)", "wait"}


def test_latency_bounds_a_delay_on_both_sides():
    nodes = {"a": Sleeper([7.000501], peer="b"), "b": Sleeper()}
    assert run(nodes, "", latency=(1, 2))[1] == {"wait"}
    assert run(nodes, "wait; wait", latency=(1, 2))[1] == {"deliver(a, b)"}
    trace, _ = run(nodes, "wait; wait; deliver(a, b); wait", latency=(1, 2))
    assert [step.time for step in trace.steps] == [1, 2, 2, 7.000501]


def test_a_patient_timer_bounds_a_delay():
    nodes = {"a": Sleeper([2], patient=True), "b": Sleeper([1, 3], peer="a")}
    assert run(nodes, "wait; timeout(b)")[1] == {"deliver(b, a)"}
    assert run(nodes, "wait; timeout(b); deliver(b, a); wait")[1] == {"timeout(a)"}
    _, enabled = run(nodes, "wait; timeout(b); wait", early_timeouts=1)
    assert enabled == {"deliver(b, a)", "timeout too early(a)"}


@pytest.mark.parametrize(
    ("bound", "seen"),
    [({"horizon": 1}, 5), ({"dormant_timers": ["set_alarms"]}, 5), ({"clock_limit": 1}, 1)],
)
def test_bounds_still_silence_timers(bound, seen):
    nodes = {"a": Sleeper([2], **bound), "b": Sleeper([5], peer="a")}
    trace, enabled = run(nodes, "wait; deliver(b, a)")
    assert log(trace, "a") == [("start", 0), ("message", seen)]
    assert enabled == {"timeout(b)"}


def test_idle_ticks_end_with_one_long_wait():
    trace, enabled = run({"a": Sleeper(tick=1, horizon=60)}, "wait; timeout(a); " * 17)
    assert [step.time for step in trace.steps[::2]] == [*range(1, 17), 60]
    assert not enabled


@pytest.mark.parametrize("latency", [0.0, 0.05])
def test_a_stored_trace_replays(latency, tmp_path):
    target = f"{MODELS / 'common_clocks.py'}:polling"
    result = check(load(target, params={"latency": latency}), deviations=0)
    path = tmp_path / "trace.jsonl"
    result["polls_little"].trace.save(path)
    assert json.loads(path.read_text().splitlines()[0])["format"].endswith("7")
    trace = replay(path, target)
    assert trace.length == 6
    assert trace.time == 0.751464
    assert replay(path, target, steps_only=True).status == "remains"


@pytest.mark.parametrize("name", ["by_methods", "by_body", "by_net"])
def test_random_runs_share_a_clock_if_a_property_needs_one(name):
    assert random_runs("leases.py:two", name=name, wait=2, latency=0)[name].trace.time == 2
    result = random_runs("leases.py:two", name=name, wait=3, latency=0)
    assert not result.traces
    assert not result.warnings
    assert not result.disagreements


def test_a_failure_outlives_the_change_to_a_common_clock():
    found = random_runs("common_clocks.py:late_reader")["polls_little"]
    assert found.discovery.example == 1
    assert found.trace.time == 0.751464


@pytest.mark.parametrize("latency", [0, 1])
@pytest.mark.parametrize(("wait", "is_safe"), sample([(2, False), (3, True)], rows=3))
def test_deviations_compare_the_clocks_of_programs(latency, wait, is_safe):
    params = {"name": "by_body", "wait": wait, "latency": latency}
    result = check(load(f"{MODELS / 'leases.py'}:two", params=params), deviations=1)
    assert result["by_body"].ok == is_safe
    assert result["by_body"].failed != is_safe


def test_a_lease_expires_although_no_timer_waits():
    result = check(load(f"{MODELS / 'leases.py'}:kinds"), deviations=0)
    assert {name for name, each in result.properties.items() if each.failed} == {
        "never_ends",
        "is_held",
    }


@pytest.mark.parametrize(
    ("patient", "latency", "deviations", "is_stated"),
    [
        (True, None, 1, True),
        (False, None, 1, False),
        (True, 1, 1, False),
        (True, None, None, False),
    ],
)
def test_a_verdict_states_that_patience_bounds_delays(patient, latency, deviations, is_stated):
    network = Network({"a": Sleeper([2], patient=patient)}, latency=latency)
    result = check(network, deviations=deviations)
    assert ("no delay outlasts the next timer of a " in str(result)) is is_stated
