"""The termination proof, against concrete runs of the same abstract steps."""

import re
from dataclasses import replace
from graphlib import CycleError, TopologicalSorter
from itertools import combinations, product

import pytest
import z3

from roamcheck.checker.papers.proofs import transfer, witness
from roamcheck.checker.papers.proofs.unbounded import protocol, step_check
from roamcheck.checker.papers.proofs.unbounded.example import BROKERS, example_run
from roamcheck.checker.papers.proofs.unbounded.invariant import broken_conjuncts, has_number
from roamcheck.checker.papers.proofs.unbounded.obligations import decide
from roamcheck.checker.papers.proofs.unbounded.protocol import pending
from roamcheck.checker.papers.proofs.unbounded.refinement_check import check_refinement
from roamcheck.checker.papers.proofs.unbounded.state import SUBSCRIBER, State, Table, is_broker
from roamcheck.checker.papers.proofs.unbounded.termination import (
    WORK,
    Frame,
    is_forest,
    numbers_fit,
    termination,
)
from roamcheck.checker.papers.scenario_files import load_scenario
from support.commands import roamcheck

# No abstract step stands for a BQUERY, so only the search for cycles can find this fault.
ECHO = """
from roamcheck import variant
from roamcheck.spec.repaired import mftr_alg3_filters as alg
from roamcheck.spec.rules import Reaction
from roamcheck.spec.state import Send

def on_bquery(i, z, m, rules):
    s = m.subscriber
    reply = (alg.send_filters(i, s, z, False),) if i.number(s) > m.t else ()
    return Reaction(i, (*reply, Send(z, type(m)(s, i.number(s)))))

protocol = variant("mft-pubsub-r", {alg.on_bquery: on_bquery})
"""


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


def far_move():
    return line_after((protocol.detach, "a"), (protocol.attach, "c"), (protocol.publish, "b"))


def transitions_without_moves(first):
    states = [first]
    for state in states:
        for step, brokers in pending(state):
            successor = step.after(state, *brokers)
            yield state, successor
            if successor not in states:
                states.append(successor)


def can_run_forever(first):
    order = TopologicalSorter()
    for state, successor in transitions_without_moves(first):
        order.add(successor.key(), state.key())
    try:
        order.prepare()
    except CycleError:
        return True
    return False


def frame_of(state):
    def ahead(x, y):
        found = [y]
        for u in found:
            found += [
                v for v in state.brokers if state.link[u, v] and v not in found and (u, v) != (y, x)
            ]
        return found

    frame = Frame(Table(False), Table(0), state.sequence_number, Table(state.brokers[0]))
    frame.owner.update({state.arrival[x]: x for x in state.brokers if has_number(state, x)})
    for x, y in state.link:
        frame.size[x, y] = len(ahead(x, y))
        frame.is_ahead.update({(x, y, u): True for u in ahead(x, y)})
    return frame


def measure(state, frame):
    """List the ranks from the highest down. Such lists compare as their multisets do."""
    ranks = [
        (kind, *work.rank(state, frame, *place))
        for kind, work in enumerate(WORK)
        for place in product(state.brokers, repeat=work.arity)
        for _ in range(work.count(state, *place))
    ]
    return sorted(ranks, reverse=True)


def refuted(steps):
    return [claim.name for claim in termination(steps) if decide(claim) == z3.sat]


def test_every_step_of_the_protocol_lowers_the_measure():
    obligations = list(termination())
    assert len(obligations) == 2 + len(protocol.STEPS) - len(protocol.MOBILITY)
    assert [claim.name for claim in obligations if decide(claim) != z3.unsat] == []


def test_the_measure_falls_in_concrete_runs_with_two_home_brokers():
    first = far_move()
    frame = frame_of(first)
    transitions = list(transitions_without_moves(first))
    assert any([*state.next_hop.values()].count(SUBSCRIBER) == 2 for state, _ in transitions)
    assert all(measure(after, frame) < measure(before, frame) for before, after in transitions)
    assert not can_run_forever(first)


def test_the_example_run_takes_every_step_under_the_premises_of_termination():
    state = State(BROKERS)
    for step, brokers in example_run():
        frame = frame_of(state)
        assert is_forest(state, frame)
        assert all(numbers_fit(state, frame, x, y) for x, y in product(BROKERS, repeat=2))
        state = step.after(state, *brokers)


def test_the_axioms_of_a_forest_hold_of_exactly_the_forests_on_four_brokers():
    pairs = list(combinations("abcd", 2))
    accepted = []
    for links in (chosen for n in range(7) for chosen in combinations(pairs, n)):
        state = State("abcd")
        for x, y in links:
            state.link[x, y] = state.link[y, x] = True
        if is_forest(state, frame_of(state)):
            accepted.append(links)
    trees = 4**2  # Cayley's formula
    assert [sum(len(links) == n for links in accepted) for n in range(5)] == [1, 6, 15, trees, 0]


def test_a_ring_never_becomes_quiescent():
    transitions = list(transitions_without_moves(line_after((protocol.open_link, "c", "a"))))
    assert transitions
    assert all(any(pending(successor)) for _, successor in transitions)


def any_broker_sends_turn_back(state, i, z, t, turn=protocol.turn):
    if is_broker(z):
        protocol.send_turn(state, i, z, t)
    else:
        turn(state, i, z, t)


def old_home_never_yields(state, i, z, t, turn=protocol.turn):
    turn(state, i, z, state.arrival[i] if state.next_hop[i] == SUBSCRIBER else t)


@pytest.mark.parametrize("bug", [any_broker_sends_turn_back, old_home_never_yields])
def test_a_turn_that_never_ends_is_refuted(bug, monkeypatch):
    state = far_move()
    monkeypatch.setattr(protocol, "turn", bug)
    assert can_run_forever(state)
    assert refuted([protocol.receive_turn]) == ["receive turn lowers the measure"]


def test_other_steps_that_could_repeat_forever_are_refuted():
    def send_pub_back(state, z, i):
        state.pubs[z, i] -= 1
        state.pubs[i, z] += 1

    def return_pub(state, z, i):
        state.pubs[z, i] -= 1
        state.returned[z] += 1

    def do_nothing(state, i):
        pass

    def reconnect(state, i, z):
        state.half_open[i, z] = False
        state.link[i, z] = True

    def renumber(state, z, i):
        state.turn_number[z, i] += 1

    steps = [
        replace(protocol.receive_pub, effect=send_pub_back),
        replace(protocol.receive_pub, effect=return_pub),
        replace(protocol.deliver, effect=do_nothing),
        replace(protocol.notice_failure, effect=reconnect),
        replace(protocol.receive_turn, effect=renumber),
    ]
    assert refuted(steps) == [f"{step.name} lowers the measure" for step in steps]


def test_handlers_that_exchange_queries_forever_lose_only_termination(tmp_path, monkeypatch):
    def check_one_scenario(*arguments, **options):
        scenarios = [load_scenario("branch-cut-off-unsubscribes")]
        refinement = check_refinement(*arguments, **options, scenarios=scenarios)
        return replace(refinement, unfinished=None)  # one scenario cannot take every step

    monkeypatch.setattr(transfer, "check_refinement", check_one_scenario)
    monkeypatch.setattr(step_check, "MAX_NEIGHBOURS", 0)
    monkeypatch.setattr(witness, "scenarios_by_size", list)
    path = tmp_path / "echo.py"
    path.write_text(ECHO)
    names = ["no-duplicate", "eventual-quiescence", "eventual-delivery"]
    process = roamcheck("prove", str(path), "-v", *(f"--property={name}" for name in names))
    verdicts = dict(re.findall(r"printed +(\w\S+) +(\w+)", process.stdout))
    assert verdicts == dict(zip(names, ["unknown", "violated", "violated"], strict=True))
    assert "can repeat forever" in process.stdout
