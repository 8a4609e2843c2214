"""The theorems about the abstract protocol in `protocol.py`, with their lemmas and assumptions.

The invariant holds initially, and every step preserves it. Each lemma then follows from the
invariant. Z3 proves all of this. `Limits.unchecked` lists the steps from there to the theorems.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial

import z3

from .filter_invariant import VERSIONS
from .invariant import INVARIANT, name_of
from .late_frames import could_change, could_tell, could_turn, covers_messages_in_flight
from .late_invariant import LATE_EFFECTS, LATE_NUMBERS
from .obligations import Obligation, holds, initialize, is_enabled, parameters, preservation
from .protocol import STEPS, is_gone, is_quiescent
from .routing_invariant import (
    HOMES,
    LINKS,
    arrows,
    at_least_one_copy,
    is_home,
    owed_event_is_matched,
)
from .state import LOST, Condition, Node, State
from .termination import termination
from .terms import arbitrary_state, are_brokers, formula, restater, symbols, to_z3


@dataclass(frozen=True)
class Limits:
    """What the theorems assume, what Z3 does not check of them, and what they do not cover."""

    assumptions: tuple[str, ...]
    unchecked: tuple[str, ...]
    not_covered: tuple[str, ...]


_ASSUMPTIONS = (
    "a subscriber is attached to at most one broker at a time, and wants the events it missed",
    "a broker may read what a subscriber sent before it left, until it detects the departure",
    (
        "two brokers reconnect only after both have detected the failure, and BMIG opens each new"
        " link; a subscriber returns to a broker only after the broker has detected its departure"
    ),
    "a broker that crashes keeps its state",
)
# `routes_spread` and `termination.py` give the first two steps. The third: a real run is a run of
# the abstract protocol for every choice of a subscriber, a filter and an event, so what holds of f
# holds of each filter. There are finitely many choices, and each real step but a move or a
# publication lowers the measure of one of them.
_UNCHECKED = (
    "induction along a path",
    "the multiset order",
    "combining several filters and subscribers",
)
_NOT_COVERED = ("no-phantom", "crashes that erase state", "restarted clients")
RELIABLE = Limits(
    (
        "links are FIFO, and neither lose nor duplicate a message while they are up",
        "each end of a failed link detects the failure at a time of its own, and then gets back"
        " exactly the events that did not arrive",
        "nothing arrives between two brokers once either has detected their link's failure; TCP"
        " does not ensure that, so it needs acknowledged links",
        *_ASSUMPTIONS,
    ),
    _UNCHECKED,
    (*_NOT_COVERED, "lost messages", "the optional layers"),
)
UNDER_LOSS = Limits(
    (
        "the radio may lose, repeat and reorder frames and acknowledgements, but one that is"
        " repeated forever gets through",
        "when a link comes up, no frame or acknowledgement of an earlier link is still on the air",
        "each end of a failed link detects the failure at a time of its own, and a broker then"
        " takes back its unacknowledged events; until then, it may read late frames",
        "a subscriber remembers every event that it has received, to discard further copies",
        *_ASSUMPTIONS,
    ),
    (*_UNCHECKED, "the link as a channel"),  # see `round_trip_helps`
    (*_NOT_COVERED, "the other layers"),
)

# ---- in every state ------------------------------------------------------------------------------


def one_arrow_per_link(s: State) -> bool:
    def has_one_arrow(x: Node, y: Node) -> bool:
        return arrows(s, x, y) + arrows(s, y, x) == 1

    return s.every(
        lambda x, y: not s.link[x, y] or 0 in (s.version[x], s.version[y]) or has_one_arrow(x, y)
    )


def equal_versions_have_equal_filters(s: State) -> bool:
    return s.every(lambda x, y: s.version[x] != s.version[y] or s.has[x] == s.has[y])


def what_must_be_known_stays(s: State) -> bool:
    return s.every(lambda x: not s.must[x] or s.has[x])


def what_is_gone_stays_gone(s: State) -> bool:
    return not s.gone or s.every(lambda x: not s.has[x])


def received_at_most_once(s: State) -> bool:
    return s.received <= 1


def routed_brokers_queue_nothing(s: State) -> bool:
    return s.every(lambda x: s.next_hop[x] == LOST or s.queued[x] == 0)


# ---- at quiescence -------------------------------------------------------------------------------


def home_has_the_wanted_filters(s: State) -> bool:
    return s.at == LOST or s.has[s.at] == s.wants


def versions_spread(s: State) -> bool:
    """Return whether linked brokers have one version. A whole component then has the home's."""
    return s.every(lambda x, y: not s.link[x, y] or s.version[x] == s.version[y])


def home_has_a_version_and_the_route(s: State) -> bool:
    has_subscribed = s.at != LOST and s.asked and s.sent > 0
    return not has_subscribed or (s.version[s.at] > 0 and is_home(s, s.at))


def routes_spread(s: State) -> bool:
    """Return whether, on every link between brokers with a version, one end points at the other.

    This implies that all routes lead to the subscriber. Take any path that starts at the
    subscriber's broker and repeats no broker. Its first broker points at the subscriber, so the
    second must point at the first. By induction each broker points at the one before it. The path
    is thus unique, so the subscriber's component can be quiescent only if it is a tree.
    """
    hop = s.next_hop
    return s.every(lambda x, y: not s.link[x, y] or s.version[x] == 0 or hop[y] == x or hop[x] == y)


def received_or_queued(s: State) -> bool:
    return not s.is_published or s.received == 1 or s.some(lambda x: s.queued[x] > 0)


# ---- lemmas and theorems -------------------------------------------------------------------------


def induction() -> Iterator[Obligation]:
    """Yield the obligations that the invariant holds initially and after every step."""
    invariant = z3.And([*map(holds, INVARIANT)])
    yield Obligation("the invariant holds initially", [], restater(initialize)(invariant))
    yield from preservation()


def late_frames_are_covered() -> Iterator[Obligation]:
    """Yield the obligations that `late_frames.py` covers whatever was in flight at a failure."""
    yield from always(covers_messages_in_flight)
    premises = [*map(holds, VERSIONS + LINKS + LATE_NUMBERS + HOMES + LATE_EFFECTS)]
    s, (z, t) = arbitrary_state(), symbols("zt", "late")
    could = {"TURN": formula(could_turn, s, t)}
    could |= {"BSUB": formula(could_tell, s, z, t), "change": formula(could_change, s, z, t)}
    for step in STEPS:
        restate = restater(step.effect, *parameters(step))
        for name, before in could.items():
            if step is not is_gone and not (after := restate(before)).eq(before):
                given = [*premises, are_brokers(z), is_enabled(step), before]
                yield Obligation(f"after {step.name}, a late {name} may still arrive", given, after)


def always(*conditions: Condition) -> Iterator[Obligation]:
    premises = [*map(holds, INVARIANT)]
    for condition in conditions:
        yield Obligation(f"always: {name_of(condition)}", premises, holds(condition))


def at_quiescence(*conditions: Condition) -> Iterator[Obligation]:
    premises = [*map(holds, INVARIANT), holds(is_quiescent)]
    for condition in conditions:
        yield Obligation(f"at quiescence: {name_of(condition)}", premises, holds(condition))


def no_deadlock() -> Iterator[Obligation]:
    """Yield the obligation that nothing is in flight if only moves are enabled."""
    premises = [*map(holds, INVARIANT)]
    for step in STEPS:
        if not step.is_move:
            premises.append(z3.ForAll([*map(to_z3, parameters(step))], z3.Not(is_enabled(step))))
    yield Obligation("no deadlock", premises, holds(is_quiescent))


Lemma = Callable[[], Iterator[Obligation]]
AGREES: Lemma = partial(always, equal_versions_have_equal_filters)
LEARNS: Lemma = partial(at_quiescence, home_has_the_wanted_filters)
REMEMBERS: Lemma = partial(always, what_must_be_known_stays, what_is_gone_stays_gone)
CONVERGES: Lemma = partial(
    at_quiescence, versions_spread, home_has_a_version_and_the_route, routes_spread
)
FLUSHES: Lemma = partial(always, routed_brokers_queue_nothing)
KEEPS: Lemma = partial(always, owed_event_is_matched, at_least_one_copy)
ARRIVES: Lemma = partial(at_quiescence, received_or_queued)
DELIVERS = (no_deadlock, KEEPS, CONVERGES, FLUSHES, ARRIVES)


@dataclass(frozen=True)
class Theorem:
    """The statement proved about one property. It follows from `induction` and from `lemmas`."""

    statement: str
    lemmas: tuple[Lemma, ...]

    @property
    def needs_termination(self) -> bool:
        return termination in self.lemmas


THEOREMS = {
    "arrow": Theorem(
        "if both ends of a link have a version of the filters, one end points over the link, or one"
        " reversal is in flight",
        (partial(always, one_arrow_per_link),),
    ),
    "no-duplicate": Theorem(
        "the subscriber receives an event at most once",
        (partial(always, received_at_most_once),),
    ),
    "routing-converged": Theorem(
        "at quiescence, each broker in an attached subscriber's component has exactly its filters,"
        " and routes them along the path to it. A filter that a broker must know stays, and one"
        " that is gone does not return",
        (no_deadlock, AGREES, LEARNS, CONVERGES, REMEMBERS),
    ),
    "no-routing-loop": Theorem(
        "at quiescence, the next hops in an attached subscriber's component lead to it, if it has"
        " ever subscribed",
        (no_deadlock, CONVERGES),
    ),
    "no-stranded-event": Theorem(
        "at quiescence, no broker in an attached subscriber's component queues an event for it",
        (no_deadlock, KEEPS, CONVERGES, FLUSHES),
    ),
    "delivered": Theorem(
        "an owed event is matched, and is never lost. At quiescence it has arrived, unless it is"
        " queued outside the subscriber's component",
        DELIVERS,
    ),
    "eventual-quiescence": Theorem(
        "if moves and changes of filters stop and leave a finite forest, as the overlay does, then"
        " every order of steps ends, with no message in flight",
        (termination, no_deadlock),
    ),
    "eventual-delivery": Theorem(
        "if moves and changes of filters stop and leave a finite forest, an owed event arrives,"
        " unless it ends in a queue outside the subscriber's component",
        (termination, *DELIVERS),
    ),
}
