"""Run the diagnosis for a check: once if the search takes long, and when it stops at a limit."""

from __future__ import annotations

import logging
from collections.abc import Callable
from dataclasses import replace
from math import inf
from time import monotonic, process_time
from typing import TYPE_CHECKING

from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.checker.core.results.result import Result
from roamcheck.checker.core.support.options import EngineOptions
from roamcheck.checker.core.support.system_memory import OUT_OF_MEMORY
from roamcheck.checker.core.support.text import escape_controls, wrap_words
from roamcheck.checker.core.system.system import ModelBuilder
from roamcheck.checker.core.verdicts.exit_code import ExitCode
from roamcheck.checker.core.verdicts.verdict import Progress
from roamcheck.model.network import network_runtime
from roamcheck.nodes.records import record

from .deadline import OutOfTime

if TYPE_CHECKING:
    from roamcheck.checker.core.verdicts.diagnosis import Diagnosis

LOG = logging.getLogger("roamcheck")
SECONDS_BEFORE_NOTE = 10
# The search may yet finish, so its diagnosis gets only this share of the CPU time used so far.
NOTE_SHARE = 0.08
RETRY_GROWTH = 3  # if that is too short, it is repeated once the CPU time has grown by this factor
NOTE_WIDTH = 80
UNFINISHED = "the search did not finish"
NOTE_EFFORT = 4_000  # states in one count; few, because the search may yet finish


@record()
class Diagnostician:
    """Diagnoses the searches of one check. Only a network can be infinite, so only it is."""

    builder: ModelBuilder
    options: EngineOptions

    def watching(
        self, observe: Callable[[Progress], None] | None
    ) -> Callable[[Progress], None] | None:
        """Return a progress callback that also logs the diagnosis if the search takes long."""
        if not isinstance(self.builder.system, NetworkSystem):
            return observe
        usual = with_note(observe, self.outlook(), self.note)
        if not network_runtime(self.builder.system.network).has_event_loop:
            return usual
        from .quick_note import with_quick_note

        return with_quick_note(self.builder, self.note_text, usual, observe)

    def outlook(self) -> str:
        limit = self.state_limit()
        return "no limit on states is set" if limit is None else f"it will stop at {limit}"

    def note(self, progress: Progress, seconds: float) -> str:
        from .explain import diagnose

        assert isinstance(self.builder.system, NetworkSystem)
        diagnosis = diagnose(self.builder.system, progress.states, NOTE_EFFORT, seconds)
        total = diagnosis.states
        # No limit is in the way, so the time goes elsewhere, such as into starting Spark's jobs.
        if total is not None and total <= (self.options.max_states or inf):
            return f"the model has {total:,} state{'s' * (total != 1)} in all"
        return self.note_text(diagnosis)

    def note_text(self, diagnosis: Diagnosis, *warnings: str) -> str:
        if self.state_limit() is None:
            diagnosis = replace(diagnosis, limit="max_memory")
        lines = [self.outlook()]
        for line in map(escape_controls, [*diagnosis.lines(is_running=True), *warnings]):
            lines += wrap_words(f"  {line}", NOTE_WIDTH, " " * (8 if line[0] == " " else 2))
        return "\n".join(lines)

    def state_limit(self) -> str | None:
        limit = self.options.max_states
        is_default = limit == self.builder.system.default_max_states
        return None if limit is None else limit_text(limit, is_default)

    def explained(self, result: Result) -> Result:
        """Return the result with its diagnosis, if a limit stopped the search."""
        system = self.builder.system
        if not isinstance(system, NetworkSystem) or result.stats.complete:
            return result
        why = self.why_stopped(result)
        stats = result.stats
        if stats.stopped is None and (why or stats.interrupted):
            stats = replace(stats, stopped=f"{UNFINISHED}: {why}" if why else UNFINISHED)
        try:
            if why is not None:
                from .explain import diagnose

                diagnosis = diagnose(system, stats.states)
                stats = replace(stats, diagnosis=replace(diagnosis, limit=self.limit_of(result)))
        except KeyboardInterrupt:
            stats = replace(stats, interrupted=True)
        return replace(result, stats=stats)

    def limit_of(self, result: Result) -> str:
        """Return the option to raise, for a search that a limit has stopped."""
        if result.stats.stopped is not None:
            return "max_memory"
        return "max_states" if self.is_at_state_limit(result) else "max_depth"

    def is_at_state_limit(self, result: Result) -> bool:
        limit = self.options.max_states
        return limit is not None and result.stats.states >= limit

    def why_stopped(self, result: Result) -> str | None:
        """Name the limit that stopped the search. None if something else ended it."""
        stats = result.stats
        options = self.options
        if stats.interrupted:
            return None
        if options.first and result.exit_code is ExitCode.VIOLATED:
            return None
        if stats.stopped is not None:
            is_memory = OUT_OF_MEMORY in stats.stopped or "--max-memory" in stats.stopped
            return stats.stopped if is_memory else None
        if self.is_at_state_limit(result):
            return f"it reached {self.state_limit()} (--max-states)"
        if options.max_depth is not None and stats.depth >= options.max_depth:
            return f"it reached the limit of depth {options.max_depth:,} (--max-depth)"
        return None


def with_note(
    observe: Callable[[Progress], None] | None,
    outlook: str,
    explain: Callable[[Progress, float], str] | None = None,
) -> Callable[[Progress], None]:
    """Return a progress callback that also logs a note once, if the search takes long.

    `explain` gives a longer note than `outlook`, and gets the CPU seconds that it may take. If its
    first attempt needs more, `outlook` is logged for the time being.
    """
    due = monotonic() + SECONDS_BEFORE_NOTE
    began = process_time()
    next_attempt = 0.0  # in CPU seconds since `began`

    def attempt(progress: Progress, used: float) -> float:
        """Log what is known, and return when to try again."""
        try:
            note = outlook if explain is None else explain(progress, NOTE_SHARE * used)
        except OutOfTime:
            if not next_attempt:
                LOG.warning("note: still searching: %s", outlook)
            return RETRY_GROWTH * (process_time() - began)
        if not next_attempt:
            LOG.warning("note: still searching: %s", note)
        elif news := note.removeprefix(outlook):  # the outlook has been logged
            LOG.warning("note: why the search takes long:%s%s", " " * (news == note), news)
        return inf

    def callback(progress: Progress) -> None:
        nonlocal next_attempt
        is_half_done = progress.expected is not None and progress.expected < 2 * progress.states
        used = process_time() - began
        if monotonic() > due and used >= next_attempt and not is_half_done:
            next_attempt = attempt(progress, used)
        if observe is not None:
            observe(progress)

    return callback


def limit_text(max_states: int, is_default: bool) -> str:
    unit = "state" if max_states == 1 else "states"
    return f"the {'default ' * is_default}limit of {max_states:,} {unit}"
