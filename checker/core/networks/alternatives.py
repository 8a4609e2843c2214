"""Propose other fault assumptions for a network whose model rejects the logs of a real run.

If the logs pass with, say, one more crash allowed, that suggests what happened in the run.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from roamcheck.model.network import ALL, Network

FAULT_BUDGETS = ("crashes", "disconnects", "partitions")
ALTERNATIVES: dict[str, Any] = {
    "early_timeouts": ALL,
    "losses": ALL,
    "order": "any",
    "duplicates": ALL,
    "world": "ideal",
    "transport": "tcp",
    **dict.fromkeys(FAULT_BUDGETS, ALL),
}


def alternative_keywords(network: Network) -> Iterator[dict[str, Any]]:
    """Yield changes to the network's keywords, the likeliest first. Some may not compile.

    The order is: no timing, one more fault of each kind, and the values in ALTERNATIVES. ALL means
    no limit.
    """
    if network.latency is not None:
        yield {"latency": None}
        # Without latency, a timer named after a peer waits for empty channels. Lift that too.
        yield {"latency": None, "early_timeouts": ALL}
    for name in FAULT_BUDGETS:
        budget = getattr(network, name)
        if isinstance(budget, Mapping):
            yield {name: {key: count + 1 for key, count in budget.items()}}
        elif 0 < budget < ALL:
            yield {name: budget + 1}
    if network.transport == "tcp" and network.connections < ALL:
        yield {"connections": network.connections + 1}
        yield {"connections": ALL}
    if network.transport == "tcp" and not network.late_accepts:
        yield {"late_accepts": True}
    for name in ("losses", "duplicates"):  # on the named links first, then on all
        budget = getattr(network, name)
        if isinstance(budget, Mapping):
            yield {name: {key: ALL if count else 0 for key, count in budget.items()}}
    for name, value in ALTERNATIVES.items():
        if getattr(network, name) != value:
            yield {name: value}
