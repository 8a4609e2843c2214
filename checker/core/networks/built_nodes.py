"""Doubt a node that its model's function builds in the order of a set.

The function's own loops only describe the input, as in `Replica(list(names))`. But a frozen node's
`__post_init__`, or the constructor of a helper, runs again in each real process. No handler runs
that code, so its orders are not explored.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from types import FrameType
from typing import Any

from roamcheck.model.network import Network
from roamcheck.nodes.calls.built_sets import BuiltOrders
from roamcheck.nodes.class_node import Blueprint
from roamcheck.nodes.support.tracers import tracer_restored
from roamcheck.nodes.values.set_order import sample_warnings
from roamcheck.nodes.values.sets import reading_node
from roamcheck.nodes.warning_codes import CodedWarning
lazy from roamcheck.nodes.objects.freezing import freeze
lazy from roamcheck.nodes.objects.references import References

OTHER_ORDERS = 3  # sorted, reversed and rotated


class MethodOrders(BuiltOrders):
    """The orders of the sets that the user's methods read."""

    def hear(self, source: Any, frame: FrameType, read: int) -> Iterator[Any] | None:
        return super().hear(source, frame, read) if reading_node(frame) else None


@tracer_restored()
def built_with_warnings(build: Callable[[], Network]) -> tuple[Network, list[CodedWarning]]:
    """Return `build()`, and warnings if another order of a method's sets gives other nodes."""
    seen = MethodOrders(repr)
    network = seen.run(build)
    if not seen.own_places:
        return network, []
    references = References()

    def contents(built: Network) -> object:
        """Encode the nodes, whatever the order of their names and of their dicts."""
        nodes = [
            {name: vars(node) if type(node) is Blueprint else node for name, node in each.items()}
            for each in built.initial_nodes()
        ]
        return freeze(nodes, references, unordered=True, lenient=True).form

    others = (MethodOrders(repr, (), number).run(build) for number in range(OTHER_ORDERS))
    expected = contents(network)
    if all(contents(other) == expected for other in others):
        return network, []
    return network, [*sample_warnings(seen.own_places, unsettled=set())]
