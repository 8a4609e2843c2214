"""Log a note that explains why a search is taking long, and create the check's `Diagnostician`.

The note comes once, after `SECONDS_BEFORE_NOTE`. The code that finds the cause is imported only
when needed.
"""

from __future__ import annotations

import logging
from collections.abc import Callable
from math import inf
from time import monotonic, process_time

from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.checker.core.system import ModelBuilder
from roamcheck.checker.support.options import EngineOptions
from roamcheck.checker.support.text import plural
from roamcheck.checker.verdicts.verdict import Progress

lazy from .deadline import OutOfTime
lazy from .diagnostician import Diagnostician

LOG = logging.getLogger("roamcheck")
SECONDS_BEFORE_NOTE = 10
# The diagnosis gets only this fraction of the CPU time used so far, since the search may yet
# finish.
NOTE_SHARE = 0.08
# A diagnosis that runs out of time is retried once the CPU time has grown by this factor.
RETRY_GROWTH = 3


def watching(
    builder: ModelBuilder, options: EngineOptions, observe: Callable[[Progress], None] | None
) -> Callable[[Progress], None] | None:
    """Return a progress callback that also logs the diagnosis if the search takes long."""
    if not isinstance(builder.system, NetworkSystem):
        return observe
    _, outlook = limit_texts(builder, options)
    return with_note(observe, outlook, lambda *given: diagnostician(builder, options).note(*given))


def diagnostician(builder: ModelBuilder, options: EngineOptions) -> Diagnostician:
    return Diagnostician(builder, options, *limit_texts(builder, options))


def limit_texts(builder: ModelBuilder, options: EngineOptions) -> tuple[str | None, str]:
    """Return the limit on states in words, and a clause that says where the search will stop."""
    if (limit := options.max_states) is None:
        return None, "no limit on states is set"
    is_default = limit == builder.system.default_max_states
    text = f"the {'default ' * is_default}limit of {plural(limit, 'state')}"
    return text, f"it will stop at {text}"


def with_note(
    observe: Callable[[Progress], None] | None,
    outlook: str,
    explain: Callable[[Progress, float], str] | None = None,
) -> Callable[[Progress], None]:
    """Return a progress callback that calls `observe`, and logs one note if the search takes long.

    The default note is `outlook`, which says where the search will stop. `explain(progress,
    seconds)` returns a longer note. If it runs out of time, `outlook` is logged and `explain` is
    retried later.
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
                log_note(outlook)
            return RETRY_GROWTH * (process_time() - began)
        if not next_attempt:
            log_note(note)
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


def log_note(note: str, *, is_only_progress: bool = False) -> None:
    """Log a "still searching" note.

    Code that runs nodes (a `Runtime`) must also log through this function. Otherwise its notes
    would be hidden as the model's output. With `is_only_progress`, the note is omitted wherever a
    progress line is shown.
    """
    LOG.warning("note: still searching: %s", note, extra={"is_only_progress": is_only_progress})
