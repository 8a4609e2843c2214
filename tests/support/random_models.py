"""Hypothesis strategies: small models that make no sense, and use all that the narrow waist has."""

from __future__ import annotations

from collections.abc import Callable

from hypothesis import strategies as st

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
from support.toys import Edge, digraph

CELLS = (0, 1)  # slots that hold 0, 1 or 2
CHANNELS = (2, 3)  # slots that hold up to CAPACITY words, each 0 or 1
SLOTS = CELLS + CHANNELS
CAPACITY = 2

# by slot: seeds of new values, and what is appended
Changes = tuple[tuple[int, ...], tuple[tuple[Slot, tuple[SlotItem, ...]], ...]]


Chosen = Callable[[int], Footprint | Disabled]  # by the first cell


def bounded(channel: Value, words: tuple[SlotItem, ...]) -> Value:
    """Append as long as there is room."""
    assert isinstance(channel, tuple)
    return (*channel, *words)[:CAPACITY]


def code(value: Value) -> int:
    """A number for each value of a cell, a channel or a head."""
    if isinstance(value, tuple):
        return sum((code(word) + 1) * 3**place for place, word in enumerate(value))
    return value if isinstance(value, int) else 7


def replacement(old: Value, seed: int) -> Value:
    """A value of the same kind: the old one, or a new one."""
    if isinstance(old, tuple):
        return (old, (), (0,), (1, 0))[seed % 4]
    assert isinstance(old, int)
    return (old + seed) % 3


def reaction(
    outcomes: list[Changes | None], chosen: Chosen
) -> Callable[[StepContext], Disabled | None]:
    """Head and values choose one of the outcomes."""

    def act(at: StepContext) -> Disabled | None:
        footprint = chosen(at[CELLS[0]])
        if isinstance(footprint, Disabled):
            return footprint
        values = [at[slot] for slot in footprint.reads]
        total = sum(code(value) * place for place, value in enumerate(values, 2))
        outcome = outcomes[(code(at.head) + total) % len(outcomes)]
        if outcome is None:
            return Disabled("this outcome")
        for slot, value, seed in zip(footprint.reads, values, outcome[0], strict=False):
            at[slot] = replacement(value, seed)
        for slot, words in outcome[1]:
            at.send(slot, *words)
        return None

    return act


channels = st.lists(st.integers(0, 1), max_size=CAPACITY).map(tuple)
states = st.tuples(st.integers(0, 2), st.integers(0, 2), channels, channels)
seeds = st.tuples(*[st.integers(0, 5)] * 3)


@st.composite
def steps(draw: st.DrawFn, number: int) -> tuple[Step, Chosen | None]:
    """Of any kind.  The first cell may tell what it touches, which is promised then."""
    takes = draw(st.sampled_from((None, None, *CHANNELS)))
    others = [slot for slot in SLOTS if slot not in (CELLS[0], takes)]
    appends = tuple(draw(st.lists(st.sampled_from(CHANNELS), max_size=2, unique=True)))
    words = st.lists(st.integers(0, 1), max_size=2).map(tuple)
    one = st.tuples(st.sampled_from(appends), words) if appends else None
    appended = st.just(()) if one is None else st.lists(one, max_size=2).map(tuple)
    outcomes = draw(st.lists(st.tuples(seeds, appended), min_size=2, max_size=4))
    outcomes += draw(st.lists(st.none(), max_size=1))
    reads = st.lists(st.sampled_from(others), max_size=2, unique=True)
    footprints = reads.map(lambda more: Footprint(takes, (CELLS[0], *more), appends))
    choices = draw(st.tuples(*[footprints | st.just(Disabled("not here"))] * 3))
    kind = draw(
        st.sampled_from((StepKind.PROTOCOL, StepKind.PROTOCOL, StepKind.ENVIRONMENT, StepKind.LOSS))
    )
    step = Step(
        draw(st.sampled_from(("push", "pull"))),
        (("number", str(number)),),
        kind,
        reaction(outcomes, choices.__getitem__),
        Footprint(takes, (CELLS[0], *others), appends),
        serves=draw(st.sampled_from((None, *CHANNELS))),
        only_when_quiescent=draw(st.sampled_from((False, False, False, True))),
    )
    return step, draw(st.sampled_from((None, choices.__getitem__)))


@st.composite
def predicates(draw: st.DrawFn, reads: tuple[Slot, ...] = ()) -> Predicate:
    """Refuses some values of these slots, or of up to three, and not that all are 0 or empty."""
    reads = reads or tuple(draw(st.lists(st.sampled_from(SLOTS), min_size=1, max_size=3)))
    modulus = draw(st.integers(2, 13))
    bad = draw(st.integers(1, modulus - 1))

    def check(values: tuple[Value, ...]) -> Violation | None:
        return (
            Violation(f"not {bad}", (("values", str(values)),))
            if sum(map(code, values)) % modulus == bad
            else None
        )

    return Predicate(reads, check)


@st.composite
def models(draw: st.DrawFn) -> Model:
    """Up to a few hundred states."""
    properties = tuple(
        Property(scope.value, scope, tuple(draw(st.lists(predicates(), max_size=2))))
        for scope in (PropertyKind.EVERY_STATE, PropertyKind.QUIESCENT, PropertyKind.RUN)
    )
    # looks at the same slots as another
    again = tuple(draw(predicates(predicate.reads)) for predicate in properties[0].predicates)
    restless = draw(st.booleans())  # the second cell is idle only at 0
    unspent = draw(st.frozensets(st.integers(0, 2), max_size=2))

    drawn = [draw(steps(number)) for number in range(draw(st.integers(3, 7)))]
    narrower = {
        (step.action, step.arguments): (CELLS[0], chosen) for step, chosen in drawn if chosen
    }

    def idle(slot: Slot, value: Value) -> bool:
        return not value if slot in CHANNELS or (slot == CELLS[1] and restless) else True

    return Model(
        "random",
        Layout(
            (
                *(SlotSpec(f"cell{slot}") for slot in CELLS),
                *(SlotSpec(f"channel{slot}", bounded) for slot in CHANNELS),
            )
        ),
        ((0, 0, (), ()), *draw(st.lists(states, max_size=2))),
        tuple(step for step, _ in drawn),
        (
            *properties,
            Property("every state again", properties[0].kind, again),
            Property("no endless run", PropertyKind.RUN, ()),
        ),
        idle,
        draw(st.sampled_from(((CELLS[0],), (CELLS[0], CHANNELS[0])))),
        lambda values: values[0] not in unspent,
        ReductionHints(narrower),
        unfair_slots=draw(
            st.sampled_from((frozenset[Slot](), frozenset(CELLS[1:]), frozenset(CHANNELS)))
        ),
    )


@st.composite
def digraphs(draw: st.DrawFn) -> Model:
    """Four nodes with two flags: a path, which may close, and a few edges more."""
    nodes = st.integers(0, 3)
    kinds = st.sampled_from(
        (StepKind.PROTOCOL, StepKind.PROTOCOL, StepKind.PROTOCOL, StepKind.ENVIRONMENT)
    )
    path = [
        Edge(node, (node + 1) % 4, draw(st.sampled_from((None, 1, 2))))
        for node in range(draw(st.integers(1, 4)))
    ]
    edges = path + draw(
        st.lists(st.builds(Edge, nodes, nodes, st.sampled_from((None, 1, 2)), kinds), max_size=4)
    )
    flags = st.sampled_from((frozenset({1, 2}), frozenset({1}), frozenset({2}), frozenset[int]()))
    raised = {node: draw(flags) for node in range(4)}
    unspent = draw(st.frozensets(nodes, max_size=1))
    return digraph(
        edges,
        Property("no endless run", PropertyKind.RUN, ()),
        initial=(0,),
        raised=raised,
        unspent=unspent,
    )
