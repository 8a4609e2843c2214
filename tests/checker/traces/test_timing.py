"""Real times for timed executions, judged by playing them on exact ticks."""

from collections import Counter
from dataclasses import replace
from random import Random

import pytest

from roamcheck import load
from roamcheck.checker.traces.countdowns import Countdowns, recounted
from roamcheck.checker.traces.differences import Constraint, solve_differences
from roamcheck.checker.traces.elapsed import is_tick
from roamcheck.checker.traces.replay import enabled_steps, execute_step
from roamcheck.checker.traces.timing import Conflict, Timing, solve
from roamcheck.model.compiler.faults.time import Time, model_tick
from roamcheck.model.interface import Disabled, fire
from roamcheck.nodes.values.identity import identity
from support.fault_traces import eventful_trace
from support.oracle.generator import random_network, with_class_nodes

SECOND = 1_000_000


def timed_network(seed):
    network = random_network(seed)
    latency = Random(seed).choice((1, 3, (1, 1), (1, 2), (2, 3), (3, 3)))
    duplicates = min(network.duplicates, 1) if not isinstance(network.duplicates, dict) else 0
    network = replace(network, latency=latency, early_timeouts=0, duplicates=duplicates)
    return with_class_nodes(network) if seed % 4 == 0 else network


def random_walk(network, seed, length=30):
    """Return a model, and steps that end early where they close a cycle in which time passes."""
    builder = load(network).builder()

    def run(model):
        random = Random(seed)
        states, steps = [model.initial_states[0]], []
        while len(steps) < length and (enabled := enabled_steps(model, states[-1])):
            ticks = [step for step in enabled if is_tick(step)]
            step = random.choice(ticks if ticks and random.random() < 0.3 else enabled)
            index = model.steps.index(step)
            steps.append(execute_step(builder.system.presenter, model, 0, index, states[-1]))
            if (after := steps[-1].after) in states:
                start = states.index(after)
                if any(is_tick(each.step) for each in steps[start:]):
                    return model, steps, start
            states.append(after)
        return model, steps, None

    return builder.with_model(run)


def untimed(network, model, state):
    values = [*state]
    for slot in model.steps[-1].footprint.appends:
        value = recounted(state[slot], lambda *_: (0, 0))
        is_sorted = isinstance(value, tuple) and network.order == "any"
        values[slot] = sorted(map(identity, value)) if is_sorted else identity(value)
    return {spec.name: value for spec, value in zip(model.layout.slots, values, strict=True)}


def can_be_played(network, model, steps, timing, loop_start):
    """Return whether exact ticks allow these steps at these times, with three more cycles."""
    schedule = [*zip(steps, timing.times, strict=True)]
    if loop_start is not None:
        cycle = schedule[loop_start:]
        schedule += [(step, time + n * timing.period) for n in (1, 2, 3) for step, time in cycle]
    limits = Countdowns(model, steps[0].before).layout.branch_limits
    system = load(network).with_branch_limits({**limits, "the tick divides 1000000": 1})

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
                expected = untimed(network, model, step.after)
                states = {fire(exact, each, state) for each in similar for state in states}
                states = {
                    state
                    for state in states
                    if not isinstance(state, Disabled)
                    and untimed(network, exact, state) == expected
                }
        return bool(states)

    return system.with_model(play)


def widened_walk(network, seed, monkeypatch):
    def in_ticks(self, duration, name, is_maximum=False):
        from roamcheck.model.compiler.durations import parse_duration

        self.tick = 2 * SECOND
        low, high = parse_duration(duration, name, is_maximum)
        return low // self.tick, -(-high // self.tick)

    with monkeypatch.context() as patch:
        patch.setattr(Time, "in_ticks", in_ticks)
        walked = random_walk(network, seed)
        return *walked, solve(*walked)


@pytest.mark.integration
@pytest.mark.parametrize("seed", range(40))
def test_execution_on_exact_ticks_has_times_that_can_be_played(seed):
    network = timed_network(seed)
    model, steps, loop_start = random_walk(network, seed)
    timing = solve(model, steps, loop_start)
    assert isinstance(timing, Timing)
    assert not steps or can_be_played(network, model, steps, timing, loop_start)


@pytest.mark.integration
def test_times_of_widened_executions_can_be_played_on_exact_ticks(monkeypatch):
    results = Counter()
    for seed in range(60):
        network = timed_network(seed)
        model, steps, loop_start, timing = widened_walk(network, seed, monkeypatch)
        results[type(timing)] += 1
        if steps and isinstance(timing, Timing):
            assert can_be_played(network, model, steps, timing, loop_start), seed
    assert min(results[Timing], results[Conflict]) >= 3


def test_times_are_the_earliest_that_the_bounds_allow():
    trace = eventful_trace()
    timing = solve(trace.model, trace.steps)
    assert [time // SECOND for time in timing.times] == [0, 0, 0, 1, 1, 1, 1, 1, 3, 3]


def test_period_grows_until_the_cycle_fits():
    cycle = [Constraint(0, 1, 7), Constraint(1, 0, 0, periods=-1)]
    assert solve_differences(2, cycle, unit=2) == ([0, 7], 8)
    at_most_six = Constraint(0, 0, -6, periods=1)
    assert at_most_six in solve_differences(2, [*cycle, at_most_six], unit=2)
