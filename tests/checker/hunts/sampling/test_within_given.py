"""Hypothesis plans the same runs within a user's own Hypothesis test as outside one."""

from functools import partial
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, rule, run_state_machine_as_test

from roamcheck import hunt
from support.sampling import search

EXAMPLES = Path(__file__).parents[4] / "examples"
SEARCHES = {
    "brokers": partial(hunt, protocol="mft-pubsub-r", brokers=2, moves=3),
    "graphs": partial(hunt, EXAMPLES / "rivals" / "rebeca.py", nodes=2),
    "model": partial(search, EXAMPLES / "two_phase_commit.py", strategy="hypothesis"),
}


def under_given(work):
    @given(st.none())
    def example(_):
        work()

    example()


def in_state_machine(work):
    class Machine(RuleBasedStateMachine):
        @rule()
        def step(self):
            work()

    run_state_machine_as_test(Machine, settings=settings(max_examples=1, stateful_step_count=1))


@pytest.mark.parametrize(("seed", "within"), [(7_001, under_given), (9_001, in_state_machine)])
@pytest.mark.parametrize("name", SEARCHES)
def test_a_search_takes_the_same_steps(name, seed, within):
    run = partial(SEARCHES[name], examples=2, seed=seed)
    inner = []
    within(lambda: inner.append(run().stats.transitions))
    assert {*inner} == {run().stats.transitions}
