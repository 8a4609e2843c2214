"""Check a model on every graph of some sizes (`check --nodes`), with one verdict per property."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import partial
from time import monotonic
from typing import Any, cast

from roamcheck.checker.core.diagnosis.diagnostician import brief_diagnosis
from roamcheck.checker.core.diagnosis.run import with_note
from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.checker.core.results.out_of_time import in_time
from roamcheck.checker.core.results.result import PropertyResult, Result
from roamcheck.checker.core.second_search import Trial, limited, with_assumptions_tried
from roamcheck.checker.core.unstated import Assumption
from roamcheck.checker.families.networks.findings import GraphFinding
from roamcheck.checker.families.networks.settings import NetworkHunt
from roamcheck.checker.graphs.adjacency import Graph
from roamcheck.checker.scopes.verdict import (
    STORED_NAME,
    ListsScopes,
    ScopesStats,
    open_verdict,
    stats_of,
)
from roamcheck.checker.support.facts import coverage_line
from roamcheck.checker.support.options import EngineOptions
from roamcheck.checker.support.time_limit import TimeLimit
from roamcheck.checker.verdicts.diagnosis import Diagnosis
from roamcheck.checker.verdicts.failures import NO_EXCEPTION
from roamcheck.checker.verdicts.gate import Gate
from roamcheck.checker.verdicts.untried import untried_values
from roamcheck.checker.verdicts.verdict import Holds, HoldsWithin, Progress, Unknown
from roamcheck.model.network import ALL
from roamcheck.model.scoped import has_timers
from roamcheck.nodes.warning_codes import Code, CodedWarning

from .confirmation import GraphTrace, confirm_on_graph
from .findings import finding_of
from .search import UNBOUNDED_TIMERS, GraphScopeResult, GraphScopeSearch
from .system import GraphScope, GraphScopesSystem

# Warnings that something never happened. It may still happen on another graph.
UNEXERCISED = (
    *(Code.UNUSED_MOVE, Code.UNREACHED_MOVE, Code.NEVER_RESTS),
    *(Code.VACUOUS, Code.NO_HOP, Code.IDLE_NETWORK),
)


@dataclass(frozen=True, repr=False, kw_only=True)
class ResultOfGraphScopes(ListsScopes):
    findings: tuple[GraphFinding, ...]
    scopes: tuple[GraphScopeResult, ...]


def check_graph_scopes(
    system: GraphScopesSystem,
    options: EngineOptions,
    progress: Callable[[GraphScope, Progress], None] = lambda scope, progress: None,
    on_finding: Callable[[GraphFinding], None] = lambda finding: None,
    limit: TimeLimit | None = None,
    *,
    real_runs: Callable[..., Result],
) -> ResultOfGraphScopes:
    """Search all scopes of `system`, and return their combined result.

    `real_runs` is `with_real_runs` of the hunts, which scopes may not import.
    """
    if options.seconds is not None:
        unlimited = replace(options, seconds=None)
        check = partial(check_graph_scopes, system, unlimited, progress, on_finding)
        return in_time(limit or TimeLimit(options.seconds), partial(check, real_runs=real_runs))
    result, parts = search_scopes(system, options, progress, on_finding)
    searched = [cast(NetworkSystem, each.system) for each in parts]

    def second_search(trial: Trial) -> Result:
        limits = limited(replace(options, first=True, audit=0), parts, system)
        settings = vars(replace(system.hunt, selected=tuple(trial.names)))
        hunt = HuntWithout(**settings, assumption=trial.assumption)
        return search_scopes(replace(system, hunt=hunt), limits, progress, lambda _: None)[0]

    gate = Gate.of(options.strict, options.accept)
    began = monotonic()
    tried = with_assumptions_tried(result, searched, gate, second_search)
    if untried_values(tried.warnings):
        observe = partial(progress, system.scopes[-1])
        tried = with_runs_in_scopes(
            tried, system, partial(real_runs, tried, options.first, observe)
        )
    stats = replace(tried.stats, seconds=tried.stats.seconds + (monotonic() - began))
    return replace(tried, stats=stats).gated(gate)


def with_runs_in_scopes(
    result: ResultOfGraphScopes, system: GraphScopesSystem, run: Callable[..., Any]
) -> ResultOfGraphScopes:
    """Make the real runs on graphs of the scopes' sizes, and within the scopes' bounds on moves."""
    scope = system.scopes[-1]
    bounds: dict[str, float] = {"concurrent_moves": scope.overlap} if scope.overlap else {}
    if scope.moves is not None or not scope.keeps_bounds:
        bounds["at_most"] = ALL if scope.moves is None else scope.moves
    findings = [*result.findings]

    def verdict_of(found: GraphFinding) -> PropertyResult:
        prop = found.result[found.name]
        if not prop.failed or prop.trace is None:
            return prop
        own = confirm_on_graph(system.hunt, [found.graph], prop.trace)
        findings.append(
            finding_of(system.hunt, replace(scope, nodes=len(own.graph)), found.name, own)
        )
        return own.result[found.name]

    ran: ResultOfGraphScopes = run(
        replace(system.hunt, overrides={**system.hunt.overrides, **bounds}), verdict_of
    )
    return replace(ran, findings=tuple(findings), shrunk_runs=len(findings))


@dataclass(frozen=True, kw_only=True)
class HuntWithout(NetworkHunt):
    """Builds the networks of a second search, which lack one unstated assumption."""

    assumption: Assumption

    def system(self, graph: Graph) -> NetworkSystem:
        system = super().system(graph)
        is_open = self.assumption.is_open(system.network)
        return self.assumption.dropped_from(system) if is_open else system


def search_scopes(
    system: GraphScopesSystem,
    options: EngineOptions,
    progress: Callable[[GraphScope, Progress], None],
    on_finding: Callable[[GraphFinding], None],
) -> tuple[ResultOfGraphScopes, list[Result]]:
    """Return the ungated result of all scopes, and the result of each group of graphs."""
    began = monotonic()
    findings: list[GraphFinding] = []

    def keep(name: str, found: GraphTrace) -> None:
        findings.append(finding_of(system.hunt, search.entry.scope, name, found))
        on_finding(findings[-1])

    advise = with_note(None, UNBOUNDED_TIMERS)
    may_be_endless = system.scopes[0].is_plain and has_timers(system.network)

    def observe(scope: GraphScope, snapshot: Progress) -> None:
        if may_be_endless:
            advise(snapshot)
        progress(scope, snapshot)

    search = GraphScopeSearch(system.hunt, options, observe, keep)
    is_interrupted = False
    try:
        search.close(*system.scopes)
    except KeyboardInterrupt:
        is_interrupted = True
    results = search.results
    stats = stats_of(system.scopes, search.scopes, is_interrupted, monotonic() - began)
    if is_interrupted and not (search.has_diagnosed or search.is_over):
        stats = replace(stats, diagnosis=diagnosis_of_largest(results))
    stats = with_details(stats, results, system.scopes[0].total())
    judged = [name for name in search.verdicts if name != NO_EXCEPTION]
    names = dict.fromkeys((*system.property_names(), *judged, *search.traces))
    audits = [each.audit for each in results if each.audit is not None]
    warnings = *system.warnings, *search.warnings, *common_warnings(results, stats.complete)
    unreached = results[-1].unreached if stats.complete else ()
    result = ResultOfGraphScopes(
        system.with_learned(results[-1].system.learned) if results else system,
        STORED_NAME,
        {name: overall(search, name, stats) for name in names},
        stats=stats,
        warnings=tuple(dict.fromkeys(warnings)),
        disagreements=tuple(search.disagreements),
        unreached=tuple(u for u in unreached if all(u in each.unreached for each in results)),
        doubt=next((each.doubt for each in results if each.doubt), None),
        audit=min(audits, key=lambda audit: audit.disagreement is None, default=None),
        findings=tuple(sorted(findings, key=GraphFinding.priority)),
        failing_runs={},
        cut_short_runs=0,
        shrunk_runs=len(findings),
        scopes=tuple(search.scopes),
    )
    return result, results


def diagnosis_of_largest(results: Sequence[Result]) -> Diagnosis | None:
    """Guess why the largest unfinished search does not end.

    The most recent search would be a poor choice, since it may have barely begun.
    """
    unfinished = (each for each in results if not each.stats.complete)
    largest = max(unfinished, key=lambda each: each.stats.states, default=None)
    if largest is None:
        return None
    assert isinstance(largest.system, NetworkSystem)
    diagnosis = brief_diagnosis(largest.system, largest.stats.states)
    # Drop the diagnosis "finite": the other groups of graphs may still be infinite.
    return None if diagnosis is None or diagnosis.kind == "finite" else diagnosis


def with_details(stats: ScopesStats, results: Sequence[Result], total: str) -> ScopesStats:
    parts = [each.stats for each in results]
    # A search's `bounds` text omits the limit on the total number of moves, so add `total`.
    bounds = max((each.bounds or "" for each in parts), key=len, default="")
    if bounds and total:
        bounds = f"{total} and {bounds}"
    bounds = bounds or stats.bounds or ""
    diagnosis = next((each.diagnosis for each in parts if each.diagnosis), stats.diagnosis)
    notes = [*dict.fromkeys(note for each in parts for note in each.notes)]
    if stats.complete:
        line = f"bounded by {bounds}: the verdicts cover only runs within that bound"
        notes.append(coverage_line("note", line))
    return replace(
        stats,
        quiescent=sum(each.quiescent for each in parts),
        reductions=tuple(dict.fromkeys(name for each in parts for name in each.reductions)),
        collision_bound=min(1.0, sum(each.collision_bound for each in parts)),
        bounds=bounds,
        diagnosis=diagnosis,
        notes=tuple(notes),
    )


def overall(search: GraphScopeSearch, name: str, stats: ScopesStats) -> PropertyResult:
    """Combine a property's verdicts on all graphs into one.

    A trace on any graph decides the verdict. Otherwise "holds" must be true of every graph, and so
    must "vacuous". The graph that needs most of its draws decides what the pass rests on.
    """
    if name in search.traces:
        return search.traces[name].result[name]
    verdicts = search.verdicts.get(name, [])
    for each in verdicts:
        if isinstance(each.verdict, Unknown):
            return each
    if stats.complete and verdicts:
        best = min(verdicts, key=lambda v: (not v.undecided, -v.reliance, v.reason is not None))
        return replace(best, bounds=best.bounds and stats.bounds)
    is_judged = any(isinstance(each.verdict, Holds | HoldsWithin) for each in verdicts)
    return PropertyResult(open_verdict(stats, is_judged))


def common_warnings(results: Sequence[Result], is_complete: bool) -> Iterator[CodedWarning]:
    """Yield the warnings of the groups' searches.

    A warning that something never happened (`UNEXERCISED`) is kept only if every group has it. For
    example, no link is ever cut on a graph without links.
    """
    for result in results:
        for warning in result.warnings:
            others = results
            if warning.code is Code.NO_HOP:  # ignore the graphs that lack this property
                others = [each for each in results if warning.subject in each.properties]
            is_common = is_complete and all(warning in each.warnings for each in others)
            # With a subject, this warning is about one execution in which a property is not judged.
            is_unjudged = warning.code is Code.NEVER_RESTS and warning.subject
            if is_common or is_unjudged or warning.code not in UNEXERCISED:
                yield warning
