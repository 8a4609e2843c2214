"""The list of faults."""

from __future__ import annotations

from collections.abc import Mapping

from roamcheck.model.network import Network

from .base import Fault
from .capacity import Capacity
from .crashes import Crashes
from .disconnects import Disconnects
from .partitions import Partitions
from .tcp import Tcp
from .time import Time
from .timer_resets import TimerResets

# Hooks run in this order: Tcp holds what Partitions blocks, and Time guards all earlier steps.
FAULTS: tuple[type[Fault], ...] = (
    Crashes,
    Partitions,
    Disconnects,
    Tcp,
    Capacity,
    TimerResets,
    Time,
)


def fault_model(net: Network, branch_limits: Mapping[str, int]) -> list[str]:
    """Return the phrases that state which faults a valid network assumes, and which it does not."""
    phrases = [fault.assumption(net, branch_limits) for fault in FAULTS if fault.is_used(net)]
    budgets = {
        "crashes": Crashes.is_used(net),
        "partitions": net.partitions,
        "disconnects": net.disconnects,
    }
    if absent := [name for name, budget in budgets.items() if not budget]:
        # Join as "a, b or c". A listed move can cause a fault even without a budget.
        names = " or ".join(filter(None, (", ".join(absent[:-1]), absent[-1])))
        phrases.append(f"no {names}{' except through moves' if net.all_moves() else ''}")
    return [*filter(None, phrases)]
