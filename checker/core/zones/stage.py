"""Run one search with zones, within the limits of a check, and make a result of it."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import replace
from math import inf
from time import monotonic
from typing import Any

from roamcheck.checker.core.check_network import NetworkCheck
from roamcheck.checker.core.dispatch import Observer, stops_at_first
from roamcheck.checker.core.networks.builder import NetworkBuilder
from roamcheck.checker.core.results.assembly import has_claim
from roamcheck.checker.core.results.result import PropertyResult, Result
from roamcheck.checker.engines.context import SearchContext
from roamcheck.checker.engines.reference import PER_STATE_KINDS, PROGRESS_INTERVAL
from roamcheck.checker.support.collector import gc_disabled
from roamcheck.checker.support.interrupts import check_interrupt, defer_interrupts
from roamcheck.checker.support.system_memory import OUT_OF_MEMORY, is_used_up, limit_used_up
from roamcheck.checker.support.time_limit import never_forced
from roamcheck.checker.verdicts.failures import NO_EXCEPTION
from roamcheck.checker.verdicts.stats import ANSWERED_EARLY
from roamcheck.checker.verdicts.unreached import Unreached
from roamcheck.checker.verdicts.verdict import (
    LIVENESS_KINDS,
    NETWORK_KINDS,
    NO_DEPTH,
    ZONES,
    Exploration,
    Progress,
    Reliance,
    Unknown,
    count_by_action,
    decide_verdicts,
    is_outcome_decided,
)
from roamcheck.model.compiler.faults.ticks import without_widening
from roamcheck.model.interface import Model, PropertyKind
from roamcheck.nodes.errors import RebuildModel, ReplayMismatch
from roamcheck.nodes.learned import COMMON_CLOCK
from roamcheck.nodes.warning_codes import Code, CodedWarning

from . import paths
from .automaton import NeedsDeadlines, Unsupported
from .coverage import left_to_ticks, suits_zones
from .cycles import ZoneCycles
from .search import Raised, ZoneSearch

# A hull keeps growing, so a count of hulls bounds no work. This many comparisons count as one.
WORK_PER_STATE = 2_000
FEW_ZONES = 5_000  # a search is not cut short before this many zones, though it could be
LEFT_OPEN = Unknown("zones have not decided this")
DECIDED = "the first trace has decided the check"
NEVER_AT_REST = CodedWarning(Code.UNFINISHED_SEARCH, "no state is quiescent")

type Gaps = set[CodedWarning | Unreached]  # what a search has to say besides its verdicts


class ZoneStage(NetworkCheck):
    """A check with hulls, or with exact zones. It raises Unsupported if ticks must do the work."""

    uses_hulls = True
    settled: Mapping[str, PropertyResult] = frozendict()  # by earlier stages
    reliances: Mapping[str, Reliance] = frozendict()
    hulls: ZoneStage | None = None  # the stage before this one, if it has seen all locations
    exploration: Exploration
    gaps: Gaps
    counts_to_deadlines = False

    def __post_init__(self) -> None:
        super().__post_init__()
        self.refinement = None

    def search(
        self, model: Model, progress: Observer | None, context: SearchContext
    ) -> Exploration:
        if not suits_zones(self, model):
            raise Unsupported
        self.recorder.properties = tuple(prop.name for prop in model.properties)
        skipped = {name for name, prop in self.settled.items() if prop.trace is not None}
        skipped |= left_to_ticks(self, model)
        search = ZoneSearch(model, self.uses_hulls, self.counts_to_deadlines, skipped)
        try:
            with gc_disabled(), defer_interrupts():
                stopped = self.run_until_stopped(search, progress)
                doubted = set() if stopped else self.seek_cycles(search)
        except NeedsDeadlines:
            self.counts_to_deadlines = True
            return self.search(model, progress, context)
        except KeyboardInterrupt:
            return replace(self.concluded(search, skipped, False), interrupted=True)
        except Raised as raised:
            found = self.concluded(search, skipped, False)
            with suppress(ReplayMismatch):
                return replace(found, failed=paths.failure(search, raised))
            return found
        # A search may be stopped at its last zone. It is incomplete, since no cycle was sought.
        is_complete = not (stopped or search.queue.waiting)
        found = self.concluded(search, {*skipped, *doubted}, is_complete)
        return replace(found, stopped=None if stopped == DECIDED else stopped)

    def run_until_stopped(self, search: ZoneSearch, observe: Observer | None) -> str | None:
        """Expand zones up to the limit of states. Return why it has stopped sooner, if it has."""
        queue, model = search.queue, search.model
        limit = self.options.max_states or inf
        is_first = stops_at_first(self.builder, model, self.options)
        next_report, next_review = 0.0, 100
        deepest = inf if self.options.max_depth is None else self.options.max_depth
        while queue.waiting and queue.stored <= limit and queue.work <= WORK_PER_STATE * limit:
            if queue.next_depth() > deepest:
                break
            queue.expand_next()
            if is_first and search.findings and is_outcome_decided(model, search.findings):
                return DECIDED
            if queue.waiting and queue.stored >= next_review:
                next_review += next_review // 2
                if self.is_answered(search):
                    return ANSWERED_EARLY
            if (now := monotonic()) >= next_report:
                next_report = now + PROGRESS_INTERVAL
                check_interrupt()
                if is_used_up(most := self.options.max_memory):
                    return limit_used_up(most) if most else OUT_OF_MEMORY
                if observe is not None:
                    seconds = now - self.began
                    fired = sum(search.fired)
                    observe(Progress(queue.stored, fired, len(queue.waiting), queue.depth, seconds))
        return None

    def is_answered(self, search: ZoneSearch) -> bool:
        """Return whether going on could only find exceptions, or what hulls have found already."""
        if any(prop.name not in self.settled for prop in search.open):
            return False
        if self.hulls is None:
            traced = {*search.findings, *(n for n, p in self.settled.items() if p.failed)}
            goals = {p.name for p in search.model.properties if p.kind is PropertyKind.REACHABILITY}
            return bool(traced - goals) and search.queue.stored > FEW_ZONES
        left = self.gaps_of(search, self.hulls.exploration) - self.hulls.gaps
        enough = max(FEW_ZONES, self.hulls.exploration.counts.states)
        return not left or (not doubts_in(left) and search.queue.stored > enough)

    def gaps_of(self, search: ZoneSearch, found: Exploration) -> Gaps:
        """Return what the result would say besides the verdicts of `found`, if it ended now."""
        model, review = search.model, self.builder.review()
        found = replace(found, complete=True, **coverage(search))
        gaps: Gaps = {*review.warnings(model, found), *review.unreached(model, found)}
        if not search.quiescent and any(p.kind is PropertyKind.QUIESCENT for p in model.properties):
            gaps.add(NEVER_AT_REST)
        return gaps

    def seek_cycles(self, search: ZoneSearch) -> set[str]:
        """Add the findings of the liveness properties, and return those that stay in doubt."""
        properties = [prop for prop in search.open if prop.kind in LIVENESS_KINDS]
        if not properties or search.is_bounded:
            return {prop.name for prop in properties}
        cycles = ZoneCycles(search)
        self.reliances = cycles.reliances
        doubted = set()
        for prop in properties:
            try:
                if finding := cycles.refutation(prop):
                    search.findings[prop.name] = finding
                elif prop.name in cycles.unsure or (
                    prop.traps and not search.queue.waiting and cycles.may_be_trapped(prop)
                ):
                    doubted.add(prop.name)
            except MemoryError, RebuildModel:
                raise
            except Exception:  # a predicate may raise in a location to which no execution returns
                doubted.add(prop.name)
        return doubted

    @never_forced()
    def concluded(self, search: ZoneSearch, unknown: Iterable[str], complete: bool) -> Exploration:
        """Return the verdicts of a search, with those named in `unknown` left open."""
        model = search.model
        counts = search.counts()
        verdicts = decide_verdicts(
            model, {}, counts, complete, None, NO_DEPTH, NETWORK_KINDS, reliances=self.reliances
        )
        verdicts |= dict.fromkeys((*unknown, *search.findings), LEFT_OPEN)
        found = Exploration(counts, verdicts, complete, False, 0.0, **coverage(search))
        self.exploration = found = replace(found, reductions=(ZONES,), bounded=search.is_bounded)
        self.gaps = self.gaps_of(search, (self.hulls or self).exploration)
        if complete and self.builder.recorder is not None:
            self.builder.recorder.watches.clear()  # a replay also tries the timers that are not due
        traces = {}
        for prop in model.properties:
            if finding := search.findings.get(prop.name):
                with suppress(ReplayMismatch):
                    at_rest = prop.kind not in PER_STATE_KINDS
                    traces[prop.name] = paths.counterexample(search, finding, at_rest)
        decided = decide_verdicts(model, traces, counts, False, None, NO_DEPTH, NETWORK_KINDS)
        verdicts = verdicts | {name: decided[name] for name in traces}
        return replace(found, verdicts=verdicts, not_shortest=frozenset({*verdicts, NO_EXCEPTION}))

    def audit(self, result: Result, context: SearchContext) -> Result:
        """Audit on a model with real times, since the stage's own allows impossible orders."""
        if self.options.audit == 0 or not has_claim(result):
            return result
        system = self.builder.system
        auditor = NetworkBuilder(
            replace(system, learned=without_widening(system.learned) | COMMON_CLOCK)
        )
        auditor.reuse_calls(self.builder)
        check = NetworkCheck(auditor, self.engine, self.options)
        audited = auditor.with_model(lambda m: check.audit(replace(result, model=m), context))
        return replace(audited, model=result.model)


def coverage(search: ZoneSearch) -> dict[str, Any]:
    """Return the fields of an `Exploration` that say which steps were taken."""
    unfired = tuple(index for index, times in enumerate(search.fired) if not times)
    return {"steps_by_action": count_by_action(search.model, search.fired), "unfired": unfired}


def doubts_in(gaps: Gaps) -> list[CodedWarning]:
    return [each for each in gaps if isinstance(each, CodedWarning) and each.is_doubt]
