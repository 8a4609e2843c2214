"""Make random test runs on a compiled model of one graph, as part of a hunt.

Most runs (`FastRun`) execute the network directly. Compiling it is slower, but has two uses:

* It is the only way to test nodes that are asyncio programs. Their runtime makes its own runs,
  called *forward runs*.
* It gives other nodes an extra random search on some small graphs. That search can find a fair
  cycle in which some timer never fires. A `FastRun` cannot, since it ends by firing every timer.

The steps found here cannot be replayed on another graph. So a failure is shrunk by searching
smaller graphs from scratch.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from itertools import count
from random import Random
from typing import NamedTuple

from roamcheck.checker.core.networks.builder import NetworkBuilder
from roamcheck.checker.core.networks.warnings import IDLE, hop_claims, is_idle, is_lone_program
from roamcheck.checker.core.results.result import PropertyResult, Result
from roamcheck.checker.executions.monitor import INVARIANTS
from roamcheck.checker.families.findings import Failure, HuntRun
from roamcheck.checker.families.networks.findings import generalized
from roamcheck.checker.families.networks.settings import NetworkHunt, Refusal
from roamcheck.checker.families.networks.system import system_for
from roamcheck.checker.graphs.adjacency import Graph
from roamcheck.checker.graphs.edits import graph_size, is_drawable, smaller_graphs
from roamcheck.checker.hunts.sampling.forward_runs import ForwardReport, ForwardRuns
from roamcheck.checker.hunts.sampling.hooks import HuntHooks
from roamcheck.checker.hunts.sampling.search import search_system
from roamcheck.checker.support.interrupts import check_interrupt
from roamcheck.checker.support.options import DEFAULT_RUN_LENGTH, SamplingOptions
from roamcheck.checker.support.winding_up import shrinking
from roamcheck.checker.verdicts.verdict import Reachable, Violated
from roamcheck.model.network import ALL
from roamcheck.nodes.errors import ModelError, ReplayMismatch, RoamcheckError, UsageError
from roamcheck.nodes.learned import NOTHING_LEARNED
from roamcheck.nodes.values.set_order import AgreeingOrders
from roamcheck.nodes.violation import Violation
from roamcheck.nodes.warning_codes import CodedWarning

from .counterexamples.shrinking import QUICKLY_COMPILED, SMALL
from .runs import Doubt, Exercise, FastRun

NODES_PER_SEARCH = 24  # divided by the graph's size, this gives the runs of one search
SEARCHED_MOVES = 10  # with more moves, few steps are memoized, so a search makes fewer runs
STEPS_PER_NODE = 40  # a run's steps per node: enough for a few rounds of timers
SEEDS_PER_MODEL = 1024  # a kept model is then compiled again, which frees its memoized calls
SHRINKING_TRIES = 32  # forward runs on each smaller graph
SEARCH_BUDGET = 25_000  # the steps that shrinking may spend
COMPILE_COST = 8  # the steps charged for compiling a graph, per pair of nodes
GRAPHS_PER_SIZE = 4  # the new graphs that shrinking draws of each small size


class SearchOrigin(NamedTuple):
    """What it takes to repeat the search of a graph."""

    seed: int
    tries: int  # how many forward runs deviate from the default schedule
    selected: tuple[str, ...]
    draw_seed: int = 0  # see `nodes/entropy/draws.py`


@dataclass(frozen=True, kw_only=True)
class SearchedRun(HuntRun):
    """The outcome of all runs on one compiled graph. The hunt counts them as a single run."""

    graph: Graph
    origin: SearchOrigin
    # Takes the first failed property's name, and returns the verdicts. None after pickling.
    confirm: Callable[[str], Result] | None
    warnings: tuple[CodedWarning, ...]
    transitions: int
    # These are as in `FastRun`.
    judged: frozenset[str]
    reached: frozenset[str]
    unchecked: tuple[str, ...] = ()
    is_out_of_steps: bool = False
    rest_timed_out: bool = False
    false_in_cycle: tuple[str, ...] = ()
    relapsing: tuple[str, ...] = ()
    convergence: None = None
    exercise: Exercise | None = None
    doubts: tuple[Doubt, ...] = ()
    longest_pause: int = 0
    pause_was_truncated: bool = False
    refusals: tuple[Refusal, ...] = ()
    # These are as in `ForwardReport`.
    is_natural: bool = False
    has_wide_draws: bool = False
    unfired_timer: int = 0
    caveats: Mapping[str, CodedWarning] = field(default_factory=dict)
    # For each warning that something never happens, such as a next hop, whether the run refutes it.
    claims: Mapping[CodedWarning, bool] = field(default_factory=dict)

    def __getstate__(self) -> dict[str, object]:
        return vars(self) | {"confirm": None}  # `confirm` holds the user's code

    @property
    def length(self) -> int:
        return self.transitions


def search_graph(
    hunt: NetworkHunt, graph: Graph, seed: int, tries: int = 1, draw_seed: int = 0
) -> SearchedRun:
    system = system_for(hunt, graph)
    if draw_seed:
        system = system.with_learned(NOTHING_LEARNED.with_draw_seed(draw_seed))
    origin = SearchOrigin(seed, tries, hunt.selected, draw_seed)
    runs = HuntHooks.of(system.runtime).forward_runs(system, hunt.strategy, hunt.max_steps)
    if runs is None or (report := runs.run(seed, tries)) is None:
        return sampled_run(hunt, system.builder(), graph, origin)
    return reported_run(report, runs, graph, origin)


def reported_run(
    report: ForwardReport, runs: ForwardRuns, graph: Graph, origin: SearchOrigin
) -> SearchedRun:
    failures = [Failure(name, Violation(text)) for name, text in report.failures.items()]
    failures += [Failure(name, Violation(name), is_suspected=True) for name in report.suspected]
    return SearchedRun(
        graph=graph,
        origin=origin,
        confirm=runs.confirm,
        warnings=report.warnings,
        failures=tuple(map(generalized, failures)),
        transitions=report.steps,
        judged=report.judged,
        reached=report.reached,
        unchecked=report.unchecked,
        is_out_of_steps=report.is_out_of_steps,
        is_natural=report.is_natural,
        has_wide_draws=report.has_wide_draws,
        unfired_timer=report.unfired_timer,
        caveats=report.caveats,
        claims=report.claims,
    )


def sampled_run(
    hunt: NetworkHunt, builder: NetworkBuilder, graph: Graph, origin: SearchOrigin
) -> SearchedRun:
    """Make a few short random runs on a compiled graph, and return their outcome.

    Only invariants count as checked, since the runs may be unfair to a link.
    """
    system = builder.system
    examples = NODES_PER_SEARCH // len(graph)
    if SEARCHED_MOVES < system.network.at_most < ALL:
        examples = int(examples * SEARCHED_MOVES / system.network.at_most)
    options = SamplingOptions(
        # Avoid Hypothesis: a search this short would get only its simplest examples.
        strategy="random" if hunt.strategy == "random" else "swarm",
        examples=max(1, examples),
        max_steps=hunt.max_steps or max(DEFAULT_RUN_LENGTH, STEPS_PER_NODE * len(graph)),
        seed=origin.seed,
        compare=0,
        first=True,
        deviates=False,
    )
    # Do not shrink yet: the hunt must report a failure at once, and only the final trace is shown.
    result = search_system(system, replace(options, shrinks=False), builder=builder)
    has_failed = any(result[name].failed for name in result)
    if result.stats.interrupted and not has_failed:  # a partial answer would depend on timing
        raise KeyboardInterrupt
    if result.disagreements:
        raise ReplayMismatch(f"seed {options.seed}: {result.disagreements[0]}")
    failures = (failure_of(name, result[name]) for name in result)
    ordered = sorted(filter(None, failures), key=lambda failure: failure.is_suspected)
    called = result.model.properties if result.model and result.stats.transitions else ()
    judged = frozenset(p.name for p in called if p.kind in INVARIANTS and not p.vacuity_note)
    claims = hop_claims(system.network, builder.guards.texts, judged)
    if builder.compiler is not None and not is_lone_program(system.network):
        claims[IDLE] = not is_idle(builder.compiler, has_steps=bool(result.stats.transitions))
    return SearchedRun(
        graph=graph,
        origin=origin,
        confirm=lambda _: search_system(system, options),
        warnings=tuple(text for text in result.warnings if not isinstance(text, AgreeingOrders)),
        failures=tuple(ordered),
        transitions=result.stats.transitions,
        reached=frozenset(name for name in result if isinstance(result[name].verdict, Reachable)),
        judged=judged,
        claims=claims,
    )


class ExtraSearches:
    """Makes the extra searches of a hunt's plain nodes, and keeps the latest compiled model.

    Compiling a small graph costs as much as searching it, and a model's own network is the same
    for every seed. But a seed's findings must not depend on earlier seeds. So a search of the kept
    model counts only if it is uneventful. Otherwise it is repeated on a new model.
    """

    def __init__(self, hunt: NetworkHunt) -> None:
        self.hunt = hunt
        self.kept: tuple[Graph, int, NetworkBuilder] | None = None  # the int is a block of seeds

    def search(self, graph: Graph, seed: int) -> SearchedRun:
        kept, self.kept = self.kept, None
        if kept is not None and kept[:2] == (graph, seed // SEEDS_PER_MODEL):
            with suppress(RoamcheckError):
                run = self.search_and_keep(kept[2], graph, seed)
                if self.kept is not None:
                    return run
        return self.search_and_keep(system_for(self.hunt, graph).builder(), graph, seed)

    def search_and_keep(self, builder: NetworkBuilder, graph: Graph, seed: int) -> SearchedRun:
        """Search the builder's model, and keep it if the search has reported and learned nothing.

        What a search learns changes the model, and thus the runs of later seeds.
        """
        builder.keeps_model = True
        learned = builder.system.learned
        run = sampled_run(self.hunt, builder, graph, SearchOrigin(seed, 1, self.hunt.selected))
        has_report = run.failures or run.warnings or not all(run.claims.values())
        if not has_report and builder.system.learned == learned:
            self.kept = graph, seed // SEEDS_PER_MODEL, builder
        return run


def with_search(searches: ExtraSearches, run: FastRun, seed: int) -> SearchedRun:
    """Search the graph of a passed `run`, and return both outcomes combined."""
    searched = searches.search(run.graph, seed)
    return replace(
        searched,
        transitions=run.length + searched.length,
        judged=run.judged,
        exercise=run.exercise,
        refusals=run.refusals,
        longest_pause=run.longest_pause,
        pause_was_truncated=run.pause_was_truncated,
        reached=run.reached | searched.reached,
        unchecked=run.unchecked,
        is_out_of_steps=run.is_out_of_steps,
        rest_timed_out=run.rest_timed_out,
        false_in_cycle=run.false_in_cycle,
    )


def result_of_failures(hunt: NetworkHunt, run: SearchedRun) -> Result:
    """Return the verdicts and traces of a run's failures.

    A run from a worker process has lost its `confirm`, so its search is repeated here.
    """
    confirm = run.confirm
    if confirm is None:
        seed, tries, selected, draw_seed = run.origin
        again = search_graph(replace(hunt, selected=selected), run.graph, seed, tries, draw_seed)
        if again.confirm is None or {*again.failures} != {*run.failures}:
            raise ReplayMismatch("a run failed in a worker, but not when it was repeated")
        confirm = again.confirm
    result = confirm(run.failures[0].property)
    failed = {each.property: result[each.property] for each in run.failures}
    return replace(result, properties=failed)


def failure_of(name: str, found: PropertyResult) -> Failure | None:
    if isinstance(found.verdict, Violated):
        return generalized(Failure(name, found.verdict.counterexample.violation))
    return Failure(name, Violation(name), is_suspected=True) if found.suspected else None


def shrink_by_searches(hunt: NetworkHunt, run: SearchedRun) -> SearchedRun:
    """Return the smallest graph's run that still shows the first failure of `run`."""
    wanted = run.failures[0]
    hunt = replace(hunt, selected=(wanted.property,))
    seeds = count(1)
    tries = 0 if run.is_natural else SHRINKING_TRIES

    def search(graph: Graph) -> tuple[SearchedRun | None, int]:
        try:
            found = search_graph(hunt, graph, next(seeds), tries, run.origin.draw_seed)
        except ModelError, UsageError:  # the model need not work on a graph that no seed draws
            return None, 0
        found = found.led_by(wanted.property)
        is_alike = any(
            each.kind() == wanted.kind() and each.is_suspected <= wanted.is_suspected
            for each in found.failures
        )
        return found if is_alike else None, found.length

    return shrink_searched(search, run.graph, run, hunt)[1]


def shrink_searched[T](
    search: Callable[[Graph], tuple[T | None, int]], graph: Graph, found: T, hunt: NetworkHunt
) -> tuple[Graph, T]:
    """Return the smallest graph on which `search` finds the failure again, with that failure.

    `found` is the failure on `graph`. `search` returns a similar failure or None, and its steps.
    """
    sizes = hunt.shrunk_sizes()
    best = graph
    budget = SEARCH_BUDGET
    tried: list[Graph] = []

    def candidates() -> Iterator[Graph]:
        for size in range(sizes[0], min(len(best), SMALL + 1)):
            for seed in range(GRAPHS_PER_SIZE):
                if budget > SEARCH_BUDGET // 2:
                    yield hunt.draw(range(size, size + 1), Random(seed))
        previous = None
        while previous is not best:
            previous = best
            yield from (edited.graph for edited in smaller_graphs(lambda: best, hunt.topology))

    with shrinking(is_too_large=lambda: len(best) > QUICKLY_COMPILED):
        for candidate in candidates():
            if budget <= 0:
                break
            is_news = graph_size(candidate) < graph_size(best) and candidate not in tried
            if is_news and is_drawable(candidate, sizes[0], hunt.topology):
                check_interrupt()
                tried.append(candidate)
                failure, steps = search(candidate)
                budget -= steps + COMPILE_COST * len(candidate) ** 2
                if failure is not None:
                    best = candidate
                    found = failure
    return best, found
