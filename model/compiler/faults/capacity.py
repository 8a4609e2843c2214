"""`capacity`: a state constraint on the length of every queue. Nothing is dropped or blocked."""

from __future__ import annotations

from typing import Any

from roamcheck.model.compiler.bounds import OUTSIDE_CONSTRAINT, StateConstraints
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
            match name:
                case (u, v):
                    place = f"{u}→{v}"
                case (_, u, v) if name in self.layout.further_lanes:
                    place = f"{u}→{v}"
                case ("ends", _, _) if self.net.connections < ALL:  # that bounds them already
                    continue
                case (tag, u, v) if tag in QUEUES:
                    place = QUEUES[tag].format(u, v)
                case _:
                    continue
            bounds.add(f"capacity={self.net.capacity}", [Predicate((slot,), self.check)], place)

    def check(self, values: tuple[Any, ...]) -> Violation | None:
        """Return a violation if the queue, which is the only item of `values`, is too long."""
        return OUTSIDE_CONSTRAINT if len(values[0]) > self.net.capacity else None
