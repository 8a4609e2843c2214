"""Build the nodes, links and timer names of a publish/subscribe network.

Both the checker and the measurement of delivery rates use these parts, with different moves.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import product
from typing import Any

from roamcheck.nodes.errors import UsageError

from . import environment as env
from . import judge
from .nodes import JUDGE, Broker, Line, Subscriber, line_of

FILTERS = "a", "b"  # a subscriber starts with the first


def nodes_and_links(
    broker: type[Broker], subscriber: type[Subscriber], world: env.World, direct: bool
) -> dict[str, Any]:
    clients = tuple(c.name for c in world.clients)
    # `has_lines` only serves an error message, so a protocol's own `__init__` does not get it.
    lines = {"has_lines": direct} if broker.__init__ is Broker.__init__ else {}
    brokers = {
        b: broker(parent, world.neighbours(b), clients, **lines) for b, parent in world.parents
    }
    others: dict[str, Any] = {name: subscriber(FILTERS[:1]) for name in clients}
    others[JUDGE] = judge.Judge(clients, FILTERS[0])
    links = [(b, parent) for b, parent in world.parents if parent]
    if direct:
        others |= {line_of(b): Line(b) for b in brokers}
        links += product(brokers, map(line_of, brokers))
    if taken := brokers.keys() & others.keys():
        raise UsageError(f"graph: rename the broker {min(taken)!r}, since that name is reserved")
    # As in the papers, a link comes back only after both ends have noticed its failure.
    return {"nodes": brokers | others, "links": links, "transport": "link"}


def timer_names(patterns: Iterable[str], nodes: Sequence[str]) -> tuple[str, ...]:
    """Return the timer names, with each `*` replaced by each node's name.

    Users need the `*` because random runs choose the brokers' names.
    """
    return tuple(sorted({pattern.replace("*", node) for pattern in patterns for node in nodes}))
