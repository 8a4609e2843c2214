"""Small models written directly against the `Model` interface, for testing the engines."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from enum import Enum
from typing import Any

from roamcheck.checker.verdicts.verdict import Exploration
from roamcheck.model.interface import (
    SCENARIO_SEMANTICS,
    Disabled,
    Footprint,
    Layout,
    Model,
    Predicate,
    Property,
    PropertyKind,
    ReductionHints,
    Slot,
    SlotItem,
    SlotSpec,
    Step,
    StepContext,
    StepKind,
    Value,
)
from roamcheck.nodes.violation import Violation


def never(
    name: str,
    slot: Slot,
    bad: Callable[[Any], bool],
    kind: PropertyKind = PropertyKind.EVERY_STATE,
    required: bool = True,
) -> Property:
    """Return a property that fails when `bad` is true of the slot's value."""

    def check(values: tuple[Value, ...]) -> Violation | None:
        return Violation("bad", (("value", str(values[0])),)) if bad(values[0]) else None

    return Property(name, kind, (Predicate((slot,), check),), required)


def always_idle(slot: Slot, value: Value) -> bool:
    """Treat every slot as idle, so that every state is quiescent."""
    return True


# ---- two-phase commit: Gray & Lamport, "Consensus on Transaction Commit", module TwoPhase ----


class Rm(Enum):
    """rmState[rm]."""

    WORKING = "working"
    PREPARED = "prepared"
    COMMITTED = "committed"
    ABORTED = "aborted"


class Tm(Enum):
    """tmState."""

    INIT = "init"
    COMMITTED = "committed"
    ABORTED = "aborted"


def union(messages: Value, added: tuple[SlotItem, ...]) -> Value:
    """Add to a set of messages from which nothing is removed."""
    assert isinstance(messages, frozenset)
    return messages | set(added)


@dataclass(frozen=True)
class TwoPhase:
    """The slots: rmState of each resource manager, tmState, tmPrepared, msgs."""

    rms: int

    @property
    def tm(self) -> Slot:
        return self.rms

    @property
    def prepared(self) -> Slot:
        return self.rms + 1

    @property
    def msgs(self) -> Slot:
        return self.rms + 2

    def model(self, *properties: Property) -> Model:
        """Return the model with `TCConsistent`: no manager aborts while another has committed."""
        names = [f"rm{rm}" for rm in range(self.rms)] + ["tm", "prepared"]
        start = ((Rm.WORKING,) * self.rms) + (Tm.INIT, frozenset(), frozenset())
        layout = Layout((*map(SlotSpec, names), SlotSpec("msgs", union)))
        steps = (
            tuple(step for rm in range(self.rms) for step in self._rm_steps(rm)) + self._tm_steps()
        )
        pairs = [(a, b) for a in range(self.rms) for b in range(self.rms) if a != b]
        consistent = Property(
            "consistent",
            PropertyKind.EVERY_STATE,
            tuple(Predicate(pair, _consistent) for pair in pairs),
        )
        return Model(
            f"two-phase commit, {self.rms} managers",
            layout,
            (start,),
            steps,
            (consistent, *properties),
            always_idle,
            semantics=SCENARIO_SEMANTICS,
        )

    def _tm_steps(self) -> tuple[Step, ...]:
        def commit(context: StepContext) -> Disabled | None:
            if context[self.tm] is not Tm.INIT:
                return Disabled('tmState = "init"')
            if context[self.prepared] != frozenset(range(self.rms)):
                return Disabled("tmPrepared = RM")
            context[self.tm] = Tm.COMMITTED
            return context.send(self.msgs, "commit")

        def abort(context: StepContext) -> Disabled | None:
            if context[self.tm] is not Tm.INIT:
                return Disabled('tmState = "init"')
            context[self.tm] = Tm.ABORTED
            return context.send(self.msgs, "abort")

        both = Footprint(reads=(self.tm, self.prepared), appends=(self.msgs,))
        one = Footprint(reads=(self.tm,), appends=(self.msgs,))
        return (
            Step("tm-commit", (), StepKind.PROTOCOL, commit, both),
            Step("tm-abort", (), StepKind.PROTOCOL, abort, one),
        )

    def _rm_steps(self, rm: int) -> tuple[Step, ...]:
        def tm_receives(context: StepContext) -> Disabled | None:
            if context[self.tm] is not Tm.INIT:
                return Disabled('tmState = "init"')
            if ("prepared", rm) not in context[self.msgs]:
                return Disabled("Prepared(rm) in msgs")
            context[self.prepared] |= {rm}
            return None

        def prepare(context: StepContext) -> Disabled | None:
            if context[rm] is not Rm.WORKING:
                return Disabled('rmState[rm] = "working"')
            context[rm] = Rm.PREPARED
            return context.send(self.msgs, ("prepared", rm))

        def choose_to_abort(context: StepContext) -> Disabled | None:
            if context[rm] is not Rm.WORKING:
                return Disabled('rmState[rm] = "working"')
            context[rm] = Rm.ABORTED
            return None

        def hear(message: str, state: Rm) -> Callable[[StepContext], Disabled | None]:
            def act(context: StepContext) -> Disabled | None:
                if message not in context[self.msgs]:
                    return Disabled(f"{message} in msgs")
                context[rm] = state
                return None

            return act

        arguments, receives = (("rm", f"rm{rm}"),), Footprint(reads=(rm, self.msgs))
        every = Footprint(reads=(self.tm, self.prepared, self.msgs))
        sends = Footprint(reads=(rm,), appends=(self.msgs,))
        return (
            Step("tm-receives", arguments, StepKind.PROTOCOL, tm_receives, every),
            Step("prepare", arguments, StepKind.PROTOCOL, prepare, sends),
            Step(
                "choose-to-abort",
                arguments,
                StepKind.ENVIRONMENT,
                choose_to_abort,
                Footprint(reads=(rm,)),
            ),
            Step(
                "hear-commit", arguments, StepKind.PROTOCOL, hear("commit", Rm.COMMITTED), receives
            ),
            Step("hear-abort", arguments, StepKind.PROTOCOL, hear("abort", Rm.ABORTED), receives),
        )


def _consistent(values: tuple[Value, ...]) -> Violation | None:
    return Violation("aborted beside committed") if values == (Rm.ABORTED, Rm.COMMITTED) else None


# ---- a graph given as a list of edges ----


@dataclass(frozen=True)
class Edge:
    """A step from node to node.  `serves` is a flag: 1, 2, …"""

    source: int
    target: int
    serves: int | None = None
    kind: StepKind = StepKind.PROTOCOL


def digraph(
    edges: Iterable[Edge | tuple[int, int]],
    *properties: Property,
    initial: tuple[int, ...] = (0,),
    raised: Mapping[int, frozenset[int]] | None = None,
    unspent: frozenset[int] = frozenset(),
) -> Model:
    """Return a model that walks a graph.

    Slot 0 holds the current node. Slots 1, 2, … are flags, of which raised[node] are busy. The
    budget is spent except in the `unspent` nodes.
    """
    raised = raised or {}
    flags = range(1, 1 + max((flag for flags in raised.values() for flag in flags), default=0))
    slots = (0, *flags)

    def state(node: int) -> tuple[Value, ...]:
        return (node, *(flag in raised.get(node, ()) for flag in flags))

    def step(number: int, edge: Edge) -> Step:
        def act(context: StepContext) -> Disabled | None:
            if context[0] != edge.source:
                return Disabled(f"at {edge.source}")
            return context.update(enumerate(state(edge.target)))

        arguments = (("edge", str(number)), ("from", str(edge.source)), ("to", str(edge.target)))
        return Step("go", arguments, edge.kind, act, Footprint(reads=slots), serves=edge.serves)

    steps = tuple(
        step(number, edge if isinstance(edge, Edge) else Edge(*edge))
        for number, edge in enumerate(edges)
    )
    layout = Layout((SlotSpec("node"), *(SlotSpec(f"flag{flag}") for flag in flags)))
    start = tuple(map(state, initial))
    return Model(
        "digraph",
        layout,
        start,
        steps,
        properties,
        lambda slot, value: slot == 0 or not value,
        (0,),
        lambda v: v[0] not in unspent,
        semantics=SCENARIO_SEMANTICS,
    )


# ---- counters, channels, links ----


def counter(limit: int, *properties: Property, fails_at: int | None = None) -> Model:
    """Return a model that counts to `limit` by one or two. Adding one to `fails_at` raises."""

    def add(amount: int) -> Callable[[StepContext], Disabled | None]:
        def act(context: StepContext) -> Disabled | None:
            if amount == 1 and context[0] == fails_at:
                raise ZeroDivisionError("a defect of the model")
            if context[0] + amount > limit:
                return Disabled("below the limit")
            context[0] += amount
            return None

        return act

    steps = tuple(
        Step(
            "add",
            (("amount", str(amount)),),
            StepKind.PROTOCOL,
            add(amount),
            Footprint(reads=(0,)),
            serves=0,
        )
        for amount in (1, 2)
    )
    return Model(
        "counter",
        Layout((SlotSpec("n"),)),
        ((0,),),
        steps,
        properties,
        lambda slot, value: value == limit,
        semantics=SCENARIO_SEMANTICS,
    )


def ping_pong(*properties: Property, whistle: bool = False, closing: bool = False) -> Model:
    """Return a model in which a ball bounces between two channels forever: a fair cycle.

    With `whistle`, delivering a message from a third channel stops the game, which makes the cycle
    unfair. With `closing`, the environment has one step, which waits for quiescence.
    """
    ab, ba, mail, over, left = range(5)

    def hit(target: Slot) -> Callable[[StepContext], Disabled | None]:
        return lambda context: None if context[over] else context.send(target, context.head)

    def close(context: StepContext) -> Disabled | None:
        if not context[left]:
            return Disabled("open")
        context[left] = 0
        return None

    steps = [
        Step(
            "hit",
            (("by", "b"),),
            StepKind.PROTOCOL,
            hit(ba),
            Footprint(ab, (over,), (ba,)),
            serves=ab,
        ),
        Step(
            "hit",
            (("by", "a"),),
            StepKind.PROTOCOL,
            hit(ab),
            Footprint(ba, (over,), (ab,)),
            serves=ba,
        ),
        Step(
            "hear",
            (),
            StepKind.PROTOCOL,
            lambda context: context.update({over: True}),
            Footprint(mail, (over,)),
            serves=mail,
        ),
        Step(
            "close",
            (),
            StepKind.ENVIRONMENT,
            close,
            Footprint(reads=(left,)),
            only_when_quiescent=True,
        ),
    ]
    start = (("ball",), (), ("whistle",) if whistle else (), False, int(closing))
    layout = Layout(tuple(map(SlotSpec, ("ab", "ba", "mail", "over", "left"))))
    return Model(
        "ping-pong",
        layout,
        (start,),
        tuple(steps),
        properties,
        lambda slot, value: slot > mail or not value,
        (left,),
        lambda v: not v[0],
        semantics=SCENARIO_SEMANTICS,
    )


def lossy_channel(messages: int, losses: int, *properties: Property) -> Model:
    """The environment sends the numbers 0, 1, … over a channel; up to `losses` of them are lost.

    Slots: channel, received, sent, lost.
    """
    channel, received, sent, lost = range(4)

    def send(context: StepContext) -> Disabled | None:
        if context[sent] == messages:
            return Disabled("messages are left")
        context.send(channel, context[sent])
        context[sent] += 1
        return None

    def lose(context: StepContext) -> Disabled | None:
        if context[lost] == losses:
            return Disabled("losses are left")
        context[lost] += 1
        return None

    def receive(context: StepContext) -> None:
        context.send(received, context.head)

    steps = (
        Step(
            "deliver",
            (),
            StepKind.PROTOCOL,
            receive,
            Footprint(channel, (), (received,)),
            serves=channel,
        ),
        Step("send", (), StepKind.ENVIRONMENT, send, Footprint(reads=(sent,), appends=(channel,))),
        Step("lose", (), StepKind.LOSS, lose, Footprint(channel, (lost,))),
    )
    layout = Layout(tuple(map(SlotSpec, ("channel", "received", "sent", "lost"))))
    start = ((), (), 0, 0)
    budget = (messages, losses)
    return Model(
        "lossy",
        layout,
        (start,),
        steps,
        properties,
        lambda slot, value: slot != channel or not value,
        (sent, lost),
        lambda v: v == budget,
        semantics=SCENARIO_SEMANTICS,
    )


def arrived(messages: int, kind: PropertyKind, required: bool = True) -> Property:
    """Return the property that everything sent over `lossy_channel` has arrived."""

    def check(values: tuple[Value, ...]) -> Violation | None:
        received, sent = values
        assert isinstance(received, tuple)
        return (
            None
            if len(received) == sent
            else Violation(
                "sent and not received", (("received", str(received)), ("sent", str(sent)))
            )
        )

    return Property("arrived", kind, (Predicate((1, 2), check),), required)


def crane(*properties: Property) -> Model:
    """Return a model with dynamic footprints: a crane lifts only from the pile beneath it."""
    place, heap = 2, 3

    def lift(pile: Slot) -> Step:
        def act(context: StepContext) -> Disabled | None:
            return (
                context.send(heap, context.head)
                if context[place] == pile
                else Disabled("over the pile")
            )

        footprint = Footprint(pile, (place,), (heap,))
        return Step("lift", (("pile", str(pile)),), StepKind.PROTOCOL, act, footprint)

    def turn(context: StepContext) -> Disabled | None:
        return (
            context.update({place: context[place] + 1})
            if context[place] < 2
            else Disabled("not at the end")
        )

    def selector(step: Step) -> Callable[[Value], Footprint | Disabled]:
        return lambda value: (
            step.footprint if value == step.footprint.takes else Disabled("over it")
        )

    lifts = tuple(map(lift, (0, 1)))
    hints = ReductionHints(
        {(lifter.action, lifter.arguments): (place, selector(lifter)) for lifter in lifts}
    )
    return Model(
        "crane",
        Layout(tuple(map(SlotSpec, ("pile0", "pile1", "place", "heap")))),
        ((("a", "b"), ("c",), 0, ()),),
        (*lifts, Step("turn", (), StepKind.ENVIRONMENT, turn, Footprint(reads=(place,)))),
        properties,
        lambda slot, value: slot > 1 or not value,
        (place,),
        lambda v: v[0] == 2,
        hints,
        semantics=SCENARIO_SEMANTICS,
    )


def summary(result: Exploration) -> tuple[Any, ...]:
    """Return the parts of a result that do not depend on timing or the engine."""
    failed = (
        None
        if result.failed is None
        else (result.failed.index, result.failed.initial, result.failed.steps, str(result.failed))
    )
    return (
        result.counts,
        result.verdicts,
        result.complete,
        result.steps_by_action,
        result.unfired,
        failed,
    )
