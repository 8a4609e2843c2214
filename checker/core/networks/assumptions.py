"""What a network's verdicts assume, in words. What cannot matter to the network is left out."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from roamcheck.model.compiler.budget import FaultBudget
from roamcheck.model.compiler.faults.base import at_most, node_classes
from roamcheck.model.compiler.faults.registry import assumed_faults
from roamcheck.model.network import ALL, Network
from roamcheck.nodes.handlers import has_method, has_user_method
from roamcheck.nodes.learned import Learned


def assumed(net: Network, learned: Learned) -> Iterator[str]:
    """Yield a phrase for each assumption of a valid network."""
    yield from link_assumptions(net)
    yield from assumed_faults(net, learned)
    if net.world == "ideal":
        yield "both ends detect a disconnect at once (world ideal)"
    elif FaultBudget(net, "disconnects"):
        yield "each end detects a disconnect separately"
    # With a latency, durations decide when timers fire.
    if net.latency is None:
        yield from timer_assumptions(net)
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


def timer_assumptions(net: Network) -> Iterator[str]:
    timed = [kind for _, kind in node_classes(net) if has_method(kind, "timeout")]
    if timed and net.early_timeouts:
        yield at_most(net.early_timeouts, "early timeout", "early timeouts")
    elif any(has_user_method(kind, "timeout") for kind in timed):
        # Only the user's own handlers have such timers.
        yield "a timer that is named after a neighbour never fires early"
