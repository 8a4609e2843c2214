"""Real times for timed executions, judged by playing them on exact ticks."""

import re
from dataclasses import dataclass, replace
from random import Random

import pytest

from roamcheck import Network, Open, load, replay
from roamcheck.app.pages import export as pages
from roamcheck.checker.core.results.replay import (
    Execution,
    build_trace,
    enabled_steps,
)
from roamcheck.checker.counterexamples.presenter import export
from roamcheck.checker.counterexamples.traces.countdowns import without_countdowns
from roamcheck.checker.counterexamples.traces.differences import Constraint, solve_differences
from roamcheck.checker.counterexamples.traces.elapsed import is_tick
from roamcheck.checker.counterexamples.traces.execution import execute_step
from roamcheck.checker.counterexamples.traces.timing import Timing, solve
from roamcheck.checker.verdicts.conflict import Conflict
from roamcheck.model.compiler.durations import model_tick
from roamcheck.model.compiler.faults import ticks
from roamcheck.model.compiler.faults.ticks import Scale
from roamcheck.model.interface import Disabled, fire
from support.fault_traces import eventful_trace
from support.oracle.generator import random_network, with_class_nodes
from support.tables import sample

SECOND = 1_000_000


def timed_network(seed):
    network = random_network(seed)
    latency = Random(seed).choice((1, 3, (1, 1), (1, 2), (2, 3), (3, 3)))
    duplicates = min(network.duplicates, 1) if not isinstance(network.duplicates, dict) else 0
    network = replace(network, latency=latency, early_timeouts=0, duplicates=duplicates)
    return with_class_nodes(network) if seed % 4 == 0 else network


def random_walk(system, seed, length=30):
    """Return a system, its model, steps, and the start of their cycle if they close one."""
    builder = system.builder()

    def run(model):
        random = Random(seed)
        states, steps = [model.initial_states[0]], []
        while len(steps) < length and (enabled := enabled_steps(model, states[-1])):
            waits = [step for step in enabled if is_tick(step)]
            step = random.choice(waits if waits and random.random() < 0.3 else enabled)
            index = model.steps.index(step)
            steps.append(execute_step(builder.system.presenter, model, 0, index, states[-1]))
            if (after := steps[-1].after) in states:
                start = states.index(after)
                if any(is_tick(each.step) for each in steps[start:]):
                    return builder.system, model, steps, start
            states.append(after)
        return builder.system, model, steps, None

    return builder.with_model(run)


def can_be_played(network, system, model, steps, timing, loop_start):
    """Return whether exact ticks allow these steps at these times, with three more cycles."""
    schedule = [*zip(steps, timing.times, strict=True)]
    if loop_start is not None:
        cycle = schedule[loop_start:]
        schedule += [(step, time + n * timing.period) for n in (1, 2, 3) for step, time in cycle]

    def play(exact):
        tick = exact.steps[-1]
        states, now = {exact.initial_states[0]}, 0
        for step, time in schedule:
            assert time >= now
            for _ in range((time - now) // model_tick(exact)):
                states = {fire(exact, tick, state) for state in states}
                states = {state for state in states if not isinstance(state, Disabled)}
            now = time
            if not is_tick(step.step):
                similar = [each for each in exact.steps if each.action == step.action]
                expected = without_countdowns(model, step.after)
                states = {fire(exact, each, state) for each in similar for state in states}
                states = {
                    state
                    for state in states
                    if not isinstance(state, Disabled)
                    and without_countdowns(exact, state) == expected
                }
        return bool(states)

    return system.with_learned(Scale(SECOND).as_learned()).with_model(play)


@pytest.mark.parametrize("seed", sample(range(12), rows=3))
def test_execution_on_exact_ticks_has_times_that_can_be_played(seed):
    network = timed_network(seed)
    system, model, steps, loop_start = random_walk(load(network), seed)
    timing = solve(model, steps, loop_start)
    assert isinstance(timing, Timing)
    assert can_be_played(network, system, model, steps, timing, loop_start)


def widened(network, seed, monkeypatch):
    """Return the network on a coarse tick, or with timers that have no deadline."""
    if seed % 3 == 0:
        monkeypatch.setattr(ticks, "FEW_TICKS", 1)
    scale = Scale(SECOND, horizon=1) if seed % 3 == 0 else Scale(2 * SECOND, horizon=4)
    return load(network).with_learned(scale.as_learned())


@pytest.mark.parametrize("seed", sample(range(5), rows=2, seed=1))
def test_widened_execution_with_times_can_be_played_replayed_and_shown(seed, monkeypatch, tmp_path):
    network = timed_network(seed)
    system, model, steps, loop_start = random_walk(widened(network, seed, monkeypatch), seed)
    while isinstance(timing := solve(model, steps, loop_start), Conflict):
        assert timing.durations
        steps, loop_start = steps[: -1 if loop_start is None else None], None
    assert can_be_played(network, system, model, steps, timing, loop_start)

    trace = build_trace(system, model, Execution(tuple(s.index for s in steps)), engine="test")
    assert [step.after for step in trace.unfolded.steps] == [step.after for step in steps]
    assert not any(is_tick(step.step) for step in trace.steps[:-1])
    trace.save(path := tmp_path / "trace.jsonl")
    assert str(replay(path, network)) == str(trace)
    texts = [export.mermaid(trace), export.itf(trace), pages.render(trace, "html", path)]
    texts += (export.format_step(trace, number) for number in range(trace.length + 1))
    assert not [text for text in texts if re.search(r"due in \S+ tick|Timed\(", text)]


def test_times_are_the_earliest_that_the_bounds_allow():
    trace = eventful_trace()
    timing = solve(trace.model, trace.steps)
    assert [time // SECOND for time in timing.times] == [0, 0, 0, 1, 1, 1, 1, 1, 3, 3]


def test_period_grows_until_the_cycle_fits():
    cycle = [Constraint(0, 1, 7), Constraint(1, 0, 0, periods=-1)]
    assert solve_differences(2, cycle, unit=2) == ([0, 7], 8)
    at_most_six = Constraint(0, 0, -6, periods=1)
    assert at_most_six in solve_differences(2, [*cycle, at_most_six], unit=2)


@dataclass(frozen=True)
class Dialler:
    peer: str

    def start(self):
        return self, [Open(self.peer)]

    def opened(self, peer, instead_of):
        return self, [(peer, "hello"), (peer, "hello")]

    def link_up(self, peer):
        return self, [(peer, "hello")]

    def receive(self, sender, message):
        return self


@pytest.mark.parametrize("scale", [Scale(SECOND), Scale(2 * SECOND, horizon=4)], ids=str)
def test_parallel_connections_have_times_that_can_be_played(scale):
    nodes = {"a": Dialler("b"), "b": Dialler("a")}
    network = Network(nodes, links=[], transport="tcp", latency=(1, 3), disconnects=1)
    system = load(network).with_learned(scale.as_learned())
    actions = set()
    for seed in range(8):
        system, model, steps, loop_start = random_walk(system, seed)
        timing = solve(model, steps, loop_start)
        assert isinstance(timing, Timing) or scale.is_widened
        if isinstance(timing, Timing):
            assert can_be_played(network, system, model, steps, timing, loop_start)
            actions |= {step.action for step in steps}
    assert {"learn", "deliver"} <= actions
