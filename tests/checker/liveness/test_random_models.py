"""Runs judged by which steps are enabled: held against a naive judge, and models of which the old
declarations said something wrong.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import Any

import pytest
from hypothesis import assume, given
from hypothesis import strategies as st

from roamcheck.checker.engines import auto, reference
from roamcheck.checker.engines.compiled import engine as compiled
from roamcheck.checker.engines.compiled import memory, workers
from roamcheck.checker.liveness import properties
from roamcheck.checker.verdict import (
    LIVENESS_KINDS,
    Exploration,
    Holds,
    Reachable,
    Unknown,
    Violated,
)
from roamcheck.model.interface import (
    Disabled,
    Footprint,
    Layout,
    Model,
    Predicate,
    Property,
    PropertyKind,
    SlotSpec,
    State,
    Step,
    StepContext,
    StepKind,
    fire,
    undeclared_idle,
)
from roamcheck.spec.violation import Violation
from support import random_models
from support.profiles import examples
from support.random_models import code
from support.toys import counter, digraph

SCOPES = [scope for scope in PropertyKind if scope is not PropertyKind.LEADS_TO]


@st.composite
def by_place(draw: st.DrawFn) -> Predicate:
    """Looks at a second slot only where the first one says so."""
    one, other = draw(st.permutations(random_models.SLOTS))[:2]
    bad = draw(st.integers(0, 2))

    def check(values: tuple[Any, ...]) -> Violation | None:
        wrong = code(values[one]) % 2 and code(values[other]) % 3 == bad
        return Violation(f"{one} is odd, and {other} is bad") if wrong else None

    return Predicate(random_models.SLOTS, check, reads_lazily=True)


PREDICATES = st.one_of(random_models.predicates(), by_place())


@st.composite
def models(draw: st.DrawFn) -> Model:
    """Random ones that promise nothing, with a property of each kind, and bounds perhaps."""
    model = draw(random_models.models())
    asked = [
        Property(
            scope.value,
            scope,
            (draw(PREDICATES),) if scope is not PropertyKind.TERMINATION else (),
        )
        for scope in SCOPES
    ]
    pair = (draw(PREDICATES), draw(PREDICATES))
    asked.append(Property(PropertyKind.LEADS_TO.value, PropertyKind.LEADS_TO, pair))
    steps = tuple(replace(step, only_when_quiescent=False) for step in model.steps)
    bounds = tuple(draw(st.lists(PREDICATES, max_size=2)))
    promising = replace(model, idle=undeclared_idle, steps=steps, unfair_slots=frozenset())
    return replace(promising, properties=tuple(asked), constraints=bounds)


def told(found: Exploration) -> tuple[Any, ...]:
    """All but the time."""
    return replace(found.counts), found.verdicts, found.complete


@examples(150)
@given(models())
def test_the_search_over_numbers_says_what_the_definition_says(model: Model) -> None:
    one, other = reference.explore(model), auto.explore(model)
    assert told(one) == told(other)


@examples(100)
@given(models(), st.integers(1, 2), st.none() | st.integers(1, 40), st.none() | st.just(8 << 30))
def test_the_compiled_loops_say_it_too(
    model: Model, threads: int, max_states: int | None, max_memory: int | None
) -> None:
    """Counts, verdicts and trace lengths agree, also when states are spilled to disk."""
    plain = auto.explore(model, max_states=max_states)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(memory, "BATCH_ROWS", 4)
        patch.setattr(workers, "MIN_PARALLEL_ROWS", 1)
        patch.setattr(memory.MemoryManager, "room", property(lambda _: 0))
        limits = {"max_states": max_states, "max_memory": max_memory}
        loops = compiled.explore(model, workers=threads, **limits)
    assert plain.complete == loops.complete
    assert plain.counts == loops.counts
    for name, verdict in plain.verdicts.items():
        other = loops.verdicts[name]
        assert type(other) is type(verdict), name
        if isinstance(verdict, Violated) and isinstance(other, Violated):
            one, two = verdict.counterexample, other.counterexample
            assert one.length == two.length


@pytest.mark.parametrize("engine", [auto.explore, compiled.explore])
def test_nothing_is_known_where_no_run_begins(engine: Any) -> None:
    asked = tuple(
        Property(of.value, of, ())
        for of in (
            PropertyKind.EVERY_STATE,
            PropertyKind.EVENTUALLY_ALWAYS,
            PropertyKind.TERMINATION,
        )
    )
    nowhere = Predicate((), lambda _: Violation("beyond"))
    model = replace(counter(3, *asked), idle=undeclared_idle, constraints=(nowhere,))
    assert {*map(type, engine(model).verdicts.values())} == {Unknown}


@examples(100)
@given(models(), st.integers(0, 20))
def test_a_reduction_keeps_what_is_at_rest_and_every_verdict(model: Model, few: int) -> None:
    """Also where some states were explored before it is tried."""
    of_states = tuple(of for of in model.properties if of.kind not in LIVENESS_KINDS)
    asked = replace(
        model, properties=tuple(replace(of, violation_persists=False) for of in of_states)
    )
    whole, reduced = (
        compiled.explore(asked),
        compiled.explore(asked, reduce=True, reduction_threshold=few),
    )
    assert whole.counts.quiescent == reduced.counts.quiescent
    assert reduced.counts.states <= whole.counts.states
    for of in asked.properties:
        one, other = whole.verdicts[of.name], reduced.verdicts[of.name]
        assert type(one) is type(other), of.name
        if of.kind is PropertyKind.QUIESCENT and isinstance(one, Violated):
            assert isinstance(other, Violated)
            assert one.counterexample.length == other.counterexample.length
            assert one.counterexample.violation == other.counterexample.violation


# ---- a naive judge -------------------------------------------------------------------------------


def graph(model: Model) -> dict[State, list[tuple[int, State]]]:
    """Return every state with its enabled steps."""
    found: dict[State, list[tuple[int, State]]] = {}
    todo = list(model.initial_states)
    while todo:
        state = todo.pop()
        if state not in found:
            after = [(n, fire(model, step, state)) for n, step in enumerate(model.steps)]
            found[state] = [(n, s) for n, s in after if not isinstance(s, Disabled)]
            todo += [s for _, s in found[state]]
    return found


def fair_turns(
    model: Model, edges: dict[State, list[tuple[int, State]]]
) -> Iterator[frozenset[State]]:
    """The states of each fair run that goes round, or stays where nothing owed is left."""
    owed = {
        state: {n for n, _ in out if model.steps[n].kind.is_fair} for state, out in edges.items()
    }
    yield from (frozenset([state]) for state in edges if not owed[state])
    for start in edges:
        walks = {(start, frozenset([start]), frozenset[int]())}
        seen = set(walks)
        while walks:
            walks = {
                (after, saw | {after}, did | {n})
                for at, saw, did in walks
                for n, after in edges[at]
            } - seen
            seen |= walks
            for at, saw, did in walks:
                if at == start and not set.intersection(*(owed[state] for state in saw)) - did:
                    yield saw


@examples(60)
@given(models())
def test_what_holds_at_last_is_what_a_naive_judge_says(model: Model) -> None:
    model = replace(model, constraints=())
    edges = graph(model)
    assume(len(edges) <= 6)
    (of,) = [of for of in model.properties if of.kind is PropertyKind.EVENTUALLY_ALWAYS]
    (predicate,) = of.predicates
    wrong = {s for s in edges if predicate.check(tuple(s[slot] for slot in predicate.reads))}
    violated = any(turn & wrong for turn in fair_turns(model, edges))
    found = auto.explore(model).verdicts[of.name]
    assert isinstance(found, Violated) == violated


@examples(100)
@given(models())
def test_a_run_that_goes_on_for_ever_comes_back_to_where_it_was(model: Model) -> None:
    for verdict in auto.explore(model).verdicts.values():
        if isinstance(verdict, Violated | Reachable):
            run = verdict.counterexample if isinstance(verdict, Violated) else verdict.run
            states = [model.initial_states[run.initial]]
            for number in run.steps:
                after = fire(model, model.steps[number], states[-1])
                assert not isinstance(after, Disabled)
                states.append(after)
            assert run.loop is None or states[run.loop] == states[-1]


# ---- models of one's own, of which declarations said something wrong -----------------------------


def model(names: str, start: State, steps: tuple[Step, ...], right: Predicate) -> Model:
    """A model that declares nothing."""
    layout = Layout(tuple(map(SlotSpec, names.split())))
    return Model("own", layout, (start,), steps, (Property("done", PropertyKind.RUN, (right,)),))


def reaches(slot: int, goal: object) -> Predicate:
    """The slot holds this in the end."""
    return Predicate((slot,), lambda values: None if values[0] == goal else Violation("not done"))


def puts_back(at: StepContext) -> None:
    """A job goes to the end of the queue, and nothing gets done."""
    at[0] = (*at[0][1:], at[0][0])


def sends_once(at: StepContext) -> Disabled | None:
    if at[0]:
        return Disabled("it was sent")
    at[0] = True
    return at.send(1, "word")


def moves(at: StepContext) -> Disabled | None:
    if at[0] == 2:
        return Disabled("a move is left")
    at[0] += 1
    return at.send(1, 1)


def takes(at: StepContext) -> None:
    at[2] += 1


RECEIVE = Step("receive", (), StepKind.PROTOCOL, takes, Footprint(1, (2,)))
LOSE = Step("lose", (), StepKind.LOSS, lambda at: None, Footprint(1))


@pytest.mark.parametrize("engine", [reference, auto, compiled])
@pytest.mark.parametrize(
    ("of", "holds"),
    [
        # a worker that puts each job back
        (
            model(
                "queue",
                ((1, 2),),
                (Step("retry", (), StepKind.PROTOCOL, puts_back, Footprint(None, (0,))),),
                reaches(0, ()),
            ),
            False,
        ),
        # a word that is lost and never sent again
        (
            model(
                "sent link got",
                (False, (), 0),
                (
                    Step("send", (), StepKind.PROTOCOL, sends_once, Footprint(None, (0,), (1,))),
                    RECEIVE,
                    LOSE,
                ),
                reaches(2, 1),
            ),
            False,
        ),
        # a client whose events are published by a move
        (
            model(
                "moves link got",
                (0, (), 0),
                (
                    Step("move", (), StepKind.ENVIRONMENT, moves, Footprint(None, (0,), (1,))),
                    RECEIVE,
                ),
                reaches(2, 2),
            ),
            True,
        ),
    ],
)
def test_nobody_declares_when_a_run_ends(of: Model, holds: bool, engine: Any) -> None:
    verdict = engine.explore(of).verdicts["done"]
    assert isinstance(verdict, Holds) == holds


def test_ways_are_looked_for_once_however_many_ends_there_are(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """They were for each end, and thousands of these took minutes."""
    looked, ways = [], properties.Stems
    monkeypatch.setattr(properties, "Stems", lambda *asked: looked.append(asked) or ways(*asked))
    begun = Predicate((0,), lambda values: None if values == (0,) else Violation("not begun"))
    done = Predicate((0,), lambda values: Violation("not done"))
    star = digraph(
        [(0, end) for end in range(1, 9)], Property("ends", PropertyKind.LEADS_TO, (begun, done))
    )
    found = auto.explore(replace(star, idle=undeclared_idle)).verdicts["ends"]
    assert isinstance(found, Violated)
    assert (found.counterexample.length, len(looked)) == (1, 1)
