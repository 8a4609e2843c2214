"""Cheaply rule out violations of two routing properties, for all subscribers at once.

`arrow` says that both ends of a link agree on the way to a subscriber, and `routing-converged` that
the routing tables are correct at quiescence. Random runs check both often, and their predicates
examine one subscriber at a time. Here a set of subscribers is a bit mask, so one operation compares
them all. These fast tests only name the subscribers that may be affected, and the predicate then
decides. They must never miss a violation, which is tested on deliberately broken protocols.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Sequence
from dataclasses import dataclass
from typing import Any

from roamcheck.model.papers.overlay import OverlayView
from roamcheck.native.scans import direction_masks, known_mask, routing_masks
from roamcheck.spec.messages import Entry, Message
from roamcheck.spec.repaired.arrow import REVERSALS, reversed_subscribers
from roamcheck.spec.repaired.state import JOINER, ArrowBroker
from roamcheck.spec.state import Broker, Subscriber


def has_reversal(messages: Iterable[Message]) -> bool:
    """Return whether any of the messages may count as an arrow while it is in flight."""
    for m in messages:  # noqa: SIM110 (a generator would double the time)
        if type(m) in REVERSALS and reversed_subscribers(m, from_joiner=True):
            return True
    return False


class Bits(dict[Hashable, int]):
    """Gives each key a bit of its own."""

    def __missing__(self, key: Hashable) -> int:
        return self.setdefault(key, 1 << len(self))


@dataclass(slots=True)
class Arrows:
    """Bit masks of the subscribers that a broker knows, and of those behind each next hop."""

    known: int  # the subscribers whose filters the broker knows
    by_hop: dict[str, int]


class ArrowCount:
    """Counts each subscriber's arrows on a link, of which there must be exactly one.

    An arrow is a next hop across the link, or a message in flight that reverses one.
    """

    def __init__(self) -> None:
        self.bits = Bits()
        self.brokers: dict[str, Arrows] = {}

    def add(self, i: ArrowBroker) -> Arrows:
        known = known_mask(i.timestamps, self.bits)
        return self.brokers.setdefault(
            i.me, Arrows(known, direction_masks(i.directions, self.bits))
        )

    def update(self, i: ArrowBroker, old: ArrowBroker) -> Iterable[str]:
        """Record a broker's new state, and return the neighbours whose links need a new check."""
        arrows = self.brokers.get(i.me) or self.add(old)
        known = arrows.known
        by_hop = arrows.by_hop
        if i.timestamps is not old.timestamps:
            arrows.known = known_mask(i.timestamps, self.bits)
        if i.directions is not old.directions:
            arrows.by_hop = direction_masks(i.directions, self.bits)
        if known != arrows.known or i.neighbours != old.neighbours or i.greeted != old.greeted:
            return i.neighbours
        if by_hop is arrows.by_hop:
            return ()
        return [z for z in i.neighbours if by_hop.get(z) != arrows.by_hop.get(z)]

    def is_suspect(
        self,
        i: ArrowBroker,
        j: ArrowBroker,
        forward: Sequence[Message],
        backward: Sequence[Message],
    ) -> bool:
        """Return whether the link between brokers i and j may violate `arrow`.

        Each subscriber that both brokers know must have exactly one arrow on the link.
        """
        here = self.brokers.get(i.me) or self.add(i)
        there = self.brokers.get(j.me) or self.add(j)
        outward = here.by_hop.get(j.me, 0)
        inward = there.by_hop.get(i.me, 0)
        some = outward | inward
        several = outward & inward
        for sender, receiver, messages in ((i, j, forward), (j, i, backward)):
            is_joiner = bool(messages) and (receiver.me, JOINER) in sender.greeted
            for m in messages:
                if type(m) in REVERSALS:
                    for s in reversed_subscribers(m, is_joiner):
                        bit = self.bits[s]
                        several |= some & bit
                        some |= bit
        return bool(here.known & there.known & (several | ~some))


class Subscriptions(dict[tuple[str, str], int]):
    """Assigns a bit to each (filter, subscriber) pair. `of[s]` is the mask of subscriber s."""

    def __init__(self) -> None:
        self.of: dict[str, int] = {}

    def __missing__(self, key: tuple[str, str]) -> int:
        bit = self[key] = 1 << len(self)
        self.of[key[1]] = self.of.get(key[1], 0) | bit
        return bit


class RouteComparison:
    """Compares the brokers' routing tables with the actual tree of brokers."""

    def __init__(self) -> None:
        self.bits = Subscriptions()
        # By broker: the table that was last read, and its subscriptions by next hop.
        self.tables: dict[str, tuple[tuple[Entry, ...], dict[str, int]]] = {}

    def by_hop(self, i: Broker) -> dict[str, int]:
        read = self.tables.get(i.me)
        if read is not None and read[0] is i.routing:
            return read[1]
        by_hop = routing_masks(i.routing, self.bits)
        self.tables[i.me] = i.routing, by_hop
        return by_hop

    def misrouted(self, view: OverlayView, attached: Sequence[Subscriber]) -> Sequence[Subscriber]:
        """Return the subscribers that have wrong routing entries at some broker of their tree.

        A link's entries should be the subscriptions of the subscribers attached behind that link.
        """
        bits = self.bits
        right: dict[Any, dict[str, int]] = {b: {} for b in view.brokers}  # by next hop
        for s in attached:
            wanted = 0
            for f in s.wants:
                wanted |= bits[f, s.me]
            right[s.broker][s.me] = wanted
        neighbours = view.overlay.adjacency()
        misrouted: list[Subscriber] = []
        for tree in view.overlay.trees():
            # From the leaves up, so that a broker's branch is complete before its parent's.
            branch = {}
            for b, parent in reversed(tree.items()):
                whole = branch[b] = sum(right[b].values())
                if parent is not None:
                    right[parent][b] = whole
            wrong = 0
            for b, parent in tree.items():
                i = view.brokers[b]
                if i.neighbours != neighbours.get(b, ()):
                    return attached
                expected = right[b]
                if parent is not None:
                    expected[parent] = whole - branch[b]
                present = 0
                for z, found in self.by_hop(i).items():
                    wrong |= found ^ expected.get(z, 0)
                    present |= found
                wrong |= whole & ~present
            if wrong:
                members = [s for s in attached if s.broker in tree]
                misrouted += [s for s in members if bits.of.get(s.me, 0) & wrong]
        return misrouted
