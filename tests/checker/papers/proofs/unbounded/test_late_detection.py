"""The proof covers link ends that detect a failure separately, and needs the rules for that."""

from dataclasses import replace

import pytest
import z3

from roamcheck.checker.papers.proofs.unbounded import obligations
from roamcheck.checker.papers.proofs.unbounded.filter_steps import receive_late, receive_request
from roamcheck.checker.papers.proofs.unbounded.invariant import broken_conjuncts
from roamcheck.checker.papers.proofs.unbounded.link_steps import fail_link, open_link
from roamcheck.checker.papers.proofs.unbounded.obligations import decide, preservation
from roamcheck.checker.papers.proofs.unbounded.protocol import is_quiescent, pending
from roamcheck.checker.papers.proofs.unbounded.refinement_check import check_refinement
from roamcheck.checker.papers.proofs.unbounded.routing_steps import (
    deliver,
    lose_late,
    notice_departure,
    notice_failure,
    publish,
    receive_pub,
    receive_turn,
    take_back,
)
from roamcheck.checker.papers.proofs.unbounded.state import SUB, SUBSCRIBER, State
from roamcheck.checker.papers.proofs.unbounded.subscriber_steps import (
    attach,
    attach_first,
    change_another,
    detach,
    send_first,
)
from roamcheck.checker.papers.scenario_files import load_scenario


def take(state, step, *brokers):
    assert step.guard(state, *brokers)
    step.effect(state, *brokers)
    assert broken_conjuncts(state) == []


def settle(state):
    while action := next(pending(state), None):
        take(state, action[0], *action[1])


@pytest.fixture
def state():
    """Two linked brokers, with the subscriber at b1."""
    state = State(("b1", "b2"))
    take(state, attach_first, "b1")
    take(state, send_first, SUB)
    take(state, open_link, "b2", "b1")
    settle(state)
    return state


def test_the_older_of_two_homes_yields_and_later_gets_its_event_back(state):
    take(state, detach, "b1")
    take(state, publish, "b1")
    take(state, attach, "b2")
    take(state, receive_request, "b2", False)
    assert state.next_hop == {"b1": SUBSCRIBER, "b2": SUBSCRIBER}
    assert not deliver.guard(state, "b1")

    take(state, receive_turn, "b2", "b1")
    assert state.next_hop == {"b1": "b2", "b2": SUBSCRIBER}

    take(state, notice_departure, "b1")
    take(state, take_back, "b1")
    take(state, receive_pub, "b1", "b2")
    take(state, deliver, "b2")
    assert state.received == 1


def test_an_event_on_a_failed_link_waits_until_its_sender_notices(state):
    take(state, fail_link, "b1", "b2")
    take(state, notice_failure, "b1", "b2")
    take(state, publish, "b2")
    assert state.pubs == {("b2", "b1"): 1}
    assert not receive_pub.guard(state, "b2", "b1")
    assert not open_link.guard(state, "b1", "b2")

    take(state, notice_failure, "b2", "b1")
    take(state, take_back, "b2")
    assert state.queued == {"b2": 1}


def test_a_late_request_is_in_flight_until_it_is_read_or_lost(state):
    take(state, change_another)
    take(state, detach, "b1")
    assert not is_quiescent(state)
    assert is_quiescent(lose_late.after(state, "b1"))
    assert not receive_late.guard(notice_departure.after(state, "b1"), "b1", False)


# The subscriber visits b2, which reads its MIG only after it has returned to b1.
LATE_MIG = [
    (detach, "b1"),
    (notice_departure, "b1"),
    (attach, "b2"),
    (detach, "b2"),
    (attach, "b1"),
    (receive_request, "b1", False),
    (receive_late, "b2", False),
]


def test_a_late_mig_makes_a_second_home_which_yields(state):
    for move in LATE_MIG:
        take(state, *move)
    assert state.next_hop == {"b1": SUBSCRIBER, "b2": SUBSCRIBER}
    take(state, receive_turn, "b2", "b1")
    take(state, receive_turn, "b1", "b2")
    assert state.next_hop == {"b1": SUBSCRIBER, "b2": "b1"}


def home_yields(s, z, i):
    s.turn_number[z, i] = s.arrival[i] + 1
    receive_turn.effect(s, z, i)


def events_to_a_broker_are_dropped(s, i, z):
    s.pubs[i, z] = 0
    notice_failure.effect(s, i, z)


def events_to_the_subscriber_are_dropped(s, i):
    s.last_hop[i] = 0
    notice_departure.effect(s, i)


def one_end_has_noticed(s, i, z):
    return i != z and not (s.link[i, z] or s.half_open[i, z])


# The moves that lead to a faulty step, the step with its arguments, and the conjunct it breaks.
BUGS = {
    "home yields": (
        LATE_MIG,
        (replace(receive_turn, effect=home_yields), "b2", "b1"),
        "attached broker is home",
    ),
    "early reconnection": (
        [(fail_link, "b1", "b2"), (notice_failure, "b1", "b2")],
        (replace(open_link, guard=one_end_has_noticed), "b1", "b2"),
        "one arrow once the joiner has a version",
    ),
    "event to a broker dropped": (
        [(fail_link, "b1", "b2"), (publish, "b2")],
        (replace(notice_failure, effect=events_to_a_broker_are_dropped), "b2", "b1"),
        "at least one copy",
    ),
    "event to the subscriber dropped": (
        [(detach, "b1"), (publish, "b1")],
        (replace(notice_departure, effect=events_to_the_subscriber_are_dropped), "b1"),
        "at least one copy",
    ),
}


@pytest.mark.parametrize(("moves", "fault", "conjunct"), BUGS.values(), ids=BUGS)
def test_a_seeded_bug_breaks_a_conjunct_and_its_proof(state, moves, fault, conjunct, monkeypatch):
    step, *brokers = fault
    for move in moves:
        take(state, *move)
    assert step.guard(state, *brokers)
    assert conjunct in broken_conjuncts(step.after(state, *brokers))
    monkeypatch.setattr(obligations, "RESOURCE_LIMITS", obligations.RESOURCE_LIMITS[:3])
    (obligation,) = (claim for claim in preservation([step]) if claim.name.endswith(conjunct))
    assert decide(obligation) != z3.unsat


def test_handlers_that_ignore_attachment_numbers_fail_only_in_the_real_world():
    # The ideal world is searched first.
    scenarios = [load_scenario("client-there-and-back")]
    mismatch = check_refinement(mutant="mftr-1-l3-old-news", scenarios=scenarios).mismatch
    assert (mismatch.world, mismatch.kind) == ("real", "step")
    assert "receive turn" in mismatch.problem
