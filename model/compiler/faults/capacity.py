"""Bound the search by `Network(capacity=N)`, the greatest length of any queue.

No message is dropped or blocked. The search just does not go beyond a state with a longer queue.
"""

from __future__ import annotations

from typing import Any

from roamcheck.model.compiler.bounds import OUTSIDE_CONSTRAINT, StateConstraints
from roamcheck.model.compiler.layout import SlotName
from roamcheck.model.interface import Predicate
from roamcheck.model.network import ALL, Network
from roamcheck.nodes.learned import Learned
from roamcheck.nodes.violation import Violation

from .base import Fault

QUEUES = {
    "back": "the messages returning from {1} to {0}",
    "wish": "the link requests of {0}",
    "ended": "the ended connections from {0} to {1}",
    "ends": "the connections of {0} to {1}",
}


class Capacity(Fault):
    @staticmethod
    def assumption(net: Network, learned: Learned) -> str:
        return f"queues stay within capacity={net.capacity}"

    def add_bounds(self, bounds: StateConstraints) -> None:
        """Constrain the length of each channel, named (u, v), and of each queue in QUEUES."""
        for name, slot in self.layout.slot.items():
            if place := self.place_of(name):
                bounds.add(f"capacity={self.net.capacity}", [Predicate((slot,), self.check)], place)

    def place_of(self, name: SlotName) -> str | None:
        """Return how results name a queue, or None if the slot is not bounded."""
        match name:
            case (u, v):
                return f"{u}→{v}"
            case (_, u, v) if name in self.layout.further_lanes:
                return f"{u}→{v}"
            case ("ends", _, _) if self.net.connections < ALL:  # already bounded by that limit
                return None
            case (tag, u, v) if tag in QUEUES:
                return QUEUES[tag].format(u, v)
        return None

    def is_exceeded(self, name: SlotName, value: Any) -> bool:
        return type(value) is tuple and bool(self.check((value,)) and self.place_of(name))

    def check(self, values: tuple[Any, ...]) -> Violation | None:
        """Return a violation if the queue, which is the only item of `values`, is too long."""
        return OUTSIDE_CONSTRAINT if len(values[0]) > self.net.capacity else None
