"""The steps for late frames cover what the ordinary receipts of the same messages do."""

import random

import pytest
import z3

from roamcheck.checker.papers.proofs.unbounded import theorems
from roamcheck.checker.papers.proofs.unbounded.example import SETTLE, play
from roamcheck.checker.papers.proofs.unbounded.invariant import broken_conjuncts
from roamcheck.checker.papers.proofs.unbounded.late_frames import late_turn
from roamcheck.checker.papers.proofs.unbounded.link_steps import fail_link, open_link
from roamcheck.checker.papers.proofs.unbounded.obligations import decide
from roamcheck.checker.papers.proofs.unbounded.protocol import LATE_STEPS, STEPS, pending
from roamcheck.checker.papers.proofs.unbounded.state import SUB, State
from roamcheck.checker.papers.proofs.unbounded.subscriber_steps import attach_first, send_first

RECEIPTS = {f"receive {kind}" for kind in ("turn", "pub", "bmig", "bsub", "change", "bquery")}


def enabled(state, step, *given):
    choices = (each for each in state.choices(step.effect) if each[: len(given)] == given)
    return [each for each in choices if step.guard(state, *each)]


def outside_the_link(state, z, i):
    """Return the state without the copies that the failed link's ends will take back."""
    state = state.copy()
    state.pubs[z, i] = state.pubs[i, z] = 0
    return state.key()


def late_outcomes(state, z, i, depth=2):
    yield outside_the_link(state, z, i)
    for step in LATE_STEPS if depth else ():
        for arguments in enabled(state, step, z, i):
            yield from late_outcomes(step.after(state, *arguments), z, i, depth - 1)


def test_a_receipt_before_the_failure_equals_late_steps_after_it():
    met = set()
    moves = [step for step in STEPS if step.is_move and step not in LATE_STEPS]
    for seed in range(12):
        rng, state = random.Random(seed), State(("b1", "b2", "b3"), is_layered=True)
        while state.sent < 4:
            waiting = [*pending(state)]
            for step, arguments in waiting:
                if step.name in RECEIPTS:
                    z, i, *_ = arguments
                    early = fail_link.after(step.after(state, *arguments), z, i)
                    late = late_outcomes(fail_link.after(state, z, i), z, i)
                    assert outside_the_link(early, z, i) in late, step.name
                    met.add(step.name)
            if waiting and rng.random() < 0.5:
                step, arguments = rng.choice(waiting)
                state = step.after(state, *arguments)
            elif choices := enabled(state, step := rng.choice([*moves, open_link])):
                state = step.after(state, *rng.choice(choices))
    assert met >= RECEIPTS - {"receive bquery"}


def test_a_late_turn_with_too_high_a_number_would_mislead_the_home():
    state = State(("b1", "b2"), is_layered=True)
    script = (attach_first, ("b1",)), (send_first, (SUB,)), (open_link, ("b2", "b1"))
    [*play(state, (*script, SETTLE, (fail_link, ("b1", "b2"))))]
    for number, is_possible in (1, True), (2, False):
        assert late_turn.guard(state, "b2", "b1", number) == is_possible
        assert (broken_conjuncts(late_turn.after(state, "b2", "b1", number)) == []) == is_possible


@pytest.mark.slow  # in CI, test_transfer.py proves them through the command
def test_z3_proves_that_each_message_in_flight_can_arrive_late():
    answers = [decide(each) for each in theorems.late_frames_are_covered()]
    assert answers
    assert answers == [z3.unsat] * len(answers)
