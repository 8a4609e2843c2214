"""The `crashes` budget: a running node may crash, and then eventually restarts."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from functools import partial

from roamcheck.model.compiler.execution import Outcome, StepExecution
from roamcheck.model.compiler.layout import SlotName
from roamcheck.model.compiler.moves import move_accesses, move_outcomes
from roamcheck.model.compiler.steps import SlotValues, StepFactory
from roamcheck.model.interface import Disabled, Step, StepKind, Value
from roamcheck.model.network import Crash, Network, Restart

from .base import Fault, at_most, used_up

REMAINING = ("crashes",)  # a tuple: one total, or one number for each named node


def recovering(node: str) -> SlotName:
    """Return the slot that says whether the node has crashed under the budget."""
    return "recovering", node, ""


class Crashes(Fault):
    @staticmethod
    def is_used(net: Network) -> bool:
        return any(net.crashes.values()) if isinstance(net.crashes, Mapping) else bool(net.crashes)

    @staticmethod
    def assumption(net: Network, branch_limits: Mapping[str, int]) -> str:
        # `crashes` is a count per node, or one total, which gets the empty name here.
        budgets = net.crashes if isinstance(net.crashes, Mapping) else {"": net.crashes}
        counts = " and ".join(
            at_most(count, "crash", "crashes") + (f" of {node}" if node else "")
            for node, count in sorted(budgets.items())
            if count
        )
        each = "each " if sum(budgets.values()) > 1 else ""
        return f"{counts}, {each}followed by a restart"

    def accounts(self) -> dict[str, int]:
        """Return the nodes that may crash, each with its position in REMAINING.

        REMAINING is the slot with the tuple of crashes left. If the budget is one total, all nodes
        share position 0.
        """
        crashes = self.net.crashes
        if isinstance(crashes, Mapping):
            return {node: n for n, node in enumerate(sorted(crashes)) if crashes[node]}
        return dict.fromkeys(self.layout.participants, 0)

    def slots(self) -> Mapping[SlotName, Value]:
        """Return the remaining budget (one total, or one per node) and a crashed flag per node."""
        crashes = self.net.crashes
        totals = map(crashes.get, sorted(crashes)) if isinstance(crashes, Mapping) else [crashes]
        return {REMAINING: tuple(totals), **dict.fromkeys(map(recovering, self.accounts()), False)}

    def steps(self, factory: StepFactory) -> Iterator[Step]:
        """Yield an optional crash and a fair restart for each node that may crash."""
        for node, account in self.accounts().items():
            arguments = (("who", node), ("budget", "crashes"))
            reads, appends = move_accesses(self.layout, Crash(node))
            # `account` is the node's position in REMAINING, the slot with the crashes left.
            crash = partial(self.crash, factory, node, account)
            accesses = [REMAINING, *reads], appends
            yield from factory.make_steps("crash", arguments, StepKind.MAY, crash, accesses)
            yield from factory.make_steps(
                "restart",
                arguments,
                StepKind.ENVIRONMENT,
                partial(self.restart, factory, node),
                move_accesses(self.layout, Restart(node)),
            )

    def crash(
        self, factory: StepFactory, node: str, account: int, slots: SlotValues, _: object
    ) -> Iterator[Outcome | Disabled]:
        """Crash a node, and charge the position `account` of the remaining budget."""
        if not slots[REMAINING][account]:
            return iter([used_up("crashes")])
        remaining = list(slots[REMAINING])
        remaining[account] -= 1
        charged = {**slots, REMAINING: tuple(remaining), recovering(node): True}
        return move_outcomes(factory, Crash(node), charged)

    def restart(
        self, factory: StepFactory, node: str, slots: SlotValues, _: object
    ) -> Iterator[Outcome | Disabled]:
        """Restart a node, provided that it crashed under the budget and not by a `Crash` move."""
        if not slots[recovering(node)]:
            return iter([Disabled(f"{node} has crashed under the `crashes` budget")])
        return move_outcomes(factory, Restart(node), slots)

    def reads(self, purpose: str, u: str, v: str) -> Iterable[SlotName]:
        """Make a crash or restart of node `u` read whether it has crashed under the budget."""
        return [recovering(u)] if purpose == "crash" else []

    def finish(self, execution: StepExecution) -> None:
        """End a node's recovery when it restarts, also through a `Restart` move."""
        for node, event, _ in execution.events:
            if event == "restart" and recovering(node) in execution.values:
                execution.values[recovering(node)] = False
