"""The proof covers link ends that detect a failure separately, and needs the rules for that."""

from dataclasses import replace

import pytest
import z3

from roamcheck.checker.papers.proofs.unbounded import protocol
from roamcheck.checker.papers.proofs.unbounded.invariant import broken_conjuncts
from roamcheck.checker.papers.proofs.unbounded.obligations import decide, preservation
from roamcheck.checker.papers.proofs.unbounded.refinement_check import check_refinement
from roamcheck.checker.papers.proofs.unbounded.state import SUBSCRIBER, State
from roamcheck.checker.papers.proofs.unbounded.terms import CONSTANTS, NODE
from roamcheck.checker.papers.scenario_files import load_scenario


def take(state, step, *brokers):
    assert step.guard(state, *brokers)
    step.effect(state, *brokers)
    assert broken_conjuncts(state) == []


@pytest.fixture
def state():
    """Two linked brokers, with the subscriber at b1."""
    state = State(("b1", "b2"))
    take(state, protocol.attach, "b1")
    take(state, protocol.receive_mig, "b1")
    take(state, protocol.open_link, "b2", "b1")
    take(state, protocol.receive_bmig, "b2", "b1")
    return state


def test_the_older_of_two_homes_yields_and_later_gets_its_event_back(state):
    take(state, protocol.detach, "b1")
    take(state, protocol.publish, "b1")
    take(state, protocol.attach, "b2")
    take(state, protocol.receive_mig, "b2")
    assert state.next_hop == {"b1": SUBSCRIBER, "b2": SUBSCRIBER}
    assert not protocol.deliver.guard(state, "b1")

    take(state, protocol.receive_turn, "b2", "b1")
    assert state.next_hop == {"b1": "b2", "b2": SUBSCRIBER}

    take(state, protocol.notice_departure, "b1")
    take(state, protocol.take_back, "b1")
    take(state, protocol.receive_pub, "b1", "b2")
    take(state, protocol.deliver, "b2")
    assert state.received == 1


def test_an_event_on_a_failed_link_waits_until_its_sender_notices(state):
    take(state, protocol.fail_link, "b1", "b2")
    take(state, protocol.notice_failure, "b1", "b2")
    take(state, protocol.publish, "b2")
    assert state.pubs == {("b2", "b1"): 1}
    assert not protocol.receive_pub.guard(state, "b2", "b1")
    assert not protocol.open_link.guard(state, "b1", "b2")

    take(state, protocol.notice_failure, "b2", "b1")
    take(state, protocol.take_back, "b2")
    assert state.queued == {"b2": 1}


def home_yields(state, z, i):
    state.turn_number[z, i] = state.arrival[i] + 1
    protocol.receive_turn.effect(state, z, i)


def number_is_reused(state, i):
    state.sequence_number -= 1
    protocol.attach.effect(state, i)


def events_to_a_broker_are_dropped(state, i, z):
    state.pubs[i, z] = 0
    protocol.notice_failure.effect(state, i, z)


def events_to_the_subscriber_are_dropped(state, i):
    state.last_hop[i] = 0
    protocol.notice_departure.effect(state, i)


def one_end_has_noticed(state, i, z):
    return i != z and not (state.link[i, z] or state.half_open[i, z])


BUGS = {
    "attached broker is home": replace(protocol.receive_turn, effect=home_yields),
    "attachments have distinct numbers": replace(protocol.attach, effect=number_is_reused),
    "one arrow per link": replace(protocol.open_link, guard=one_end_has_noticed),
}
LOSSES = (
    replace(protocol.notice_failure, effect=events_to_a_broker_are_dropped),
    replace(protocol.notice_departure, effect=events_to_the_subscriber_are_dropped),
)


@pytest.mark.parametrize(
    ("conjunct", "step"), [*BUGS.items(), *(("at least one copy", step) for step in LOSSES)]
)
def test_a_seeded_bug_has_a_counterexample_to_induction(conjunct, step):
    (obligation,) = (claim for claim in preservation([step]) if claim.name.endswith(conjunct))
    # Z3 finds a model much sooner if it is told that two brokers suffice.
    node, a, b = z3.Consts("node a b", NODE)
    is_small = z3.ForAll(node, z3.Or([node == other for other in (a, b, *CONSTANTS.values())]))
    assert decide(replace(obligation, premises=[*obligation.premises, is_small])) == z3.sat


def test_handlers_that_ignore_attachment_numbers_fail_only_in_the_real_world():
    # The ideal world is searched first.
    scenarios = [load_scenario("client-there-and-back")]
    mismatch = check_refinement(mutant="mftr-1-l3-old-news", scenarios=scenarios).mismatch
    assert (mismatch.world, mismatch.kind) == ("real", "step")
    assert "receive turn" in mismatch.problem
