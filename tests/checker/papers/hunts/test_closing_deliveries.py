"""A run of a hunt of brokers ends with a test of delivery, within the bounds that were stated."""

import pytest

from roamcheck.checker.papers.families.hunt import UNSAVED_PERIOD
from roamcheck.checker.papers.families.system import load_hunt
from roamcheck.checker.papers.hunts.drawing import ScenarioDriver
from roamcheck.checker.papers.hunts.hunter import Hunter


def runs_of(seeds, **options):
    options = {"protocol": "mft-pubsub-r", "brokers": "6-8", "strategy": "swarm", **options}
    hunter = Hunter(load_hunt(**options).hunt)
    with hunter.guarded():
        return [hunter.run(seed) for seed in seeds]


def untested_runs_of(seeds, monkeypatch, **options):
    """Return the runs as they are with random moves alone."""

    def only_run(driver, hunt, seed):
        driver.run()
        return driver.network.run()

    with monkeypatch.context() as patch:
        patch.setattr(ScenarioDriver, "run_and_test_delivery", only_run)
        return runs_of(seeds, **options)


def counted_moves(run):
    """Return the moves that count against `--moves`: all but the returns of clients."""
    placed = {s for s, at in run.setup.subscribers.items() if at.broker} | {*run.setup.publishers}
    joins = {s for action, s, _ in run.moves if action == "attach"} - placed
    return len(joins) + sum(action != "attach" for action, _, _ in run.moves)


@pytest.mark.parametrize(("options", "least"), [({}, 54), ({"moves": 20, "subscribers": 4}, 51)])
def test_nearly_every_run_owes_an_event(options, least, monkeypatch):
    before = untested_runs_of(range(60), monkeypatch, **options)
    after = runs_of(range(60), **options)
    assert sum(run.has_owed for run in before) < least <= sum(run.has_owed for run in after)
    assert not any(run.failures or run.is_cut_off for run in after)


def test_the_test_follows_the_random_moves_and_only_merges_and_publishes(monkeypatch):
    added = set()
    befores = untested_runs_of(range(20), monkeypatch)
    for before, after in zip(befores, runs_of(range(20)), strict=True):
        assert after.steps[: before.length] == before.steps
        added |= {
            step[:1] if step[0] == "merge" else step[:2]
            for step in after.moves[len(before.moves) :]
        }
    assert added == {("merge",), ("publish", "p1"), ("publish", "p2")}


@pytest.mark.parametrize(("moves", "most"), [(1, 1), (4, 4), (5, 5), (12, 12), ("2-11", 11)])
def test_a_stated_number_of_moves_is_reached_but_not_exceeded(moves, most):
    assert max(map(counted_moves, runs_of(range(40), moves=moves))) == most


def test_some_seeds_spend_all_stated_moves_at_random(monkeypatch):
    seeds = range(UNSAVED_PERIOD - 1, 5 * UNSAVED_PERIOD, UNSAVED_PERIOD)
    assert runs_of(seeds, moves=10) == untested_runs_of(seeds, monkeypatch, moves=10)


def test_trees_stay_apart_unless_kinds_allows_a_merge():
    runs = runs_of(range(20), kinds=["link-down"])
    assert {step[0] for run in runs for step in run.moves} == {"link-down", "publish"}


def test_a_step_limit_within_the_test_leaves_the_run_finished(monkeypatch):
    (before,) = untested_runs_of([0], monkeypatch)
    (whole,) = runs_of([0])
    assert whole.length > before.length + 1
    assert runs_of([0], max_steps=before.length + 1) == [before]
