"""Turn a failed delivery in a radio simulation into a scenario for the model checker.

The scenario lists, in order, the topology changes that were recorded around the event's
publication. The checker then explores the interleavings of the messages.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from typing import NamedTuple

from roamcheck.model.papers.scenario import (
    Scenario,
    ScenarioEvent,
    ScenarioMove,
    ScenarioPublisher,
    ScenarioSubscriber,
)
from roamcheck.spec.filters import parse_filter


class Attachment(NamedTuple):
    """A record that `node` chose `to` as its next hop or broker.

    If `to` is None, the node became the leader (the root) of its tree.
    """

    time: float  # seconds
    node: str
    to: str | None


@dataclass(frozen=True, slots=True)
class DeliveryFailure:
    """An event that a subscriber never received, or received twice."""

    event: str
    publisher: str
    subscriber: str
    published_at: float  # seconds
    is_duplicate: bool = False


def failure_scenario(
    failure: DeliveryFailure, brokers: list[str], history: list[Attachment], before: int, after: int
) -> Scenario | None:
    """Return a scenario that publishes the failed event amid the topology changes around it.

    `history` lists the nodes' changes of next hop, in time order. Only changes by `brokers` and the
    subscriber are kept: up to `before` before the publication, and up to `after` after it. Return
    None if the publisher had no broker or the next hops formed a cycle.
    """
    relevant = {*brokers, failure.subscriber}
    moves = [entry for entry in history if entry.node in relevant]
    # The index of the first move after the publication.
    position = next(
        (k for k, entry in enumerate(moves) if entry.time > failure.published_at), len(moves)
    )
    first = max(0, position - before)
    start = moves[first].time if first < len(moves) else failure.published_at
    # Each node's latest next hop before the first kept move.
    parents = {entry.node: entry.to for entry in history if entry.time < start}
    at_publication = {e.node: e.to for e in history if e.time <= failure.published_at}
    home = at_publication.get(failure.publisher)
    hops = {b: parents.get(b) for b in brokers}
    if home is None or any(leader(hops, b) is None for b in brokers):
        return None
    timeline = [*moves[first:position], None, *moves[position : position + after]]
    unordered = [*as_moves(timeline, {**hops}, parents.get(failure.subscriber), failure)]
    problem = "is duplicated for" if failure.is_duplicate else "is lost for"
    f1 = parse_filter({"topic": "news"})
    return Scenario(
        name=f"{failure.event}-{failure.subscriber}",
        title=f"{failure.event} {problem} {failure.subscriber}",
        brokers=tuple(brokers),
        leaders=tuple(b for b in brokers if hops[b] is None),
        links=tuple((b, hop) for b, hop in hops.items() if hop is not None),
        filters=(("f1", f1),),
        subscribers=(
            ScenarioSubscriber(failure.subscriber, parents.get(failure.subscriber), ("f1",)),
        ),
        publishers=(ScenarioPublisher(failure.publisher, home),),
        events=(ScenarioEvent("e1", failure.publisher, (("topic", "news"),)),),
        moves=tuple(sequenced(unordered)),
    )


def leader(hops: Mapping[str, str | None], broker: str) -> str | None:
    """Return the broker that the next hops lead to, or None if they form a cycle."""
    for _ in hops:  # a path without a cycle visits each broker at most once
        hop = hops[broker]
        if hop is None:
            return broker
        broker = hop
    return None


def as_moves(
    timeline: list[Attachment | None],
    hops: dict[str, str | None],
    home: str | None,
    failure: DeliveryFailure,
) -> Iterator[ScenarioMove]:
    """Translate each change of next hop in `timeline` into a scenario's moves, without their IDs.

    None in `timeline` marks the publication. `home` is the subscriber's broker at the start. `hops`
    holds each broker's next hop (None at a tree's root), and is updated in place.
    """
    for entry in timeline:
        if entry is None:
            yield ScenarioMove("", "publish", event="e1")
        elif entry.node == failure.subscriber:
            if home is not None:
                yield ScenarioMove("", "detach", subscriber=entry.node)
            yield ScenarioMove("", "attach", subscriber=entry.node, to=entry.to)
            home = entry.to
        else:
            broker = entry.node
            old_hop = hops[broker]
            hops[broker] = entry.to
            if entry.to is None:
                if old_hop is not None:
                    yield ScenarioMove("", "link-down", link=(broker, old_hop))
            elif hops[entry.to] != broker:  # skip a hop that a merge of two trees merely reversed
                kind = "merge" if old_hop is None else "migrate"
                yield ScenarioMove("", kind, broker=broker, to=entry.to)


def sequenced(moves: list[ScenarioMove]) -> Iterator[ScenarioMove]:
    """Number the moves, and make each depend on the previous one."""
    for k, move in enumerate(moves):
        yield replace(move, id=f"m{k + 1}", after=(f"m{k}",) if k else ())
