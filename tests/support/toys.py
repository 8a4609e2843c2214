"""Small models through the narrow waist, none of which knows of publish/subscribe.

Each is a function that closes a protocol into a `Model`; what can be varied is an argument.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from enum import Enum
from typing import Any

from roamcheck.model.compiler.hints import ReductionHints
from roamcheck.model.interface import (
    Disabled,
    Footprint,
    Layout,
    Model,
    Predicate,
    Property,
    PropertyKind,
    Slot,
    SlotItem,
    SlotSpec,
    Step,
    StepContext,
    StepKind,
    Value,
)
from roamcheck.spec.violation import Violation


def never(
    name: str,
    slot: Slot,
    bad: Callable[[Any], bool],
    scope: PropertyKind = PropertyKind.EVERY_STATE,
    decisive: bool = True,
) -> Property:
    """No value of the slot is bad."""

    def check(values: tuple[Value, ...]) -> Violation | None:
        return Violation("bad", (("value", str(values[0])),)) if bad(values[0]) else None

    return Property(name, scope, (Predicate((slot,), check),), decisive)


def always_idle(slot: Slot, value: Value) -> bool:
    """Nothing is ever owed: every state is quiescent."""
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


def union(messages: Value, words: tuple[SlotItem, ...]) -> Value:
    """Add to a set of messages from which nothing is removed."""
    assert isinstance(messages, frozenset)
    return messages | set(words)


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
        """`TCConsistent` is always asked: no resource manager has
        aborted while another has committed.
        """
        names = [f"rm{rm}" for rm in range(self.rms)] + ["tm", "prepared"]
        start = ((Rm.WORKING,) * self.rms) + (Tm.INIT, frozenset(), frozenset())
        layout = Layout((*map(SlotSpec, names), SlotSpec("msgs", union)))
        steps = tuple(step for rm in range(self.rms) for step in self._of_rm(rm)) + self._of_tm()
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
        )

    def _of_tm(self) -> tuple[Step, ...]:
        def commit(at: StepContext) -> Disabled | None:
            if at[self.tm] is not Tm.INIT:
                return Disabled('tmState = "init"')
            if at[self.prepared] != frozenset(range(self.rms)):
                return Disabled("tmPrepared = RM")
            at[self.tm] = Tm.COMMITTED
            return at.send(self.msgs, "commit")

        def abort(at: StepContext) -> Disabled | None:
            if at[self.tm] is not Tm.INIT:
                return Disabled('tmState = "init"')
            at[self.tm] = Tm.ABORTED
            return at.send(self.msgs, "abort")

        both = Footprint(reads=(self.tm, self.prepared), appends=(self.msgs,))
        one = Footprint(reads=(self.tm,), appends=(self.msgs,))
        return (
            Step("tm-commit", (), StepKind.PROTOCOL, commit, both),
            Step("tm-abort", (), StepKind.PROTOCOL, abort, one),
        )

    def _of_rm(self, rm: int) -> tuple[Step, ...]:
        def tm_receives(at: StepContext) -> Disabled | None:
            if at[self.tm] is not Tm.INIT:
                return Disabled('tmState = "init"')
            if ("prepared", rm) not in at[self.msgs]:
                return Disabled("Prepared(rm) in msgs")
            at[self.prepared] |= {rm}
            return None

        def prepare(at: StepContext) -> Disabled | None:
            if at[rm] is not Rm.WORKING:
                return Disabled('rmState[rm] = "working"')
            at[rm] = Rm.PREPARED
            return at.send(self.msgs, ("prepared", rm))

        def choose_to_abort(at: StepContext) -> Disabled | None:
            if at[rm] is not Rm.WORKING:
                return Disabled('rmState[rm] = "working"')
            at[rm] = Rm.ABORTED
            return None

        def hear(word: str, state: Rm) -> Callable[[StepContext], Disabled | None]:
            def act(at: StepContext) -> Disabled | None:
                if word not in at[self.msgs]:
                    return Disabled(f"{word} in msgs")
                at[rm] = state
                return None

            return act

        who, hears = (("rm", f"rm{rm}"),), Footprint(reads=(rm, self.msgs))
        every = Footprint(reads=(self.tm, self.prepared, self.msgs))
        says = Footprint(reads=(rm,), appends=(self.msgs,))
        return (
            Step("tm-receives", who, StepKind.PROTOCOL, tm_receives, every),
            Step("prepare", who, StepKind.PROTOCOL, prepare, says),
            Step(
                "choose-to-abort",
                who,
                StepKind.ENVIRONMENT,
                choose_to_abort,
                Footprint(reads=(rm,)),
            ),
            Step("hear-commit", who, StepKind.PROTOCOL, hear("commit", Rm.COMMITTED), hears),
            Step("hear-abort", who, StepKind.PROTOCOL, hear("abort", Rm.ABORTED), hears),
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
    """Slot 0 holds the node; the slots 1, 2, … are flags, busy in the nodes whose set in `raised`
    has them.

    The budget is spent in all nodes but the `unspent` ones.
    """
    raised = raised or {}
    flags = range(1, 1 + max((flag for flags in raised.values() for flag in flags), default=0))
    slots = (0, *flags)

    def state(node: int) -> tuple[Value, ...]:
        return (node, *(flag in raised.get(node, ()) for flag in flags))

    def step(number: int, edge: Edge) -> Step:
        def act(at: StepContext) -> Disabled | None:
            if at[0] != edge.source:
                return Disabled(f"at {edge.source}")
            return at.update(enumerate(state(edge.target)))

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
    )


# ---- counters, channels, links ----


def counter(limit: int, *properties: Property, fails_at: int | None = None) -> Model:
    """Counts to `limit` in steps of one and of two; raises when a
    step of one is to leave `fails_at`.
    """

    def add(amount: int) -> Callable[[StepContext], Disabled | None]:
        def act(at: StepContext) -> Disabled | None:
            if amount == 1 and at[0] == fails_at:
                raise ZeroDivisionError("a defect of the model")
            if at[0] + amount > limit:
                return Disabled("below the limit")
            at[0] += amount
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
    )


def ping_pong(*properties: Property, whistle: bool = False, closing: bool = False) -> Model:
    """A ball goes to and fro over two channels for ever: a fair cycle.

    With `whistle`, a message waits in a third channel, and once it is heard a ball that arrives
    is kept: the cycle is left unfair. With `closing`, the environment's one step waits for silence,
    and so for ever.
    """
    ab, ba, mail, over, left = range(5)

    def hit(target: Slot) -> Callable[[StepContext], Disabled | None]:
        return lambda at: None if at[over] else at.send(target, at.head)

    def close(at: StepContext) -> Disabled | None:
        if not at[left]:
            return Disabled("open")
        at[left] = 0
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
            lambda at: at.update({over: True}),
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
    )


def lossy_channel(words: int, losses: int, *properties: Property) -> Model:
    """The environment sends the numbers 0, 1, … over a channel; up to `losses` of them are lost.

    Slots: channel, received, sent, lost.
    """
    channel, received, sent, lost = range(4)

    def send(at: StepContext) -> Disabled | None:
        if at[sent] == words:
            return Disabled("words are left")
        at.send(channel, at[sent])
        at[sent] += 1
        return None

    def lose(at: StepContext) -> Disabled | None:
        if at[lost] == losses:
            return Disabled("losses are left")
        at[lost] += 1
        return None

    def receive(at: StepContext) -> None:
        at.send(received, at.head)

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
    budget = (words, losses)
    return Model(
        "lossy",
        layout,
        (start,),
        steps,
        properties,
        lambda slot, value: slot != channel or not value,
        (sent, lost),
        lambda v: v == budget,
    )


def arrived(words: int, scope: PropertyKind, decisive: bool = True) -> Property:
    """Of a lossy channel: all that was sent has arrived."""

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

    return Property("arrived", scope, (Predicate((1, 2), check),), decisive)


def crane(*properties: Property) -> Model:
    """Loads go from two piles to a heap, by a crane that stands over the first, the
    second, or neither: its place tells which step can happen, and that is promised.
    """
    place, heap = 2, 3

    def lift(pile: Slot) -> Step:
        def act(at: StepContext) -> Disabled | None:
            return at.send(heap, at.head) if at[place] == pile else Disabled("over the pile")

        touches = Footprint(pile, (place,), (heap,))
        return Step("lift", (("pile", str(pile)),), StepKind.PROTOCOL, act, touches)

    def turn(at: StepContext) -> Disabled | None:
        return at.update({place: at[place] + 1}) if at[place] < 2 else Disabled("not at the end")

    def narrower(step: Step) -> Callable[[Value], Footprint | Disabled]:
        return lambda value: (
            step.footprint if value == step.footprint.takes else Disabled("over it")
        )

    lifts = tuple(map(lift, (0, 1)))
    promises = ReductionHints(
        {(one.action, one.arguments): (place, narrower(one)) for one in lifts}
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
        promises,
    )
