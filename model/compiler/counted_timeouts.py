"""Limit how often timers fire when all network graphs of one size are checked.

Without `latency`, a periodic timer could fire again and again before its messages arrive, and no
search would end. So each timeout spends one unit of the budget `concurrent_moves`, as an action of
the environment does.

A timer must fire eventually, so an empty budget cannot disable it: an execution could then end
without the timeout. The timeout makes the budget negative instead, and the search does not go
beyond that state. A timeout that changes nothing is free, so that a finished network still counts
as finished.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import replace

from roamcheck.model.interface import Disabled, Step, StepKind
from roamcheck.model.scoped import ScopedNetwork
from roamcheck.nodes.values.identity import is_same

from .budget import BudgetCost
from .execution import Outcome
from .layout import BUDGET
from .network_layout import NetworkLayout
from .steps import SlotValues, StepFactory
from .timers import UntimedTimeouts

OVERDRAWN = -1
RARELY = ("rarely", "yes")  # marks a step that may fire any timer, but only finitely often


class CountedTimeouts(UntimedTimeouts):
    """A node's timeouts, each charged to `concurrent_moves`.

    The timers in `cut_off` always overdraw that budget, so their timeouts are always pruned.
    """

    layout: NetworkLayout

    def __init__(
        self,
        factory: StepFactory,
        node: str,
        on_busy: Callable[[str, str], None],
        cut_off: Collection[str] = (),
    ) -> None:
        super().__init__(factory, node, on_busy, is_early=False)
        self.cut_off = cut_off
        self.reads = [*self.reads, BUDGET]
        # Also read the observers and the node's link requests, to tell if a timeout changes them.
        if self.layout.net.when_quiescent:
            self.reads += [*self.layout.observers, ("wish", node, "")]

    def act(self, slots: SlotValues, message: object) -> Sequence[Outcome | Disabled]:
        return [self.charged(slots, outcome) for outcome in super().act(slots, message)]

    def charged(self, slots: SlotValues, outcome: Outcome | Disabled) -> Outcome | Disabled:
        if isinstance(outcome, Disabled) or not self.layout.compares_nodes:
            return outcome
        if self.changes_nothing(slots, outcome):
            return outcome
        budget = slots[BUDGET]
        left = OVERDRAWN if outcome.fairness_key in self.cut_off else budget.concurrent_moves - 1
        values = {**outcome.values, BUDGET: replace(budget, concurrent_moves=left)}
        return outcome._replace(values=values)

    def changes_nothing(self, slots: SlotValues, outcome: Outcome) -> bool:
        after = dict(outcome.values)
        for name, items in outcome.appended.items():
            if items and name not in slots:
                return False
            if items:
                after[name] = self.layout.appender(name)(after[name], tuple(items))
        return all(is_same(value, after[name]) for name, value in slots.items())


def counted_timeouts(
    layout: NetworkLayout, factory: StepFactory, node: str, on_busy: Callable[[str, str], None]
) -> Iterator[Step]:
    net = layout.net
    assert isinstance(net, ScopedNetwork)
    steps = [*CountedTimeouts(factory, node, on_busy, cut_off=net.rare_timers).steps()]
    if net.early_timeouts:
        early = UntimedTimeouts(factory, node, on_busy, is_early=True)
        # An early timeout needs a message in flight, and the move that sent it may have used up
        # `concurrent_moves`. So it spends only its own budget, as every fault does.
        steps += early.steps(BudgetCost("early"))
    for step in steps:
        yield step if net.has_fair_timers else replace(step, kind=StepKind.MAY)
    if net.rare_timers:
        for step in CountedTimeouts(factory, node, on_busy).steps():
            arguments = *step.arguments, RARELY
            footprints = factory.dynamic_footprints
            footprints[step.action, arguments] = footprints[step.action, step.arguments]
            yield replace(
                step,
                arguments=arguments,
                kind=StepKind.MAY,
                is_transient=True,
                fairness_class=lambda _: (*RARELY, None),
            )
