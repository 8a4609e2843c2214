"""Follow a trace of a scope on the plain network of one graph.

That network has no budget to renew, so the trace gets shorter, and `replay` needs to know only its
graph. A scope only leaves out executions, so all other steps are there.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import NamedTuple

from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.checker.core.results.assembly import make_result
from roamcheck.checker.core.results.replay import (
    Execution,
    build_trace,
    execute_step,
    with_violation,
)
from roamcheck.checker.core.results.result import Result
from roamcheck.checker.core.system.system import ModelBuilder
from roamcheck.checker.core.traces.trace import Trace, TraceStep
from roamcheck.checker.core.verdicts.stats import Stats
from roamcheck.checker.core.verdicts.verdict import Counterexample, Violated
from roamcheck.checker.hunts.networks.hunt import NetworkHunt
from roamcheck.checker.hunts.networks.runs import Graph
from roamcheck.checker.scopes.verdict import STORED_NAME
from roamcheck.model.compiler.budget import RENEW, ConcurrentCost
from roamcheck.model.compiler.counted_timeouts import RARELY
from roamcheck.model.interface import Model, State, Step, StepKey
from roamcheck.model.network import ALL
from roamcheck.nodes.errors import ReplayMismatch
from roamcheck.nodes.interface import NodeState
from roamcheck.nodes.learned import Learned

NUMBERING = ("way", "which", RARELY[0])  # the arguments in which two builds of a model may differ
MAX_DETOURS = 2_000  # the steps that are tried beside the trace's own
TURNS = 3  # of a cycle: one starts a timer, and a later one refreshes it


class GraphTrace(NamedTuple):
    graph: Graph
    result: Result  # of that graph's network, for one property
    optional_moves: int
    at_most: float  # the model's own
    refreshed: frozenset[str]  # see `refreshed_timers`


def confirm_on_graph(hunt: NetworkHunt, graphs: Sequence[Graph], found: Trace) -> GraphTrace:
    """Return the trace on the first of the graphs that has it. Raises ReplayMismatch."""
    searched = found.system
    assert isinstance(searched, NetworkSystem)
    costs = [each.step.cost[1] for each in found.steps if each.step.cost]
    moves = costs.count(ConcurrentCost("at_most"))
    for graph in sorted(graphs, key=lambda graph: not starts_on(found, graph)):
        system = hunt.system(graph).select([str(found.property)])
        own = system.network
        if moves > own.at_most or own.concurrent_moves != ALL:
            system = system.with_unbounded_moves()
        learned = searched.learned | Learned(explicit_duplicates=True)
        builder = replace(system, merges_dicts=searched.merges_dicts, learned=learned).builder()
        if followed := builder.with_model(partial(follow, builder, found.unfolded)):
            result, refreshed = followed
            is_timed = own.latency is not None
            return GraphTrace(
                graph, result, moves, own.at_most, frozenset() if is_timed else refreshed
            )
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
    steps = [each for each in found.steps if each.action != RENEW]
    loop = found.loop_start
    if loop is not None:
        loop -= sum(each.action == RENEW for each in found.steps[:loop])
    for execution in executions(model, steps):
        with suppress(ReplayMismatch):
            trace = build_trace(builder.system, model, execution, engine=STORED_NAME)
            trace = with_violation(trace, name, loop, found.violation)
            assert trace.violation is not None
            path = Counterexample(execution.initial, execution.steps, loop, trace.violation)
            verdicts = {name: Violated(path)}
            result = make_result(builder, STORED_NAME, model, verdicts, Stats(complete=False))
            return result, refreshed_timers(trace)
    return None


def unnumbered(step: Step) -> StepKey:
    return step.action, tuple(pair for pair in step.arguments if pair[0] not in NUMBERING)


def counterparts(model: Model, wanted: TraceStep, state: State) -> Iterator[TraceStep]:
    """Yield each way to take such a step in `state`, first that with the same numbers."""
    key = unnumbered(wanted.step)
    alike = [index for index, step in enumerate(model.steps) if unnumbered(step) == key]
    for index in sorted(alike, key=lambda i: model.steps[i].arguments != wanted.step.arguments):
        taken = execute_step(wanted.presenter, model, 0, index, state)
        if not isinstance(taken, TraceStep) or (taken.error is None) != (wanted.error is None):
            continue
        if wanted.action != "timeout" or taken.message == wanted.message:
            yield taken


def executions(model: Model, steps: Sequence[TraceStep]) -> Iterator[Execution]:
    """Search depth first. From the right initial state, the first attempt usually succeeds."""
    for initial, start in enumerate(model.initial_states):
        stack: list[tuple[tuple[int, ...], State]] = [((), start)]
        seen: set[tuple[int, State]] = set()
        while stack and len(seen) < len(steps) + MAX_DETOURS:
            path, state = stack.pop()
            if len(path) == len(steps):
                yield Execution(path, initial)
            elif (len(path), state) not in seen:
                seen.add((len(path), state))
                ways = [*counterparts(model, steps[len(path)], state)]
                stack += [((*path, way.index), way.after) for way in reversed(ways)]


def refreshed_timers(trace: Trace) -> frozenset[str]:
    """Return the timers that fire in the trace's cycle, although its messages would refresh them.

    Without time, a route may expire between any two of its updates, and so never settle. To tell
    such a timer from a periodic one, the cycle is repeated without its timeouts.
    """
    cycle = () if trace.loop_start is None else trace.steps[trace.loop_start :]
    refreshed = set()
    for node, timer in filter(None, dict.fromkeys(map(fired_timer, cycle))):
        state = trace.vectors[-1]
        resets = 0
        for wanted in cycle * TURNS:
            if fired_timer(wanted) == (node, timer):
                continue
            if (taken := next(counterparts(trace.model, wanted, state), None)) is not None:
                state = taken.after
                resets += (node, "reset_timer", (timer,)) in taken.events
        if resets > 1:  # the first may only have started it
            refreshed.add(timer)
    return frozenset(refreshed)


def fired_timer(step: TraceStep) -> tuple[str, str] | None:
    return (step.arguments["node"], step.message) if step.action == "timeout" else None
