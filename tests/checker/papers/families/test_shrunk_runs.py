"""What shrinking keeps of a failing run, and what it removes."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from roamcheck import variant
from roamcheck.checker.papers.families import shrinking
from roamcheck.checker.papers.families.runs import Placement, Setup
from roamcheck.checker.papers.families.system import load_hunt
from roamcheck.checker.papers.hunts.hunter import Hunter
from roamcheck.checker.support.halving import BURST_COST, MIN_REPEATS, blocks
from roamcheck.spec.algorithms import alg2_replay


def test_shrinking_keeps_the_kind_of_failure():
    options = {"brokers": "3-5", "strategy": "swarm", "properties": ["routing-converged"]}
    hunter = Hunter(load_hunt(protocol="mft-pubsub", **options).hunt)
    with hunter.guarded():
        failing = [run for run in map(hunter.run, range(60, 80)) if run.failure]
        kinds = [run.failure.kind() for run in failing]
        assert len({*kinds}) > 1
        assert [shrinking.shrink(hunter, run)[0].failure.kind() for run in failing] == kinds


@pytest.mark.parametrize(("budget", "tried"), [(0, ""), (1, "a"), (2, "ab"), (9, "abc")])
def test_candidates_are_tried_until_the_budget_is_spent(budget, tried):
    candidates = []

    def improve(candidate):
        candidates.append(candidate)
        shrinker.budget -= 1

    shrinker = SimpleNamespace(best=object(), budget=budget, improve=improve)
    shrinking.Shrinker.apply(shrinker, [lambda _: "abc"])
    assert candidates == [*tried]


@pytest.mark.parametrize(
    ("has_burst", "moves", "is_sampled"),
    [(False, MIN_REPEATS, False), (True, MIN_REPEATS - 1, False), (True, MIN_REPEATS, True)],
)
def test_only_the_crowd_of_a_long_burst_is_sampled(has_burst, moves, is_sampled):
    crowd = {f"s{n}": Placement("b1", ("f1",)) for n in range(1, 41)}
    steps = [shrinking.ScheduleStep(("publish", "p1", f"e{n}")) for n in range(moves)]
    schedule = shrinking.Schedule(Setup({"b1": None}, crowd, {"p1": "b1"}), steps)
    shrinker = SimpleNamespace(best=schedule, has_burst=lambda: has_burst)
    every, sample = (len([*blocks(lambda: [*crowd], most)]) for most in (len(crowd), MIN_REPEATS))
    assert sample < every
    assert len([*shrinking.fewer_subscribers(shrinker)]) == (sample if is_sampled else every)


def schedule_of(*steps, subscribers=1):
    crowd = {f"s{n + 1}": Placement("b1", ("f1",)) for n in range(subscribers)}
    setup = Setup({"b1": None, "b2": "b1", "b3": "b1"}, crowd, {"p1": "b1"})
    return shrinking.Schedule(setup, [*map(shrinking.ScheduleStep, steps)])


def publications(numbers):
    return [("publish", "p1", f"e{n}") for n in numbers]


def steps_of(schedule):
    return [each.step for each in schedule.steps]


@pytest.mark.parametrize(("kinds", "peers"), [(["link-down"], ["b2", "b3"]), (["merge"], [])])
def test_only_a_crash_is_replaced_and_only_by_an_allowed_fault(kinds, peers):
    best = schedule_of(("detach", "s1", ""), ("crash", "b1", "durable"))
    launcher = SimpleNamespace(hunt=SimpleNamespace(kinds=kinds))
    shrinker = SimpleNamespace(best=best, launcher=launcher)
    expected = [[("detach", "s1", ""), ("link-down", "b1", peer)] for peer in peers]
    assert [*map(steps_of, shrinking.milder_faults(shrinker))] == expected


def test_a_late_start_keeps_the_last_moves():
    moves = publications(range(16))
    candidates = shrinking.last_moves(SimpleNamespace(best=schedule_of(*moves)))
    assert [*map(steps_of, candidates)] == [moves[-1:], moves[-4:]]


@pytest.mark.parametrize("subscribers", [MIN_REPEATS - 1, MIN_REPEATS])
def test_a_late_start_is_tried_first_in_a_crowd(subscribers):
    applied = []
    shrinker = SimpleNamespace(
        best=schedule_of(subscribers=subscribers),
        run=SimpleNamespace(failure=SimpleNamespace(violation=SimpleNamespace(values=()))),
        budget=1,
        has_burst=lambda: True,
        improve=lambda _: None,
        apply=applied.append,
    )
    shrinking.Shrinker.minimize(shrinker)
    assert (applied[0] == [shrinking.last_moves]) == (subscribers == MIN_REPEATS)


@pytest.mark.parametrize(("has_burst", "charge"), [(False, 10), (True, 10 * (BURST_COST + 2))])
def test_a_candidate_of_a_burst_costs_more_for_every_four_subscribers(has_burst, charge):
    shrinker = SimpleNamespace(
        budget=0, has_burst=lambda: has_burst, remembered=lambda _: shrinking.Attempt(cost=10)
    )
    shrinking.Shrinker.reproduce(shrinker, schedule_of(subscribers=11))
    assert shrinker.budget == -charge


@pytest.mark.parametrize(("count", "numbers"), [(9, range(9, 0, -1)), (10, range(1, 11))])
def test_ten_events_are_numbered_in_the_order_of_their_publication(count, numbers):
    """Fewer keep the order of their names."""
    moves = publications(range(50, 50 - count, -1))
    shrinker = SimpleNamespace(
        best=schedule_of(*moves),
        run=SimpleNamespace(steps=moves),
        accepts=lambda _: True,
        reproduce=lambda schedule: shrinking.Reproduction(None, schedule),
    )
    shrinking.Shrinker.compact_names(shrinker)
    assert steps_of(shrinker.best) == publications(numbers)


@pytest.mark.parametrize(
    ("move", "changed"),
    [
        (("merge", "b3", "b4"), {"b1": "b3", "b3": "b4"}),
        (("migrate", "b3", "b4"), {"b3": "b4"}),
        (("merge", "b3", "b2"), {"b3": "b2"}),
        (("migrate", "b1", "b2"), {}),
    ],
)
def test_only_a_merge_of_two_trees_turns_the_path_to_the_leader(move, changed):
    parents = {"b1": None, "b2": "b1", "b3": "b1", "b4": None}
    assert shrinking.after_move(Setup(parents, {}, {}), move).parents == parents | changed


def endless_run(hunter):
    """Return a run in which two brokers forward a replayed event to each other forever."""
    run = hunter.run(67).led_by("eventual-quiescence")
    assert run.failure.is_suspected
    return run


def test_a_skipped_cycle_gives_the_same_run_in_few_executed_steps(monkeypatch):
    hunter = Hunter(load_hunt(protocol="mft-pubsub", brokers="2-32").hunt)
    with hunter.guarded():
        schedule = shrinking.schedule_of(hunter, endless_run(hunter))
        plain, skipping = (shrinking.RecordingBrokers(hunter, schedule.setup) for _ in range(2))
        for network in (plain, skipping):
            shrinking.follow_messages(network, schedule)
        followed = len(plain.steps)
        take = Mock(wraps=skipping.take)
        monkeypatch.setattr(skipping, "take", take)
        plain.settle()
        skipping.settle_skipping_cycles()
    assert skipping.run() == plain.run()
    assert skipping.before == plain.before
    assert take.call_count < (len(plain.steps) - followed) / 4


def test_memoized_handlers_give_the_same_shrunk_run_in_fewer_calls():
    hunt = load_hunt(protocol="mft-pubsub", brokers="2-32").hunt
    hunter, plain = Hunter(hunt), Hunter(hunt)
    plain.memoized = plain
    with hunter.guarded():
        run = hunter.run(1)
        assert shrinking.shrink(hunter, run) == shrinking.shrink(plain, run)
    calls = hunter.memoized.rules.layout.react.cache_info()
    assert calls.hits > calls.misses


def drop(i, z, m, rules):
    return alg2_replay.Reaction(i)


def test_the_handlers_of_a_variant_are_not_memoized():
    changed = variant("mft-pubsub", replace={alg2_replay.on_rep: drop})
    hunter = Hunter(load_hunt(protocol=changed, brokers="2-3").hunt)
    assert hunter.memoized is hunter
