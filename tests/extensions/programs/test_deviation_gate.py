"""`check --deviations` as a gate, and the part that deviations have in `check` and `search`."""

import json
from pathlib import Path

import pytest
from click.testing import CliRunner

from roamcheck import ModelError, UsageError, check, load, replay
from roamcheck.app.cli.commands.check import check as check_command
from roamcheck.checker.hunts.sampling import sampler
from roamcheck.checker.hunts.sampling.search import search_system
from roamcheck.programs.live.ending import SETTLING
from roamcheck.programs.searches import interlude
from roamcheck.programs.searches.deviations import progress
from support.sampling import search

from .models.gated import (
    Raising,
    Server,
    Timing,
    Unstartable,
    at_most_two,
    collector,
    has_both,
    has_one,
    has_three,
    in_order,
    is_reversed,
    network,
)

MODEL = f"{Path(__file__).parent / 'models' / 'gated.py'}:collector"


def test_a_complete_level_passes_within_the_bounds_that_it_names():
    result = check(network(Server(beats=True), always=[at_most_two]), deviations=1, strict=True)
    count = sum(result.stats.levels.executions)
    assert result.ok
    assert count > 1
    assert result["at_most_two"].cells()[0] == "holds (bounded)"
    assert result["no_exception"].bounded
    assert result.summary().endswith(f"; {count} executions with up to 1 deviation")
    calm_count = result.stats.levels.endings["calm"]
    assert f"{calm_count} executions never became quiescent" in str(result)
    assert "200 steps" in result.stats.levels.to_json()["calm_bound"]


def test_an_execution_is_counted_beyond_its_witness():
    plain = check(network(Server(beats=True), always=[at_most_two]), deviations=0).stats
    model = network(Server(beats=True), always=[at_most_two], sometimes=[has_one])
    with_goal = check(model, deviations=0).stats
    assert (with_goal.transitions, with_goal.depth) == (plain.transitions, plain.depth)


@pytest.mark.parametrize("beats", [pytest.param(True, marks=pytest.mark.slow), False])
def test_a_long_check_advises_once_and_repeats_what_is_left(beats, monkeypatch, caplog):
    monkeypatch.setattr(progress, "SECONDS_BEFORE_NOTE", 0)
    monkeypatch.setattr(progress, "MAX_SECONDS_BETWEEN_NOTES", 0)
    check(network(Server(beats=beats), always=[at_most_two]), deviations=1)
    note, *later = caplog.messages
    assert later
    assert all("level 1 has run" in each and "timers" not in each for each in later)
    assert "level 1 has run 0 of" in note
    assert ("Endless timers from gated.py:" in note) == beats


def test_the_command_finds_a_bug_at_its_level_and_saves_a_trace_that_replays(tmp_path):
    def run(level):
        options = ["--deviations", level, "--json", "-", "--traces", str(tmp_path)]
        done = CliRunner().invoke(check_command, [MODEL, *options])
        return done.exit_code, json.loads(done.stdout)

    code, record = run("0")
    assert (code, record["deviations"]["executions"], record["bounded"]) == (0, [1], True)
    code, record = run("1")
    assert (code, record["deviations"]["completed"]) == (1, 1)
    assert record["properties"]["at_most_two"]["verdict"] == "holds"
    assert len(replay(record["properties"]["in_order"]["trace"], MODEL).deviations) == 1


def test_an_interrupted_level_does_not_pass(monkeypatch):
    def interrupt(progress):
        if progress.task.startswith("level 1, 2 of "):
            raise KeyboardInterrupt

    monkeypatch.setattr(sampler, "PROGRESS_INTERVAL", 0)
    result = check(network(always=[at_most_two]), deviations=1, progress=interrupt)
    assert result.exit_code == 130
    assert result["at_most_two"].undecided
    assert result["no_exception"].undecided
    assert result.stats.levels.completed == 0


def test_a_goal_is_reached_or_unknown_and_hides_nothing_behind_it():
    result = check(network(sometimes=[has_one, has_three], always=[in_order]), deviations=1)
    assert result["has_one"].ok
    assert result["has_three"].undecided
    assert result["in_order"].failed


def test_a_premise_that_never_holds_is_a_doubt():
    model = network(leads_to=[(is_reversed, has_both)])
    natural = check(model, deviations=0)
    assert (natural.exit_code, [each.code for each in natural.warnings]) == (3, ["vacuous"])
    assert check(model, deviations=1).ok


def test_termination_needs_executions_that_come_to_rest(monkeypatch):
    monkeypatch.setattr(SETTLING, "least_steps", 100)  # no number of steps would bring rest
    assert check(network(terminates=True), deviations=0).ok
    assert check(network(Server(beats=True), terminates=True), deviations=0).exit_code == 3


def test_a_bound_of_the_model_is_named():
    def few(server):
        return len(server.received) < 2

    result = check(
        network(
            always=[in_order],
            eventually_always=[has_both],
            when_quiescent=[has_one],
            constraint=few,
        ),
        deviations=0,
    )
    assert "constraint=few" in result["in_order"].bounds
    assert result["has_both"].undecided
    assert result["has_one"].undecided
    assert check(network(constraint=has_three), deviations=0).exit_code == 3


@pytest.mark.parametrize("kind", [pytest.param(Raising, marks=pytest.mark.slow), Unstartable])
def test_an_exception_fails_the_gate_and_leaves_the_rest_open(kind):
    result = check(network(kind(), always=[at_most_two]), deviations=1)
    assert isinstance(result.failure.error, ValueError)
    assert not result["at_most_two"].ok


def test_the_guards_see_code_that_only_a_deviation_reaches():
    with pytest.raises(ModelError, match="process_time"):
        check(network(Timing(), always=[at_most_two]), deviations=1)


def test_a_property_that_changes_its_node_hides_no_bug():
    def starts_with_a(server):
        server.received.sort()
        return len(server.received) < 2 or server.received[0] == b"a"

    model = network(always=[starts_with_a, in_order])
    assert check(model, deviations=1, first=True)["in_order"].failed


def test_what_cannot_have_deviations_is_refused():
    for target in "roamcheck.examples.classes.two_phase_commit", "broker-migration-far":
        with pytest.raises(UsageError, match="needs a network with a Program"):
            check(target, deviations=1)
    for option in {"max_states": 5}, {"reduce": False}, {"engine": "reference"}, {"audit": 5}:
        with pytest.raises(UsageError, match="does not apply to a check by deviations"):
            check(collector(), deviations=1, **option)
    with pytest.raises(UsageError, match="at least 0"):
        check(collector(), deviations=-1)


def test_the_fixture_records_how_far_a_property_holds(roamcheck, request):
    roamcheck(collector(), deviations=0).holds("in_order")
    assert request.node.user_properties.pop() == (
        "roamcheck-deviations",
        "in_order: 1 execution in the natural order",
    )
    with pytest.raises(pytest.fail.Exception, match="in_order is violated"):
        roamcheck(collector(), deviations=1, first=True).holds()


# ---- without the option --------------------------------------------------------------------------


def test_a_long_check_runs_the_first_levels_and_then_counts_the_same_states(monkeypatch):
    short = check(collector(), audit=0)
    assert short.stats.levels is None
    monkeypatch.setattr(interlude, "WORK_BEFORE_LEVELS", 300)
    long = check(collector(), audit=0)
    assert long.stats.levels.completed == 1
    assert long.stats.extent() == short.stats.extent()
    assert long["in_order"].trace.deviations
    assert long["at_most_two"].cells()[0] == "holds"


def test_the_first_levels_end_a_check_with_first_only_if_they_find_something(monkeypatch):
    monkeypatch.setattr(interlude, "WORK_BEFORE_LEVELS", 300)
    assert check(collector(), first=True)["in_order"].trace.deviations
    passing = check(collector(), properties="at_most_two", first=True, audit=0)
    assert passing.ok
    assert not passing["at_most_two"].bounded


def test_search_begins_with_the_first_levels():
    result = search(collector(), first=True, seed=3)
    assert len(result["in_order"].trace.deviations) == 1
    assert result.stats.examples == sum(result.stats.levels.executions)


@pytest.mark.parametrize(
    ("examples", "levels"), [(6, 2), pytest.param(80, 3, marks=pytest.mark.slow)]
)
def test_deviations_get_at_most_half_of_a_search(examples, levels):
    stats = search(network(always=[at_most_two]), strategy="swarm", examples=examples).stats
    assert stats.examples == examples
    assert len(stats.levels.executions) == levels
    assert sum(stats.levels.executions) <= examples // 2


def test_only_one_seed_of_a_sweep_runs_the_levels():
    pytest.importorskip("pyarrow")
    from roamcheck.checker.sweeps.plans.rows import JobLimits

    limits = JobLimits(max_states=1, strategy="swarm", examples=4, max_steps=20)
    results = [search_system(load(collector()), limits.sampling(seed)) for seed in range(2)]
    assert [result.stats.levels is not None for result in results] == [True, False]
