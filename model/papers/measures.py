"""Give guided search its scores for a scenario's states, such as the number of wrong routes.

`spec/measures.py` defines the scores. This module feeds each the parts of the state that it reads.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import cast

from roamcheck.model.interface import Measure, Value
from roamcheck.spec import measures as m
from roamcheck.spec.messages import BrokerId
from roamcheck.spec.properties import View
from roamcheck.spec.state import Broker, Subscriber

from .layout import ScenarioLayout
from .overlay import Overlay, OverlayView


def measures(layout: ScenarioLayout) -> tuple[Measure, ...]:
    """Return the heuristics for guided search that apply to the protocol.

    A heuristic applies if the protocol keeps what it reads: subscriber names in routing entries,
    hop counts or event queues.
    """
    brokers = tuple(layout.broker.values())
    slots = (layout.overlay, *brokers, *layout.subscriber.values())
    applicable = []
    if layout.rules.names_subscribers:
        applicable += [
            Measure("staleness", slots, _summed(layout, m.staleness)),
            Measure("disagreement", slots, _summed(layout, m.disagreement)),
        ]
    if layout.protocol.hops and layout.rules.timestamps:
        applicable.append(Measure("hop-count-error", slots, _summed(layout, m.hop_count_error)))
    if layout.rules.queues:
        applicable.append(
            Measure("queued", brokers, lambda values: m.queued(cast(tuple[Broker, ...], values)))
        )
    return tuple(applicable)


def _summed(
    layout: ScenarioLayout, measure: Callable[[View, Subscriber], int]
) -> Callable[[tuple[Value, ...]], float]:
    """Return a function that sums `measure` over all subscribers.

    Its argument is the tuple (tree of brokers, *brokers, *subscribers).
    """
    names: tuple[BrokerId, ...] = tuple(layout.broker)

    def value(values: tuple[Value, ...]) -> float:
        brokers = cast(tuple[Broker, ...], values[1 : 1 + len(names)])
        view = OverlayView(cast(Overlay, values[0]), dict(zip(names, brokers, strict=True)))
        return sum(measure(view, cast(Subscriber, s)) for s in values[1 + len(names) :])

    return value
