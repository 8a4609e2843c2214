"""Averaging by gossip, with floats, statistics, generics and a callable property."""

import math
import statistics
from dataclasses import dataclass, replace
from typing import Generic, TypeVar
from roamcheck import Network

T = TypeVar("T")


@dataclass(frozen=True)
class Reading(Generic[T]):
    origin: str
    value: T


@dataclass(frozen=True)
class Sensor:
    value: float

    def timers(self):
        return {} if math.isinf(self.value) else {"sample": 10}

    def timeout(self, name):
        return Sensor(math.inf), [("hub", Reading[float]("field", self.value))]


@dataclass(frozen=True)
class Hub:
    values: tuple[float, ...] = ()

    def receive(self, sender, reading):
        return replace(self, values=tuple(sorted(self.values + (reading.value,))))


@dataclass
class MeanWithin:
    low: float
    high: float

    def __call__(self, hub):
        return not hub.values or self.low <= statistics.mean(hub.values) <= self.high


def exact(hub):
    return len(hub.values) == 3 and math.isclose(statistics.fmean(hub.values), 0.3)


def model():
    sensors = {f"s{i}": Sensor(value) for i, value in enumerate([0.1, 0.2, 0.6])}
    return Network(
        {"hub": Hub(), **sensors}, always=[MeanWithin(0.1, 0.6)], eventually_always=[exact]
    )
