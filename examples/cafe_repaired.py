"""The protocol of cafe.py, repaired for lossy links.

A broker retransmits each event until the neighbour acknowledges it with "thanks". The subscriber
discards duplicates, unless you pass `--set forgets=False`.
"""

from dataclasses import dataclass, replace

from cafe import arrives, once

from roamcheck import Inject, Network, Walk


@dataclass(frozen=True)
class Broker:
    neighbours: tuple[str, ...]
    events: frozenset[str] = frozenset()
    told: frozenset[tuple[str, str]] = frozenset()  # acknowledged (neighbour, event) pairs

    def unacked(self, neighbour):
        return sorted(event for event in self.events if (neighbour, event) not in self.told)

    def timers(self):
        return {neighbour: 1 for neighbour in self.neighbours if self.unacked(neighbour)}

    def timeout(self, neighbour):
        return self, [(neighbour, event) for event in self.unacked(neighbour)]

    def link_up(self, guest):
        return replace(self, neighbours=(*self.neighbours, guest))

    def link_down(self, guest):
        return replace(self, neighbours=tuple(n for n in self.neighbours if n != guest))

    def receive(self, sender, message):
        match message:
            case ("thanks", event):
                return replace(self, told=self.told | {(sender, event)})
            case event:
                acks = [(sender, ("thanks", event))] if sender else []
                return replace(self, events=self.events | {event}), acks


@dataclass(frozen=True)
class Subscriber:
    forgets: bool  # whether it discards duplicates
    got: tuple[str, ...] = ()

    def receive(self, broker, event):
        acks = [(broker, ("thanks", event))]
        if self.forgets and event in self.got:
            return self, acks
        return replace(self, got=(*self.got, event)), acks


def cafe_repaired(losses=1, early=1, forgets=True):
    nodes = {"b1": Broker(("b2", "s")), "b2": Broker(("b1",)), "s": Subscriber(forgets)}
    links = [("b1", "b2"), ("b1", "s")]
    moves = [Inject("b1", "news"), Walk("s", leaves="b1", joins="b2")]
    properties = {"always": [once], "eventually_always": [arrives]}
    return Network(nodes, links, moves, losses=losses, early_timeouts=early, **properties)
