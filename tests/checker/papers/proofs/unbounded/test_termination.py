"""The termination proof, against concrete runs of the same abstract steps."""

import re
from dataclasses import replace
from graphlib import CycleError, TopologicalSorter
from itertools import combinations, product

import pytest
import z3

from roamcheck.checker.papers.proofs import transfer, witness
from roamcheck.checker.papers.proofs.unbounded import obligations, routing_steps, step_check
from roamcheck.checker.papers.proofs.unbounded.example import BROKERS, SETTLE, example_run, play
from roamcheck.checker.papers.proofs.unbounded.invariant import broken_conjuncts
from roamcheck.checker.papers.proofs.unbounded.link_steps import open_link
from roamcheck.checker.papers.proofs.unbounded.obligations import decide
from roamcheck.checker.papers.proofs.unbounded.protocol import STEPS, pending
from roamcheck.checker.papers.proofs.unbounded.refinement_check import check_refinement
from roamcheck.checker.papers.proofs.unbounded.routing_steps import (
    deliver,
    notice_failure,
    publish,
    receive_pub,
    receive_turn,
)
from roamcheck.checker.papers.proofs.unbounded.state import SUB, SUBSCRIBER, State, Table, is_broker
from roamcheck.checker.papers.proofs.unbounded.subscriber_steps import (
    attach,
    attach_first,
    detach,
    send_first,
)
from roamcheck.checker.papers.proofs.unbounded.termination import (
    WORK,
    Frame,
    is_forest,
    numbers_fit,
    termination,
)
from roamcheck.checker.papers.scenario_files import load_scenario
from support.commands import roamcheck

# A broker answers each BQUERY with another.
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
    start = [(attach_first, "a"), (send_first, [SUB]), (open_link, "ba"), (open_link, "cb"), SETTLE]
    list(play(state, start))
    for step, *brokers in moves:
        assert step.guard(state, *brokers)
        state = step.after(state, *brokers)
    assert broken_conjuncts(state) == []
    return state


def far_move():
    return line_after((detach, "a"), (attach, "c"), (publish, "b"))


def transitions_without_moves(first):
    states, seen = [first], {first.key()}
    for state in states:
        for step, arguments in pending(state):
            successor = step.after(state, *arguments)
            yield state, successor
            if successor.key() not in seen:
                seen.add(successor.key())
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

    frame = Frame(Table(False), Table(0), state.sent + 1, Table(state.brokers[0]))
    frame.owner.update(
        {state.arrival[x]: x for x in state.brokers if state.next_hop[x] == SUBSCRIBER}
    )
    for x, y in state.link:
        frame.size[x, y] = len(ahead(x, y))
        frame.is_ahead.update({(x, y, u): True for u in ahead(x, y)})
    return frame


def measure(state):
    """List the ranks from the highest down. Such lists compare as their multisets do."""
    frame = frame_of(state)
    ranks = [
        (kind, *work.rank(state, frame, *place))
        for kind, work in enumerate(WORK)
        for place in state.choices(work.count)
        for _ in range(work.count(state, *place))
    ]
    return sorted(ranks, reverse=True)


def refuted(steps):
    return [claim.name for claim in termination(steps) if decide(claim) != z3.unsat]


@pytest.fixture
def briefly(monkeypatch):
    monkeypatch.setattr(obligations, "RESOURCE_LIMITS", obligations.RESOURCE_LIMITS[:3])


def test_every_step_but_a_move_must_lower_the_measure():
    names = {claim.name for claim in termination()}
    assert {f"{step.name} lowers the measure" for step in STEPS if not step.is_move} <= names


def test_the_measure_falls_in_concrete_runs_with_two_home_brokers():
    first = far_move()
    transitions = list(transitions_without_moves(first))
    assert any([*state.next_hop.values()].count(SUBSCRIBER) == 2 for state, _ in transitions)
    assert all(measure(after) < measure(before) for before, after in transitions)
    assert not can_run_forever(first)


def test_the_example_run_takes_every_step_under_the_premises_of_termination():
    state = State(BROKERS)
    for step, brokers in example_run():
        frame = frame_of(state)
        assert is_forest(state, frame)
        assert all(numbers_fit(state, frame, x, y) for x, y in product(BROKERS, repeat=2))
        before, state = state, step.after(state, *brokers)
        assert step.is_move or measure(state) < measure(before)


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
    transitions = list(transitions_without_moves(line_after((open_link, "c", "a"))))
    assert transitions
    assert all(any(pending(successor)) for _, successor in transitions)


def any_broker_sends_turn_back(state, i, z, t, turn=routing_steps.turn):
    if is_broker(z):
        routing_steps.send_turn(state, i, z, t)
    else:
        turn(state, i, z, t)


def old_home_never_yields(state, i, z, t, turn=routing_steps.turn):
    turn(state, i, z, state.arrival[i] if state.next_hop[i] == SUBSCRIBER else t)


@pytest.mark.parametrize("bug", [any_broker_sends_turn_back, old_home_never_yields])
def test_a_turn_that_never_ends_is_refuted(bug, monkeypatch, briefly):
    state = far_move()
    monkeypatch.setattr(routing_steps, "turn", bug)
    assert can_run_forever(state)
    assert refuted([receive_turn]) == ["receive turn lowers the measure"]


def send_pub_back(s, z, i):
    s.pubs[z, i] -= 1
    s.pubs[i, z] += 1


def return_pub(s, z, i):
    s.pubs[z, i] -= 1
    s.returned[z] += 1


def do_nothing(s, i):
    pass


def reconnect(s, i, z):
    s.half_open[i, z] = False
    s.link[i, z] = True


def renumber(s, z, i):
    s.turn_number[z, i] += 1


@pytest.mark.parametrize(
    ("step", "effect"),
    [
        (receive_pub, send_pub_back),
        (receive_pub, return_pub),
        (deliver, do_nothing),
        (notice_failure, reconnect),
        (receive_turn, renumber),
    ],
)
def test_other_steps_that_could_repeat_forever_are_refuted(step, effect, monkeypatch, briefly):
    monkeypatch.setattr(step.effect, "__code__", effect.__code__)
    assert refuted([step]) == [f"{step.name} lowers the measure"]


def test_handlers_that_exchange_queries_forever_violate_termination(tmp_path, monkeypatch):
    scenarios = [load_scenario("branch-cut-off-unsubscribes")]

    def check_one_scenario(*arguments, **options):
        refinement = check_refinement(*arguments, **options, scenarios=scenarios)
        return replace(refinement, unfinished=None)  # one scenario cannot take every step

    monkeypatch.setattr(transfer, "check_refinement", check_one_scenario)
    monkeypatch.setattr(step_check, "MAX_NEIGHBOURS", 0)
    monkeypatch.setattr(step_check, "large_states", lambda *_: ())
    monkeypatch.setattr(witness, "scenarios_by_size", lambda: scenarios)
    path = tmp_path / "echo.py"
    path.write_text(ECHO)
    names = ["no-duplicate", "eventual-quiescence", "eventual-delivery"]
    process = roamcheck("prove", str(path), "-v", *(f"--property={name}" for name in names))
    verdicts = dict(re.findall(r"printed +(\w\S+) +(\w+)", process.stdout))
    assert verdicts == dict(zip(names, ["unknown", "violated", "violated"], strict=True))
    assert "receive bquery" in process.stdout  # the step at which they leave the abstract protocol
