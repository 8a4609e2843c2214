"""A read-only view of the overlay and its brokers, for properties of quiescent states."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from roamcheck.spec.messages import BrokerId
from roamcheck.spec.state import Broker

from .overlay import Overlay


@dataclass(frozen=True, slots=True)
class OverlayView:
    """Implements `roamcheck.spec.properties.View`."""

    overlay: Overlay
    brokers: Mapping[BrokerId, Broker]

    def component(self, b: BrokerId) -> tuple[BrokerId, ...]:
        return self.overlay.component(b)

    def towards(self, b: BrokerId, home: BrokerId) -> BrokerId:
        return self.overlay.towards(b, home)

    def distance(self, b: BrokerId, home: BrokerId) -> int:
        return self.overlay.distance(b, home)
