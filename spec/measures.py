"""Score how wrong the brokers' routing tables are, to guide a search towards failures.

A high score is no violation: a correct execution also scores above zero while the messages caused
by a move are in flight. A subscriber's component is the set of brokers connected to it.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import cast

from .messages import BrokerId
from .properties import View
from .state import Broker, Subscriber


def staleness(view: View, s: Subscriber) -> int:
    """Count the brokers in the subscriber's component that have a wrong next hop for it."""
    if not s.attached:
        return 0
    home = cast(BrokerId, s.broker)
    return sum(
        any(
            y != (s.me if b == home else view.towards(b, home))
            for y in view.brokers[b].next_hops(s.me)
        )
        for b in view.component(home)
    )


def disagreement(view: View, s: Subscriber) -> int:
    """Count the links in the subscriber's component whose ends disagree about it.

    Two ends disagree if they store different filters, or each uses the other as next hop.
    """
    if not s.attached:
        return 0
    component = view.component(cast(BrokerId, s.broker))
    links = (
        (view.brokers[b], view.brokers[n])
        for b in component
        for n in view.brokers[b].neighbours
        if b < n and n in view.brokers
    )
    return sum(
        i.filters(s.me) != j.filters(s.me)
        or (j.me in i.next_hops(s.me) and i.me in j.next_hops(s.me))
        for i, j in links
    )


def hop_count_error(view: View, s: Subscriber) -> int:
    """Sum how far each connected broker's hop count to subscriber s is from the true one.

    Each term is capped at the number of those brokers.
    """
    if not s.attached or not s.wants:
        return 0
    home = cast(BrokerId, s.broker)
    component = view.component(home)
    return sum(
        min(len(component), abs(view.brokers[b].stamp(s.me).h - view.distance(b, home) - 1))
        for b in component
    )


def queued(brokers: Iterable[Broker]) -> int:
    """Count the queued events at all brokers, including duplicates."""
    return sum(len(events) for i in brokers for _, events in i.queues)
