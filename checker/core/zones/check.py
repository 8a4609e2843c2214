"""Check a timed network with ticks while it is small, and then with zones.

The stages come in this order, and the check ends as soon as nothing is left to decide:

1. Ticks, up to `TRIAL_STATES`. They alone find shortest traces, and support every feature.
2. Hulls, which prove most properties that hold.
3. Exact zones, which confirm what the hulls have reached, and settle what they have not.
4. Ticks again, up to the check's own limit. If all durations are short, this comes second.

If readings of clocks decide anything, the time is in each state, and zones do not apply. The ticks
then end at `CLOCK_STATES`, which bounds the verdict, and random runs at real times follow.
"""

from __future__ import annotations

from dataclasses import replace
from time import monotonic

from roamcheck import native
from roamcheck.checker.core.check_network import NetworkCheck
from roamcheck.checker.core.dispatch import TABLED
from roamcheck.checker.core.results.assembly import WHOLE_TICKS, stopped_by
from roamcheck.checker.core.results.early import EarlyViolation
from roamcheck.checker.core.results.kept import invalidates_paths
from roamcheck.checker.core.results.result import Result
from roamcheck.checker.support.system_memory import MemoryLimitTooLow
from roamcheck.checker.verdicts.exit_code import ExitCode
from roamcheck.checker.verdicts.stats import ANSWERED_EARLY
from roamcheck.checker.verdicts.verdict import (
    NEVER_QUIESCENT,
    Exploration,
    Holds,
    Mistimed,
    Unreachable,
    Verdict,
    is_outcome_decided,
)
from roamcheck.model.compiler.faults.time import Time
from roamcheck.model.interface import Model, PropertyKind
from roamcheck.model.network import ALL
from roamcheck.nodes.errors import RoamcheckError
lazy from roamcheck.model.compiler.faults.ticks import Scale

from .coverage import suits_zones
lazy from .joining import with_proofs, with_zones

TRIAL_STATES = 20_000
# If no duration has more ticks, zones save few states, and each costs a hundred times as much.
FEW_TICKS = 10
CLOCK_STATES = 20_000  # about two seconds; a higher `max_states` of the user's replaces it


class TimedCheck(NetworkCheck):
    """The check of a network that has a `latency`."""

    is_trial = False  # whether the ticks still have their first, small limit
    is_cut = False  # whether they have reached that limit
    clock_states = CLOCK_STATES

    @staticmethod
    def follow_up() -> type[NetworkCheck]:
        return TimedCheck

    def result(self) -> Result:
        # A follow-up search begins at `run`, since its `max_states` is not the user's.
        if self.full_options.max_states != self.builder.system.default_max_states:
            self.clock_states = max(CLOCK_STATES, self.full_options.max_states or 0)
        return super().result()

    def run(self) -> Result:
        began = monotonic()
        options = self.untried_options = self.options
        self.is_trial = (
            self.engine is TABLED
            and native.is_built()
            and options.reduce
            and not options.debug
            and options.checkpoint is None
        )
        if self.is_trial:
            self.options = replace(
                options, max_states=min(TRIAL_STATES, options.max_states or TRIAL_STATES)
            )
        result = super().run()
        if not self.is_trial:
            return result
        is_final = self.is_final(result)
        self.end_trial()
        is_mistimed = any(isinstance(verdict, Mistimed) for verdict in result.verdicts.values())
        is_short = self.is_cut or result.stats.depth == options.max_depth
        if not (is_short or is_mistimed) or is_final:
            return result
        ticks = None if is_short else result  # the last result of ticks, once there is one
        try:
            if ticks is None and self.has_few_ticks():
                ticks = result = self.with_ticks(result)
            is_confirmed = True
            if not self.is_final(result):
                result, is_confirmed = with_zones(self, result, self.is_final)
            if not (is_confirmed and self.is_final(result)):
                result = with_proofs(self.with_ticks(result) if ticks is None else ticks, result)
        except KeyboardInterrupt as cause:
            result = stopped_by(result, cause)
        except RoamcheckError as cause:
            if invalidates_paths(cause) or result.exit_code is not ExitCode.VIOLATED:
                raise
            result = stopped_by(result, cause)
        return replace(result, stats=replace(result.stats, seconds=monotonic() - began))

    def has_few_ticks(self) -> bool:
        """Return whether the exact durations are so short that ticks will probably be quicker."""
        faults = self.builder.compiler.faults if self.builder.compiler else ()
        most = max(fault.most_ticks for fault in faults if isinstance(fault, Time))
        return most <= FEW_TICKS and not self.builder.system.learned.is_widened

    def end_trial(self) -> None:
        self.is_trial = False
        self.options = self.untried_options

    def attempt(self, model: Model) -> Result:
        if self.is_trial and not suits_zones(self, model):
            self.end_trial()
        if self.builder.system.learned.clock_readers:
            most = min(self.clock_states, self.options.max_states or self.clock_states)
            self.options = replace(self.options, max_states=most)
            self.doubts_rest = False  # states that have the time form no cycle
        return super().attempt(model)

    def replay(self, model: Model, exploration: Exploration) -> Result:
        """Also turn the budget for clocks into a bound of the verdicts, if it ended the search."""
        if not self.is_out_of_budget(model, exploration):
            return super().replay(model, exploration)
        goals = {prop.name for prop in model.properties if prop.kind is PropertyKind.REACHABILITY}
        verdicts: dict[str, Verdict]
        verdicts = {n: Unreachable() if n in goals else Holds() for n in exploration.verdicts}
        verdicts |= {name: exploration.verdicts[name] for name in exploration.paths}
        # The exploration stays incomplete, so that no code beyond the budget counts as unreached.
        result = super().replay(model, replace(exploration, verdicts=verdicts))
        bounds = " and ".join(filter(None, [result.stats.bounds, result.stats.bound()]))
        holding = (name for name in result if isinstance(result[name].verdict, Holds))
        bounded = {name: replace(result[name], bounds=bounds) for name in holding}
        return replace(
            result,
            properties={**result.properties, **bounded},
            stats=replace(result.stats, complete=True, stopped=None, bounds=bounds),
            warnings=(*result.warnings, WHOLE_TICKS),
        )

    def is_out_of_budget(self, model: Model, found: Exploration) -> bool:
        """Return whether nodes read clocks, and nothing but their budget has ended the search."""
        is_decided = self.options.first and is_outcome_decided(model, found.paths)
        if found.complete or found.interrupted or found.failed or is_decided:
            return False
        is_spent = found.counts.states >= self.clock_states
        return is_spent and bool(self.builder.system.learned.clock_readers)

    def finer_scale(self, latest: Result, result: Result) -> Scale | None:
        """Keep a scale that exceeds the trial's limit, since it may be within the real one."""
        if self.is_trial and self.endless_moves and self.endless_moves.counters:
            self.end_trial()  # that search has had the full limit
        is_at_limit = latest.stats.states >= (self.options.max_states or ALL)
        self.is_cut = self.is_trial and is_at_limit and not latest.stats.complete
        return None if self.is_cut else super().finer_scale(latest, result)

    def is_final(self, result: Result) -> bool:
        """Return whether no further stage is needed."""
        stats = result.stats
        first = self.options.first
        if result.exit_code in (ExitCode.INTERRUPTED, ExitCode.DISAGREES):
            return True
        # A search ends at an exception that it cannot get past.
        has_raised = result.failure is not None and not (stats.complete or self.is_trial)
        if result.exit_code is ExitCode.VIOLATED and (first or has_raised):
            return True
        left = (prop for prop in result.properties.values() if prop.undecided)
        is_decided = all(prop.verdict == NEVER_QUIESCENT for prop in left)
        is_over = stats.complete or stats.stopped == ANSWERED_EARLY
        return is_decided and (is_over or (first and bool(result.traces)))

    def with_ticks(self, known: Result) -> Result:
        """Search with ticks up to the check's own limit, and keep what `known` has decided."""
        assert self.refinement is not None
        self.refinement.settled |= {n: p for n, p in known.properties.items() if not p.undecided}
        for name, trace in known.traces.items():
            if self.announcer is not None and known[name].failed:
                self.announcer.add(EarlyViolation(name, trace, known.stats.states))
        try:
            return super().run()
        except MemoryLimitTooLow:  # Python keeps the memory that zones have used
            return known
