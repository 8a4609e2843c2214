"""Define the columns of the table that compares publish/subscribe protocols.

The table says whether events are lost, duplicated or reordered. It also counts the messages of a
hand-over, in which a subscriber moves to another broker.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from roamcheck.model.network import Network
from roamcheck.model.property_flags import on_request
from roamcheck.model.rubric import Call, Criterion, Rubric, Workload

from . import environment as env
from .judge import Judge
from .nodes import Broker, line_of

HAND_OVERS = 8  # the number of hand-overs that are measured on each graph
WORDS = {"no_loss": "lost", "no_duplicate": "doubled", "in_order": "reordered"}


def dropped_events(judge: Judge, nodes: Iterable[Any]) -> list[tuple[str, str]]:
    """Return each owed (subscriber, event) that no broker of a bundled protocol stores."""
    brokers = [node.own for node in nodes if isinstance(node, Broker)]  # type: ignore[attr-defined]
    kept = {(s, event) for b in brokers for s, queue in b.queues for event in queue}
    kept |= {(h.subscriber, sent.event) for b in brokers for h in b.histories for sent in h.sent}
    return [(s, event) for s in judge.served for event in judge.owed[s] if (s, event) not in kept]


@on_request
def owed_is_stored(judge: Judge, net: Any) -> bool:
    """An owed event that has not arrived is still in a broker's queue or replay history."""
    return not dropped_events(judge, net.nodes.values())


class ComparableNetwork(Network, Rubric):
    # Fields of `PubSubNetwork`, which a measurement of delivery reads.
    kinds: tuple[str, ...]
    unstated: tuple[str, ...]
    stated_brokers: int | None

    def initial_world(self) -> env.World:
        assert isinstance(self.environment, env.World)
        return self.environment

    def criteria(self) -> Mapping[str, Criterion]:
        criteria = {name: Criterion(word, "something_is_owed") for name, word in WORDS.items()}
        if owed_is_stored in self.when_quiescent:
            criteria["no_loss"] = criteria["no_loss"]._replace(milder=("owed_is_stored", "stored"))
        return criteria

    def untested(self, calls: Sequence[Call] | None) -> Collection[str]:
        """Return ["in_order"] if too few events are published to test their order, or else [].

        A reordering needs two events of one publisher, and a subscriber that wants both. `calls`
        are a run's moves; if None, the model's bound on events decides.
        """
        world = self.initial_world()
        if calls is None:
            return ["in_order"] if world.events < 2 else []
        wanted = {c.name: {name for name, _ in c.filters} for c in world.clients}
        events = Counter[tuple[str, str]]()
        for call in calls:
            match call:
                case "subscribe", subscriber, topic:
                    wanted[subscriber].add(topic)
                case "unsubscribe", subscriber, topic:
                    wanted[subscriber].discard(topic)
                case "publish", broker, topic:
                    events.update((broker, s) for s in wanted if wanted[s].intersection(topic))
        return ["in_order"] if max(events.values(), default=0) < 2 else []

    def graph_parameters(self) -> Collection[str]:
        return ["graph", "brokers"]

    def workload(self, pick: Callable[[Sequence[str]], str]) -> Workload | None:
        """Return random hand-overs whose messages are to be counted, or None if the model has none.

        Nothing is published, so every message is a control message.
        """
        world = self.initial_world()
        brokers = [name for name, _ in world.parents]
        functions = {move.func for move in self.may if isinstance(move, partial)}
        if len(brokers) < 2 or not functions & {env.announce, env.detach}:
            return None
        places = {client.name: pick(brokers) for client in world.clients}
        preparation = [("attach", *place) for place in places.items()]
        leaving = ("announce", "depart") if env.announce in functions else ("detach",)
        operations: list[list[Call]] = []
        for _ in range(HAND_OVERS):
            who = pick([*places])
            places[who] = pick([name for name in brokers if name != places[who]])
            operations.append([*((move, who) for move in leaving), ("attach", who, places[who])])
        steps = len(preparation) + sum(map(len, operations))
        return Workload(
            network=replace(self, environment=replace(world, moves=HAND_OVERS), at_most=steps),
            preparation=preparation,
            operations=operations,
            operation="hand-over",
            nodes="brokers",
            relays={*map(line_of, brokers)},
        )
