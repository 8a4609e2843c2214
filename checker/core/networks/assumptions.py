"""What a network's verdicts assume, in words. What cannot matter to the network is left out."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from roamcheck.model.compiler.budget import FaultBudget
from roamcheck.model.compiler.faults.base import at_most
from roamcheck.model.compiler.faults.registry import assumed_faults
from roamcheck.model.network import ALL, Network, network_runtime
from roamcheck.nodes.class_node import Blueprint
from roamcheck.nodes.handlers import has_method
from roamcheck.nodes.learned import Learned
from roamcheck.nodes.runtime import runtime_of


class RuntimeFacts:
    """What a `Runtime` adds to the heading of a network's verdicts, and to their JSON."""

    def __init__(self, network: Network) -> None:
        """Gather the facts, which may run the user's code. Raises ModelError."""

    def lines(self) -> Iterable[str]:
        """Return the lines that precede the assumptions, such as settings."""
        return ()

    def assumptions(self) -> Iterable[str]:
        return ()

    def to_json(self) -> dict[str, Any]:
        return {}


def assumed(net: Network, learned: Learned) -> Iterator[str]:
    """Yield a phrase for each assumption of a valid network."""
    runtime = network_runtime(net)
    yield from link_assumptions(net)
    yield from assumed_faults(net, learned)
    if net.world == "ideal":
        yield "both ends detect a disconnect at once (world ideal)"
    elif FaultBudget(net, "disconnects"):
        yield "each end detects a disconnect separately"
    # With a latency, durations decide when timers fire.
    if net.latency is None and has_timeouts(net):
        early = at_most(net.early_timeouts, "early timeout", "early timeouts")
        yield early if net.early_timeouts else "peer timers never fire early"
    elif net.latency is None and net.early_timeouts and runtime.has_event_loop:
        yield at_most(net.early_timeouts, "early timeout", "early timeouts")
    if net.may and net.at_most != ALL:
        yield at_most(net.at_most, "optional move", "optional moves")


def link_assumptions(net: Network) -> Iterator[str]:
    may_lose = bool(FaultBudget(net, "losses"))
    reliable = "" if may_lose or FaultBudget(net, "duplicates") else "reliable "
    yield f"{reliable}FIFO links" if net.order == "fifo" else f"{reliable}links that may reorder"
    if synchronous := sorted({"–".join(sorted(link)) for link in net.synchronous}):
        yield f"synchronous delivery on {', '.join(synchronous)}"
    # `assumed_faults` states the budgets that are given by link.
    if FaultBudget(net, "losses").is_random:
        yield "messages are lost independently, on arrival"
    elif net.losses and not isinstance(net.losses, Mapping):
        yield at_most(net.losses, "lost message", "lost messages")
    if may_lose and net.return_lost:
        yield "a lost message returns to its sender"
    if net.duplicates and not isinstance(net.duplicates, Mapping):
        yield at_most(net.duplicates, "duplicate", "duplicates")


def has_timeouts(net: Network) -> bool:
    nodes = (node for nodes in net.initial_nodes() for node in nodes.values())
    kinds = (node.kind if isinstance(node, Blueprint) else type(node) for node in nodes)
    # An event loop has no timers for peers.
    return any(has_method(k, "timeout") and not runtime_of(k).has_event_loop for k in kinds)
