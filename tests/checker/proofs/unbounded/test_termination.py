"""The termination proof, against concrete runs of the same abstract steps."""

from dataclasses import replace
from graphlib import CycleError, TopologicalSorter
from itertools import combinations, product

import pytest
import z3

from roamcheck.checker.proofs.unbounded import protocol
from roamcheck.checker.proofs.unbounded.invariant import broken_conjuncts
from roamcheck.checker.proofs.unbounded.obligations import Obligation, decide, transitions
from roamcheck.checker.proofs.unbounded.state import SUBSCRIBER, State, Table, is_broker
from roamcheck.checker.proofs.unbounded.termination import Sides, is_forest, premises, termination

PROTOCOL_STEPS = [step for step in protocol.STEPS if not step.is_move]


def line_after(*moves):
    """Start with the line a - b - c and the subscriber at a, and make the moves."""
    state = State("abc")
    state.attached["a"] = True
    state.next_hop.update(a=SUBSCRIBER, b="a", c="b")
    state.link.update(dict.fromkeys(map(tuple, ["ab", "ba", "bc", "cb"]), True))
    for step, *brokers in moves:
        assert step.guard(state, *brokers)
        state = step.after(state, *brokers)
    assert broken_conjuncts(state) == []
    return state


def successors_without_moves(first):
    graph = {}
    pending = [first]
    while pending:
        state = pending.pop()
        if state.key() not in graph:
            following = [
                step.after(state, *brokers)
                for step in PROTOCOL_STEPS
                for brokers in product(state.brokers, repeat=step.arity)
                if step.guard(state, *brokers)
            ]
            graph[state.key()] = [successor.key() for successor in following]
            pending += following
    return graph


def can_run_forever(state):
    try:
        TopologicalSorter(successors_without_moves(state)).prepare()
    except CycleError:
        return True
    return False


def sides_of(state):
    def ahead(x, y):
        found = [y]
        for u in found:
            found += [
                v for v in state.brokers if state.link[u, v] and v not in found and (u, v) != (y, x)
            ]
        return found

    sides = Sides(Table(False), Table(0))
    for x, y in state.link:
        sides.size[x, y] = len(ahead(x, y))
        sides.is_ahead.update({(x, y, u): True for u in ahead(x, y)})
    return sides


def far_move():
    return line_after((protocol.detach, "a"), (protocol.attach, "c"), (protocol.publish, "b"))


@pytest.mark.integration
def test_every_step_of_the_protocol_lowers_the_measure():
    obligations = list(termination())
    assert len(obligations) == 1 + len(PROTOCOL_STEPS)
    assert [claim.name for claim in obligations if decide(claim) != z3.unsat] == []


@pytest.mark.integration
def test_every_step_is_possible_on_a_forest():
    given = premises()
    for step in PROTOCOL_STEPS:
        is_enabled = z3.Or([path for path, _ in transitions(step)])
        assert decide(Obligation(step.name, given, z3.Not(is_enabled))) == z3.sat, step.name


def test_the_axioms_of_a_forest_hold_of_exactly_the_forests_on_four_brokers():
    pairs = list(combinations("abcd", 2))
    accepted = []
    for links in (chosen for n in range(7) for chosen in combinations(pairs, n)):
        state = State("abcd")
        for x, y in links:
            state.link[x, y] = state.link[y, x] = True
        if is_forest(state, sides_of(state)):
            accepted.append(links)
    trees = 4**2  # Cayley's formula
    assert [sum(len(links) == n for links in accepted) for n in range(5)] == [1, 6, 15, trees, 0]


def test_a_move_that_the_old_home_does_not_notice_ends():
    assert not can_run_forever(far_move())


def test_a_ring_never_becomes_quiescent():
    graph = successors_without_moves(line_after((protocol.open_link, "c", "a")))
    assert all(graph.values())


def any_broker_sends_turn_back(state, i, z, t, turn=protocol.turn):
    if is_broker(z):
        protocol.send_turn(state, i, z, t)
    else:
        turn(state, i, z, t)


def old_home_never_yields(state, i, z, t, turn=protocol.turn):
    turn(state, i, z, state.arrival[i] if state.next_hop[i] == SUBSCRIBER else t)


def pub_goes_back_to_its_sender(state, z, i):
    state.pubs[z, i] -= 1
    state.pubs[i, z] += 1


def pub_is_handed_back(state, z, i):
    state.pubs[z, i] -= 1
    state.returned[z] += 1


@pytest.mark.integration
@pytest.mark.parametrize("bug", [any_broker_sends_turn_back, old_home_never_yields])
def test_a_turn_that_never_ends_is_refuted(bug, monkeypatch):
    state = far_move()
    monkeypatch.setattr(protocol, "turn", bug)
    assert can_run_forever(state)
    _, descent = termination([protocol.receive_turn])
    assert decide(descent) == z3.sat


@pytest.mark.integration
@pytest.mark.parametrize("bug", [pub_goes_back_to_its_sender, pub_is_handed_back])
def test_a_pub_that_never_arrives_is_refuted(bug):
    _, descent = termination([replace(protocol.receive_pub, effect=bug)])
    assert decide(descent) == z3.sat


@pytest.mark.integration
def test_a_step_that_changes_nothing_is_refuted():
    _, descent = termination([replace(protocol.deliver, effect=lambda state, i: None)])
    assert decide(descent) == z3.sat


@pytest.mark.integration
def test_a_step_that_changes_the_links_is_refuted():
    def reconnect(state, i, z):
        state.half_open[i, z] = False
        state.link[i, z] = True

    _, descent = termination([replace(protocol.notice_failure, effect=reconnect)])
    assert decide(descent) == z3.sat
