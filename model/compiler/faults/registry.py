"""The list of faults."""

from __future__ import annotations

from collections.abc import Mapping

from roamcheck.model.compiler.budget import FaultBudget
from roamcheck.model.network import ALL, Network

from .base import Fault, at_most
from .capacity import Capacity
from .crashes import Crashes
from .disconnects import Disconnects
from .partitions import Partitions
from .tcp import Tcp
from .time import Time
from .timer_resets import TimerResets

# Hooks run in this order: Tcp holds what Partitions blocks, and Time watches all earlier steps.
FAULTS: tuple[type[Fault], ...] = (
    Crashes,
    Partitions,
    Disconnects,
    Tcp,
    Capacity,
    TimerResets,
    Time,
)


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


def assumed_faults(net: Network, branch_limits: Mapping[str, int]) -> list[str]:
    """Return the phrases that state which faults a valid network assumes."""
    phrases: list[str | None] = [*link_faults(net, "losses"), *link_faults(net, "duplicates")]
    phrases += [fault.assumption(net, branch_limits) for fault in FAULTS if fault.is_used(net)]
    return [*filter(None, phrases)]


def fault_model(net: Network, branch_limits: Mapping[str, int]) -> list[str]:
    """Return `assumed_faults`, followed by a phrase for the faults that are absent."""
    phrases = assumed_faults(net, branch_limits)
    budgets = {
        "crashes": Crashes.is_used(net),
        "partitions": net.partitions,
        "disconnects": Disconnects.is_used(net),
    }
    if absent := [name for name, budget in budgets.items() if not budget]:
        # Join as "a, b or c". A listed move can cause a fault even without a budget.
        names = " or ".join(filter(None, (", ".join(absent[:-1]), absent[-1])))
        phrases.append(f"no {names}{' except through moves' if net.all_moves() else ''}")
    return phrases
