"""A hunt passes a limit of about 1,000, however it is written and whichever move leads there."""

from collections import deque
from types import SimpleNamespace

import pytest

from roamcheck import hunt
from roamcheck.checker.families.long_bursts import LENGTH, SEEDS, Repeats, Threshold, find_threshold
from roamcheck.checker.hunts.networks.graph_hunter import GraphHunter
from roamcheck.checker.hunts.networks.system import load_network_hunt
from support import large_limits as models

SLOW = pytest.mark.slow
THRESHOLDS = {
    "absent_peer": 1001,
    "timed_absent_peer": 1001,
    "window": 701,
    "wrap": 1024,
    "timed_wrap": 1024,
    "reconnects": 601,
    "crashes": 512,
    "old_message": 1001,
    "late_duplicate": 1001,
    "after_setup": 801,
    "paired_actions": 801,
    "functions": 512,
}
QUICK = "wrap", "reconnects", "crashes", "after_setup"
NAMES = [pytest.param(name, marks=() if name in QUICK else SLOW) for name in THRESHOLDS]


def hunter_of(name, max_steps=None, **params):
    model = getattr(models, name)
    options = {"params": params, "max_steps": max_steps}
    return GraphHunter(load_network_hunt(model, nodes=2, has_default_nodes=True, **options))


def shrunk_failure(hunter):
    with hunter.guarded():
        return hunter.shrink(next(run for run in map(hunter.run, SEEDS) if run.failures))


@pytest.mark.parametrize("name", NAMES)
def test_a_bug_at_a_large_limit_is_found_and_its_length_shrunk(name):
    length = THRESHOLDS[name]
    assert shrunk_failure(hunter_of(name)).threshold == Threshold(length, length - 1)


@pytest.mark.parametrize("name", NAMES)
def test_a_correct_twin_passes(name):
    hunter = hunter_of(name, fixed=True)
    with hunter.guarded():
        assert not any(hunter.run(seed).failures for seed in SEEDS)


def test_a_backlog_that_drains_slowly_is_not_suspected():
    run = hunter_of("paced").run(SEEDS[0])
    assert run.long_burst.length == LENGTH
    assert not run.failures


@SLOW
def test_the_queue_of_a_broker_overflows():
    assert shrunk_failure(hunter_of("broker_queue")).threshold == Threshold(1001, 1000)
    hunter = hunter_of("broker_queue_ok")
    with hunter.guarded():
        assert not any(hunter.run(seed).failures for seed in SEEDS)


@SLOW
@pytest.mark.parametrize("workers", [1, 2])
def test_a_result_states_both_lengths(workers):
    result = hunt(models.one_byte, seed=SEEDS[0], examples=1, workers=workers)
    assert result.to_json()["findings"][0]["burst"] == {"fails_with": 256, "passes_with": 255}
    assert "fails with 256 in a row, and not with 255" in str(result)


def test_a_pass_names_what_still_grows_when_the_steps_run_out():
    result = hunt(f"{models.__file__}:wrap", steps=400, examples=4, workers=1)
    assert result.to_json()["still_growing"] == [
        "NewestOnly.got",
        "NewestOnly.highest",
        "Numbering.sent",
    ]
    assert str(result).count("still grew") == 1
    assert result.stats.depth <= 400
    assert not result.warnings


def test_a_seed_makes_the_same_burst_after_any_other():
    first, second = hunter_of("absent_peer", 300), hunter_of("absent_peer", 300)
    first.run(SEEDS[0])
    assert first.run(SEEDS[1]).steps == second.run(SEEDS[1]).steps


@pytest.mark.parametrize(
    ("value", "least", "is_growing"),
    [
        (lambda n: [0] * n, LENGTH, True),
        (lambda n: {"peer": SimpleNamespace(count=n)}, LENGTH, True),
        (lambda n: SimpleNamespace(used=n, free=2000 - n), LENGTH, True),
        (lambda n: 2000 - n, LENGTH, False),
        (lambda n: deque(range(n), maxlen=1050), LENGTH, False),
        (lambda n: {f"e{k}": k for k in range(max(0, n - 1000), n)}, 1001, False),
        (lambda n: n % 560, 561, False),
        (lambda n: n % 512, 513, False),
    ],
)
def test_a_burst_lasts_while_a_size_is_new(value, least, is_growing):
    made = []
    repeats = Repeats((), lambda growth: growth.observe([("Node.x", value(len(made)))]))
    made.extend(repeats)
    assert len(made) >= least
    assert bool(repeats.still_growing) == is_growing


def test_a_burst_without_growth_ends_early():
    assert len([*Repeats((), lambda growth: growth.observe([("Node.x", 7)]))]) == 32


@pytest.mark.parametrize("length", [33, 256, 700, 1001, LENGTH])
def test_both_lengths_of_a_threshold_were_run(length):
    tried = [LENGTH]
    threshold = find_threshold(lambda n: tried.append(n) or n >= length, LENGTH, ())
    assert threshold == (length, length - 1)
    assert {*threshold} <= {*tried}
