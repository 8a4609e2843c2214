"""Tell the user, within seconds, why a search of asyncio programs may never end."""

from __future__ import annotations

from math import inf
from time import monotonic

from roamcheck.checker.core.check import Check
from roamcheck.checker.core.diagnosis.deadline import Deadline
from roamcheck.checker.core.diagnosis.run import diagnostician, log_note, watching
from roamcheck.checker.core.dispatch import Observer
from roamcheck.checker.core.networks.builder import NetworkBuilder
from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.checker.verdicts.diagnosis import Diagnosis
from roamcheck.checker.verdicts.verdict import Progress
lazy from roamcheck.checker.core.diagnosis.explain import quick_cycle
lazy from roamcheck.programs.diagnosis.growth import history_advice

SECONDS_BEFORE_NOTE = 2
# The most handler calls to spend on finding a value that grows without bound. Models of three
# programs have needed 1,300.
NOTE_CALLS = 2_000
NOTE_CPU_SECONDS = 4  # in case the calls are slow


def explaining(check: Check, progress: Observer | None) -> Observer:
    """Return a progress callback that soon logs a note on why the search may not end.

    Programs often have infinitely many states, and are slow to search. If the callback finds a
    cause, its note replaces the checker's usual note, which would come much later.
    """
    began = monotonic()
    due = began + SECONDS_BEFORE_NOTE
    has_sought_growth = False
    following = watching(check.builder, check.options, progress)
    builder = check.builder
    assert isinstance(builder, NetworkBuilder)
    wording = diagnostician(builder, check.options)

    def find_note() -> str | None:
        """Return a note on why the search may not end, or None if no cause is found yet.

        Only the first call looks for a value that keeps growing. Every call looks for unreadable
        objects that multiply the states, since those may show only later.
        """
        nonlocal has_sought_growth
        assert isinstance(builder.system, NetworkSystem)
        assert builder.class_nodes is not None
        if not has_sought_growth:
            has_sought_growth = True
            deadline = Deadline(NOTE_CPU_SECONDS, NOTE_CALLS)
            if cycle := quick_cycle(builder.system, deadline, counts_queues=True):
                # Also mention misspelt names in `dormant_timers`, which may cause the growth.
                return wording.note_text(Diagnosis(cycle), *builder.class_nodes.idle_settings())
        advice = [*history_advice(builder.class_nodes.table)]
        return wording.after_outlook(advice) if advice else None

    def callback(reached: Progress) -> None:
        """Pass the progress on to the next callback. After the time `due`, also look for a note."""
        nonlocal due, following
        if (now := monotonic()) > due:
            due = now + (now - began)  # look ever less often: each look reads all local states
            if note := find_note():
                log_note(note)
                due = inf
                following = progress  # skip the usual note from now on
        if following is not None:
            following(reached)

    return callback
