"""Run the diagnosis for a check: once if the search takes long, and when it stops early."""

from __future__ import annotations

import logging
from collections.abc import Callable
from math import inf
from time import monotonic, process_time
from typing import TYPE_CHECKING

from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.checker.core.system import ModelBuilder
from roamcheck.checker.support.options import EngineOptions
from roamcheck.checker.support.text import plural
from roamcheck.checker.verdicts.verdict import Progress

from .deadline import OutOfTime

if TYPE_CHECKING:
    from .diagnostician import Diagnostician

LOG = logging.getLogger("roamcheck")
SECONDS_BEFORE_NOTE = 10
# The search may yet finish, so its diagnosis gets only this share of the CPU time used so far.
NOTE_SHARE = 0.08
RETRY_GROWTH = 3  # if that is too short, it is repeated once the CPU time has grown by this factor


def watching(
    builder: ModelBuilder, options: EngineOptions, observe: Callable[[Progress], None] | None
) -> Callable[[Progress], None] | None:
    """Return a progress callback that also logs the diagnosis if the search takes long."""
    if not isinstance(builder.system, NetworkSystem):
        return observe
    _, outlook = limit_texts(builder, options)
    return with_note(observe, outlook, lambda *given: diagnostician(builder, options).note(*given))


def diagnostician(builder: ModelBuilder, options: EngineOptions) -> Diagnostician:
    from .diagnostician import Diagnostician  # most checks end without needing it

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
    """A runtime must call this too: what it logs itself is hidden, as the model's output.

    A note that `is_only_progress` is left out where a progress line says the same.
    """
    LOG.warning("note: still searching: %s", note, extra={"is_only_progress": is_only_progress})
