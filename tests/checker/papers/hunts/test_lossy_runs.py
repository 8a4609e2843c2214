"""How long a run at a rate of loss waits for rest, and how it counts its steps."""

import pytest

from roamcheck.checker.delivery import MAX_TRIES, Workload
from roamcheck.checker.papers.families.hunt import make_hunt
from roamcheck.checker.papers.hunts.delivery import CONVERGED, LossyRun, universe_of
from roamcheck.checker.papers.hunts.hunter import Hunter

ONE = range(1, 2)
WORKLOAD = Workload(brokers=ONE, subscribers=ONE, moves=range(1), events=range(3, 4), kinds=())


def run_at(rate):
    hunt = make_hunt(brokers=ONE, properties=[CONVERGED], assumptions={"radio": "silent"}, losses=0)
    return LossyRun(Hunter(hunt, scenario=universe_of(WORKLOAD)), WORKLOAD, seed=0, loss=rate)


def test_an_event_takes_three_steps_through_one_broker():
    run = run_at(0)
    counts = run.counts()
    assert (run.length, run.events, counts.sent, counts.delivered) == (9, 3, 3, 3)


@pytest.mark.parametrize(("rate", "tries"), [(0, 1), (0.5, 4), (0.99, MAX_TRIES)])
def test_the_wait_allows_for_the_tries_of_a_message_and_its_answer(rate, tries):
    assert run_at(rate).max_wait_steps(0, False) == run_at(0).max_wait_steps(0, False) * tries


@pytest.mark.parametrize("kinds", [("link-down",), ("link-down", "merge")])
def test_only_merge_lets_a_subtree_rejoin_by_another_broker_than_its_root(kinds):
    workload = Workload(range(6, 7), ONE, moves=range(30, 31), events=ONE, kinds=kinds)
    hunt = make_hunt(brokers=workload.brokers, properties=[CONVERGED], protocol="mft-pubsub-r")
    run = LossyRun(Hunter(hunt, scenario=universe_of(workload)), workload, seed=0, loss=0)
    subjects = {"link-down": [], "merge": []}
    for step in run.script():
        assert run.take(step)
        run.await_rest(0)
        subjects.get(step[0], []).append(step[1])
    assert len(subjects["merge"]) == 30
    assert (subjects["merge"] == subjects["link-down"]) == ("merge" not in kinds)
