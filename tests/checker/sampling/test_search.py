"""Search by runs: the graph that is looked up, the strategies,
shrinking, replay, and the command.
"""

from __future__ import annotations

import json
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import pytest

from roamcheck import load, search
from roamcheck.app.deprecated.models import system_of
from roamcheck.checker.engines import reference
from roamcheck.checker.files import load_scenario
from roamcheck.checker.loader import scenario_system
from roamcheck.checker.pubsub.coverage.mutants import MUTANTS, ask
from roamcheck.checker.sampling import hypothesis_guide, random_walks
from roamcheck.checker.sampling.lazy_graph import Graph
from roamcheck.checker.sampling.sampler import Enough, Run, Sampler
from roamcheck.checker.sampling.shrinking import shrink
from roamcheck.checker.traces.replay import build_trace
from roamcheck.checker.traces.violations import ReferenceSpace
from roamcheck.checker.verdict import Counterexample, ExitCode, HoldsWithin, Unknown, Violated
from roamcheck.model.interface import (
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
from roamcheck.model.pubsub.build import build
from roamcheck.model.pubsub.measures import measures
from roamcheck.spec.errors import (
    EngineSetupError,
    ReplayMismatch,
    UsageError,
)
from support.commands import roamcheck
from support.ideal_world import ideal_config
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

ENDLESS = Property("no endless run", PropertyKind.RUN, ())
Strategy = Callable[[Sampler, int], None]
STRATEGIES: dict[str, Strategy] = {
    "hypothesis": hypothesis_guide.guided,
    "no targets": lambda sampler, seed: hypothesis_guide.guided(sampler, seed, targets=False),
    "random": random_walks.uniform,
    "swarm": random_walks.swarm,
}
every_strategy = pytest.mark.parametrize("strategy", STRATEGIES)


def searched(model: Model, strategy: str, seed: int = 1, **budget: object) -> Sampler:
    """After the search."""
    sampler = Sampler(model, **{"examples": 100, "longest": 20, **budget})  # type: ignore[arg-type]
    with suppress(Enough):
        STRATEGIES[strategy](sampler, seed)
    return sampler


def confirm(model: Model, prop: Property, path: Counterexample) -> None:
    """Replay the counterexample with the reference semantics. Raises ReplayMismatch."""
    trace = build_trace(system_of(model), model, path, prop.name, engine="test")
    assert trace.violation == path.violation


def two_phase() -> Model:
    """With a false invariant: the transaction manager never commits;
    it does, when all are prepared.
    """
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
def test_what_is_looked_up_is_the_graph_of_the_reference_explorer(model: Model) -> None:
    counts, graph = reference.explore(model).counts, Graph(model)
    found = [graph.initial(which) for which in range(len(model.initial_states))]
    for node in found:
        found += [target for _, target in graph.out(node) if target not in found]
    assert (len(found), sum(len(graph.out(node)) for node in found)) == (
        counts.states,
        counts.transitions,
    )
    assert sum(node.quiescent for node in found) == counts.quiescent


def test_properties_are_asked_of_what_has_changed_as_of_all() -> None:
    world = ideal_config(load_scenario("hunt-overlap-queue")).world()
    model = build(world)
    sampler = searched(model, "random", examples=40)
    for node in list(sampler.graph.nodes.values()):
        afresh = Graph(model)
        again = afresh.of(sampler.graph.state(node))
        assert node.breaches is None or node.breaches == afresh.breaches(again)


def test_what_is_asked_by_look_up_is_what_the_predicates_say() -> None:
    """Several of them are one function, of different brokers."""
    model = ideal_config(load_scenario("moves-to-a-joining-broker")).model()
    graph, wrong = Graph(model), set()
    found = [graph.initial()]
    for node in found:
        found += [after for _, after in graph.out(node) if after not in found]
        said = {
            number
            for number, of in enumerate(model.properties)
            if graph.is_checked(of, node) and ReferenceSpace(model).failing(of, graph.state(node))
        }
        assert set(graph.breaches(node)) == said
        wrong |= said
    assert len(wrong) > 1


def test_a_step_that_writes_what_it_does_not_declare_is_refused() -> None:
    sly = Step("sly", (), StepKind.PROTOCOL, lambda at: at.send(1, "word"))
    sampler = searched(
        replace(lossy_channel(1, 0, arrived(1, PropertyKind.RUN)), steps=(sly,)), "random"
    )
    assert sampler.found == {}
    assert isinstance(sampler.error, FootprintError)


# ---- what is found ----


@every_strategy
def test_a_false_invariant_is_found_shrunk_and_replayed(strategy: str) -> None:
    model = two_phase()
    sampler = searched(model, strategy, examples=400)
    found = sampler.found["never committed"].counterexample
    shrunk = shrink(sampler.graph, 1, found)
    shortest = reference.explore(model).verdicts["never committed"]
    assert isinstance(shortest, Violated)
    assert shrunk.length == shortest.counterexample.length == 5 <= found.length
    confirm(model, model.properties[1], shrunk)
    verdict = sampler.verdict(0, "somehow")
    assert isinstance(verdict, HoldsWithin)
    assert verdict.bound.startswith("400 runs of at most ")


@every_strategy
def test_a_run_that_goes_on_for_ever_is_found_where_it_is_fair(strategy: str) -> None:
    model = ping_pong(ENDLESS)
    sampler = searched(model, strategy)
    shrunk = shrink(sampler.graph, 0, sampler.found[ENDLESS.name].counterexample)
    assert (shrunk.length, shrunk.loop) == (2, 0)
    confirm(model, ENDLESS, shrunk)


@every_strategy
def test_a_run_that_starves_a_channel_or_waits_violates_nothing(strategy: str) -> None:
    for model in (ping_pong(ENDLESS, whistle=True), ping_pong(ENDLESS, closing=True)):
        sampler = searched(model, strategy, examples=50)
        assert sampler.found == {}
        verdict = sampler.verdict(0, "somehow")
        assert isinstance(verdict, Unknown)
        assert "liveness is never claimed" in verdict.why


@every_strategy
def test_properties_are_asked_where_their_scope_says(strategy: str) -> None:
    for scope in (PropertyKind.EVERY_STATE, PropertyKind.QUIESCENT, PropertyKind.RUN):
        model = lossy_channel(2, 1, arrived(2, scope))
        sampler = searched(model, strategy)
        shrunk = shrink(sampler.graph, 0, sampler.found["arrived"].counterexample)
        assert (
            shrunk.length
            == {PropertyKind.EVERY_STATE: 1, PropertyKind.QUIESCENT: 2, PropertyKind.RUN: 4}[scope]
        )
        confirm(model, model.properties[0], shrunk)
    assert searched(lossy_channel(2, 0, arrived(2, PropertyKind.QUIESCENT)), strategy).found == {}


@every_strategy
def test_a_step_that_raises_violates_no_exception(strategy: str) -> None:
    model = counter(9, never("seven", 0, lambda n: n == 99), fails_at=4)
    sampler = searched(model, strategy)
    path = sampler.found["no_exception"].counterexample
    trace = build_trace(system_of(model), model, path, "no_exception", engine=strategy)
    assert str(trace.steps[-1]) == "add(1) raises ZeroDivisionError"
    assert isinstance(sampler.verdict(0, "somehow"), HoldsWithin)


@every_strategy
def test_every_initial_state_is_begun_with(strategy: str) -> None:
    model = digraph([(5, 6)], never("six", 0, lambda n: n == 6), initial=(1, 2, 5))
    found = searched(model, strategy).found["six"].counterexample
    assert (found.initial, found.length) == (2, 1)


# ---- the same in every run, and budgets ----


@every_strategy
@pytest.mark.integration
def test_the_same_seed_gives_the_same_answer(strategy: str) -> None:
    def ask(seed: int) -> list[object]:
        sampler = searched(two_phase(), strategy, seed)
        return [sampler.found, sampler.done, sampler.steps, len(sampler.graph.nodes)]

    answers = [ask(seed) for seed in range(3)]
    assert answers == [ask(seed) for seed in range(3)]
    assert any(answer != answers[0] for answer in answers)


@every_strategy
def test_budgets_are_kept_to(strategy: str) -> None:
    model = TwoPhase(3).model()
    sampler = searched(model, strategy, examples=7, longest=5)
    assert (sampler.done, sampler.reached) == (7, 5)
    assert searched(model, strategy, seconds=0.0).done == 0


def test_a_graph_that_grows_too_large_is_begun_anew(monkeypatch: pytest.MonkeyPatch) -> None:
    plain = searched(two_phase(), "random")
    monkeypatch.setattr("roamcheck.checker.sampling.lazy_graph.MOST", 5)
    small = searched(two_phase(), "random")
    assert len(small.graph.nodes) < len(plain.graph.nodes)
    assert (small.found, small.steps) == (plain.found, plain.steps)


def needle(depth: int) -> tuple[Model, Measure]:
    """Of two steps one leads on and one back to the same state; the end is far,
    and the measure says how far one has come.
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
    )
    return model, Measure("depth", (0,), lambda values: values[0])  # type: ignore[arg-type]


@pytest.mark.integration
def test_targets_lead_to_what_chance_does_not_find() -> None:
    model, depth = needle(27)
    assert searched(model, "hypothesis", measures=(depth,), examples=1_000, longest=28).found
    assert not searched(model, "no targets", measures=(depth,), examples=1_000, longest=28).found


@pytest.mark.integration
def test_the_database_is_tried_first(tmp_path: Path) -> None:
    model = two_phase()

    def ask(seed: int) -> int:
        sampler = Sampler(model, examples=400, longest=20)
        with suppress(Enough):
            hypothesis_guide.guided(sampler, seed, database=tmp_path / "kept")
        return sampler.found["never committed"].example

    first = ask(seed=1)
    assert first > 1
    assert [ask(seed=2), ask(seed=3)] == [1, 1]


# ---- shrinking and replay ----


def test_shrinking_leaves_out_what_is_not_needed_even_without_ways_round() -> None:
    model = TwoPhase(3).model(never("an abort", 0, lambda rm: rm is Rm.ABORTED))
    run = Run(Graph(model), (1,))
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
    shrunk = shrink(run.graph, 1, run.counterexample(1), around=0)
    assert [str(model.steps[k]) for k in shrunk.steps] in (
        ["tm-abort()", "hear-abort(rm0)"],
        ["choose-to-abort(rm0)"],
    )
    assert shrink(run.graph, 1, run.counterexample(1)).length == 1


def test_a_counterexample_that_is_none_is_refused() -> None:
    model = ping_pong(ENDLESS)
    loop = searched(model, "random").found[ENDLESS.name].counterexample
    with pytest.raises(ReplayMismatch, match="cannot fire"):
        confirm(model, ENDLESS, replace(loop, steps=loop.steps[::-1]))
    with pytest.raises(ReplayMismatch, match="does not lead back"):
        confirm(model, ENDLESS, replace(loop, steps=loop.steps[:1]))
    unfair = ping_pong(ENDLESS, whistle=True)
    with pytest.raises(ReplayMismatch, match="is not fair: hear"):
        confirm(unfair, ENDLESS, loop)
    committed = two_phase()
    found = searched(committed, "random").found["never committed"].counterexample
    with pytest.raises(ReplayMismatch, match="holds at its end"):
        confirm(committed, committed.properties[1], replace(found, steps=found.steps[:-1]))
    lossy = lossy_channel(2, 1, arrived(2, PropertyKind.QUIESCENT))
    with pytest.raises(ReplayMismatch, match="not quiescent"):
        confirm(lossy, lossy.properties[0], Counterexample(0, (1,), None, found.violation))
    owed = lossy_channel(2, 1, arrived(2, PropertyKind.RUN))
    with pytest.raises(ReplayMismatch, match="a move or a fair step remains"):
        confirm(owed, owed.properties[0], Counterexample(0, (), None, found.violation))


# ---- publish/subscribe ----


def per_algorithm() -> dict[str, str]:
    """The first mutant of each module that a property kills."""
    killed = [
        mutant
        for mutant in MUTANTS.values()
        if mutant.killed_by is not None and mutant.killed_by.property != "step-failed"
    ]
    return {mutant.module: mutant.name for mutant in reversed(killed)}


@pytest.mark.parametrize("name", per_algorithm().values(), ids=per_algorithm().keys())
@pytest.mark.integration
def test_hypothesis_finds_a_mutant_of_each_algorithm(name: str) -> None:
    kill = MUTANTS[name].killed_by
    assert kill is not None
    asked = ask(kill.scenario, kill.protocol, kill.readings, "ideal", (kill.property,))
    result = search(scenario_system(asked, mutant=name))
    assert result[kill.property].status == "violated"
    assert result.exit_code is ExitCode.VIOLATED
    with pytest.raises(UsageError, match="a mutant's trace cannot be saved"):
        result.traces[kill.property].dumps()
    assert not search(scenario_system(asked), examples=100)[kill.property].failed


def test_measures_are_of_the_protocol_and_zero_where_all_has_settled() -> None:
    named = {
        protocol: [
            of.name
            for of in measures(
                ideal_config(load_scenario("subscribe-then-unsubscribe"), protocol=protocol).world()
            )
        ]
        for protocol in ("simple-routing", "modular", "mft-pubsub")
    }
    assert named["simple-routing"] == []
    assert named["modular"] == ["staleness", "disagreement", "queued"]
    assert named["mft-pubsub"] == ["staleness", "disagreement", "hop-count-error", "queued"]
    world = ideal_config(load_scenario("hunt-far-move")).world()
    graph = Graph(build(world), measures(world))
    start = graph.initial()
    assert graph.measured(start) == [0, 0, 0, 0]
    moved = next(
        target
        for step, target in graph.out(start)
        if str(graph.model.steps[step]) == "migrate(b3, b5)"
    )
    assert graph.measured(moved)[0] > 0


def test_what_is_found_is_held_against_the_shortest_and_recorded() -> None:
    system = load("hunt-child-above-parent", world="ideal")
    result = search(system, strategy="swarm", seed=3, compare=20_000)
    assert result["no-routing-loop"].discovery.shortest == 4
    trace = result.traces["no-routing-loop"]
    assert (trace.engine, trace.seed, trace.length) == ("swarm", 3, 4)
    assert result.to_json()["properties"]["no-routing-loop"]["shortest"] is True


def test_without_hypothesis_it_says_what_to_install(monkeypatch: pytest.MonkeyPatch) -> None:
    for name in [
        name
        for name in sys.modules
        if name.partition(".")[0] == "hypothesis" or name.endswith(".hypothesis_guide")
    ]:
        monkeypatch.delitem(sys.modules, name)
    monkeypatch.delattr("roamcheck.checker.sampling.hypothesis_guide")
    monkeypatch.setitem(sys.modules, "hypothesis", None)
    with pytest.raises(
        EngineSetupError,
        match=(
            r"hypothesis is not installed: run pip install '\.\[guides\]' .*, or choose --strategy"
            r" swarm"
        ),
    ):
        search(load("hunt-far-move", world="ideal"))
    assert search(load("hunt-far-move", world="ideal"), strategy="swarm").traces


# ---- the command ----


def test_the_command_tells_writes_and_replays(tmp_path: Path) -> None:
    ran = roamcheck(
        "search",
        "hunt-far-move",
        "--world",
        "ideal",
        "--examples",
        "300",
        "--seed",
        "4",
        cwd=tmp_path,
    )
    assert ran.returncode == 1, ran.stderr
    assert "300 runs by hypothesis, with targets, seed 4" in ran.stdout
    assert (
        "no-routing-loop: a shortest counterexample, 8 steps" in ran.stdout
        or "routing-converged: a shortest counterexample, 8 steps" in ran.stdout
    )
    assert [path.name for path in tmp_path.iterdir()] == ["roamcheck-traces"]
    replayed = roamcheck(
        "replay", "roamcheck-traces/hunt-far-move.mft-pubsub.no-routing-loop.jsonl", cwd=tmp_path
    )
    assert replayed.returncode == 0, replayed.stderr


def test_one_world_is_searched_at_a_time(tmp_path: Path) -> None:
    ran = roamcheck("search", "hunt-far-move", "--world", "both", cwd=tmp_path)
    assert ran.returncode == 2
    assert "'both' is not one of 'real', 'ideal'" in ran.stderr


def test_z3_is_asked_whether_a_condition_can_come_about(tmp_path: Path) -> None:
    ran = roamcheck(
        "search",
        "child-above-parent",
        "--guide",
        "z3",
        "--reach",
        "a BMIG of b4 is in flight when b3 migrates",
        "--json",
        "-",
        cwd=tmp_path,
    )
    assert ran.returncode == 0, ran.stderr
    assert json.loads(ran.stdout)["scenario"] == "child-above-parent"


@pytest.mark.parametrize("strategy", ["hypothesis", "swarm"])
@pytest.mark.integration
def test_as_json_everything_but_seconds_is_the_same_in_every_process(
    strategy: str, tmp_path: Path
) -> None:
    words = (
        "search",
        "hunt-there-and-back",
        "client-migration",
        "--world",
        "ideal",
        "--strategy",
        strategy,
        "--examples",
        "100",
        "--json",
        "-",
    )
    answers = []
    for _ in range(2):
        ran = roamcheck(*words, cwd=tmp_path)
        assert ran.returncode == 1, ran.stderr
        answers.append([{**json.loads(line), "seconds": 0} for line in ran.stdout.splitlines()])
    assert answers[0] == answers[1]
    hunt, quiet = answers[0]
    assert hunt["properties"]["routing-converged"]["verdict"] == "violated"
    assert hunt["properties"]["routing-converged"]["shortest_length"] == 6
    assert (quiet["complete"], quiet["examples"], quiet["properties"]["delivered"]["verdict"]) == (
        False,
        100,
        "holds-within",
    )
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize(
    ("words", "code"),
    [
        (["client-migration", "--examples", "50"], 3),
        (["hunt-far-move", "--property", "hop-count-exact", "--examples", "50"], 1),
        (["broker-migration", "--protocol", "phoenix"], 0),  # not applicable
        (["hunt-far-move", "nosuch", "--examples", "5"], 2),
    ],
)
def test_exit_codes(words: list[str], code: int, tmp_path: Path) -> None:
    assert (
        roamcheck("search", *words, "--compare", "0", "--json", "-", cwd=tmp_path).returncode
        == code
    )


@pytest.mark.parametrize(
    ("words", "says"),
    [
        (["nosuch"], "no such file and no bundled scenario"),
        (["hunt-far-move", "--property", "nosuch"], "no property is called 'nosuch'"),
        (["hunt-far-move", "--mutant", "nosuch", "--compare", "0"], "no mutant is called 'nosuch'"),
        (["hunt-far-move", "--examples", "0"], "not in the range"),
        (["hunt-far-move", "--strategy", "luck"], "'luck' is not one of"),
        (
            ["hunt-far-move", "--strategy", "swarm", "--no-targets"],
            "--no-targets is an option of --strategy hypothesis",
        ),
        (
            ["hunt-far-move", "--strategy", "random", "--database", "d"],
            "--database is an option of --strategy hypothesis",
        ),
        ([], "Missing argument 'MODEL…'"),
        (["hunt-far-move", "--guide", "z3"], "--guide z3 and --reach CONDITION go together"),
        (
            ["hunt-far-move", "--reach", "b3 migrates"],
            "--guide z3 and --reach CONDITION go together",
        ),
        (
            ["hunt-far-move", "--guide", "z3", "--reach", "b3 migrates", "--strategy", "swarm"],
            "--strategy is no option of --guide z3",
        ),
        (["hunt-far-move", "--database", "afile"], "name a folder"),
        (["hunt-far-move", "--traces", "afile"], "name a folder"),
    ],
)
def test_bad_input_is_answered_in_one_line(words: list[str], says: str, tmp_path: Path) -> None:
    (tmp_path / "afile").write_text("")
    ran = roamcheck("search", *words, cwd=tmp_path)
    assert (ran.returncode, ran.stdout) == (2, "")
    (line,) = ran.stderr.splitlines()
    assert line.startswith("roamcheck: error: ")
    assert says in line


def test_an_interrupt_leaves_what_was_found(tmp_path: Path) -> None:
    called = [
        sys.executable,
        "-m",
        "roamcheck",
        "search",
        "peers-e",
        "--examples",
        "1000000",
        "--database",
        "kept",
        "--json",
        "-",
    ]
    ran = subprocess.Popen(
        called, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, cwd=tmp_path
    )
    # where the first thing that is found is kept
    while ran.poll() is None and not any(tmp_path.glob("kept/*/round-*")):
        time.sleep(0.1)
    ran.send_signal(signal.SIGINT)
    try:
        out, err = ran.communicate(timeout=300)
    finally:
        ran.kill()
    assert ran.returncode == 130, err
    record = json.loads(out)
    assert record["properties"]["hop-count-exact"]["verdict"] == "violated"
    assert 0 < record["examples"] < 1_000_000
