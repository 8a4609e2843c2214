"""Define the pool of nodes, filters and events from which all random test runs draw.

A `ScenarioLayout` says which links can exist and how they behave, and building one takes longer
than a run. So one layout is built for a scenario in which anything can happen, and each run uses a
part of it.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace
from random import Random
from sys import intern

from roamcheck.model.papers.scenario import FORMAT, Scenario, ScenarioMove, from_data
from roamcheck.model.papers.scenario.data import (
    ScenarioEvent,
    ScenarioPublisher,
    ScenarioSubscriber,
)
from roamcheck.spec.filters import Attributes

PUBLISHERS = ("p1", "p2")
FILTER_NAMES = ("f1", "f2", "f3")
# The filters that e1, e2, … match, in rotation. Most subscribers have f1.
MATCHED = (("f1",), FILTER_NAMES, ("f2",), ("f1", "f2"), ("f1", "f3"), ("f2", "f3"), FILTER_NAMES)
# Runs with many filters use these instead of FILTER_NAMES.
WIDE_NAMES = tuple(f"g{number:02}" for number in range(1, 21))
# Choices for how many WIDE_NAMES an event matches. Small numbers expose a forgotten filter.
WIDE_MATCHES = (0, 1, 1, 1, 1, 2, 2, 3, 4, 6, 8, 10, 14, 18, 20)
# The filters for runs that keep adding filters. Each event matches exactly one, in rotation.
NARROW_NAMES = tuple(f"h{number:03}" for number in range(1, 131))
# A minimal scenario, used where only the settings matter.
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
WIDE_FILTERS = from_data(
    {
        "format": FORMAT,
        "name": "hunt",
        "network": {"brokers": ["b1"], "leaders": ["b1"]},
        "filters": {name: {name: 1} for name in WIDE_NAMES + NARROW_NAMES},
    },
    "hunt",
).filters


def numbered(prefix: str, count: int) -> tuple[str, ...]:
    """Return names such as b1, b2 and b3, interned because identical names compare fastest."""
    return tuple(intern(f"{prefix}{number}") for number in range(1, count + 1))


def attributes_of(event: str, filters: Collection[str] = ()) -> Attributes:
    """Return the attributes that an event's number gives it, for FILTER_NAMES and `filters`."""
    number = int(event[1:])
    rng = Random(number)
    matched = sorted(rng.sample(WIDE_NAMES, rng.choice(WIDE_MATCHES)))
    matched.append(NARROW_NAMES[(number - 1) % len(NARROW_NAMES)])
    wide = [(f, 1) for f in matched if f in filters]
    return (*PLACEHOLDER.events[(number - 1) % len(MATCHED)].attributes, *wide)


def universe(brokers: int, subscribers: int, events: int, more_filters: int = 0) -> Scenario:
    """Return a scenario in which any broker can crash, and can be joined by any other node."""
    names = numbered("b", brokers)
    filters = dict(FILTERS + WIDE_FILTERS[:more_filters])
    # `free` allows arbitrary moves, except those of publishers. So list the publishers' moves.
    visits = (
        ScenarioMove(f"{p}-{b}", "attach", publisher=p, to=b) for p in PUBLISHERS for b in names
    )
    return replace(
        PLACEHOLDER,
        brokers=names,
        leaders=names,
        filters=tuple(filters.items()),
        subscribers=tuple(ScenarioSubscriber(s, None, ()) for s in numbered("s", subscribers)),
        publishers=tuple(ScenarioPublisher(p, None) for p in PUBLISHERS),
        events=tuple(
            ScenarioEvent(e, "p1", attributes_of(e, filters)) for e in numbered("e", events)
        ),
        moves=tuple(visits),
        free=replace(PLACEHOLDER.free, client_moves=1, broker_moves=1, merges=1, crashes=1),
    )
