"""Define `Fault`, the base class of a network's optional features, such as crashes or time.

A subclass can add steps and slots, and can change how other steps behave.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from typing import Any, ClassVar

from roamcheck.model.compiler.bounds import StateConstraints
from roamcheck.model.compiler.channels import Arrival
from roamcheck.model.compiler.execution import Event, StepExecution
from roamcheck.model.compiler.layout import Accesses, Channel, SlotName
from roamcheck.model.compiler.network_layout import LinkPlan, NetworkLayout
from roamcheck.model.compiler.steps import Act, SlotValues, StepFactory
from roamcheck.model.interface import Disabled, Predicate, Slot, Step, StepConstraint, Value
from roamcheck.model.network import ALL, Move, Network, kind_of
from roamcheck.nodes.interface import NodeState
from roamcheck.nodes.learned import Learned
from roamcheck.nodes.violation import Violation

Append = Callable[[Any, tuple[Any, ...]], Value]


class Fault:
    """One optional feature of a network's model. By default, each method changes nothing."""

    # The default values of this fault's slots, by tag: `{"blocked": 0}` covers every slot
    # ("blocked", u, v). Queues of pending work are left out. Some layouts need this because they do
    # not list their slots in advance.
    standing_slots: ClassVar[Mapping[str, Value]] = {}

    def __init__(self, layout: NetworkLayout) -> None:
        self.layout = layout
        self.net = layout.net  # the layout has no slots yet

    @staticmethod
    def assumption(net: Network, learned: Learned) -> str | None:
        """Return the phrase by which results state this fault's assumptions, or None."""
        return None

    # ---- what it adds ----------------------------------------------------------------------------

    @staticmethod
    def plan_links(net: Network, plan: LinkPlan) -> LinkPlan:
        """Return `plan` with any links that this fault adds or changes. Raises ModelError."""
        return plan

    def slots(self) -> Mapping[SlotName, Value]:
        """Return the slots that this fault adds, with their initial values."""
        return {}

    def has_slot(self, tag: str, u: str, v: str) -> bool:
        return tag in self.standing_slots

    def steps(self, factory: StepFactory) -> Iterable[Step]:
        return ()

    def move_action(self, move: Move) -> tuple[Act, Accesses] | None:
        """Return a move's function and slot accesses, or None if this fault has no such move."""
        return None

    def add_bounds(self, bounds: StateConstraints) -> None:
        """Add this fault's constraints on states to `bounds`."""
        return

    # ---- how it changes other steps --------------------------------------------------------------

    def blocking_flags(self) -> Iterable[SlotName]:
        """Return the slots from which `net.blocked` is read, each as (tag, sender, receiver)."""
        return ()

    def reads(self, purpose: str, u: str, v: str) -> Iterable[SlotName]:
        """Return the extra slots that a step must read for this fault, if the layout has them.

        `purpose` says what the step does: "send" or "deliver" from u to v, "relink" u and v,
        "observe" whether messages from u to v are in flight, "handle" an event of u, or "crash" or
        restart u. For "handle" and "crash", v equals u.
        """
        return ()

    def arrive(self, slots: SlotValues, channel: Channel, arrival: Arrival) -> Arrival | Disabled:
        """Return `arrival` as this fault changes it, or why the message cannot arrive yet."""
        return arrival

    def append_function(self, name: SlotName, inner: Append) -> Append:
        """Return the function that appends to slot `name`: `inner`, or a wrapper around it."""
        return inner

    def with_timers(
        self, node: str, before: NodeState, after: NodeState, events: Collection[Event]
    ) -> NodeState:
        """Return the node's state `after`, with its timers updated for the step's `events`."""
        return after

    def finish(self, execution: StepExecution) -> None:
        """Adjust the result of any step. Calling this twice must have the same effect as once."""
        return


def node_classes(net: Network) -> Iterator[tuple[str, type]]:
    """Yield each node's name and class, for each initial state.

    For a snapshot, the immutable stand-in for a node object, yield that object's class.
    """
    for nodes in net.initial_nodes():
        for name, node in nodes.items():
            yield name, kind_of(node)


def at_most(budget: float, singular: str, plural: str) -> str:
    """Return a budget in words, such as "at most 1 crash"."""
    if not budget:
        return f"no {plural}"
    if budget == ALL:
        return f"any number of {plural}"
    return f"at most {budget} {singular if budget == 1 else plural}"


def used_up(budget: str) -> Disabled:
    """Return the result of a step whose budget is exhausted."""
    return Disabled(f"the `{budget}` budget is not used up")


def never_while(slot: Slot, test: Callable[[Any], bool], guard: str) -> StepConstraint:
    """Return a constraint that disables a step while `test` is true of a slot's value.

    `guard` states the condition under which the step is allowed.
    """
    unmet = Violation(guard)
    return StepConstraint(slot, test, Predicate((slot,), lambda _: unmet))
