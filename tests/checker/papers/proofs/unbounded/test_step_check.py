"""Single steps of a broker are compared with the abstract ones for all sequence numbers."""

from dataclasses import replace

import pytest

import roamcheck
from roamcheck.checker.papers import mutants
from roamcheck.checker.papers.proofs.unbounded import filter_steps, step_check
from roamcheck.checker.papers.proofs.unbounded.step_check import check_steps, large_states
from roamcheck.spec.messages import LOST
from roamcheck.spec.repaired import mftr_alg1_turns as turns
from roamcheck.spec.repaired import mftr_alg3_filters as filters
from roamcheck.spec.repaired.state import ArrowBroker
from roamcheck.spec.state import Send


@pytest.fixture(autouse=True)
def one_neighbour(monkeypatch):
    """test_arrow_links.py runs the whole comparison, on the bundled handlers."""
    monkeypatch.setattr(step_check, "MAX_NEIGHBOURS", 1)
    monkeypatch.setattr(step_check, "large_states", lambda *_: ())


def check_with_number(change):
    def turn(i, s, z, t):
        return turns.turn(i, s, z, change(t))

    return check_steps(variant=roamcheck.variant("mft-pubsub-r", {turns.turn: turn}))


@pytest.mark.parametrize(
    ("change", "difference"),
    [
        (lambda t: min(t, 255), ": 255, but should be"),
        (lambda t: 1 if t in (700, 10**30) else t, ": 1, but should be 700"),
        (lambda t: t if t < 2**64 else 1 // 0, "ZeroDivisionError"),
    ],
)
def test_a_fault_that_needs_a_large_number_is_shown(change, difference):
    result = check_with_number(change)
    assert not result.passed
    assert difference in result.mismatch.differences[0]


@pytest.mark.parametrize("cap", [lambda t: min(t, 255), lambda t: t if t < 255 else 255])
def test_a_broker_that_caps_versions_is_shown(cap, monkeypatch):
    with_stamp = ArrowBroker.with_stamp
    monkeypatch.setattr(ArrowBroker, "with_stamp", lambda i, s, t: with_stamp(i, s, cap(t)))
    difference = "version that b1 has of the filters of s1: 255, but should be"
    assert any(difference in line for line in check_steps().mismatch.differences)


def test_a_broker_that_caps_only_the_versions_in_its_messages_is_shown():
    """The abstract state has these versions only as keys of a table."""

    def send_filters(i, s, z, c):
        to, message = filters.send_filters(i, s, z, c)
        return Send(to, replace(message, t=message.t if message.t < 255 else 255))

    variant = roamcheck.variant("mft-pubsub-r", {filters.send_filters: send_filters})
    differences = check_steps(variant=variant).mismatch.differences
    assert any("with version 255" in line for line in differences)


def on_link_down(i, z, rules):
    for s, y in i.directions:
        i = i.with_direction(s, LOST) if y in z else i
    return i


def apply_change(i, m):
    kept = [f for f in i.filters(m.subscriber) if not f.startswith(m.filter)]
    return filters.apply_change(i.with_filters(m.subscriber, kept), m)


def flush(i, s):
    i, sends = turns.flush(i, s)
    return i, sends[-2048:]


def on_turn(i, z, m, rules):
    return turns.on_turn(i, z, replace(m, turned=m.turned[:22] + m.turned[23:]), rules)


def greeted(i):
    return turns.greeted(i)[:32]


@pytest.mark.parametrize(
    ("module", "fault", "difference"),
    [
        (turns, on_link_down, "next hop of b1 for s1: lost"),
        (filters, apply_change, "b1 has f10 for s19: false"),
        (turns, flush, "2048, but should be 2100"),
        (turns, on_turn, "next hop of b1 for s121"),
        (turns, greeted, "from b1 to b8"),
    ],
)
def test_a_fault_that_needs_similar_names_or_a_large_state_is_shown(
    module, fault, difference, monkeypatch
):
    monkeypatch.setattr(step_check, "MAX_NEIGHBOURS", 0)
    monkeypatch.setattr(step_check, "large_states", large_states)
    variant = roamcheck.variant("mft-pubsub-r", {getattr(module, fault.__name__): fault})
    mismatch = check_steps(variant=variant).mismatch
    assert difference in mismatch.differences[0]
    assert max(map(len, mismatch.lines())) < 400


def check_with_guard(guard, monkeypatch):
    mutant = replace(mutants.MUTANTS["mftr-3-l36-never"], name="other-guard", replacement=guard)
    monkeypatch.setitem(mutants.MUTANTS, mutant.name, mutant)
    return check_steps(mutant=mutant.name)


@pytest.mark.parametrize("guard", ["True", "m.t != i.number(s)", "m.t >= i.number(s)"])
def test_a_broker_without_the_guard_against_late_requests_is_shown(guard, monkeypatch):
    assert "receives SUB" in check_with_guard(guard, monkeypatch).mismatch.step


def test_a_guard_that_is_only_written_differently_passes(monkeypatch):
    assert check_with_guard("i.number(s) + 1 <= m.t", monkeypatch).passed


def test_a_replaced_handler_that_changes_nothing_passes(monkeypatch):
    monkeypatch.setattr(step_check, "MAX_NEIGHBOURS", 0)

    def on_mig(i, s, m, rules):
        return filters.on_mig(i, s, m, rules)

    assert check_steps(variant=roamcheck.variant("mft-pubsub-r", {filters.on_mig: on_mig})).passed


def test_an_abstract_protocol_that_ignores_all_late_requests_is_shown(monkeypatch):
    """The real broker cannot tell that a request is late, so only the abstract steps differ."""
    ignoring = replace(filter_steps.receive_late, effect=lambda s, i, h: None)
    monkeypatch.setattr(filter_steps, "receive_late", ignoring)
    assert check_steps().mismatch.step.endswith("which has left")


def hides_the_refusal(t):
    try:
        return {700: 1}[t]
    except Exception:
        return t


def counts_up(t):
    n = 0
    while n < t:
        n += 1
    return n


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        (lambda t: 1 if t in {700} else t, "hashes"),
        (lambda t: 1 if -(t + 1) in {-700} else t, "hashes"),
        (hides_the_refusal, "hashes"),
        (lambda t: 1 if f"{t}" == "700" else t, "text"),
        (lambda t: 1 if t == 700.0 else t, "float"),
        (lambda t: t % 256, "`mod`"),
        (lambda t: 1 if type(t) is int and t == 700 else t, "tells symbolic values"),
        (counts_up, "branches"),
    ],
)
def test_a_use_of_a_number_that_cannot_be_followed_does_not_pass(change, reason):
    result = check_with_number(change)
    assert not result.passed
    assert reason in result.unfinished


@pytest.mark.parametrize(
    ("mutant", "difference"),
    [
        ("mftr-1-l7-no-flush", "copies of e1 that b1 queues for s1: 1, but should be 0"),
        (
            "mftr-4-l80-not-greeted",
            "b1 is the joiner on its link to b100: false, but should be true",
        ),
        ("mftr-3-l68-claims", "version in a claim for s1 from b1 to b20: 1, but should be none"),
        ("mftr-3-l39-no-other-filters", "b1 has f1 for s1: false, but should be true"),
        ("mftr-4-l84-not-greeted", "b20 is not greeted"),
    ],
)
def test_a_mutant_is_reported_with_its_difference(mutant, difference):
    assert difference in check_steps(mutant=mutant).mismatch.differences


def test_a_comparison_that_runs_out_of_time_does_not_pass():
    assert not check_steps(deadline=0.0).passed
