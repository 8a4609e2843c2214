"""Measure how many messages a protocol sends per operation, on graphs of several sizes.

The operations, such as hand-overs, come from the model's `Workload` and run one at a time. Random
test runs would not do: their moves overlap, and their schedules differ between models. They also
end at a failure, which would make the worst protocol look cheapest.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from itertools import chain
from random import Random
from statistics import fmean
from typing import Any

from roamcheck.checker.core.live.executor import NeedsGuards
from roamcheck.checker.families.networks.settings import NetworkHunt
from roamcheck.checker.graphs.adjacency import Graph
from roamcheck.checker.hunts.networks.execution.launcher import Launcher
from roamcheck.checker.hunts.networks.execution.running_network import RunningNetwork
from roamcheck.checker.hunts.networks.runs import MAX_STEPS, ON_REST
from roamcheck.checker.hunts.networks.scheduler.rounds import Rounds
from roamcheck.checker.verdicts.failures import NO_EXCEPTION
from roamcheck.model.compiler.layout import LANE
from roamcheck.model.rubric import Call, Workload, rubric_of
from roamcheck.nodes.errors import ModelError, RoamcheckError

GRAPHS_PER_SIZE = 5  # the cost depends on the shape, so a single graph would mislead


def measure_costs(hunt: NetworkHunt) -> dict[str, Any] | None:
    """Return the mean messages per operation by size, or an "error"; None without a workload."""
    powers = (2**k for k in range(hunt.nodes[-1].bit_length()))
    sizes = sorted({hunt.nodes[0], hunt.nodes[-1], *(n for n in powers if n in hunt.nodes)} - {1})
    cost: dict[str, Any] = {}
    try:
        launcher = Launcher(hunt.system(hunt.sample(hunt.nodes[0])))
        launcher.selected = (NO_EXCEPTION,)
        for size in sizes:
            means = []
            for seed in range(GRAPHS_PER_SIZE):
                rng = Random(seed)
                with launcher.guarding():
                    graph, network, _ = hunt.draw_network(range(size, size + 1), rng)
                if len(graph) != size:  # the function refuses that size
                    continue
                if (workload := rubric_of(network).workload(rng.choice)) is None:
                    return None
                cost |= {"operation": workload.operation, "nodes": workload.nodes}
                try:
                    means.append(mean_messages(launcher, workload, graph, rng))
                except NeedsGuards as doubt:
                    launcher = launcher.with_guards(str(doubt))
                    means.append(mean_messages(launcher, workload, graph, rng))
            if means:
                cost.setdefault("messages", []).append([size, round(fmean(means), 2)])
    except RoamcheckError as error:  # a failed measurement must not affect the verdicts
        return {"error": str(error)}
    return cost or None


def mean_messages(launcher: Launcher, workload: Workload, graph: Graph, rng: Random) -> float:
    untimed = replace(workload.network, latency=None, converges_within=None)
    running = launcher.start(untimed, graph, rng)
    assert running.layout.clock is None
    with running.guarding():
        come_to_rest(running)
        perform(running, workload.preparation)
        start = len(running.steps)
        perform(running, chain.from_iterable(workload.operations))
    deliveries = (s for s in running.steps[start:] if s.action.startswith(("deliver", LANE)))
    return sum(s.nodes[0] not in workload.relays for s in deliveries) / len(workload.operations)


def perform(running: RunningNetwork, calls: Iterable[Call]) -> None:
    for name, *arguments in calls:
        if not running.attempt(("call", tuple(arguments), name)):
            raise ModelError(f"the move {name}({', '.join(arguments)}) stays disabled")
        come_to_rest(running)


def come_to_rest(running: RunningNetwork) -> None:
    work = Rounds(running)
    limit = len(running.steps) + MAX_STEPS
    while not running.has_ended and len(running.steps) < limit:
        if work.drain(limit) and not any(map(running.attempt, [*running.awaited_timers()])):
            if running.is_cut_off:
                raise ModelError(f"a run on {len(running.graph)} nodes exceeds the model's bounds")
            running.attempt((ON_REST, (), ""))
            return
    failures = running.judgement.failures
    why = failures[0].violation.conjunct if failures else "it never comes to rest"
    raise ModelError(f"with a graph of {len(running.graph)} nodes: {why}")
