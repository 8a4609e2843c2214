"""Draws small scenarios: a tree of brokers, who is attached where, and what may move freely."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from roamcheck.model.scenario import FORMAT, JSON, Scenario, from_data
from roamcheck.spec.protocols import PROTOCOLS

Choose = Callable[[int], int]  # below n
# a free budget, and the move that a protocol has to know for it
FREE = {"broker-moves": "migrate", "client-moves": "detach"}


@dataclass(frozen=True, slots=True)
class Bounds:
    """How large the scenarios may be."""

    scenarios: int = 100
    brokers: int = 4
    subscribers: int = 1
    budget: int = 1  # of each sort of free move


def draw(choose: Choose, bounds: Bounds, protocol: str) -> Scenario:
    """A scenario; smaller choices are smaller scenarios."""
    brokers = 2 + choose(bounds.brokers - 1)
    parents = [choose(k) for k in range(1, brokers)]
    places = [choose(brokers) for _ in range(1 + choose(bounds.subscribers))]
    known = [name for name, move in FREE.items() if move in PROTOCOLS[protocol].moves]
    free: dict[str, JSON] = {
        "publish": choose(2),
        **{name: choose(bounds.budget + 1) for name in known},
    }
    if not any(free.values()):
        free["publish"] = 1
    filters: list[JSON] = ["f1"]
    subscribers: dict[str, JSON] = {
        f"s{k}": {"at": f"b{place + 1}", "filters": filters} for k, place in enumerate(places, 1)
    }
    data: dict[str, JSON] = {
        "format": FORMAT,
        "name": f"generated-{brokers}-brokers",
        "title": "drawn at random",
        "network": {
            "leaders": ["b1"],
            "links": [[f"b{parent + 1}", f"b{k}"] for k, parent in enumerate(parents, 2)],
        },
        "filters": {"f1": {"f1": 1}},
        "subscribers": subscribers,
        "publishers": {"p1": {"at": f"b{1 + choose(brokers)}"}},
        "events": {"e1": {"from": "p1", "attributes": {"f1": 1}}},
        "start": {"subscriptions": "settled"},
        "free": free,
    }
    return from_data(data, "generated")
