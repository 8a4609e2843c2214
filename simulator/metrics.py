"""The metrics of one run of the papers' evaluation."""

from __future__ import annotations

from dataclasses import dataclass
from math import nan


@dataclass(frozen=True, slots=True)
class Metrics:
    """Means over subscribers; `sent` is frames per node. The field names are stored columns."""

    to_receive: float
    received: float
    hops: float
    delay: float
    sent: float
    migrations: float
    twice: float = nan  # duplicate deliveries
    rounds: float = nan  # looping events: those that made more hops than there are nodes

    @property
    def rate(self) -> float:
        """The fraction of the expected events that were received."""
        return self.received / self.to_receive if self.to_receive else 1.0
