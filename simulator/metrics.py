"""What there is to measure of a run of the papers' evaluation."""

from __future__ import annotations

from dataclasses import dataclass
from math import nan


@dataclass(frozen=True, slots=True)
class Measured:
    """What the papers measured: means over subscribers, and frames over nodes."""

    to_receive: float
    received: float
    hops: float
    delay: float
    sent: float
    migrations: float
    twice: float = nan  # events that a subscriber got again
    rounds: float = nan  # events that made more hops than there are nodes: they went round

    @property
    def rate(self) -> float:
        """Of what was to be received."""
        return self.received / self.to_receive if self.to_receive else 1.0
