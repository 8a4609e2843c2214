"""List the properties and moves that a user wrote as functions, for the checks of their code.

Also tell whether anything in the network can observe the order of a handler's sends.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from roamcheck.model.network import Move, Network
from roamcheck.nodes.class_node import Blueprint

from .budget import cuts_handlers


def function_moves(network: Network) -> Iterator[object]:
    return (move for move in network.all_moves() if not isinstance(move, Move))


def property_functions(network: Network) -> Iterator[Any]:
    yield from (
        *network.always,
        *network.when_quiescent,
        *network.eventually_always,
        *network.sometimes,
    )
    yield from network.every_step
    yield from (network.constraint, *(function for pair in network.leads_to for function in pair))


def observes_send_order(network: Network) -> bool:
    """Return whether anything can see the order of one handler's sends to different nodes.

    A `sent` or `returned` handler can, since it is called for one send after another. So can a
    network with `synchronous` deliveries, which happen within the sender's step, and a crash that
    cuts a handler short.
    """
    kinds = {
        node.kind if isinstance(node, Blueprint) else type(node)
        for nodes in network.initial_nodes()
        for node in nodes.values()
    }
    return bool(network.synchronous or cuts_handlers(network)) or any(
        callable(getattr(kind, event, None)) for kind in kinds for event in ("sent", "returned")
    )
