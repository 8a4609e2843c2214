"""Single steps of a broker are compared with the abstract ones for all sequence numbers."""

import pytest

import roamcheck
from roamcheck.checker.papers.proofs.unbounded import step_check
from roamcheck.checker.papers.proofs.unbounded.step_check import check_steps
from roamcheck.spec.repaired import mftr_alg1_turns as turns


@pytest.fixture(autouse=True)
def one_neighbour(monkeypatch):
    """test_arrow_links.py runs the whole comparison, on the bundled handlers."""
    monkeypatch.setattr(step_check, "MAX_NEIGHBOURS", 1)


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
        ("mftr-4-l80-not-greeted", "b5 is not greeted"),
        ("mftr-3-l68-claims", "b1 sends a claim for s1, which all brokers know"),
    ],
)
def test_a_mutant_is_reported_with_its_difference(mutant, difference):
    assert difference in check_steps(mutant=mutant).mismatch.differences


def test_a_comparison_that_runs_out_of_time_does_not_pass():
    assert not check_steps(deadline=0.0).passed
