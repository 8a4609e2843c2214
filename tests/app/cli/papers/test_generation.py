"""`--generate` draws feasible scenarios with every kind of move, within the bounds."""

from random import Random
from unittest.mock import patch

import pytest

from roamcheck.checker.papers.enumeration.drawing import draw_candidate, enabled_moves
from roamcheck.checker.papers.enumeration.feasibility import after_moves, initial_state
from roamcheck.checker.papers.enumeration.space import (
    DEFAULT_KINDS,
    HEARTBEAT_KINDS,
    OPTIONAL_KINDS,
    PUBLISHER_MOVE,
    EnumerationBounds,
    ScenarioSize,
    actions,
    is_feasible,
    scenario_moves,
    to_scenario,
)
from roamcheck.model.papers.scenario import as_data, from_data
from support.brute_force import everything_takes_part
from support.commands import roamcheck

SWEEP = ("sweep", "--master=none", "--out=out", "--max-states=1", "--seeds=0")


def planned(folder, line):
    """Return the result of a sweep that runs no job, and the scenarios of its plan."""
    with patch(
        "roamcheck.app.cli.commands.sweeps.sweep.execute_sweep", return_value=None
    ) as execute:
        result = roamcheck(*SWEEP, *line.split(), cwd=folder)
    jobs = execute.call_args.args[0].jobs if execute.called else []
    return result, [job.payload.config.scenario for job in jobs]


def kinds_of(scenarios):
    return {move.do for scenario in scenarios for move in scenario.moves} - {"publish"}


@pytest.mark.parametrize("heartbeats", [False, True])
def test_drawn_scenarios_are_valid_and_can_fire_all_their_moves(heartbeats):
    kinds = (*(HEARTBEAT_KINDS if heartbeats else DEFAULT_KINDS), *OPTIONAL_KINDS)
    size = ScenarioSize(4, components=2, subscribers=2, publishers=2, filters=2, events=3, moves=4)
    bounds = EnumerationBounds((size,), kinds, heartbeats=heartbeats)
    candidates = [draw_candidate(Random(seed).randrange, bounds) for seed in range(25)]
    assert {move[0] for candidate in candidates for move in candidate.moves} == {*kinds}
    for candidate in candidates:
        assert is_feasible(candidate)
        assert everything_takes_part(size, candidate.subscribers, candidate.events, candidate.moves)
        scenario = from_data(as_data(to_scenario(candidate)), "drawn")
        assert (len(scenario.brokers), len(scenario.leaders), len(scenario.events)) == (4, 2, 3)
        assert {event.publisher for event in scenario.events} == {"p1", "p2"}


@pytest.mark.parametrize("heartbeats", [False, True])
def test_moves_are_drawn_among_exactly_the_enabled_ones(heartbeats):
    kinds = (*(HEARTBEAT_KINDS if heartbeats else DEFAULT_KINDS), PUBLISHER_MOVE)
    size = ScenarioSize(10, subscribers=2, moves=20)  # b10 sorts before b2
    bounds = EnumerationBounds((size,), kinds, heartbeats=heartbeats)
    candidate = draw_candidate(Random(1).randrange, bounds)
    scenario = to_scenario(candidate)
    state = initial_state(scenario)

    def after(move):
        return after_moves(scenario, scenario_moves(0, move, scenario.brokers), state)

    for move in candidate.moves:
        state = after(move)
        for kind in kinds:
            enabled = [action[1:] for action in actions(size, (kind,)) if after(action)]
            assert enabled_moves(candidate, state, kind) == enabled


def test_a_large_scenario_takes_one_draw_and_can_be_read_back(tmp_path):
    line = "--generate 1 --brokers 32 --subscribers 32 --moves 30"
    with patch(
        "roamcheck.app.cli.commands.papers.generation.draw_candidate", wraps=draw_candidate
    ) as draw:
        _, (scenario,) = planned(tmp_path, line)
    assert draw.call_count == 1
    assert from_data(as_data(scenario), "drawn").moves == scenario.moves


def test_sweep_generates_partitions_and_merges_by_default(tmp_path):
    _, scenarios = planned(tmp_path, "--generate 100")
    assert len(scenarios) == 100
    assert kinds_of(scenarios) == {"attach", "detach", "migrate", "link-down", "merge", "crash"}


def test_sweep_generates_within_the_bounds(tmp_path, tmp_path_factory):
    line = "--generate 20 --seed 3 --brokers 5 --moves 2 --kinds link-down,merge --unordered"
    _, scenarios = planned(tmp_path, line)
    assert kinds_of(scenarios) == {"link-down", "merge"}
    assert {(len(item.brokers), len(item.moves)) for item in scenarios} == {(5, 3)}
    assert not any(move.after for item in scenarios for move in item.moves)
    assert planned(tmp_path_factory.mktemp("again"), line)[1] == scenarios


@pytest.mark.parametrize(
    ("protocol", "kinds"), [("phoenix", {"attach", "detach"}), ("simple-routing", set())]
)
def test_default_kinds_are_those_that_the_protocol_supports(tmp_path, protocol, kinds):
    _, scenarios = planned(tmp_path, f"--generate 5 --protocol {protocol}")
    assert (len(scenarios), kinds_of(scenarios)) == (5, kinds)


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ("--kinds merge", "a merge needs two trees"),
        ("--kinds swim", "unknown kind of move"),
        ("--where x", "--where applies only with --enumerate"),
        ("--leaders one", "--leaders applies only with --enumerate"),
    ],
)
def test_bounds_that_cannot_be_honoured_are_refused(tmp_path, options, message):
    result, _ = planned(tmp_path, f"--generate 5 {options}")
    assert result.returncode == 2
    assert message in result.stderr


def test_a_sweep_is_not_resumed_with_the_scenarios_of_another_seed(tmp_path):
    roamcheck(*SWEEP, "--generate=4", "--seed=0", cwd=tmp_path)
    result, _ = planned(tmp_path, "--generate 4 --seed 1 --resume")
    assert result.returncode == 2
    assert "its seed is 0, here it is 1" in result.stderr
