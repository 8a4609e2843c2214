"""The narrow waist: all that an engine ever sees of a model.

A *state* is a tuple of slot values.  A *step* is a pure local function with a declared footprint:
it takes the head of at most one channel, reads (and may replace) some slots, and adds words at the
end of others without looking at them.  `fire` lifts it to a whole state and is the definition; an
engine may ask a step once for each distinct combination of what it sees, and look the rest up.

Nothing here knows of publish/subscribe, nor of nodes; the tests explore two-phase commit through
it.  What short cuts rely on besides is in `promises.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Sequence
from dataclasses import InitVar, dataclass, field
from enum import Enum
from typing import TYPE_CHECKING, Any
from warnings import warn

from roamcheck.spec.errors import (
    ModelError,
)
from roamcheck.spec.identity import ExactTuple
from roamcheck.spec.violation import Violation

from . import deprecated
from .compiler.hints import NONE, ReductionHints

Slot = int  # an index into the state vector
Value = Hashable  # the immutable content of a slot
Word = Hashable  # what is appended to a slot: a message, a ghost record's entry
State = tuple[Value, ...]


class StepKind(Enum):
    """Who takes a step, and whether it must eventually happen."""

    PROTOCOL = "protocol"  # a node's step; weakly fair
    ENVIRONMENT = "environment"  # a listed move; weakly fair, unless the model has a budget
    MAY = "may"  # an optional move
    LOSS = "loss"  # a fault

    @property
    def is_node_step(self) -> bool:
        """Whether a state in which such a step is enabled is not quiescent."""
        return self is StepKind.PROTOCOL

    @property
    def is_fair(self) -> bool:
        """Whether an execution cannot end while such a step is enabled."""
        return self in (StepKind.PROTOCOL, StepKind.ENVIRONMENT)


class PropertyKind(Enum):
    """The temporal form of a property."""

    EVERY_STATE = "every state"
    QUIESCENT = "every quiescent state"
    RUN = "every run"
    LAST = "from some point on in every run"
    RESTS = "every run comes to rest"
    LEADS_TO = "after each state of one kind"
    SOMETIMES = "some state"
    AGAIN = "every quiescent state that comes again and again"
    SAME = "from some point on nothing changes"


class FootprintError(ModelError):
    """A step wrote what it had not declared; the model is wrong, not its input."""


def extend(value: Value, messages: tuple[Word, ...]) -> Value:
    """Append to a slot that holds a sequence: a FIFO channel."""
    assert isinstance(value, tuple)
    return (*value, *messages)


@dataclass(frozen=True, slots=True)
class SlotSpec:
    """One component of the state: its name and how words are added to it."""

    name: str
    append: Callable[[Value, tuple[Word, ...]], Value] = field(
        default=extend, compare=False, repr=False
    )


@dataclass(frozen=True, slots=True)
class Layout:
    """The fixed, ordered list of slots of a model."""

    slots: tuple[SlotSpec, ...]

    def index(self, name: str) -> Slot:
        """The slot called `name`; raises KeyError."""
        for slot, spec in enumerate(self.slots):
            if spec.name == name:
                return slot
        raise KeyError(name)


@dataclass(frozen=True, slots=True)
class Footprint:
    """What a step touches.

    `takes` is a slot holding a tuple; the step is disabled while that is empty.  `word` is what the
    step is given where a value has narrowed it to that (`promises.py`).
    """

    takes: Slot | None = None
    reads: tuple[Slot, ...] = ()
    appends: tuple[Slot, ...] = ()
    word: Word | None = None


class StepContext(dict[Slot, Any]):
    """What a step sees, and leaves: at[slot], the word that it takes, the words that it sends, and
    what happened to nodes on the way.

    A slot that it has not declared cannot be touched.
    """

    __slots__ = ("head", "heard", "sent")

    def __init__(self, values: Iterable[tuple[Slot, Value]], head: Word | None = None) -> None:
        super().__init__(values)
        self.head: Any = head
        self.sent: dict[Slot, tuple[Any, ...]] = {}
        self.heard: Sequence[Any] = ()

    def __missing__(self, slot: Slot) -> Value:
        raise FootprintError(f"slot {slot} is not declared")

    def send(self, slot: Slot, *words: Word) -> None:
        """Add words to a slot."""
        self.sent[slot] = (*self.sent.get(slot, ()), *words)


@dataclass(frozen=True, slots=True)
class Disabled:
    """Why a step cannot fire here.

    `for_good` promises that the step cannot fire in any later state either; a reduction builds on
    that.
    """

    guard: str
    for_good: bool = field(default=False, compare=False, repr=False)
    slot: InitVar[Slot | None] = None  # deprecated reduction hint, no longer used


@deprecated.former_keywords("within", "guard", "narrows", react="act", fixed="touches")
@dataclass(frozen=True, slots=True)
class Step:
    """A transition of the model.

    `act(at)` is pure: what it sees decides what it leaves there, or why the step is disabled.
    `claims` is what the step costs: a slot, which `act` does not see, and a function that says what
    is left there, or that it is not enough.  It is asked first.
    """

    action: str  # "deliver", "migrate", …
    arguments: tuple[tuple[str, str], ...]  # (("from", "b3"), ("to", "b2"))
    kind: StepKind
    act: Callable[[StepContext], Disabled | None] = field(compare=False, repr=False)
    touches: Footprint = Footprint()
    claims: tuple[Slot, Callable[[Any], Value | Disabled]] | None = field(
        default=None, compare=False, repr=False
    )
    serves: Slot | None = None  # fairness class: the slot that this step empties in the end
    only_when_quiescent: bool = False  # but for the slot that it serves
    # What was owed and has happened, where several steps stand for one thing, or one for several;
    # None: the step itself.
    due: Callable[[StepContext], Hashable] | None = field(default=None, compare=False, repr=False)
    is_fair_loss: bool = False  # if it recurs forever, so does the delivery that `due` names
    needs_effect: bool = False  # it counts as enabled only where it changes the state

    def __str__(self) -> str:
        return f"{self.action}({', '.join(value for _, value in self.arguments)})"


@dataclass(frozen=True, slots=True)
class Predicate:
    """A condition on some slots: `check` sees the values of `reads`
    alone and says what is breached, or None.
    """

    reads: tuple[Slot, ...]
    check: Callable[[tuple[Value, ...]], Violation | None] = field(compare=False, repr=False)
    # of one slot that holds a sequence: breached if, and only if, one of its words is
    wordwise: bool = False
    # `check` takes no more of the values than it needs, each by its place
    by_place: bool = False
    blind: tuple[Slot, ...] = ()  # of `reads`: words appended there never change the answer


@deprecated.former_keywords("mendable")
@dataclass(frozen=True, slots=True)
class Property:
    """What must hold, as predicates that an engine asks by `scope`.

    EVERY_STATE: in every state.  QUIESCENT: in every state whose slots are all idle.  RUN: in
    every quiescent state with the environment's budget spent, and besides no weakly fair run of
    protocol steps goes on for ever once it is spent.

    LAST: from some point on, for good, in every fair run.  RESTS: once moves are over, every fair
    run ends.  LEADS_TO: where the first of two predicates holds, the second does later.  SOMETIMES:
    the predicate says where it holds, and that is wanted.

    Of a model that says which slots are idle: AGAIN: in every quiescent state that steps of nodes
    and steps that may come lead back to.  SAME: what the predicates say is the same wherever they
    do.  What is left of the budget need not be used for that.
    """

    name: str
    scope: PropertyKind
    predicates: tuple[Predicate, ...]
    # False: reported, but not part of the exit code unless it was asked for by name
    decisive: bool = True
    # a breach stays one; or else a reduction must not skip over it
    lasting: bool = False
    # they fail, in states of this scope, where the property is put to the test; none: it always is
    premise: tuple[Predicate, ...] = ()
    otherwise: str | None = None  # what to say where it never was


@dataclass(frozen=True, slots=True)
class Measure:
    """How far a state is from a good one: the larger, the more a guided search wants
    to see of it.  It decides nothing; properties do.
    """

    name: str
    reads: tuple[Slot, ...]
    # of the values of `reads`
    value: Callable[[tuple[Value, ...]], float] = field(compare=False, repr=False)


def not_said(slot: Slot, value: Value) -> bool:
    """The model promises nothing of this kind: it follows from which steps are enabled."""
    raise AssertionError("asked of a model that does not say which slots are idle")


@deprecated.former_keywords("unordered", "symmetries")
@dataclass(frozen=True, slots=True)
class Model:
    """A finite transition system with properties.

    A run ends where nothing owed is enabled, or goes on for ever, fairly.  `idle`, `budget` and
    `spent` are promises by which an engine knows that sooner; whoever makes none needs none.
    """

    name: str
    layout: Layout
    initial_states: tuple[State, ...]
    steps: tuple[Step, ...]  # in a fixed order, which makes traces the same in every run
    properties: tuple[Property, ...]
    # quiescent = every slot idle
    idle: Callable[[Slot, Value], bool] = field(default=not_said, compare=False, repr=False)
    budget: tuple[Slot, ...] = ()  # the slots that `spent` looks at
    # no environment step is left
    spent: Callable[[tuple[Value, ...]], bool] = field(
        default=lambda _: True, compare=False, repr=False
    )
    promises: ReductionHints = field(default=NONE, compare=False, repr=False)
    # slots that may stay busy for ever in a fair run: what only these would end is a breach
    patient: frozenset[Slot] = frozenset()
    within: tuple[Predicate, ...] = ()  # where one of them fails, nothing more is looked at
    # how far the model itself goes; what holds of all its states holds up to there
    bound: str | None = None
    constraint_name: str = "within"

    @property
    def declares_quiescence(self) -> bool:
        """Whether `idle` defines the quiescent states, as guards that wait for them require."""
        return self.idle is not not_said

    def is_within(self, state: State) -> bool:
        """Return whether the state satisfies the state constraint."""
        return not any(p.check(tuple(state[slot] for slot in p.reads)) for p in self.within)

    def __post_init__(self) -> None:
        object.__setattr__(self, "initial_states", tuple(map(ExactTuple, self.initial_states)))

    def quiescent(self, state: State, but: Slot | None = None) -> bool:
        """No protocol step is owed in `state`, but perhaps for one slot."""
        if self.declares_quiescence:
            return all(slot == but or self.idle(slot, value) for slot, value in enumerate(state))
        return all(
            isinstance(fire(self, step, state), Disabled)
            for step in self.steps
            if step.kind.is_node_step
        )


def fire(model: Model, step: Step, state: State) -> State | Disabled:
    """Lift a step to the global state: the definition that every engine must agree with.

    Raises FootprintError when it does something else than it declares.
    """
    if step.only_when_quiescent and not model.quiescent(state, step.serves):
        return Disabled("the network is quiescent")
    after = list(state)
    if step.claims is not None:
        slot, claim = step.claims
        left = claim(state[slot])
        if isinstance(left, Disabled):
            return left
        after[slot] = left
    head, takes = None, step.touches.takes
    if takes is not None:
        channel = state[takes]
        assert isinstance(channel, tuple)
        if not channel:
            return Disabled(f"{model.layout.slots[takes].name} is not empty")
        head, after[takes] = channel[0], channel[1:]
    at = asked(step, step.touches, head, (state[slot] for slot in step.touches.reads))
    if isinstance(at, Disabled):
        return at
    for slot, value in at.items():
        after[slot] = value
    for slot, words in at.sent.items():
        after[slot] = model.layout.slots[slot].append(after[slot], words)
    return ExactTuple(after)


def asked(
    step: Step, footprint: Footprint, head: Word | None, values: Iterable[Value]
) -> StepContext | Disabled:
    """What the step leaves of the values that it reads, and what it sends.

    Raises FootprintError.
    """
    at = StepContext(
        zip(footprint.reads, values, strict=True), footprint.word if head is None else head
    )
    refused = step.act(at)
    if refused is not None:
        return refused
    if len(at) != len(footprint.reads) or not all(slot in footprint.appends for slot in at.sent):
        raise FootprintError(f"{step} touches a slot that it does not declare")
    return at


def narrowed(model: Model, step: Step, state: State) -> Footprint | Disabled:
    """What the step touches in this very state, as far as that is promised."""
    key = step.action, step.arguments
    if key not in model.promises.narrower:
        return step.touches
    slot, narrower = model.promises.narrower[key]
    footprint: Footprint | Disabled = narrower(state[slot])
    return footprint


def seen(step: Step, state: State) -> StepContext:
    """All that the step sees in a state, before it acts."""
    takes = step.touches.takes
    channel: Any = () if takes is None else state[takes]
    return StepContext(((slot, state[slot]) for slot in step.touches.reads), *channel[:1])


def state_after(model: Model, initial: int, steps: Iterable[int]) -> State:
    """The state that a run ends in, by definition.  All of its steps are enabled."""
    state = model.initial_states[initial]
    for step in steps:
        after = fire(model, model.steps[step], state)
        assert not isinstance(after, Disabled), f"{model.steps[step]} cannot fire"
        state = after
    return state


if not TYPE_CHECKING:  # a visible __getattr__ would hide misspelt imports from type checkers

    def __getattr__(name: str) -> type:
        if renamed := {"Kind": StepKind, "Scope": PropertyKind}.get(name):
            warn(f"{name} is deprecated; use {renamed.__name__}", DeprecationWarning, stacklevel=2)
            return renamed
        if name != "Effect":
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        warn("Effect is deprecated; write a roamcheck.Network", DeprecationWarning, stacklevel=2)
        return deprecated.Effect
