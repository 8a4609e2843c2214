"""Model `Network(crashes=N)`: a running node may crash, and then eventually restarts."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from functools import partial

from roamcheck.model.compiler.budget import FaultBudget, charged
from roamcheck.model.compiler.execution import Outcome, StepExecution
from roamcheck.model.compiler.layout import SlotName
from roamcheck.model.compiler.moves import move_accesses, move_outcomes
from roamcheck.model.compiler.steps import SlotValues, StepFactory
from roamcheck.model.interface import Disabled, Step, StepKind, Value
from roamcheck.model.network import Crash, Network, Restart
from roamcheck.nodes.learned import Learned

from .base import Fault, at_most, used_up

REMAINING = ("crashes",)  # the slot of the crashes left: a tuple with one number per budget key


def recovering(node: str) -> SlotName:
    """Return the slot that is set while the `crashes` budget, not a `Crash` move, has a node
    down.
    """
    return "recovering", node, ""


class Crashes(Fault):
    @staticmethod
    def assumption(net: Network, learned: Learned) -> str:
        budget = FaultBudget(net, "crashes")
        counts = " and ".join(
            at_most(count, "crash", "crashes") + (f" of {budget.place_text(key)}" if key else "")
            for key, count in budget.stated_limits().items()
        )
        each = "each " if sum(budget.counters) > 1 else ""
        return f"{counts}, {each}followed by a restart"

    def crashing_nodes(self) -> list[str]:
        """Return the nodes that may crash. A monitor node may only if the budget names it."""
        budget = self.layout.crashes
        if not budget.is_keyed:
            return self.layout.participants
        return [node for node in sorted(self.layout.initial_nodes[0]) if budget.limit(node)]

    def slots(self) -> Mapping[SlotName, Value]:
        """Return the remaining budget, and a crashed flag per node."""
        flags = dict.fromkeys(map(recovering, self.crashing_nodes()), False)
        return {REMAINING: self.layout.crashes.counters, **flags}

    def steps(self, factory: StepFactory) -> Iterator[Step]:
        """Yield a crash step and a restart step for each node that may crash.

        The crash need never happen, but the restart must eventually follow it.
        """
        for node in self.crashing_nodes():
            arguments = (("who", node), ("budget", "crashes"))
            reads, appends = move_accesses(self.layout, Crash(node))
            crash = partial(self.crash, factory, node)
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
        self, factory: StepFactory, node: str, slots: SlotValues, _: object
    ) -> Iterator[Outcome | Disabled]:
        """Crash a node, and charge the remaining budget."""
        remaining = charged(slots[REMAINING], self.layout.crashes.key_indices(node))
        if remaining is None:
            return iter([used_up("crashes")])
        after = {**slots, REMAINING: remaining, recovering(node): True}
        return move_outcomes(factory, Crash(node), after)

    def restart(
        self, factory: StepFactory, node: str, slots: SlotValues, _: object
    ) -> Iterator[Outcome | Disabled]:
        """Restart a node, provided that the `crashes` budget crashed it, and not a `Crash` move."""
        if not slots[recovering(node)]:
            return iter([Disabled(f"{node} has crashed under the `crashes` budget")])
        return move_outcomes(factory, Restart(node), slots)

    def reads(self, purpose: str, u: str, v: str) -> Iterable[SlotName]:
        """Return the extra slot that a crash or restart of node `u` reads: its `recovering`
        flag.
        """
        return [recovering(u)] if purpose == "crash" else []

    def finish(self, execution: StepExecution) -> None:
        """Clear a node's `recovering` flag when it restarts, even through a `Restart` move."""
        for node, event, _ in execution.events:
            if event == "restart" and recovering(node) in execution.values:
                execution.values[recovering(node)] = False
