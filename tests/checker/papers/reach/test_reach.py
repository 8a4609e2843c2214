"""Reachability queries, validated against a plain breadth-first search."""

from __future__ import annotations

from collections import deque

import pytest
import z3

from roamcheck.checker.papers.config import ScenarioConfig
from roamcheck.checker.papers.reach.conditions import (
    REACHED,
    ReachConditionError,
    advance_monitor,
    parse_condition,
    steps_until_reached,
)
from roamcheck.checker.papers.reach.interleavings import InterleavingSearch, RecordedRun, RunEvent
from roamcheck.checker.papers.reach.query import NOT_FOUND, REACHABLE, UNREACHABLE, reach
from roamcheck.checker.papers.scenario_files import load_scenario
from roamcheck.checker.papers.trace_format import loads
from roamcheck.model.interface import Disabled, fire
from support.ideal_world import ideal_config
from support.recordings import replay_parsed
from support.tables import sample


def load_config(scenario: str) -> ScenarioConfig:
    return ideal_config(load_scenario(scenario))


def goal_distance(config: ScenarioConfig, text: str) -> int | None:
    """Return the fewest steps that meet the condition, by BFS over (state, monitor state)."""
    layout, model = config.layout(), config.model()
    goal = parse_condition(text, layout)
    start = (model.initial_states[0], goal.initial_state())
    seen, queue = {start}, deque([(start, 0)])
    while queue:
        (state, memory), depth = queue.popleft()
        for step in model.steps:
            successor = fire(model, step, state)
            if isinstance(successor, Disabled):
                continue
            next_memory = advance_monitor(layout, goal, memory, step, state)
            if next_memory == REACHED:
                return depth + 1
            if (successor, next_memory) not in seen:
                seen.add((successor, next_memory))
                queue.append(((successor, next_memory), depth + 1))
    return None


CASES = [
    ("client-then-broker", "MIG and BSUB for s1 with the same t reach one broker"),
    ("client-migration", "MIG and BSUB for s1 with the same t reach one broker"),
    ("child-above-parent", "a BMIG is in flight when a link falls"),
    ("child-above-parent", "a BMIG of b4 is in flight when b3 migrates"),
    ("broker-migration-publish", "a PUB is in flight on the link that falls"),
    ("hot-and-cold", "a MIG is in flight when e1 is published"),
    ("client-migration-publish", "a MIG for s1 is in flight when e1 is published"),
    ("merge-reroot", "a BMIG is in flight when a BMIG reaches b1"),
    ("client-migration", "a BMIG is in flight when a MIG reaches b1"),
    ("figure-1b", "a PUB is in flight on the link that falls"),
    ("client-migration", "a MIG is in flight from b1 to b2 when s1 leaves"),
    ("broker-migration-publish", "a PUB is in flight when the link b1-b3 falls"),
]


@pytest.mark.parametrize(("scenario", "text"), sample(CASES, rows=7))
def test_z3_guided_reachability_verdict_matches_bfs(scenario: str, text: str) -> None:
    config = load_config(scenario)
    result, distance = reach(config, text), goal_distance(config, text)
    assert result.verdict == (REACHABLE if distance is not None else UNREACHABLE)
    if distance is not None:
        assert result.trace is not None
        assert result.trace.length >= distance
        assert replay_parsed(loads(result.trace.dumps(), "t")).length == result.trace.length


def test_reachability_test_cases_include_reachable_and_unreachable_conditions() -> None:
    outcomes = {goal_distance(load_config(scenario), text) is None for scenario, text in CASES}
    assert outcomes == {True, False}


@pytest.mark.parametrize(
    ("scenario", "text"),
    [("peers-d", "a PUB is in flight on the link that falls"), ("free-crash", CASES[4][1])],
)
def test_z3_guided_search_omits_events_that_the_goal_does_not_need(
    scenario: str, text: str
) -> None:
    """The seed runs have 20 steps or more."""
    config = load_config(scenario)
    layout, model = config.layout(), config.model()
    goal = parse_condition(text, layout)
    result = InterleavingSearch(layout, model, goal).search()
    assert result.steps is not None
    assert steps_until_reached(layout, model, goal, result.steps) == len(result.steps) <= 4
    assert result.solutions > 0


def test_reachability_search_is_deterministic_for_a_seed() -> None:
    first, second = (reach(load_config("free-crash"), CASES[4][1], seed=3) for _ in range(2))
    assert first == second


def test_state_limit_gives_not_found_instead_of_unreachable() -> None:
    result = reach(
        load_config("free-chain-4"), "a BSUB of b1 is in flight when b3 migrates", max_states=50
    )
    assert result.verdict == NOT_FOUND
    assert "50 states" in result.method
    assert result.exit_code == 3


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("a FOO is in flight when b3 migrates", "cannot parse the condition"),
        ("a BMIG is in flight", "cannot parse the condition"),
        ("a BMIG is in flight when b3 dances", "cannot parse the event"),
        ("a BMIG of b9 is in flight when b3 migrates", "unknown broker or client 'b9'"),
        ("a BMIG is in flight when b9 migrates", "unknown broker 'b9'"),
        ("a PUB is in flight when e9 is published", "unknown event 'e9'"),
        ("MIG and BSUB for s9 with the same t reach one broker", "unknown subscriber 's9'"),
    ],
)
def test_invalid_reachability_condition_is_rejected_in_one_line(text: str, message: str) -> None:
    with pytest.raises(ReachConditionError, match=message) as error:
        parse_condition(text, load_config("child-above-parent").layout())
    assert "\n" not in str(error.value)


def test_a_run_without_the_related_messages_is_proposed_only_in_another_order() -> None:
    scenario, text = CASES[0]
    config = load_config(scenario)
    layout = config.layout()
    search = InterleavingSearch(layout, config.model(), parse_condition(text, layout))
    search.add_seed(RecordedRun([RunEvent(step, touched=frozenset()) for step in (0, 1)]))
    [reorderings] = search.runs
    first, second = reorderings.position
    assert reorderings.solver.check(second < first) == z3.sat
    assert reorderings.solver.check(first < second) == z3.unsat
