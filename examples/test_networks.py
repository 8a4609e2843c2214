"""Expected verdicts and state counts of the examples. Run `pytest examples`."""

import pytest
from cafe import cafe
from cafe_repaired import cafe_repaired
from chang_roberts import chang_roberts
from ewd840 import ewd840
from home_agent import home_agent
from lamport_mutex import lamport_mutex
from lossy_link import lossy_link
from paxos import paxos
from phone import call
from ping_pong import ping_pong
from two_phase_commit import two_phase_commit

from roamcheck import ALL


def test_cafe_delivers_a_stored_event_twice(roamcheck):
    roamcheck(cafe()).violated("once", within=5).holds("arrives").counts(states=22)


def test_cafe_allows_delivery_from_both_brokers(roamcheck):
    steps = ["tell(b1, news)", "deliver(b1, b2)", "deliver(b1, s)", "walk(s, b1, b2)"]
    roamcheck(cafe()).runs([*steps, "deliver(b2, s)"])


def test_cafe_loses_the_event_after_one_loss(roamcheck):
    roamcheck(cafe(losses=1)).violated("arrives", within=4)


@pytest.mark.parametrize("losses", [0, 1, ALL])
def test_repaired_cafe_delivers_exactly_once(roamcheck, losses):
    roamcheck(cafe_repaired(losses=losses)).holds("once", "arrives")


def test_repaired_cafe_needs_deduplication(roamcheck):
    roamcheck(cafe_repaired(forgets=False)).violated("once", within=5).holds("arrives")


def test_call_can_miss_a_moving_phone(roamcheck):
    roamcheck(call()).violated("rings_once", within=3)


@pytest.mark.parametrize("losses", [2, ALL])
def test_alternating_bit_tolerates_losses(roamcheck, losses):
    roamcheck(lossy_link(losses=losses)).holds("in_order", "all_arrive")


def test_ignoring_the_alternating_bit_causes_duplicates(roamcheck):
    roamcheck(lossy_link(bit=False)).violated("in_order", within=5)


def test_home_agent_needs_sequence_numbers(roamcheck):
    roamcheck(home_agent()).holds("once", "arrives")
    roamcheck(home_agent(counts=False)).violated("arrives")


@pytest.mark.parametrize(("points", "states"), [(1, 14), (5, 4_094)])
def test_ping_pong_state_counts_match_stateright(roamcheck, points, states):
    roamcheck(ping_pong(points)).counts(states=states)


@pytest.mark.parametrize(("workers", "states"), [(3, 288), (5, 8_832)])
def test_two_phase_commit_workers_agree(roamcheck, workers, states):
    roamcheck(two_phase_commit(workers)).holds("agree").counts(states=states)


def test_chang_roberts_elects_one_leader(roamcheck):
    roamcheck(chang_roberts(3)).holds("alone", "elected").counts(states=137)


@pytest.mark.parametrize(("n", "states"), [(3, 302), (4, 1_566)])
def test_ewd840_detects_termination(roamcheck, n, states):
    roamcheck(ewd840(n)).holds("sound", "finished leads to detected").counts(states=states)


def test_ewd840_misses_termination_if_node_0_stays_black(roamcheck):
    roamcheck(ewd840(3, whitens=False)).violated("finished leads to detected").holds("sound")


def test_lamport_mutex_needs_fifo_links(roamcheck):
    roamcheck(lamport_mutex()).holds("alone").counts(states=10_209)
    roamcheck(lamport_mutex(n=2, latest=2, order="any")).violated("alone", within=8)


def test_paxos_is_linearizable(roamcheck):
    roamcheck(paxos()).holds("linearizable", "chosen").counts(states=16_668)
