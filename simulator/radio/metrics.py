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
    max_hops: float = nan  # the longest path of a first delivery (TR19 Figure 8b)
    overall_rate: float = nan  # the fraction of all published events that were received

    @property
    def rate(self) -> float:
        """The papers' delivery rate: the fraction of the expected events that were received.

        Publish/subscribe expects only the events that reached a broker that knew the subscriber,
        and AODV all of them. Use `overall_rate` to compare protocols.
        """
        return self.received / self.to_receive if self.to_receive else 1.0
