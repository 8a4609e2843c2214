"""The list of faults."""

from __future__ import annotations

from collections.abc import Iterator

from roamcheck.model.compiler.budget import FaultBudget, depends_on_fairness
from roamcheck.model.network import ALL, Heal, Network, Partition
from roamcheck.nodes.learned import Learned

from .base import Fault, at_most
from .timer_resets import TimerResets


def used_faults(net: Network) -> Iterator[type[Fault]]:
    """Yield the faults that a network asks for. The others are not imported.

    Hooks run in this order: Tcp holds what Partitions blocks, and Time guards all earlier steps.
    """
    if FaultBudget(net, "crashes"):
        from .crashes import Crashes

        yield Crashes
    if has_partitions(net):
        from .partitions import Partitions

        yield Partitions
    if FaultBudget(net, "disconnects"):
        from .disconnects import Disconnects

        yield Disconnects
    if net.transport == "tcp":
        from .tcp import Tcp

        yield Tcp
    if net.capacity != ALL:
        from .capacity import Capacity

        yield Capacity
    if net.latency is not None:
        from .time import Time

        yield Time
    elif depends_on_fairness(net):
        yield TimerResets


def has_partitions(net: Network) -> bool:
    """Return whether a budget or a listed move can partition the network, or heal it."""
    return bool(net.partitions) or any(isinstance(m, Partition | Heal) for m in net.all_moves())


def link_faults(net: Network, name: str) -> list[str]:
    """Return a phrase for each key of "losses" or "duplicates"; none for a plain number.

    An example is "the link ap→phone loses at most 1 message".
    """
    budget = FaultBudget(net, name)
    verb = "lose" if name == "losses" else "duplicate"
    phrases = []
    for key, count in (
        budget.stated_limits().items() if budget.is_keyed and not budget.is_random else ()
    ):
        messages = at_most(count, "message", "messages")
        if len(key) == 2:
            phrases.append(f"{budget.place_text(key)} {verb}s {messages}")
        else:
            in_all = " in all" if 0 < count < ALL else ""
            phrases.append(f"{budget.place_text(key)} {verb} {messages}{in_all}")
    return phrases


def assumed_faults(net: Network, learned: Learned) -> list[str]:
    """Return the phrases that state which faults a valid network assumes."""
    phrases: list[str | None] = [*link_faults(net, "losses"), *link_faults(net, "duplicates")]
    phrases += [fault.assumption(net, learned) for fault in used_faults(net)]
    return [*filter(None, phrases)]


def fault_model(net: Network, learned: Learned) -> list[str]:
    """Return `assumed_faults`, followed by a phrase for the faults that are absent."""
    phrases = assumed_faults(net, learned)
    budgets = {
        "crashes": FaultBudget(net, "crashes"),
        "partitions": net.partitions,
        "disconnects": FaultBudget(net, "disconnects"),
    }
    if absent := [name for name, budget in budgets.items() if not budget]:
        # Join as "a, b or c". A listed move can cause a fault even without a budget.
        names = " or ".join(filter(None, (", ".join(absent[:-1]), absent[-1])))
        phrases.append(f"no {names}{' except through moves' if net.all_moves() else ''}")
    return phrases
