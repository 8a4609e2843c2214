"""What a run has recorded under `--regressions` gives the same blame as a replay of the run."""

from functools import partial
from pathlib import Path

import pytest

from roamcheck.checker.papers.families import blame
from roamcheck.checker.papers.families.shrinking import schedule_of
from roamcheck.checker.papers.families.system import load_hunt
from roamcheck.checker.papers.hunts.hunter import Hunter
from roamcheck.checker.papers.variants import journal
from roamcheck.spec.algorithms import alg2_replay
from roamcheck.spec.rules import Reaction

VARIANTS = """
from roamcheck import variant
from roamcheck.spec.algorithms import alg2_replay as alg2
from roamcheck.spec.algorithms import alg6_bmig as alg6
from roamcheck.spec.rules import Reaction


def same(i, z, m, rules):
    return alg2.on_rep(i, z, m, rules)


def drop(i, z, m, rules):
    return Reaction(i)


def fail(i, z, m, rules):
    raise KeyError(z)


def traced(i, z, m, rules):
    vars(Reaction)  # the guards watch such code, and `on_bmig` calls another replacement
    return alg6.on_bmig(i, z, m, rules)


def is_closer(broker, subscriber, hops, listed_hops, rules):
    return listed_hops <= broker.stamp(subscriber).h


copy = variant("mft-pubsub", replace={alg2.on_rep: same})
drops = variant("mft-pubsub", replace={alg2.on_rep: drop})
raises = variant("mft-pubsub", replace={alg2.on_rep: fail})
closer = variant("mft-pubsub", replace={alg6.is_closer: is_closer})
nested = variant(closer, replace={alg6.on_bmig: traced})
"""
SEEDS = range(25)


@pytest.fixture(autouse=True)
def beside_variants(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("mine.py").write_text(VARIANTS)


def blamed_seeds(name):
    """Compare the blame of each failure with a replay. Return the pairs (was quick, outcome)."""
    hunt = load_hunt(protocol=f"mine.py:{name}", brokers="3-5", regressions=True).hunt
    hunter = Hunter(hunt)
    seen = set()
    with hunter.guarded():
        for seed in SEEDS:
            run = blame.recorded_run(hunter, partial(hunter.run, seed))
            assert hunter.layout.algorithms.journal is None
            if not run.failures:
                continue
            blamed = blame.LAST_BLAMED[hunter]
            schedule = schedule_of(hunter, run)
            assert blamed.schedule() == schedule
            for failure in run.failures:
                outcome = blame.run_outcome(hunter, run, failure)
                assert outcome == blame.schedule_outcome(hunter.base, failure, schedule)
            seen.add((bool(blamed.base_violations), outcome))
    return seen


@pytest.mark.parametrize(
    ("name", "shows_regression"),
    [("copy", False), ("drops", True), ("raises", True), ("closer", False), ("nested", False)],
)
def test_each_failing_seed_is_blamed_as_by_a_replay(name, shows_regression):
    seen = blamed_seeds(name)
    assert (True, "fails") in seen
    assert ((False, "survives") in seen) == shows_regression


def test_a_run_that_overflows_the_journal_is_replayed(monkeypatch):
    monkeypatch.setattr(journal, "MAX_CALLS", 0)
    assert (False, "survives") in blamed_seeds("drops")


@pytest.mark.parametrize(
    ("argument", "result", "matches"),
    [
        (1, 1, True),
        (1, True, False),
        (0, 0, False),  # the original raises
        ([1], [1], False),
        (Reaction(None, [1]), Reaction(None, [1]), False),
    ],
)
def test_only_the_same_frozen_result_matches_the_original(monkeypatch, argument, result, matches):
    monkeypatch.setattr(alg2_replay, "on_rep", lambda value: value or 1 / 0)
    call = ("alg2_replay", "on_rep"), (argument,), {}, result
    assert journal.matches_original(call) == matches
