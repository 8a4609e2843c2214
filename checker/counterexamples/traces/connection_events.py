"""Find which tcp connections a step opens, so that a trace can name them.

Until a node learns of a connection, in a "learn" step, its end has a provisional number.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from roamcheck.model.compiler.execution import Event

from .links import LinkSlots, Transition

End = tuple[str, str, int]  # a node, its peer, and the node's own number for the connection


class Learned(NamedTuple):
    """The end of a connection, before and after its node learns of it."""

    provisional: End
    end: End


def connection_calls(events: Sequence[Event]) -> Iterator[tuple[str, End]]:
    """Yield each handler that a step calls for a connection, with the end at which it runs."""
    number = None
    for node, event, arguments in events:
        if number is not None:
            yield event, (node, arguments[0], number)
        # The event "connection" precedes the call to which it belongs.
        number = arguments[0] if event == "connection" else None


def announced_ends(step: Transition) -> list[End]:
    return [end for event, end in connection_calls(step.events) if event in ("link_up", "opened")]


def learned_end(step: Transition) -> Learned | None:
    """Return the end that gets its final number in this step, or None if there is none."""
    if step.step.action != "learn" or not (announced := announced_ends(step)):
        return None
    before, after = map(LinkSlots.of(step.model).unknown_ends, (step.before, step.after))
    (provisional,) = {*before} - {*after}
    return Learned(provisional, announced[0])


def opened_connections(step: Transition) -> list[list[End]]:
    """Return the ends of each connection that a step opens, at most one per pair of nodes.

    Comparing states would miss some: a step can close a connection and reuse its numbers at once.
    """
    if step.step.action == "learn" or not (announced := announced_ends(step)):
        return []
    before, after = map(LinkSlots.of(step.model).unknown_ends, (step.before, step.after))
    by_pair: dict[frozenset[str], list[End]] = {}
    for end in (*announced, *(end for end in after if end not in before)):
        by_pair.setdefault(frozenset(end[:2]), []).append(end)
    return [*by_pair.values()]
