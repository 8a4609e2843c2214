"""Run the proof's simplified protocol once, to show that the theorems are not vacuous.

A theorem whose conditions can never hold would prove nothing. This run starts in an initial state,
takes every kind of step, and ends quiescent with the subscriber attached. So the invariant, each
step's guard and the theorems' other conditions can all hold.
"""

from __future__ import annotations

from .invariant import broken_conjuncts
from .protocol import STEPS, attach, change_filters, detach, fail_link, open_link, pending, publish
from .state import Node, State, Step
from .theorems import is_initial

Action = tuple[Step, tuple[Node, ...]]

BROKERS = ("b1", "b2", "b3")
# The protocol runs until it is quiescent after each group of moves.
MOVES: tuple[tuple[Action, ...], ...] = (
    ((attach, ("b1",)), (open_link, ("b2", "b1")), (open_link, ("b3", "b2"))),
    (
        (publish, ("b3",)),
        (fail_link, ("b3", "b2")),
        (open_link, ("b3", "b1")),
        (detach, ("b1",)),
        (attach, ("b2",)),
        (change_filters, ()),
    ),
)
SUMMARY = "a broker migrates and the subscriber moves while the event is in flight; it arrives once"


def example_run() -> list[Action]:
    """Execute the run from three brokers without links, and return its steps."""
    state = State(BROKERS)
    actions: list[Action] = []

    def take(step: Step, brokers: tuple[Node, ...]) -> None:
        assert step.guard(state, *brokers)
        step.effect(state, *brokers)
        assert not broken_conjuncts(state)
        actions.append((step, brokers))

    assert is_initial(state)
    for group in MOVES:
        for move in group:
            take(*move)
        while action := next(pending(state), None):
            take(*action)
    assert state.received == 1
    assert {step for step, _ in actions} == set(STEPS)
    return actions
