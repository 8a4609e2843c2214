"""List the moments at which a delayed input may reach its receiver, once its delay is over.

By default, the input arrives when nothing else is left to do. But some bugs need an exact order: a
late write may do harm only between a read and the next write.

So the delayed input may also arrive just before another input of the same receiver. The two may
overlap, so that one arrives while the other is being handled. It may also arrive with the inputs
that queued up behind it. Each case counts as a single delay.
"""

from __future__ import annotations

from collections.abc import Iterator

from roamcheck.model.compiler.steps import DELIVER_TOGETHER
from roamcheck.programs.live.events import ENVIRONMENT, Event, Rank
from roamcheck.programs.live.network import is_program
from roamcheck.programs.live.schedule import Schedule
from roamcheck.programs.segments import Segment

from .holds import Hold

INPUTS = (Rank.JOB, Rank.MESSAGE, Rank.TIMER)


def racing_inputs(hold: Hold, natural: Event, schedule: Schedule) -> Iterator[Event]:
    """Yield the delayed events that may arrive just before `natural`, the next event due."""
    if schedule.now < hold.end or natural.rank not in INPUTS:
        return
    for held in filter(hold.covers, schedule.events):
        if not held.wait and is_rival(natural, held, hold, schedule) and schedule.may_take(held):
            yield held


def is_rival(natural: Event, held: Event, hold: Hold, schedule: Schedule) -> bool:
    if held.source == ENVIRONMENT:  # an outage may end between two attempts to reach its node
        return natural.message is not None and natural.node in dict(held.key.arguments).values()
    if held.node is None or natural.node != held.node:
        return False
    # A program runs its overdue timers with any input.
    is_overdue = held.rank is Rank.TIMER and schedule.now > hold.began
    return not (is_overdue and is_program(schedule.run.node(held.node).node))


def may_overlap(late: Event, other: Event) -> bool:
    """Return whether a delayed input may overlap `other` and still count as a single delay.

    Two inputs overlap if one arrives while the receiver still handles the other. Data and the
    results of executor jobs may overlap each other. A timer may be overlapped too, though not by an
    attempt to connect. Opening and closing connections are otherwise left out, since they would
    multiply the runs for little gain.
    """
    if late.node != other.node or late.rank is Rank.TIMER:
        return False
    if other.rank is Rank.TIMER:
        return late.key.request is None or has_content(late)
    return has_content(late) and has_content(other)


def has_content(event: Event) -> bool:
    return event.rank is Rank.JOB or (
        isinstance(event.message, Segment) and bool(event.message.data)
    )


def followers(hold: Hold, late: Event, schedule: Schedule) -> list[Event]:
    """Return the inputs that queued up behind `late` during the delay, and may overlap it."""
    events = (e for e in schedule.events if hold.covers(e) and e.serial not in hold.queued)
    return [event for event in events if not event.wait and may_overlap(late, event)]


def merges(hold: Hold, late: Event, schedule: Schedule) -> Iterator[Event]:
    """Yield the step that delivers a delayed write together with the writes queued behind it."""
    if schedule.lister.queued(hold.source) <= hold.queued:
        return
    for event in schedule.events:
        is_merge = event.key.action == DELIVER_TOGETHER
        if is_merge and event.key.arguments == late.key.arguments and schedule.may_take(event):
            yield event
