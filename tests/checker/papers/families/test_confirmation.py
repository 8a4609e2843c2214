"""How a run's failure is sought again in a compiled model. Here the models are small graphs."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from roamcheck.checker.papers.families import confirmation
from roamcheck.checker.verdicts.verdict import Suspected
from roamcheck.model.interface import PropertyKind, StepKind
from support.toys import Edge, counter, digraph, never

BUSY = frozenset({1})


@pytest.fixture(autouse=True)
def steps_by_index(monkeypatch):
    """Let a run list the indices of the model's steps, of which all are before its calm phase."""
    monkeypatch.setattr(confirmation, "model_steps", lambda model, steps: steps)
    monkeypatch.setattr(confirmation, "fault_free_start", lambda run: len(run.steps))


def run_of(*steps):
    return SimpleNamespace(steps=steps, failure=SimpleNamespace(property="p"))


def fails_in(bad, kind=PropertyKind.EVERY_STATE):
    return never("p", 0, lambda node: node == bad, kind)


def move(source, target):
    return Edge(source, target, kind=StepKind.ENVIRONMENT)


@pytest.mark.parametrize(
    ("model", "expected"),
    [
        (digraph([move(0, 1), move(0, 2)], fails_in(3)), False),
        (digraph([move(0, 1), move(0, 2)], fails_in(1)), True),
        (digraph([move(0, 1), move(0, 2)], fails_in(2)), True),
        (digraph([move(0, 1), Edge(1, 1, serves=1)], fails_in(3), raised={1: BUSY}), True),
        (counter(3, fails_in(9), fails_at=1), True),
    ],
    ids=["nowhere", "on the run", "off the run", "an endless run", "an exception"],
)
def test_a_changed_model_may_fail(model, expected):
    assert confirmation.may_fail(model, run_of(0)) == expected


def test_a_continuation_waits_for_rest_if_its_move_does():
    model = digraph([Edge(0, 1, serves=1), move(1, 2)], fails_in(3), raised={0: BUSY})
    work, waiting = model.steps
    model = replace(model, steps=(work, replace(waiting, only_when_quiescent=True)))
    paths = confirmation.continuations(model, run_of(1))
    assert [[*path.steps] for path in paths] == [[0, 1]] * (1 + confirmation.CONTINUATIONS)


def test_a_continuation_takes_an_unfair_step_last():
    edges = [Edge(0, 1, serves=1), Edge(0, 3, serves=2), Edge(1, 2, serves=2)]
    model = digraph(edges, fails_in(4), raised={0: frozenset({1, 2}), 1: frozenset({2})})
    paths = confirmation.continuations(replace(model, unfair_slots=frozenset({2})), run_of())
    assert {tuple(path.steps) for path in paths} == {(0, 2)}


def test_the_search_ends_at_the_first_violation():
    exploration = confirmation.explore(counter(50, fails_in(2)))
    assert (exploration.complete, exploration.paths["p"].steps) == (False, (1,))


@pytest.mark.parametrize(("raised", "expected"), [({1}, ((0, 1, 2), 1)), ({1, 2}, None)])
def test_only_a_fair_cycle_within_a_run_is_a_lasso(raised, expected):
    edges = [move(0, 1), Edge(1, 2, serves=1), Edge(2, 1, serves=1)]
    if 2 in raised:  # work that the cycle always leaves undone
        edges += [Edge(1, 3, serves=2), Edge(2, 3, serves=2)]
    flags = dict.fromkeys((1, 2), frozenset(raised)) | {3: frozenset({2})}
    model = digraph(edges, fails_in(4, PropertyKind.RUN), raised=flags)
    lasso = confirmation.lasso_within(model, tuple, (0, *(1, 2) * 3), start=1)
    assert (lasso and (lasso.steps, lasso.loop)) == expected


def test_a_longer_cycle_is_tried_after_an_unfair_one():
    edges = [move(0, 1), Edge(1, 1, 1), Edge(1, 2, 2), Edge(2, 3, 1), Edge(3, 1, 1)]
    raised = dict.fromkeys((1, 2, 3), frozenset({1, 2}))
    model = digraph(edges, fails_in(4, PropertyKind.RUN), raised=raised)
    lasso = confirmation.lasso_within(model, tuple, (0, 1, *(2, 3, 4) * 2), start=1)
    assert (lasso.steps, lasso.loop) == ((0, 1, 2, 3, 4, 2), 3)


def test_a_busy_run_without_a_cycle_is_only_suspected(monkeypatch):
    monkeypatch.setattr(confirmation, "fault_free_start", lambda run: 1)
    monkeypatch.setattr(confirmation, "cycle_keys", lambda layout: [tuple])
    model = digraph([move(0, 1), Edge(1, 2, 1), Edge(2, 3, 1)], fails_in(4, PropertyKind.RUN))
    failure = SimpleNamespace(property="p", is_suspected=True)
    verdict = confirmation.verdict_of(model, None, run_of(0, 1, 2), failure)
    assert verdict == Suspected(
        verdict.why, 0, (0, 1, 2), fault_free_start=1, fault_free_steps=2, fault_free_seconds=0
    )
