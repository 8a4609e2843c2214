"""The names from which every run of a hunt takes its nodes, filters and events.

A `World` says which links can exist and how they behave, and building one takes longer than a run.
So a hunt builds one, for a scenario in which anything can happen, and each run uses a part of it.
"""

from __future__ import annotations

from dataclasses import replace

from roamcheck.model.scenario import FORMAT, Scenario, ScenarioMove, from_data
from roamcheck.model.scenario.data import ScenarioEvent, ScenarioPublisher, ScenarioSubscriber
from roamcheck.spec.filters import Attributes

PUBLISHERS = ("p1", "p2")
FILTER_NAMES = ("f1", "f2", "f3")
# The filters that e1, e2, … match, in rotation. Most subscribers have f1.
MATCHED = (("f1",), FILTER_NAMES, ("f2",), ("f1", "f2"), ("f1", "f3"), ("f2", "f3"), FILTER_NAMES)
# It stands for a hunt's scenario where only the settings matter.
PLACEHOLDER = from_data(
    {
        "format": FORMAT,
        "name": "hunt",
        "network": {"brokers": ["b1"], "leaders": ["b1"]},
        "filters": {name: {name: 1} for name in FILTER_NAMES},
        "publishers": {"p1": {"at": "b1"}},
        "events": {
            f"e{number}": {"from": "p1", "attributes": dict.fromkeys(filters, 1)}
            for number, filters in enumerate(MATCHED, 1)
        },
    },
    "hunt",
)
FILTERS = PLACEHOLDER.filters


def numbered(prefix: str, count: int) -> tuple[str, ...]:
    """Return names such as b1, b2 and b3."""
    return tuple(f"{prefix}{number}" for number in range(1, count + 1))


def attributes_of(event: str) -> Attributes:
    return PLACEHOLDER.events[(int(event[1:]) - 1) % len(MATCHED)].attributes


def universe(brokers: int, subscribers: int, events: int) -> Scenario:
    """Return a scenario in which any broker can crash, and can be joined by any other node."""
    names = numbered("b", brokers)
    # No budget moves publishers, so their moves are listed.
    visits = (
        ScenarioMove(f"{p}-{b}", "attach", publisher=p, to=b) for p in PUBLISHERS for b in names
    )
    return replace(
        PLACEHOLDER,
        brokers=names,
        leaders=names,
        subscribers=tuple(ScenarioSubscriber(s, None, ()) for s in numbered("s", subscribers)),
        publishers=tuple(ScenarioPublisher(p, None) for p in PUBLISHERS),
        events=tuple(ScenarioEvent(e, "p1", attributes_of(e)) for e in numbered("e", events)),
        moves=tuple(visits),
        free=replace(PLACEHOLDER.free, client_moves=1, broker_moves=1, merges=1, crashes=1),
    )
