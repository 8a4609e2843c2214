"""Track which crashes, partitions and disconnects a simulated or real run may still inject.

Each kind of fault has a budget, such as `Network(crashes=2)`. This module also reads the
network's transport and latency.
"""

from __future__ import annotations

from collections import Counter

from roamcheck.model.compiler.budget import FaultBudget, Names
from roamcheck.model.compiler.durations import MICROSECONDS, parse_duration
from roamcheck.model.compiler.faults.crashes import Crashes
from roamcheck.model.compiler.faults.disconnects import Disconnects
from roamcheck.model.compiler.faults.partitions import Partitions
from roamcheck.model.compiler.faults.registry import used_faults
from roamcheck.model.compiler.faults.tcp import Tcp
from roamcheck.model.compiler.layout import Channel, NodeLayout
from roamcheck.model.compiler.network_layout import NetworkLayout
from roamcheck.model.network import Change, Crash, Heal, Partition, Restart

TIMEOUT = "connection timeout"  # the one fault that has no budget


def uses_tcp(layout: NodeLayout) -> bool:
    return isinstance(layout, NetworkLayout) and layout.net.transport == "tcp"


def has_faults(layout: NodeLayout) -> bool:
    """Return whether the network has tcp, partitions or a fault budget."""
    kinds = Tcp, Crashes, Partitions, Disconnects
    used = used_faults(layout.net, layout.learned) if isinstance(layout, NetworkLayout) else ()
    return any(issubclass(kind, kinds) for kind in used)


def latency_range(layout: NodeLayout) -> tuple[float, float] | None:
    """Return the declared (min, max) in seconds, or None if the network is not timed."""
    if not isinstance(layout, NetworkLayout) or layout.net.latency is None:
        return None
    low, high = parse_duration(layout.net.latency, "latency", is_maximum=True)
    return low / MICROSECONDS, high / MICROSECONDS


class FaultState:
    """The faults that one run has injected so far, and the budgets that they have used.

    The argument `fault` of the methods is a budget's name, or TIMEOUT, or "" for an action that the
    model lists itself.
    """

    def __init__(self, layout: NodeLayout) -> None:
        self.net = layout.net if isinstance(layout, NetworkLayout) else None  # None: a scenario
        # The number of faults so far, by budget name and the nodes that a limit applies to.
        self.spent = Counter[tuple[str, Names]]()
        self.recovering = set[str]()  # the nodes that are down due to the `crashes` budget
        self.partitions: dict[str, set[Channel]] = {}  # by fault, because they heal separately

    @property
    def blocked(self) -> set[Channel]:
        """The (sender, receiver) directions that some partition blocks."""
        return set[Channel]().union(*self.partitions.values())

    def separates(self, u: str, v: str) -> bool:
        """Return whether a partition blocks either direction between two nodes."""
        return not self.blocked.isdisjoint([(u, v), (v, u)])

    def limits_on(self, effect: object, fault: str) -> dict[tuple[str, Names], float]:
        """Return the limits that this fault counts against, keyed like `spent`."""
        assert self.net is not None
        budget = FaultBudget(self.net, fault)
        place: Names = ()  # the affected nodes; empty for a partition
        if isinstance(effect, Crash):
            place = (effect.who,)
        elif isinstance(effect, Change):
            place = effect.cuts[0]
        return {(fault, key): n for key, n in budget.limits.items() if budget.covers(key, place)}

    def allows(self, effect: object, fault: str) -> bool:
        """Return whether the budgets and the current partitions permit an effect.

        `effect` is a move or a `Change`. `fault` names the budget that pays for it, or is TIMEOUT,
        or "" for a move that the model lists. The budget allows one partition at a time. A
        connection times out only across a partition.
        """
        match effect:
            case Heal():
                return fault in self.partitions
            case _ if not fault:
                return True
            case Restart(who):
                return who in self.recovering
            case Partition() if fault in self.partitions:
                return False
            case Change() if fault == TIMEOUT:
                # A timeout cuts exactly one link.
                return self.separates(*effect.cuts[0])
        limits = self.limits_on(effect, fault)
        return bool(limits) and all(self.spent[key] < limit for key, limit in limits.items())

    def record(self, effect: object, fault: str) -> None:
        """Record that an effect has happened.

        `fault` names the budget that pays for it; "" and TIMEOUT have none. Healing and restarting
        are free.
        """
        match effect:
            case Heal():
                del self.partitions[fault]
            case Partition():
                self.partitions.setdefault(fault, set()).update(effect.directions())
            case Restart(who):
                self.recovering.discard(who)
            case Crash(who) if fault:
                self.recovering.add(who)
        if fault not in ("", TIMEOUT) and not isinstance(effect, Heal | Restart):
            self.spent.update(self.limits_on(effect, fault).keys())
