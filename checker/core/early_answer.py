"""End a large search once every required property has its trace, and one has failed.

Going on could only find exceptions. A small model still finishes, so that its counts are whole, but
one that is provably infinite stops sooner.
"""

from __future__ import annotations

from dataclasses import replace

from roamcheck.checker.verdicts.failures import NO_EXCEPTION
from roamcheck.checker.verdicts.stats import ANSWERED_EARLY
from roamcheck.checker.verdicts.verdict import Progress
from roamcheck.model.interface import Model
from roamcheck.nodes.errors import AbandonSearch
lazy from roamcheck.checker.verdicts.diagnosis import Diagnosis

from .check import Check
from .dispatch import Observer
from .networks.system import NetworkSystem
from .results.result import Result
lazy from .diagnosis.explain import MIN_EFFORT, diagnose

# A search first looks for exceptions in this many states. Most finite models end sooner, and so are
# never diagnosed.
LEAST_STATES = 10_000
LEAST_PROGRAM_STATES = 1_000
FINITE_FACTOR = 10  # a model that may be finite gets this many times those states
NEAR_LIMIT = 5  # a limit below this many times those states is simply awaited


class EarlyAnswer:
    """Watches the searches of one check."""

    def __init__(self, check: Check) -> None:
        self.check = check
        is_cheap = check.builder.system.runtime.has_cheap_states
        self.least_states = LEAST_STATES if is_cheap else LEAST_PROGRAM_STATES
        self.diagnosis: Diagnosis | None = None  # made once, when it is first needed
        self.has_stopped = False

    def applies(self) -> bool:
        """Return whether the check's options allow a search to end early."""
        check = self.check
        options = check.options
        return (
            not options.first  # such a search ends sooner anyway
            and (options.max_states is None or options.max_states >= NEAR_LIMIT * self.least_states)
            and options.max_depth is None  # the model is then finite
            and options.deviations is None
            and options.checkpoint is None
            and check.engine.is_local
            and NO_EXCEPTION not in check.builder.system.selected
        )

    def watching(self, model: Model, observe: Observer | None, has_raised: bool) -> Observer:
        """Return a progress callback that calls `observe`, and may raise AbandonSearch.

        `has_raised` says that an earlier search of the check has found an exception.
        """

        def callback(progress: Progress) -> None:
            if observe is not None:
                observe(progress)
            is_due = progress.states >= self.least_states and self._is_answered(model, has_raised)
            is_large = progress.states >= FINITE_FACTOR * self.least_states
            if is_due and (is_large or self._is_infinite()):
                self.has_stopped = True
                raise AbandonSearch

        return callback

    def explained(self, result: Result) -> Result:
        """Return `result` with the reason why its search was ended."""
        known = self.diagnosis if self.diagnosis and self.diagnosis.kind == "infinite" else None
        stats = replace(result.stats, stopped=ANSWERED_EARLY, diagnosis=known)
        return replace(result, stats=stats)

    def _is_answered(self, model: Model, has_raised: bool) -> bool:
        """Return whether something has failed, and every required property has its trace."""
        # A path through a model with another layout of the state may not replay.
        paths = [each for each in self.check.recorder.found if each.model.layout is model.layout]
        system = self.check.builder.system
        names = (prop.name for prop in model.properties if prop.name != NO_EXCEPTION)
        required = {name for name in names if system.is_required(name) or name in system.selected}
        has_failed = has_raised or any(p.name in required and not p.is_witness for p in paths)
        return has_failed and required <= {each.name for each in paths}

    def _is_infinite(self) -> bool:
        system = self.check.builder.system
        if not isinstance(system, NetworkSystem):
            return False
        if self.diagnosis is None:
            # Exceptions are excluded by a constraint, which would spoil the proof. A cycle that is
            # found without it raises nothing, and so is in both models.
            system = replace(system, excluded_failures=())
            self.diagnosis = diagnose(system, self.least_states, MIN_EFFORT, counts_states=False)
        return self.diagnosis.kind == "infinite"
