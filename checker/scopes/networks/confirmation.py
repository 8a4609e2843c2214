"""Replay a counterexample on a single graph, so that the stored trace needs only that graph.

The counterexample comes from the search of a scope. That search lets only a few moves (such as link
changes) overlap, and has extra `RENEW` steps that allow the next few. The replay drops the `RENEW`
steps. Every other step also exists in the ordinary network.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import NamedTuple

from roamcheck.checker.core.counters.real_paths import real_failure, real_path
from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.checker.core.results.assembly import make_result
from roamcheck.checker.core.results.replay import build_trace
from roamcheck.checker.core.results.result import Result
from roamcheck.checker.core.system import ModelBuilder
from roamcheck.checker.counterexamples.traces.execution import execute_step
from roamcheck.checker.counterexamples.traces.trace import Trace, TraceStep
from roamcheck.checker.families.networks.settings import NetworkHunt
from roamcheck.checker.graphs.adjacency import Graph
from roamcheck.checker.scopes.verdict import STORED_NAME
from roamcheck.checker.support.winding_up import shrinking
from roamcheck.checker.verdicts.recorder import path_to_failure
from roamcheck.checker.verdicts.stats import Stats
from roamcheck.checker.verdicts.verdict import Counterexample, StepFailed, Violated
from roamcheck.model.compiler.budget import RENEW, BudgetCost
from roamcheck.model.compiler.counted_timeouts import RARELY
from roamcheck.model.compiler.durations import model_tick
from roamcheck.model.compiler.steps import action_of
from roamcheck.model.interface import Model, State
from roamcheck.model.network import ALL
from roamcheck.nodes.errors import ReplayMismatch
from roamcheck.nodes.interface import NodeState
from roamcheck.nodes.learned import Learned

MAX_SHRUNK_STEPS = 60  # longer traces are not shrunk, since each attempt replays every step
TURNS = 3  # How often to repeat a cycle. One pass starts a timer, and a later pass restarts it.


class GraphTrace(NamedTuple):
    graph: Graph
    result: Result  # the result for one property on that graph's network
    optional_moves: int
    at_most: float  # the model's own limit on optional moves
    refreshed: frozenset[str]  # see `refreshed_timers`


def confirm_on_graph(hunt: NetworkHunt, graphs: Sequence[Graph], found: Trace) -> GraphTrace:
    """Replay `found` on the first graph that can follow it. Raises ReplayMismatch if none can."""
    searched = found.system
    assert isinstance(searched, NetworkSystem)
    costs = [each.step.cost[1] for each in found.steps if each.step.cost]
    moves = sum(isinstance(cost, BudgetCost) and cost.resource == "at_most" for cost in costs)
    for graph in sorted(graphs, key=lambda graph: not starts_on(found, graph)):
        system = hunt.system(graph).select([str(found.property)])
        own = system.network
        if moves > own.at_most or own.concurrent_moves != ALL:
            system = system.with_unbounded_moves()
        learned = searched.learned | Learned(explicit_duplicates=True)
        builder = replace(system, merges_dicts=searched.merges_dicts, learned=learned).builder()
        if followed := builder.with_model(partial(follow, builder, found.unfolded)):
            result, refreshed = followed
            return GraphTrace(graph, result, moves, own.at_most, refreshed)
    raise ReplayMismatch("no graph's own network can follow it")


def starts_on(trace: Trace, graph: Graph) -> bool:
    slots = zip(trace.model.layout.slots, trace.vectors[0], strict=True)
    return all(
        graph.keys() & value.links == {slot.name, *graph[slot.name]}
        for slot, value in slots
        if isinstance(value, NodeState) and slot.name in graph
    )


def follow(
    builder: ModelBuilder, found: Trace, model: Model
) -> tuple[Result, frozenset[str]] | None:
    name = str(found.property)
    if (path := path_like(found, model)) is None:
        return None
    with shrinking():
        path = shrunk(builder, model, name, path)
    result = make_result(builder, STORED_NAME, model, {name: Violated(path)}, Stats(complete=False))
    trace = result[name].trace
    return None if trace is None else (result, refreshed_timers(trace))


def path_like(found: Trace, model: Model) -> Counterexample | None:
    indices = {(step.action, step.arguments): index for index, step in enumerate(model.steps)}
    keys = [
        (each.action, tuple(pair for pair in each.step.arguments if pair != RARELY))
        for each in found.steps
        if each.action != RENEW
    ]
    if not indices.keys() >= {*keys}:  # `start` raises in only one of the two models
        return None
    steps = tuple(indices[key] for key in keys)
    if (error := found.error) is not None:
        wanted = StepFailed(found.steps[-1].step, steps[-1], 0, steps[:-1], error)
        failed = real_failure(model, wanted)
        return None if failed is None else path_to_failure(failed)
    loop = found.loop_start
    if loop is not None:
        loop -= sum(each.action == RENEW for each in found.steps[:loop])
    assert found.violation is not None
    prop = next(prop for prop in model.properties if prop.name == found.property)
    return real_path(model, prop, Counterexample(0, steps, loop, found.violation))


def shrunk(builder: ModelBuilder, model: Model, name: str, path: Counterexample) -> Counterexample:
    """Return `path` without the needless timeouts before its cycle.

    The search renumbers counters, and finds a cycle only when a renumbered state repeats. Some
    timeouts may have served only to move the counters far enough apart for that.
    """
    if (loop := path.loop) is None or path.length > MAX_SHRUNK_STEPS:
        return path
    for k in reversed(range(loop)):
        if model.steps[path.steps[k]].action == "timeout":
            shorter = replace(path, steps=(*path.steps[:k], *path.steps[k + 1 :]), loop=loop - 1)
            with suppress(ReplayMismatch):
                trace = build_trace(builder.system, model, shorter, name, engine=STORED_NAME)
                is_inside = all(map(model.satisfies_constraints, trace.vectors))
                if is_inside and not any(step.error for step in trace.steps):
                    path, loop = shorter, loop - 1
    return path


def refreshed_timers(trace: Trace) -> frozenset[str]:
    """Return the timers that expire in the trace's cycle only because the model has no time.

    For example, a route's timer may expire between any two updates, although each update restarts
    it. To find such timers, repeat the cycle without firing the timer, and count its restarts.
    """
    if trace.loop_start is None or model_tick(trace.model) is not None:
        return frozenset()
    cycle = trace.steps[trace.loop_start :]
    refreshed = set()
    for node, timer in filter(None, dict.fromkeys(map(fired_timer, cycle))):
        state = trace.vectors[-1]
        resets = 0
        for wanted in cycle * TURNS:
            if fired_timer(wanted) == (node, timer):
                continue
            if (taken := repeated(wanted, state)) is not None:
                state = taken.after
                resets += (node, "reset_timer", (timer,)) in taken.events
        if resets > 1:  # the first reset may only have started the timer
            refreshed.add(timer)
    return frozenset(refreshed)


def repeated(wanted: TraceStep, state: State) -> TraceStep | None:
    """Take the action of `wanted` in another state and return that step, or None if impossible."""
    for index, step in enumerate(wanted.model.steps):
        if action_of(step) == action_of(wanted.step):
            taken = execute_step(wanted.presenter, wanted.model, 0, index, state)
            if isinstance(taken, TraceStep) and fired_timer(taken) == fired_timer(wanted):
                return taken
    return None


def fired_timer(step: TraceStep) -> tuple[str, str] | None:
    return (step.arguments["node"], step.message) if step.action == "timeout" else None
