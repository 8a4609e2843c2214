"""Model `Network(disconnects=N)`: a link may go down, and each end notices that on its own."""

from __future__ import annotations

from collections.abc import Hashable, Iterator, Mapping
from functools import partial

from roamcheck.model.compiler.budget import FaultBudget, charged
from roamcheck.model.compiler.execution import Outcome
from roamcheck.model.compiler.layout import Accesses, NodeLayout, SlotName
from roamcheck.model.compiler.network_layout import NetworkLayout
from roamcheck.model.compiler.steps import SlotValues, StepFactory
from roamcheck.model.interface import Disabled, Step, StepKind, Value
from roamcheck.model.network import Change, Network
from roamcheck.nodes.errors import HandlerError
from roamcheck.nodes.learned import Learned
from roamcheck.nodes.values.identity import identity

from .base import Fault, at_most, used_up

REMAINING = ("disconnects",)


class Disconnects(Fault):
    @staticmethod
    def assumption(net: Network, learned: Learned) -> str:
        budget = FaultBudget(net, "disconnects")
        return " and ".join(
            at_most(count, "disconnect", "disconnects")
            + (f" on {budget.place_text(key)}" if key else "")
            for key, count in budget.stated_limits().items()
        )

    def slots(self) -> Mapping[SlotName, Value]:
        return {REMAINING: self.layout.disconnects.initial}

    def steps(self, factory: StepFactory) -> Iterator[Step]:
        """Yield an optional step that cuts the link, for each link that the budget covers."""
        for a, b in self.layout.failing_links():
            reads, appends = cut_accesses(self.layout, a, b)
            yield from factory.make_steps(
                "disconnect",
                (("a", a), ("b", b), ("budget", "disconnects")),
                StepKind.MAY,
                partial(self.disconnect, a, b),
                ([REMAINING, *reads], appends),
            )

    def disconnect(
        self, a: str, b: str, slots: SlotValues, _: object
    ) -> Iterator[Outcome | Disabled]:
        """Cut the link between `a` and `b`, and charge the remaining budget one disconnect."""
        remaining = charged(slots[REMAINING], self.layout.disconnects.key_indices(a, b))
        if remaining is None:
            return iter([used_up("disconnects")])
        return cut_outcomes(self.layout, a, b, {**slots, REMAINING: remaining})


def cut_accesses(layout: NodeLayout, a: str, b: str) -> Accesses:
    """Return the slots that a failure of the link between two nodes reads, and appends to."""
    reads, appends = layout.change_accesses(Change(cuts=[(a, b)]))
    return [a, b, *reads], appends


def cut_outcomes(
    layout: NetworkLayout, a: str, b: str, slots: SlotValues
) -> Iterator[Outcome | Disabled]:
    """Yield the outcomes of a failure of the link between two nodes."""
    outcomes = [after.outcome() for after in layout.begin_step(slots).failures(a, b)]
    if not outcomes:
        yield Disabled(f"the link between {a} and {b} is up")
        return
    # If both ends notice in this step, a monitor or a synchronous receiver can tell which end is
    # first. So try the other order too.
    if layout.net.world == "ideal" and (layout.observers or layout.policy.synchronous):
        known = {effect_key(outcome): k for k, outcome in enumerate(outcomes)}
        try:
            for after in layout.begin_step(slots).apply_change(Change(cuts=[(b, a)])):
                outcome = after.outcome()
                if (k := known.get(effect_key(outcome))) is None:
                    outcomes.append(outcome)
                else:
                    outcomes[k] = outcomes[k]._replace(paths=outcomes[k].paths + outcome.paths)
        except HandlerError as error:  # the first order is still possible
            outcomes.append(Outcome(slots, {}, error=error))
    yield from outcomes


def effect_key(outcome: Outcome) -> Hashable:
    """Return a key that two outcomes share only if they have the same effect."""
    values = frozenset((slot, identity(value)) for slot, value in outcome.values.items())
    appended = frozenset((slot, identity((*items,))) for slot, items in outcome.appended.items())
    return values, appended, outcome.error
