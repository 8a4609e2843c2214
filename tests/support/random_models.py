"""Hypothesis strategies for small, arbitrary models that exercise the `Model` interface."""

from __future__ import annotations

from collections.abc import Callable

from hypothesis import strategies as st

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
from support.toys import Edge, digraph

CELLS = (0, 1)  # slots that hold 0, 1 or 2
CHANNELS = (2, 3)  # slots that hold up to CAPACITY messages, each 0 or 1
SLOTS = CELLS + CHANNELS
CAPACITY = 2

# by slot: seeds of new values, and what is appended
Changes = tuple[tuple[int, ...], tuple[tuple[Slot, tuple[SlotItem, ...]], ...]]


FootprintSelector = Callable[[int], Footprint | Disabled]  # by the first cell


def bounded_append(channel: Value, messages: tuple[SlotItem, ...]) -> Value:
    """Append messages, dropping those beyond CAPACITY."""
    assert isinstance(channel, tuple)
    return (*channel, *messages)[:CAPACITY]


def code(value: Value) -> int:
    """Map a cell value, channel or message to an integer."""
    if isinstance(value, tuple):
        return sum((code(message) + 1) * 3**position for position, message in enumerate(value))
    return value if isinstance(value, int) else 7


def replacement(old: Value, seed: int) -> Value:
    """Return a value of the same type as `old`, chosen by `seed`."""
    if isinstance(old, tuple):
        return (old, (), (0,), (1, 0))[seed % 4]
    assert isinstance(old, int)
    return (old + seed) % 3


def reaction(
    outcomes: list[Changes | None], selector: FootprintSelector
) -> Callable[[StepContext], Disabled | None]:
    """Return a step function that picks an outcome from the message and the values it reads."""

    def act(context: StepContext) -> Disabled | None:
        footprint = selector(context[CELLS[0]])
        if isinstance(footprint, Disabled):
            return footprint
        values = [context[slot] for slot in footprint.reads]
        total = sum(code(value) * position for position, value in enumerate(values, 2))
        outcome = outcomes[(code(context.head) + total) % len(outcomes)]
        if outcome is None:
            return Disabled("this outcome")
        for slot, value, seed in zip(footprint.reads, values, outcome[0], strict=False):
            context[slot] = replacement(value, seed)
        for slot, messages in outcome[1]:
            context.send(slot, *messages)
        return None

    return act


channels = st.lists(st.integers(0, 1), max_size=CAPACITY).map(tuple)
states = st.tuples(st.integers(0, 2), st.integers(0, 2), channels, channels)
seeds = st.tuples(*[st.integers(0, 5)] * 3)


@st.composite
def steps(draw: st.DrawFn, number: int) -> tuple[Step, FootprintSelector | None]:
    """Draw a step whose footprint depends on the first cell, and optionally a hint saying so."""
    takes = draw(st.sampled_from((None, None, *CHANNELS)))
    others = [slot for slot in SLOTS if slot not in (CELLS[0], takes)]
    appends = tuple(draw(st.lists(st.sampled_from(CHANNELS), max_size=2, unique=True)))
    messages = st.lists(st.integers(0, 1), max_size=2).map(tuple)
    append = st.tuples(st.sampled_from(appends), messages) if appends else None
    appended = st.just(()) if append is None else st.lists(append, max_size=2).map(tuple)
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
    """Draw a predicate on `reads` or up to three slots, which holds if all are 0 or empty."""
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
    """Draw a model of at most a few hundred states."""
    properties = tuple(
        Property(kind.value, kind, tuple(draw(st.lists(predicates(), max_size=2))))
        for kind in (PropertyKind.EVERY_STATE, PropertyKind.QUIESCENT, PropertyKind.RUN)
    )
    # A second invariant on the same slots exercises check bundles.
    same_reads = tuple(draw(predicates(predicate.reads)) for predicate in properties[0].predicates)
    cell_can_be_busy = draw(st.booleans())  # the second cell is idle only at 0
    unspent = draw(st.frozensets(st.integers(0, 2), max_size=2))

    drawn = [draw(steps(number)) for number in range(draw(st.integers(3, 7)))]
    dynamic_footprints = {
        (step.action, step.arguments): (CELLS[0], selector) for step, selector in drawn if selector
    }

    def idle(slot: Slot, value: Value) -> bool:
        return not value if slot in CHANNELS or (slot == CELLS[1] and cell_can_be_busy) else True

    return Model(
        "random",
        Layout(
            (
                *(SlotSpec(f"cell{slot}") for slot in CELLS),
                *(SlotSpec(f"channel{slot}", bounded_append) for slot in CHANNELS),
            )
        ),
        ((0, 0, (), ()), *draw(st.lists(states, max_size=2))),
        tuple(step for step, _ in drawn),
        (
            *properties,
            Property("every state again", properties[0].kind, same_reads),
            Property("no endless run", PropertyKind.RUN, ()),
        ),
        idle,
        draw(st.sampled_from(((CELLS[0],), (CELLS[0], CHANNELS[0])))),
        lambda values: values[0] not in unspent,
        ReductionHints(dynamic_footprints),
        unfair_slots=draw(
            st.sampled_from((frozenset[Slot](), frozenset(CELLS[1:]), frozenset(CHANNELS)))
        ),
        semantics=SCENARIO_SEMANTICS,
    )


@st.composite
def digraphs(draw: st.DrawFn) -> Model:
    """Draw a four-node graph with two flags: a path or ring plus a few random edges."""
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
