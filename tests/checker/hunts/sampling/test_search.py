"""Randomized search: the lazy graph, strategies, shrinking, replay and the hunt of a scenario."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import pytest
from hunt_mutants import bundled_config

from roamcheck import Network, Node, load
from roamcheck.app.cli.commands.hunt import progress_text
from roamcheck.checker.core.results.replay import build_trace
from roamcheck.checker.counterexamples.traces.spaces import ReferenceSpace
from roamcheck.checker.engines import reference
from roamcheck.checker.executions.lazy_graph import LazyGraph
from roamcheck.checker.executions.paths import SampledRun
from roamcheck.checker.executions.shrinking import shrink
from roamcheck.checker.hunts.sampling import hypothesis_guide, random_walks, swarm
from roamcheck.checker.hunts.sampling.sampler import Sampler, SamplingProgress, StopSampling
from roamcheck.checker.hunts.sampling.strategy import Runs
from roamcheck.checker.hunts.sampling.weights import constant
from roamcheck.checker.papers.mutants import MUTANTS
from roamcheck.checker.papers.scenario_files import load_scenario
from roamcheck.checker.papers.system import ScenarioSystem
from roamcheck.checker.verdicts.verdict import (
    Counterexample,
    ExitCode,
    HoldsWithin,
    Unknown,
    Violated,
)
from roamcheck.model.effects import too_many_outcomes
from roamcheck.model.interface import (
    SCENARIO_SEMANTICS,
    Footprint,
    FootprintError,
    Layout,
    Measure,
    Model,
    Property,
    PropertyKind,
    SlotSpec,
    Step,
    StepContext,
    StepKind,
)
from roamcheck.model.papers.build import build
from roamcheck.model.papers.measures import measures
from roamcheck.nodes.errors import ReplayMismatch, UsageError
from support.commands import roamcheck
from support.ideal_world import ideal_config
from support.sampling import search
from support.toys import (
    Rm,
    Tm,
    TwoPhase,
    arrived,
    counter,
    crane,
    digraph,
    lossy_channel,
    never,
    ping_pong,
)

TERMINATES = Property("no endless run", PropertyKind.RUN, ())
STRATEGIES = {
    "hypothesis": hypothesis_guide.guided,
    "no targets": hypothesis_guide.guided,
    "random": random_walks.uniform,
    "swarm": random_walks.swarm,
}
every_strategy = pytest.mark.parametrize("strategy", STRATEGIES)


def sample(model: Model, strategy: str, seed: int = 1, **budget: object) -> Sampler:
    """Run a strategy to the end of its budget and return the sampler."""
    sampler = Sampler(model, **{"examples": 100, "max_steps": 20, **budget})  # type: ignore[arg-type]
    with suppress(StopSampling):
        STRATEGIES[strategy](Runs(sampler, targets=strategy != "no targets"), seed)
    return sampler


@pytest.mark.parametrize("strategy", ["hypothesis", "random", "swarm"])
def test_a_strategy_chooses_the_same_runs_from_its_seed_without_executing_any(strategy):
    def chosen(seed):
        model = two_phase()
        seeds = []

        def record(run_seed, weigh):
            seeds.append(run_seed)
            if len(seeds) == 20:
                raise StopSampling

        runs = SimpleNamespace(
            model=model, planner=swarm.Planner(model), has_measures=False, sample=record
        )
        with pytest.raises(StopSampling):
            STRATEGIES[strategy](runs, seed)
        return seeds

    assert chosen(1) == chosen(1) != chosen(2)


def assert_replays(model: Model, prop: Property, path: Counterexample) -> None:
    """Replay the counterexample with the reference semantics. Raises ReplayMismatch."""
    trace = build_trace(load(Network({})), model, path, prop.name, engine="test")
    assert trace.violation == path.violation


def two_phase() -> Model:
    """Return two-phase commit with the false invariant that the manager never commits."""
    return TwoPhase(2).model(never("never committed", 2, lambda tm: tm is Tm.COMMITTED))


# ---- the graph ----


@pytest.mark.parametrize(
    "model",
    [
        TwoPhase(3).model(),
        crane(),
        lossy_channel(3, 2),
        ping_pong(whistle=True, closing=True),
        counter(7),
        digraph([(0, 1), (1, 0), (1, 2)]),
    ],
    ids=lambda model: model.name,
)
def test_lazily_expanded_state_graph_matches_reference_engine(model: Model) -> None:
    counts, graph = reference.explore(model).counts, LazyGraph(model)
    nodes = [graph.initial(index) for index in range(len(model.initial_states))]
    for node in nodes:
        nodes += [target for _, target in graph.successors(node) if target not in nodes]
    assert (len(nodes), sum(len(graph.successors(node)) for node in nodes)) == (
        counts.states,
        counts.transitions,
    )
    assert sum(node.quiescent for node in nodes) == counts.quiescent


def test_incremental_property_evaluation_matches_full_evaluation() -> None:
    layout = ideal_config(load_scenario("hunt-overlap-queue")).layout()
    model = build(layout)
    sampler = sample(model, "random", examples=40)
    for node in list(sampler.graph.nodes.values()):
        fresh_graph = LazyGraph(model)
        fresh_node = fresh_graph.node_of(sampler.graph.state(node))
        assert node.violations is None or node.violations == fresh_graph.violations(fresh_node)


def test_memoized_predicates_match_direct_evaluation() -> None:
    """Several predicates share one function but read different brokers."""
    model = ideal_config(load_scenario("moves-to-a-joining-broker")).model()
    graph, violated = LazyGraph(model), set()
    nodes = [graph.initial()]
    for node in nodes:
        nodes += [after for _, after in graph.successors(node) if after not in nodes]
        expected = {
            index
            for index, prop in enumerate(model.properties)
            if graph.is_checked(prop, node)
            and ReferenceSpace(model).failing(prop, graph.state(node))
        }
        assert set(graph.violations(node)) == expected
        violated |= expected
    assert len(violated) > 1


def test_sampling_rejects_a_step_that_writes_an_undeclared_state_variable() -> None:
    step = Step("sly", (), StepKind.PROTOCOL, lambda at: at.send(1, "word"))
    sampler = sample(
        replace(lossy_channel(1, 0, arrived(1, PropertyKind.RUN)), steps=(step,)), "random"
    )
    assert sampler.counterexamples == {}
    assert isinstance(sampler.error, FootprintError)


# ---- violations ----------------------------------------------------------------------------------


@every_strategy
def test_invariant_violation_is_found_shrunk_and_replayed(strategy: str) -> None:
    model = two_phase()
    sampler = sample(model, strategy, examples=400)
    original = sampler.counterexamples["never committed"].counterexample
    shrunk = shrink(sampler.graph, 1, original)
    shortest = reference.explore(model).verdicts["never committed"]
    assert isinstance(shortest, Violated)
    assert shrunk.length == shortest.counterexample.length == 5 <= original.length
    assert_replays(model, model.properties[1], shrunk)
    verdict = sampler.verdict(0, "somehow")
    assert isinstance(verdict, HoldsWithin)
    assert verdict.bound.startswith("400 runs of at most ")


@every_strategy
def test_fair_lasso_violates_termination(strategy: str) -> None:
    model = ping_pong(TERMINATES)
    sampler = sample(model, strategy)
    shrunk = shrink(sampler.graph, 0, sampler.counterexamples[TERMINATES.name].counterexample)
    assert (shrunk.length, shrunk.loop) == (2, 0)
    assert_replays(model, TERMINATES, shrunk)


@every_strategy
def test_cycle_that_is_unfair_or_awaits_the_environment_is_not_a_liveness_violation(
    strategy: str,
) -> None:
    for model in (ping_pong(TERMINATES, whistle=True), ping_pong(TERMINATES, closing=True)):
        sampler = sample(model, strategy, examples=50)
        assert sampler.counterexamples == {}
        verdict = sampler.verdict(0, "somehow")
        assert isinstance(verdict, Unknown)
        assert "liveness is never claimed" in verdict.why


@every_strategy
def test_property_kind_determines_which_states_are_checked(strategy: str) -> None:
    for scope in (PropertyKind.EVERY_STATE, PropertyKind.QUIESCENT, PropertyKind.RUN):
        model = lossy_channel(2, 1, arrived(2, scope))
        sampler = sample(model, strategy)
        shrunk = shrink(sampler.graph, 0, sampler.counterexamples["arrived"].counterexample)
        assert (
            shrunk.length
            == {PropertyKind.EVERY_STATE: 1, PropertyKind.QUIESCENT: 2, PropertyKind.RUN: 4}[scope]
        )
        assert_replays(model, model.properties[0], shrunk)
    assert (
        sample(lossy_channel(2, 0, arrived(2, PropertyKind.QUIESCENT)), strategy).counterexamples
        == {}
    )


@every_strategy
def test_raising_step_is_reported_under_the_no_exception_property(strategy: str) -> None:
    model = counter(9, never("seven", 0, lambda n: n == 99), fails_at=4)
    sampler = sample(model, strategy)
    path = sampler.counterexamples["no_exception"].counterexample
    trace = build_trace(load(Network({})), model, path, "no_exception", engine=strategy)
    assert str(trace.steps[-1]) == "add(1) raises ZeroDivisionError"
    assert isinstance(sampler.verdict(0, "somehow"), HoldsWithin)


@every_strategy
def test_sampling_covers_all_initial_states(strategy: str) -> None:
    model = digraph([(5, 6)], never("six", 0, lambda n: n == 6), initial=(1, 2, 5))
    path = sample(model, strategy).counterexamples["six"].counterexample
    assert (path.initial, path.length) == (2, 1)


# ---- determinism and budgets ---------------------------------------------------------------------


@every_strategy
def test_sampling_is_deterministic_for_a_seed(strategy: str) -> None:
    def summarize(seed: int) -> list[object]:
        sampler = sample(two_phase(), strategy, seed)
        return [sampler.counterexamples, sampler.run_count, sampler.steps, len(sampler.graph.nodes)]

    results = [summarize(seed) for seed in range(3)]
    assert results == [summarize(seed) for seed in range(3)]
    assert any(result != results[0] for result in results)


@every_strategy
def test_sampling_respects_its_limits_on_runs_steps_and_time(strategy: str) -> None:
    model = TwoPhase(3).model()
    sampler = sample(model, strategy, examples=7, max_steps=5)
    assert (sampler.run_count, sampler.max_depth) == (7, 5)
    assert sample(model, strategy, seconds=0.0).run_count == 0


def test_clearing_the_state_cache_does_not_change_results(monkeypatch: pytest.MonkeyPatch) -> None:
    unlimited = sample(two_phase(), "random")
    monkeypatch.setattr("roamcheck.checker.executions.lazy_graph.MAX_CACHED_STATES", 5)
    small = sample(two_phase(), "random")
    assert len(small.graph.nodes) < len(unlimited.graph.nodes)
    assert (small.counterexamples, small.steps) == (unlimited.counterexamples, unlimited.steps)


def needle(depth: int) -> tuple[Model, Measure]:
    """Return a counter whose steps increment or stutter, and a measure of its progress to
    `depth`.
    """

    def go(right: bool) -> Callable[[StepContext], None]:
        return lambda at: at.update({0: at[0] + right})

    steps = tuple(
        Step("go", (("right", str(right)),), StepKind.PROTOCOL, go(right), Footprint(reads=(0,)))
        for right in (False, True)
    )
    model = Model(
        "needle",
        Layout((SlotSpec("n"),)),
        ((0,),),
        steps,
        (never("end", 0, lambda n: n == depth),),
        lambda slot, value: False,
        semantics=SCENARIO_SEMANTICS,
    )
    return model, Measure("depth", (0,), lambda values: values[0])  # type: ignore[arg-type]


def test_targeting_raises_the_measure_of_the_runs(monkeypatch: pytest.MonkeyPatch) -> None:
    model, depth = needle(99)
    depths: list[int] = []
    monkeypatch.setattr(Sampler, "record", lambda _, run: depths.append(sum(run.steps)))

    def total_depth(strategy: str) -> int:
        depths.clear()
        for seed in range(3):
            sample(model, strategy, seed, measures=(depth,), examples=950, max_steps=8)
        return sum(depths)

    assert total_depth("hypothesis") > 1.05 * total_depth("no targets")


def test_a_swarm_configuration_places_its_moves_at_its_positions() -> None:
    model, _ = needle(99)
    stay, move = model.steps
    model = replace(model, steps=(stay, replace(move, kind=StepKind.MAY)))
    gaps = [swarm.GAPS.index(gap) for gap in (3, 1, 4, 18, 18, 18)]
    digits = [0, swarm.EVENTS.index("move"), *gaps, *[0] * swarm.PLANNED_WEIGHTS]
    run = Sampler(model, max_steps=10).walk(0, partial(swarm.Planner(model).periods, digits))
    assert run.steps == [0, 0, 1, 1, 0, 0, 0, 1, 0, 0]


@every_strategy
def test_a_run_evaluates_only_the_step_that_it_takes(strategy: str) -> None:
    model, _ = needle(99)
    sampler = sample(model, strategy, examples=1, max_steps=1)
    assert sum(sampler.graph.rows.evaluated) == 1


class Chooser(Node):
    def __init__(self, options: tuple[str, ...]) -> None:
        self.options = options

    def actions(self) -> tuple[str, ...]:
        return self.options

    def act(self, action: str) -> None:
        assert action != "fail"


def first_steps(model: Model) -> Counter[str]:
    """Count the first steps of uniform runs, by name."""
    sampler = Sampler(model, max_steps=1)
    runs = [sampler.walk(seed, lambda _: constant(None)) for seed in range(400)]
    return Counter(str(model.steps[step]) for run in runs for step in run.steps)


def test_each_outcome_is_as_likely_as_any_step_however_many_the_model_has_room_for() -> None:
    builder = load(Network({"a": Chooser(("x", "y", "z")), "b": Chooser(("x",))})).builder()
    counts = builder.with_model(first_steps)
    assert len(counts) == 4
    assert all(75 < count < 125 for count in counts.values())

    def with_more_room(model: Model) -> Counter[str]:
        if len(model.steps) < 18:
            raise too_many_outcomes("act", 9, 3)
        return first_steps(model)

    assert builder.with_model(with_more_room) == counts


def test_runs_go_on_past_a_step_that_raises_once_it_is_reported() -> None:
    system = load(Network({"a": Chooser(("fail",)), "b": Chooser(("x",))}, always=[lambda b: True]))

    def longest_run(model: Model) -> int:
        sampler = sample(model, "random", examples=10, max_steps=30)
        if sampler.error is not None:
            raise sampler.error
        assert [*sampler.counterexamples] == ["no_exception"]
        return sampler.max_depth

    assert system.with_model(longest_run) == 30


def test_sampling_tries_stored_hypothesis_examples_first(tmp_path: Path) -> None:
    model = two_phase()

    def first_failing_run(seed: int) -> int:
        sampler = Sampler(model, examples=400, max_steps=20)
        with suppress(StopSampling):
            runs = Runs(sampler)
            runs.use_database(tmp_path / "kept")
            hypothesis_guide.guided(runs, seed)
        return sampler.counterexamples["never committed"].example

    first = first_failing_run(seed=1)
    assert first > 1
    assert [first_failing_run(seed=2), first_failing_run(seed=3)] == [1, 1]


# ---- shrinking and replay ----


def test_shrinking_deletes_irrelevant_steps_without_bfs() -> None:
    model = TwoPhase(3).model(never("an abort", 0, lambda rm: rm is Rm.ABORTED))
    run = SampledRun(LazyGraph(model), (1,))
    for name in (
        "prepare(rm1)",
        "tm-receives(rm1)",
        "prepare(rm2)",
        "tm-abort()",
        "hear-abort(rm1)",
        "prepare(rm0)",
        "hear-abort(rm0)",
    ):
        assert run.follow(next(k for k, step in enumerate(model.steps) if str(step) == name)), name
    shrunk = shrink(run.graph, 1, run.counterexample(1), bfs_budget=0)
    assert [str(model.steps[k]) for k in shrunk.steps] in (
        ["tm-abort()", "hear-abort(rm0)"],
        ["choose-to-abort(rm0)"],
    )
    assert shrink(run.graph, 1, run.counterexample(1)).length == 1


def test_replay_rejects_invalid_counterexamples() -> None:
    model = ping_pong(TERMINATES)
    loop = sample(model, "random").counterexamples[TERMINATES.name].counterexample
    with pytest.raises(ReplayMismatch, match="cannot fire"):
        assert_replays(model, TERMINATES, replace(loop, steps=loop.steps[::-1]))
    with pytest.raises(ReplayMismatch, match="does not lead back"):
        assert_replays(model, TERMINATES, replace(loop, steps=loop.steps[:1]))
    unfair = ping_pong(TERMINATES, whistle=True)
    with pytest.raises(ReplayMismatch, match="is not fair: hear"):
        assert_replays(unfair, TERMINATES, loop)
    committed = two_phase()
    path = sample(committed, "random").counterexamples["never committed"].counterexample
    with pytest.raises(ReplayMismatch, match="holds at its end"):
        assert_replays(committed, committed.properties[1], replace(path, steps=path.steps[:-1]))
    lossy = lossy_channel(2, 1, arrived(2, PropertyKind.QUIESCENT))
    with pytest.raises(ReplayMismatch, match="not quiescent"):
        assert_replays(lossy, lossy.properties[0], Counterexample(0, (1,), None, path.violation))
    unfinished = lossy_channel(2, 1, arrived(2, PropertyKind.RUN))
    with pytest.raises(ReplayMismatch, match="a move or a fair step remains"):
        assert_replays(
            unfinished, unfinished.properties[0], Counterexample(0, (), None, path.violation)
        )


# ---- publish/subscribe ----


def mutant_per_algorithm() -> dict[str, str]:
    """Return the first mutant of each module that a property kills."""
    killed = [
        mutant
        for mutant in MUTANTS.values()
        if mutant.killed_by is not None and mutant.killed_by.property != "step-failed"
    ]
    return {mutant.module: mutant.name for mutant in reversed(killed)}


@pytest.mark.parametrize("name", mutant_per_algorithm().values(), ids=mutant_per_algorithm().keys())
def test_hypothesis_search_detects_a_mutant_of_each_algorithm(name: str) -> None:
    kill = MUTANTS[name].killed_by
    assert kill is not None
    config = bundled_config(kill.scenario, kill.protocol, kill.readings, "ideal", (kill.property,))
    result = search(ScenarioSystem(config, mutant=name))
    assert result[kill.property].status == "violated"
    assert result.exit_code is ExitCode.VIOLATED
    with pytest.raises(UsageError, match="a mutant's trace cannot be saved"):
        result.traces[kill.property].dumps()
    assert not search(ScenarioSystem(config), examples=100)[kill.property].failed


def test_search_guidance_metrics_depend_on_protocol_and_are_zero_once_routing_converges() -> None:
    names = {
        protocol: [
            measure.name
            for measure in measures(
                ideal_config(
                    load_scenario("subscribe-then-unsubscribe"), protocol=protocol
                ).layout()
            )
        ]
        for protocol in ("simple-routing", "modular", "mft-pubsub")
    }
    assert names["simple-routing"] == []
    assert names["modular"] == ["staleness", "disagreement", "queued"]
    assert names["mft-pubsub"] == ["staleness", "disagreement", "hop-count-error", "queued"]
    layout = ideal_config(load_scenario("hunt-far-move")).layout()
    graph = LazyGraph(build(layout), measures(layout))
    start = graph.initial()
    assert graph.measure_values(start) == [0, 0, 0, 0]
    moved = next(
        target
        for step, target in graph.successors(start)
        if str(graph.model.steps[step]) == "migrate(b3, b5)"
    )
    assert graph.measure_values(moved)[0] > 0


def test_shrunk_trace_is_compared_with_shortest_bfs_trace() -> None:
    system = load("hunt-child-above-parent", world="ideal")
    result = search(system, strategy="swarm", seed=3, compare=20_000)
    assert result["no-routing-loop"].discovery.shortest == 4
    trace = result.traces["no-routing-loop"]
    assert (trace.engine, trace.seed, trace.length) == ("swarm", 3, 4)
    assert result.to_json()["properties"]["no-routing-loop"]["shortest"] is True


# ---- the command ----


def test_search_prints_and_saves_a_replayable_trace(tmp_path: Path) -> None:
    process = roamcheck(
        "hunt",
        "hunt-far-move",
        "--world",
        "ideal",
        "--seeds",
        "300",
        "--seed",
        "4",
        "-v",
        cwd=tmp_path,
    )
    assert process.returncode == 1, process.stderr
    assert "300 runs drawn by Hypothesis, with targets, seed 4" in process.stdout
    assert (
        "no-routing-loop: a shortest counterexample, 8 steps" in process.stdout
        or "routing-converged: a shortest counterexample, 8 steps" in process.stdout
    )
    assert [path.name for path in tmp_path.iterdir()] == ["roamcheck-traces"]
    replayed = roamcheck(
        "replay", "roamcheck-traces/hunt-far-move.mft-pubsub.no-routing-loop.jsonl", cwd=tmp_path
    )
    assert replayed.returncode == 0, replayed.stderr


def test_search_command_rejects_both_as_value_of_the_world_flag(tmp_path: Path) -> None:
    process = roamcheck("hunt", "hunt-far-move", "--world", "both", cwd=tmp_path)
    assert process.returncode == 2
    assert "'both' is not one of 'real', 'ideal'" in process.stderr


def test_search_with_z3_guide_reaches_condition(tmp_path: Path) -> None:
    process = roamcheck(
        "hunt",
        "child-above-parent",
        "--reach",
        "a BMIG of b4 is in flight when b3 migrates",
        "--json",
        "-",
        cwd=tmp_path,
    )
    assert process.returncode == 0, process.stderr
    assert json.loads(process.stdout)["scenario"] == "child-above-parent"


@pytest.mark.parametrize("strategy", ["hypothesis", "swarm"])
def test_search_json_is_deterministic_except_for_seconds(strategy: str, tmp_path: Path) -> None:
    args = (
        "hunt",
        "hunt-there-and-back",
        "client-migration",
        "--world",
        "ideal",
        "--strategy",
        strategy,
        "--seeds",
        "100",
        "--json",
        "-",
    )
    outputs = []
    for _ in range(2):
        process = roamcheck(*args, cwd=tmp_path)
        assert process.returncode == 1, process.stderr
        outputs.append([{**json.loads(line), "seconds": 0} for line in process.stdout.splitlines()])
    assert outputs[0] == outputs[1]
    hunt, quiet = outputs[0]
    assert hunt["properties"]["routing-converged"]["verdict"] == "violated"
    assert hunt["properties"]["routing-converged"]["shortest_length"] == 6
    assert (quiet["complete"], quiet["examples"], quiet["properties"]["delivered"]["verdict"]) == (
        False,
        100,
        "holds-within",
    )
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize(
    ("args", "code"),
    [
        (["client-migration", "--seeds", "50"], 0),
        (["hunt-far-move", "--property", "hop-count-exact", "--seeds", "50"], 1),
        (["broker-migration", "--protocol", "phoenix"], 3),  # not applicable
        (["hunt-far-move", "nosuch", "--seeds", "5"], 2),
    ],
)
def test_search_command_exit_code_reflects_the_outcome(
    args: list[str], code: int, tmp_path: Path
) -> None:
    assert roamcheck("hunt", *args, "--json", "-", cwd=tmp_path).returncode == code


@pytest.mark.parametrize(
    ("args", "message"),
    [
        (["nosuch"], "no such file and no bundled scenario"),
        (["hunt-far-move", "--property", "nosuch"], "unknown property 'nosuch'"),
        (["hunt-far-move", "--mutant", "nosuch"], "unknown mutant 'nosuch'"),
        (["hunt-far-move", "--seeds", "0"], "not in the range"),
        (["hunt-far-move", "--strategy", "luck"], "'luck' is not one of"),
        (
            ["hunt-far-move", "--strategy", "random", "--database", "d"],
            "--database is an option of --strategy hypothesis",
        ),
        (
            ["hunt-far-move", "--reach", "b3 migrates", "--strategy", "swarm"],
            "--strategy does not apply to a hunt for a condition",
        ),
        (["hunt-far-move", "--database", "afile"], "name a writable folder"),
        (["hunt-far-move", "--traces", "afile"], "name a writable folder"),
    ],
)
def test_search_rejects_bad_input_in_one_line(
    args: list[str], message: str, tmp_path: Path
) -> None:
    (tmp_path / "afile").write_text("")
    process = roamcheck("hunt", *args, cwd=tmp_path)
    assert (process.returncode, process.stdout) == (2, "")
    (line,) = process.stderr.splitlines()
    assert line.startswith("roamcheck: error: ")
    assert message in line


def test_interrupted_search_reports_partial_results(tmp_path: Path) -> None:
    command = [
        sys.executable,
        "-m",
        "roamcheck",
        "hunt",
        "peers-e",
        "--seeds",
        "1000000",
        "--database",
        "kept",
        "--json",
        "-",
    ]
    process = subprocess.Popen(
        command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, cwd=tmp_path
    )
    # Wait until the first failing example is stored.
    deadline = time.monotonic() + 60
    while time.monotonic() < deadline and not any(tmp_path.glob("kept/*/runs/*")):
        time.sleep(0.1)
    process.send_signal(signal.SIGINT)
    try:
        out, err = process.communicate(timeout=300)
    finally:
        process.kill()
    assert process.returncode == 130, err
    record = json.loads(out)
    assert record["properties"]["hop-count-exact"]["verdict"] == "violated"
    assert 0 < record["examples"] < 1_000_000


@pytest.mark.parametrize(("traces", "ending"), [(0, "0 traces"), (1, "1 trace"), (2, "2 traces")])
def test_progress_line_shows_runs_rate_and_traces(traces: int, ending: str) -> None:
    progress = SamplingProgress(10, 2_000, 3_000, 50, traces, 2.0)
    assert progress_text("ring", progress) == f"ring: 10 of 2,000 runs, 1,500 steps/s, {ending}"


def test_progress_line_fits_80_columns() -> None:
    progress = SamplingProgress(10**7, 10**7, 10**9, 200_000, 12, 1_000.0)
    assert len(f"* {progress_text('long-name' * 9, progress)}, 100,000 s") < 80


def test_a_search_makes_no_cache_folder_and_leaves_hypothesis_its_own(tmp_path):
    script = """
import os, hypothesis, roamcheck
roamcheck.hunt("child-above-parent", examples=5, seed=1)
assert os.listdir() == [] and "HYPOTHESIS_STORAGE_DIRECTORY" not in os.environ
print(hypothesis.settings(derandomize=False).database)
"""
    environment = {"PATH": os.environ["PATH"]}  # without CI, whose profile has no database
    command = [sys.executable, "-c", script]
    database = subprocess.check_output(command, cwd=tmp_path, env=environment, text=True)
    assert str(tmp_path / ".hypothesis") in database
