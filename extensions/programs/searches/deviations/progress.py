"""Report the progress of the search by deviations, with an estimated total.

A level often doubles while it runs, because an execution can add others, such as the same delay
with another length. The estimate assumes that each waiting execution will add the average number so
far.

It ignores what the added executions will add in turn, since that overshoots. Halfway through a
level of 157 executions, the estimate was 137, or 260 with those included.
"""

from __future__ import annotations

from sys import maxsize
from time import monotonic

from roamcheck.checker.core.diagnosis.run import log_note
from roamcheck.checker.support.text import plural

from .levels import DeviationSearch

SAMPLE_SIZE = 10  # a level's size is estimated only after this many executions
SECONDS_BEFORE_NOTE = 15
MAX_SECONDS_BETWEEN_NOTES = 300  # a CI service may end a job that is silent for ten minutes


def estimated_size(search: DeviationSearch) -> int | None:
    """Return how many executions the present level may have in the end; None if it is too early."""
    done = search.done[search.level]
    if done < SAMPLE_SIZE:
        return None
    known = search.known[search.level]
    branching = max(0, known - search.known_at_first) / done
    return known + round((known - done) * branching)


def share_done(search: DeviationSearch) -> float:
    """Return the fraction of the current level that has run, from 0 to 1."""
    size = estimated_size(search) or search.known[search.level]
    return min(1, search.done[search.level] / max(size, 1))


def level_name(search: DeviationSearch) -> str:
    is_below_limit = search.level < search.limit < maxsize
    return f"level {search.level} of {search.limit}" if is_below_limit else f"level {search.level}"


def position(search: DeviationSearch) -> str:
    """Return a phrase such as "120 of about 320 executions"."""
    done = search.done[search.level]
    if (size := estimated_size(search)) is not None:
        return f"{done:,} of about {size:,} executions"
    return f"{done:,} of {plural(search.known[search.level], 'execution')} known so far"


class WorkloadNotes:
    """Logs the search's progress at growing intervals, since a CI log has no progress bar.

    The intervals are in wall time, since the executions may run in other processes.
    """

    def __init__(self) -> None:
        self.began = monotonic()
        self.due: float = SECONDS_BEFORE_NOTE  # since `began`
        self.has_logged = False

    def log_if_due(self, search: DeviationSearch, longest: int) -> None:
        """Log the progress if a note is due. `longest` is the longest execution's step count."""
        seconds = monotonic() - self.began
        if seconds < self.due or not search.done.total():
            return
        self.due = seconds + min(seconds, MAX_SECONDS_BETWEEN_NOTES)
        note = f"{level_name(search)} has run {position(search)}"
        if self.has_logged:
            log_note(f"{note}; {seconds:,.0f} s", is_only_progress=True)
            return
        self.has_logged = True
        note += f", of up to {longest:,} steps"
        if places := sorted({site[0] for site in search.root.habits.endless}):
            note += (
                f". Endless timers from {', '.join(places)} lengthen them, unless clock_limit or"
                " dormant_timers stops those"
            )
        log_note(note)
