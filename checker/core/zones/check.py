"""Check a timed network with ticks while it is small, and then with zones.

The stages come in this order, and the check ends as soon as nothing is left to decide:

1. Ticks, up to `TRIAL_STATES`. They alone find shortest traces, and support every feature.
2. Hulls, which prove most properties that hold.
3. Exact zones, which confirm what the hulls have reached, and settle what they have not.
4. Ticks again, up to the check's own limit.
"""

from __future__ import annotations

from dataclasses import replace
from time import monotonic
from typing import TYPE_CHECKING

from roamcheck import native
from roamcheck.checker.core.check_network import NetworkCheck
from roamcheck.checker.core.dispatch import TABLED
from roamcheck.checker.core.results.assembly import stopped_by
from roamcheck.checker.core.results.early import EarlyViolation
from roamcheck.checker.core.results.result import Result
from roamcheck.checker.verdicts.exit_code import ExitCode
from roamcheck.checker.verdicts.stats import ANSWERED_EARLY
from roamcheck.checker.verdicts.verdict import NEVER_QUIESCENT, Mistimed
from roamcheck.model.interface import Model
from roamcheck.model.network import ALL

from .coverage import suits_zones

if TYPE_CHECKING:
    from roamcheck.model.compiler.faults.ticks import Scale

TRIAL_STATES = 20_000


class TimedCheck(NetworkCheck):
    """The check of a network that has a `latency`."""

    is_trial = False  # whether the ticks still have their first, small limit
    is_cut = False  # whether they have reached that limit

    @staticmethod
    def follow_up() -> type[NetworkCheck]:
        return TimedCheck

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
        from .joining import with_zones  # few checks get this far

        try:
            result, is_confirmed = with_zones(self, result, self.is_final)
        except KeyboardInterrupt as cause:
            return stopped_by(result, cause)
        if is_short and not (is_confirmed and self.is_final(result)):
            result = self.with_ticks(result)
        return replace(result, stats=replace(result.stats, seconds=monotonic() - began))

    def end_trial(self) -> None:
        self.is_trial, self.options = False, self.untried_options

    def attempt(self, model: Model) -> Result:
        if self.is_trial and not suits_zones(self, model):
            self.end_trial()
        return super().attempt(model)

    def finer_scale(self, latest: Result, result: Result) -> Scale | None:
        """Keep a scale that exceeds the trial's limit, since it may be within the real one."""
        is_at_limit = latest.stats.states >= (self.options.max_states or ALL)
        self.is_cut = self.is_trial and is_at_limit and not latest.stats.complete
        return None if self.is_cut else super().finer_scale(latest, result)

    def is_final(self, result: Result) -> bool:
        """Return whether no further stage is needed."""
        stats, first = result.stats, self.options.first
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
            result = super().run()
        except KeyboardInterrupt as cause:
            return stopped_by(known, cause)
        if result.stats.complete or not known.stats.complete:
            return result
        # Only a complete search can warn that what it has proved is vacuous.
        return replace(result, warnings=tuple(dict.fromkeys((*result.warnings, *known.warnings))))
