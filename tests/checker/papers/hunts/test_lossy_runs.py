"""How long a run at a rate of loss waits for rest, and how it counts its steps."""

import pytest

from roamcheck.checker.delivery import MAX_TRIES, Workload
from roamcheck.checker.papers.hunts.delivery import CONVERGED, LossyRun, universe_of
from roamcheck.checker.papers.hunts.hunt import make_hunt
from roamcheck.checker.papers.hunts.hunter import Hunter

ONE = range(1, 2)
WORKLOAD = Workload(brokers=ONE, subscribers=ONE, moves=range(1), events=range(3, 4), kinds=())


def run_at(rate):
    hunt = make_hunt(brokers=ONE, properties=[CONVERGED], assumptions={"radio": "silent"}, losses=0)
    return LossyRun(Hunter(hunt, scenario=universe_of(WORKLOAD)), WORKLOAD, seed=0, rate=rate)


def test_an_event_takes_three_steps_through_one_broker():
    run = run_at(0)
    counts = run.counts()
    assert (run.length, run.events, counts.sent, counts.delivered) == (9, 3, 6, 3)


@pytest.mark.parametrize(("rate", "tries"), [(0, 1), (0.5, 4), (0.99, MAX_TRIES)])
def test_the_wait_allows_for_the_tries_of_a_message_and_its_answer(monkeypatch, rate, tries):
    monkeypatch.setattr(LossyRun, "patience", lambda _: 100)
    run = run_at(rate)
    run.counts()
    assert run.longest_wait == 100 * tries
