"""Generate small random test scenarios for the publish/subscribe protocols.

Each has a tree of brokers, clients placed on it, and budgets of *free* moves, which no script
fixes.

This is `--generate` as released in 0.2.0. Old command lines with a seed rely on its exact sequence
of choices. All other uses of `--generate` go through `enumeration/drawing.py`.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from roamcheck.model.papers.scenario import FORMAT, JSON, Scenario, from_data
from roamcheck.spec.protocols import PROTOCOLS

Choose = Callable[[int], int]  # returns an integer in range(n)
# For each budget of free moves, the move that the protocol must support.
REQUIRED_MOVES = {"broker-moves": "migrate", "client-moves": "detach"}


@dataclass(frozen=True, slots=True)
class GenerationLimits:
    """Upper bounds on the number and size of generated scenarios."""

    scenarios: int = 100
    brokers: int = 4
    subscribers: int = 1
    budget: int = 1  # per kind of free move


def draw_scenario(choose: Choose, limits: GenerationLimits, protocol: str) -> Scenario:
    """Build a scenario from calls to `choose`. Smaller choices give smaller scenarios.

    `choose(n)` returns an integer in `range(n)`. At least one budget of free moves is positive.
    """
    brokers = 2 + choose(limits.brokers - 1)
    parents = [choose(k) for k in range(1, brokers)]
    homes = [choose(brokers) for _ in range(1 + choose(limits.subscribers))]
    supported = [name for name, move in REQUIRED_MOVES.items() if move in PROTOCOLS[protocol].moves]
    free: dict[str, JSON] = {
        "publish": choose(2),
        **{name: choose(limits.budget + 1) for name in supported},
    }
    if not any(free.values()):
        free["publish"] = 1
    filters: list[JSON] = ["f1"]
    subscribers: dict[str, JSON] = {
        f"s{k}": {"at": f"b{home + 1}", "filters": filters} for k, home in enumerate(homes, 1)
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
