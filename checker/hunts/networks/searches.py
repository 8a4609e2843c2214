"""The slow path: a seed's graph is compiled, and sampled as by `search` without `--nodes`.

It serves a network that needs something the fast path lacks, such as TCP. It also gets some of the
smallest graphs of any network. A run of the fast path ends in rounds that fire every timer, and so
misses a cycle that is fair although it starves one.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from itertools import count
from random import Random
from typing import NamedTuple, TypeVar

from roamcheck.checker.core.results.result import PropertyResult, Result
from roamcheck.checker.core.support.interrupts import check_interrupt
from roamcheck.checker.core.support.options import DEFAULT_RUN_LENGTH, SamplingOptions
from roamcheck.checker.core.verdicts.verdict import Reachable, Violated
from roamcheck.checker.explorer.sampling.search import search_system
from roamcheck.checker.hunts.interface import Failure, HuntRun
from roamcheck.nodes.errors import ModelError, ReplayMismatch, UsageError
from roamcheck.nodes.violation import Violation

from .fair_run import FairRun
from .graph_edits import contractions, deletions, fewer_links, graph_size, is_drawable
from .graphs import draw_graph
from .hunt import NetworkHunt
from .hunter import generalized
from .long_runs import USUAL_ROUNDS
from .runs import Graph
from .shrinking import SMALL
from .system import system_for

NODES_PER_SEARCH = 24  # a search has as many runs as make up this, so all sizes take alike
STEPS_PER_NODE = 40
LONGER = 10  # how many times longer than the others the fair run may be
STEPS_PER_ROUND = 4  # for each node: a timeout, and a message to each of a few neighbours
# `search` scans the whole network in each step, so its budget counts steps times nodes.
SEARCH_BUDGET = 300_000
COMPILE_COST = 30  # likewise, for each pair of nodes
GRAPHS_PER_SIZE = 4  # that are drawn for `search`
T = TypeVar("T")


class SearchOrigin(NamedTuple):
    """What it takes to repeat the search of a graph."""

    seed: int
    rounds: int
    selected: tuple[str, ...]


@dataclass(frozen=True, kw_only=True)
class SearchedRun(HuntRun):
    """The runs of one search, which count as one of the hunt. Its traces are already confirmed."""

    graph: Graph
    result: Result | None  # None once it has been pickled
    origin: SearchOrigin
    warnings: tuple[str, ...]
    transitions: int
    # These are as in `FastRun`.
    judged: frozenset[str]
    unchecked: tuple[str, ...]
    is_out_of_steps: bool
    rounds: int
    reached: frozenset[str]
    convergence: None = None

    def __getstate__(self) -> dict[str, object]:
        return vars(self) | {"result": None}  # which holds the user's code

    @property
    def length(self) -> int:
        return self.transitions


def search_graph(hunt: NetworkHunt, graph: Graph, seed: int, rounds: int) -> SearchedRun:
    options = SamplingOptions(
        # Hypothesis begins each test with its simplest examples, and these searches are short.
        strategy="random" if hunt.strategy == "random" else "swarm",
        examples=max(1, NODES_PER_SEARCH // len(graph)),
        max_steps=hunt.max_steps or max(DEFAULT_RUN_LENGTH, STEPS_PER_NODE * len(graph)),
        seed=seed,
        compare=0,
        first=True,
        deviates=False,
    )
    min_steps = rounds * STEPS_PER_ROUND * len(graph)
    max_steps = hunt.max_steps or max(min_steps, LONGER * options.max_steps)
    fair = FairRun(
        seed=seed,
        move_steps=min(options.max_steps, STEPS_PER_NODE * len(graph)) // 2,
        min_steps=min(min_steps, max_steps),
        max_steps=max_steps,
    )
    result = search_system(system_for(hunt, graph), options, last_run=fair.add_to)
    if result.stats.interrupted:  # a partial answer would depend on timing
        raise KeyboardInterrupt
    if result.disagreements:
        raise ReplayMismatch(f"seed {options.seed}: {result.disagreements[0]}")
    failures = (failure_of(name, result[name]) for name in result)
    ordered = sorted(filter(None, failures), key=lambda failure: failure.is_suspected)
    return SearchedRun(
        graph=graph,
        result=result,
        origin=SearchOrigin(seed, rounds, hunt.selected),
        warnings=result.warnings,
        failures=tuple(ordered),
        transitions=result.stats.transitions,
        reached=frozenset(name for name in result if isinstance(result[name].verdict, Reachable)),
        judged=fair.judged,
        unchecked=fair.unchecked,
        is_out_of_steps=fair.is_out_of_steps,
        rounds=rounds if result.stats.depth > options.max_steps else USUAL_ROUNDS,
    )


def result_of_failures(hunt: NetworkHunt, run: SearchedRun) -> Result:
    """Return the verdicts and traces of a run's failures. A worker's search is repeated."""
    result = run.result
    if result is None:
        seed, rounds, selected = run.origin
        again = search_graph(replace(hunt, selected=selected), run.graph, seed, rounds)
        if again.result is None or {*again.failures} != {*run.failures}:
            raise ReplayMismatch("a run failed in a worker, but not when it was repeated")
        result = again.result
    failed = {each.property: result[each.property] for each in run.failures}
    return replace(result, properties=failed)


def failure_of(name: str, found: PropertyResult) -> Failure | None:
    if isinstance(found.verdict, Violated):
        return generalized(Failure(name, found.verdict.counterexample.violation))
    return Failure(name, Violation(name), is_suspected=True) if found.suspected else None


def shrink_by_searches(hunt: NetworkHunt, run: SearchedRun, sizes: range) -> SearchedRun:
    """Search smaller graphs for the leading failure."""
    wanted = run.failures[0]
    hunt = replace(hunt, selected=(wanted.property,))
    seeds = count()

    def search(graph: Graph) -> tuple[SearchedRun | None, int]:
        try:
            found = search_graph(hunt, graph, next(seeds), run.rounds).led_by(wanted.property)
        except (ModelError, UsageError):  # the model need not work on a graph that no seed draws
            return None, 0
        is_alike = any(
            each.kind() == wanted.kind() and each.is_suspected <= wanted.is_suspected
            for each in found.failures
        )
        return found if is_alike else None, found.length

    return shrink_searched(search, run.graph, run, sizes)[1]


def shrink_searched(
    search: Callable[[Graph], tuple[T | None, int]], graph: Graph, found: T, sizes: range
) -> tuple[Graph, T]:
    """Shrink a graph on which `search` has `found` a failure, and return the last such pair.

    This serves networks without a fast path, so no steps carry over. `search` returns an alike
    failure or None, and the number of steps that it has taken.
    """
    best = graph
    budget = SEARCH_BUDGET
    tried: list[Graph] = []

    def candidates() -> Iterator[Graph]:
        for size in range(sizes[0], min(len(best), SMALL + 1)):
            for seed in range(GRAPHS_PER_SIZE):
                if budget > SEARCH_BUDGET // 2:
                    yield draw_graph(range(size, size + 1), Random(seed))
        previous = None
        while previous is not best:
            previous = best
            for edit in (deletions, contractions, fewer_links):
                yield from (edited.graph for edited in edit(lambda: best))

    for candidate in candidates():
        if budget <= 0:
            break
        is_smaller = graph_size(candidate) < graph_size(best)
        if is_smaller and is_drawable(candidate, sizes[0]) and candidate not in tried:
            check_interrupt()
            tried.append(candidate)
            failure, steps = search(candidate)
            budget -= len(candidate) * (steps + COMPILE_COST * len(candidate))
            if failure is not None:
                best = candidate
                found = failure
    return best, found
