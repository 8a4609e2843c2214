"""The reference explorer on toy models, and compared with a naive search."""

import inspect
import os
import subprocess
import sys
from dataclasses import replace
from functools import partial
from itertools import count, pairwise
from operator import eq
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given

from roamcheck.checker.engines import reference
from roamcheck.checker.engines.context import SearchContext
from roamcheck.checker.engines.liveness import lasso, protocol_cycles
from roamcheck.checker.engines.liveness.region import FairRegion
from roamcheck.checker.engines.reference import explore
from roamcheck.checker.verdicts import verdict as verdicts
from roamcheck.checker.verdicts.recorder import PathRecorder
from roamcheck.checker.verdicts.verdict import (
    Counterexample,
    Exploration,
    Holds,
    HoldsWithin,
    Progress,
    Unknown,
    Verdict,
    Violated,
)
from roamcheck.model.interface import (
    Disabled,
    Footprint,
    FootprintError,
    Model,
    Predicate,
    Property,
    PropertyKind,
    State,
    StepKind,
    fire,
)
from roamcheck.nodes.errors import RebuildModel
from roamcheck.nodes.violation import Violation
from support import naive, random_models
from support.code_lines import code_lines
from support.profiles import examples
from support.toys import (
    Edge,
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

pytestmark = pytest.mark.quick

TERMINATES = Property("no endless run", PropertyKind.RUN, ())


def replay(model: Model, initial: int, taken: tuple[int, ...]) -> list[State]:
    """Return the states along a path, computed with `fire`."""
    run = [model.initial_states[initial]]
    for step in taken:
        after = fire(model, model.steps[step], run[-1])
        assert not isinstance(after, Disabled), after
        run.append(after)
    return run


def verified_counterexample(
    model: Model, name: str, exploration: Exploration | None = None
) -> Counterexample:
    """Return a property's counterexample after replaying and validating it."""
    verdict = (exploration or explore(model)).verdicts[name]
    assert isinstance(verdict, Violated), verdict
    path = verdict.counterexample
    run = replay(model, path.initial, path.steps)
    if path.loop is not None:
        assert run[path.loop] == run[-1]
        assert path.loop < path.length
        assert naive.is_weakly_fair(
            model, naive.explore(model), run[path.loop :], path.steps[path.loop :]
        )
    else:
        (checked,) = (prop for prop in model.properties if prop.name == name)
        violations = [
            predicate.check(tuple(run[-1][slot] for slot in predicate.reads))
            for predicate in checked.predicates
        ]
        assert next(filter(None, violations)) == path.violation
    return path


# ---- counts ----


@pytest.mark.parametrize(
    ("rms", "states", "transitions", "depth"),
    [(3, 288, 1_145, 10), pytest.param(5, 8_832, 58_145, 16, marks=pytest.mark.slow)],
)
def test_two_phase_commit_has_its_published_state_counts(
    rms: int, states: int, transitions: int, depth: int
) -> None:
    model = TwoPhase(rms).model()
    exploration = explore(model)
    assert exploration.counts == verdicts.Counts(states, transitions, depth, quiescent=states)
    assert exploration.verdicts == {"consistent": Holds()}
    assert (exploration.complete, exploration.interrupted, exploration.unfired) == (True, False, ())
    assert sum(exploration.steps_by_action.values()) == transitions
    assert list(exploration.steps_by_action) == list(
        dict.fromkeys(step.action for step in model.steps)
    )


def test_self_loops_and_parallel_edges_count_as_transitions() -> None:
    exploration = explore(digraph([(0, 0), (0, 1), (0, 1), (2, 0)]))
    assert (
        exploration.counts.states,
        exploration.counts.transitions,
        exploration.counts.depth,
    ) == (2, 3, 1)
    assert exploration.unfired == (3,)


def test_search_result_lists_an_action_that_never_fires() -> None:
    assert explore(ping_pong()).steps_by_action == {"hit": 2, "hear": 0, "close": 0}


def test_quiescent_state_count_matches_naive_search() -> None:
    model = lossy_channel(2, 1)
    assert explore(model).counts.quiescent == naive.explore(model).quiescent == 6


def test_initial_states_are_deduplicated_and_may_be_empty() -> None:
    assert explore(digraph([], initial=(4, 4, 5))).counts.states == 2
    assert explore(replace(counter(3), initial_states=())).counts == verdicts.Counts(0, 0, 0, 0)


# ---- properties of states ----


def test_invariant_counterexample_is_shortest() -> None:
    two_phase = TwoPhase(3)
    no_commit = never("no commit", two_phase.tm, lambda tm: tm is Tm.COMMITTED)
    model = two_phase.model(no_commit, never("no prepare", 1, lambda rm: rm is Rm.PREPARED))
    exploration = explore(model)
    # each manager prepares and is received, then the commit
    assert verified_counterexample(model, "no commit", exploration).length == 7
    assert verified_counterexample(model, "no prepare", exploration).steps == (6,)
    assert list(exploration.verdicts) == ["consistent", "no commit", "no prepare"]


def test_invariant_is_checked_on_a_channel_after_a_receive() -> None:
    assert verified_counterexample(
        crane(never("b on top", 0, lambda pile: pile[:1] == ("b",))), "b on top"
    ).steps == (0,)


def test_violation_in_an_initial_state_has_length_zero() -> None:
    model = digraph(
        [(0, 1), (0, 3)], never("not three", 0, lambda node: node == 3), initial=(0, 0, 3)
    )
    assert verified_counterexample(model, "not three") == Counterexample(
        2, (), None, Violation("bad", (("value", "3"),))
    )


def test_quiescent_property_is_checked_only_in_quiescent_states() -> None:
    always, quiescent = (
        replace(arrived(2, kind), name=kind.value)
        for kind in (PropertyKind.EVERY_STATE, PropertyKind.QUIESCENT)
    )
    lossless = lossy_channel(2, 0, always, quiescent)
    assert verified_counterexample(lossless, PropertyKind.EVERY_STATE.value).steps == (1,)
    assert explore(lossless).verdicts[PropertyKind.QUIESCENT.value] == Holds()
    assert verified_counterexample(
        lossy_channel(2, 1, quiescent), PropertyKind.QUIESCENT.value
    ).steps == (1, 2)


def test_liveness_property_is_checked_in_quiescent_states_with_no_budget_left() -> None:
    # send, lose, send, deliver: nothing is left then
    assert (
        verified_counterexample(lossy_channel(2, 1, arrived(2, PropertyKind.RUN)), "arrived").length
        == 4
    )
    assert explore(lossy_channel(2, 0, arrived(2, PropertyKind.RUN))).verdicts == {
        "arrived": Holds()
    }


def test_property_with_several_predicates_reports_the_first_that_fails() -> None:
    one, other = (
        Predicate(
            (0,), partial(lambda text, values: Violation(text) if values[0] == 2 else None, text)
        )
        for text in ("one", "other")
    )
    model = counter(3, Property("p", PropertyKind.EVERY_STATE, (one, other)))
    assert verified_counterexample(model, "p") == Counterexample(0, (1,), None, Violation("one"))


# ---- footprints ----


def test_step_can_choose_the_channel_it_receives_from_by_the_current_state() -> None:
    heap = 3
    mixed, late = (
        never("mixed", heap, lambda load: load == ("a", "c")),
        never("late", heap, lambda load: load == ("c", "a")),
    )
    model = crane(mixed, late)
    exploration = explore(model)
    assert verified_counterexample(model, "mixed", exploration).steps == (0, 2, 1)
    assert exploration.verdicts["late"] == Holds()
    assert exploration.counts.states == len(naive.explore(model).depth)


def test_step_that_requires_quiescence_is_disabled_in_busy_states() -> None:
    closed = never("open", 4, lambda left: left == 0)
    model = ping_pong(closed, whistle=True, closing=True)
    assert verified_counterexample(model, "open").length == 3  # hear, hit (the ball is kept), close
    assert explore(ping_pong(closed, closing=True)).verdicts == {"open": Holds()}


# ---- cycles ----


@pytest.mark.parametrize(
    ("model", "steps", "loop"),
    [
        pytest.param(ping_pong(TERMINATES), (0, 1), 0, id="two-state cycle"),
        pytest.param(
            digraph([(0, 0)], TERMINATES, raised={0: frozenset({1})}),
            (0,),
            0,
            id="pending work whose step is disabled",
        ),
        pytest.param(digraph([(0, 1), (1, 1)], TERMINATES), (0, 1), 1, id="self-loop"),
        pytest.param(
            digraph([(0, 1), Edge(1, 1, serves=1)], TERMINATES, raised={1: frozenset({1})}),
            (0, 1),
            1,
            id="served",
        ),
        pytest.param(
            digraph([(0, 1), (1, 0)], TERMINATES, raised={1: frozenset({1})}),
            (0, 1),
            0,
            id="idle once",
        ),
        pytest.param(
            digraph(
                [(0, 1), (1, 0), (1, 2), Edge(2, 0, serves=1), Edge(0, 3, 1), Edge(1, 3, 1)],
                TERMINATES,
                raised=dict.fromkeys(range(3), frozenset({1})),
            ),
            (0, 2, 3),
            0,
            id="shorter cycle is unfair",
        ),
        pytest.param(
            digraph(
                [Edge(0, 1, 1), (1, 0), Edge(0, 2, 2), (2, 0), Edge(1, 3, 2), Edge(2, 3, 1)],
                TERMINATES,
                raised=dict.fromkeys(range(3), frozenset({1, 2})),
            ),
            (0, 1, 2, 3),
            0,
            id="fair cycle needs two loops",
        ),
        pytest.param(
            digraph([(0, 1), (1, 2), (2, 3), (3, 0), (1, 4), (4, 5), (5, 4)], TERMINATES),
            (0, 1, 2, 3),
            0,
            id="tie goes to the nearest start",
        ),
        pytest.param(
            digraph([(0, 1), (1, 0), (0, 2), (2, 3), (3, 0)], TERMINATES, unspent=frozenset({1})),
            (2, 3, 4),
            0,
            id="avoids states with unspent budget",
        ),
        pytest.param(
            digraph(
                [(0, 1), (1, 0), (0, 2), (2, 3), (3, 2), (3, 1)],
                TERMINATES,
                unspent=frozenset({0, 1}),
            ),
            (2, 3, 4),
            1,
            id="stem passes states with unspent budget",
        ),
        pytest.param(
            digraph([(0, 1), (1, 2), (2, 3), (3, 0), (2, 4), (4, 4)], TERMINATES, initial=(6, 0)),
            (0, 1, 2, 3),
            0,
            id="second initial state",
        ),
        pytest.param(
            digraph([(0, 1), (1, 2), (2, 3), (3, 0), (1, 4), (4, 4)], TERMINATES),
            (0, 4, 5),
            2,
            id="longer stem, shorter cycle",
        ),
    ],
)
def test_fair_cycle_is_reported_as_the_shortest_lasso(
    model: Model, steps: tuple[int, ...], loop: int
) -> None:
    path = verified_counterexample(model, TERMINATES.name)
    assert (path.steps, path.loop) == (steps, loop)
    assert path.violation.conjunct == "the execution never terminates"
    assert dict(path.violation.values)["cycle"] == ", ".join(
        str(model.steps[step]) for step in steps[loop:]
    )


@pytest.mark.parametrize(
    ("model", "unfair", "waiting"),
    [
        pytest.param(
            ping_pong(TERMINATES, whistle=True), 1, 0, id="pending message must be delivered"
        ),
        pytest.param(
            digraph([(0, 1), (1, 1), Edge(1, 2, 1)], TERMINATES, raised={1: frozenset({1})}),
            1,
            0,
            id="self-loop",
        ),
        pytest.param(
            digraph([(0, 0), Edge(0, 1, serves=1)], TERMINATES, raised={0: frozenset({1})}),
            1,
            0,
            id="served by leaving",
        ),
        pytest.param(
            digraph([(0, 1), Edge(1, 0, kind=StepKind.ENVIRONMENT)], TERMINATES),
            0,
            0,
            id="closed by the environment",
        ),
        pytest.param(
            digraph([(0, 1), (1, 0)], TERMINATES, unspent=frozenset({1})),
            0,
            0,
            id="in and out of the budget",
        ),
        pytest.param(ping_pong(TERMINATES, closing=True), 0, 1, id="waits for quiescence"),
        pytest.param(
            digraph([(0, 0)], TERMINATES, unspent=frozenset({0}), raised={0: frozenset({1})}),
            0,
            0,
            id="waits, unfair",
        ),
        pytest.param(
            digraph(
                [(0, 0), Edge(0, 1, kind=StepKind.ENVIRONMENT)], TERMINATES, unspent=frozenset({0})
            ),
            0,
            0,
            id="the environment may end it",
        ),
        pytest.param(
            digraph([(0, 0), Edge(0, 1, kind=StepKind.LOSS)], TERMINATES, unspent=frozenset({0})),
            0,
            1,
            id="loss is not fair",
        ),
        pytest.param(digraph([(0, 1), (0, 2), (1, 3), (2, 3)], TERMINATES), 0, 0, id="acyclic"),
    ],
)
def test_cycles_that_are_unfair_or_await_the_environment_do_not_violate_termination(
    model: Model, unfair: int, waiting: int
) -> None:
    exploration = explore(model)
    assert exploration.verdicts == {TERMINATES.name: Holds()}
    assert (exploration.counts.unfair_cycles, exploration.counts.waiting_cycles) == (
        unfair,
        waiting,
    )


def test_shorter_of_finite_counterexample_and_lasso_is_reported() -> None:
    edges = [(0, 1), (1, 2), (2, 1)]
    late, tied, early = (
        never(str(node), 0, partial(eq, node), PropertyKind.RUN) for node in (4, 3, 2)
    )
    model = digraph([*edges, (2, 3), (3, 4)], TERMINATES, late, tied, early)
    exploration = explore(model)
    assert [
        verified_counterexample(model, prop.name, exploration).loop for prop in model.properties
    ] == [
        1,
        1,
        None,
        None,
    ]
    assert [
        verified_counterexample(model, prop.name, exploration).length for prop in model.properties
    ] == [
        3,
        3,
        3,
        2,
    ]


# ---- early ends ----

FAR = never("not seven", 0, lambda n: n == 7)
NEAR = never("not two", 0, lambda n: n == 2)


def partial_verdicts(exploration: Exploration, *names: str) -> list[Verdict]:
    """Assert that the search is incomplete, and return the named verdicts."""
    assert not exploration.complete
    return [exploration.verdicts[name] for name in names]


def test_state_limit_gives_only_bounded_verdicts() -> None:
    model = counter(
        10, NEAR, FAR, replace(FAR, name="at rest", kind=PropertyKind.QUIESCENT), TERMINATES
    )
    exploration = explore(model, max_states=4)
    within = HoldsWithin("the first 4 states, depth 1")
    assert (exploration.counts.states, exploration.counts.depth, exploration.interrupted) == (
        4,
        2,
        False,
    )
    assert partial_verdicts(exploration, "not seven", "at rest", TERMINATES.name) == [
        within,
        within,
        Unknown("the search did not finish"),
    ]
    assert verified_counterexample(model, "not two", exploration).length == 1


@pytest.mark.parametrize(
    ("bound", "states", "complete"), [(0, 1, False), (2, 5, False), (5, 11, False), (6, 11, True)]
)
def test_depth_limit_expands_only_shallower_states(bound: int, states: int, complete: bool) -> None:
    exploration = explore(counter(10), max_depth=bound)
    assert (exploration.counts.states, exploration.counts.depth, exploration.complete) == (
        states,
        min(bound, 5),
        complete,
    )


def test_search_limit_that_is_not_reached_does_not_change_the_result() -> None:
    assert explore(counter(10, FAR), max_states=11).complete
    assert not explore(counter(10), max_states=10).complete
    assert f"the first {1000:,} states" in str(
        explore(TwoPhase(5).model(), max_states=1000).verdicts["consistent"]
    )


def test_termination_is_unknown_on_a_truncated_graph() -> None:
    model = digraph([(0, 0), (0, 1), (1, 2)], TERMINATES)
    assert partial_verdicts(explore(model, max_states=2), TERMINATES.name) == [
        Unknown("the search did not finish")
    ]
    assert verified_counterexample(model, TERMINATES.name).steps == (0,)


def test_first_option_stops_the_search_at_a_violation_of_a_required_property() -> None:
    optional = replace(NEAR, name="aside", required=False)
    model = counter(10, optional, FAR, never("not ten", 0, lambda n: n == 10))
    exploration = explore(model, first=True)
    assert [
        verified_counterexample(model, name, exploration).length for name in ("aside", "not seven")
    ] == [1, 4]
    assert partial_verdicts(exploration, "not ten") == [HoldsWithin("the first 8 states, depth 3")]
    assert explore(counter(10, optional), first=True).complete


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> None:
    """A clock that advances 30 ms whenever it is read."""
    ticks = count()
    monkeypatch.setattr(reference, "monotonic", lambda: next(ticks) * 0.03)


@pytest.mark.usefixtures("clock")
def test_progress_is_reported_ten_times_a_second_at_most() -> None:
    reports = list[Progress]()
    exploration = explore(TwoPhase(3).model(), observe=reports.append)
    assert len(reports) > 20
    assert all(later.seconds - earlier.seconds >= 0.1 for earlier, later in pairwise(reports))
    assert (reports[0].states, reports[0].transitions, reports[0].frontier, reports[0].depth) == (
        1,
        0,
        1,
        0,
    )
    assert (reports[-1].states, reports[-1].depth) == (288, 9)  # its last level is being found
    assert reports[-1].transitions < exploration.counts.transitions
    assert exploration.seconds > reports[-1].seconds


@pytest.mark.usefixtures("clock")
def test_interrupted_reference_engine_returns_partial_results() -> None:
    def interrupt(progress: Progress) -> None:
        if progress.states > 5:
            raise KeyboardInterrupt

    model = counter(30, NEAR, FAR, never("not thirty", 0, lambda n: n == 30), TERMINATES)
    exploration = explore(model, observe=interrupt)
    assert exploration.interrupted
    assert 5 < exploration.counts.states < 30
    assert verified_counterexample(model, "not two", exploration).length == 1
    assert isinstance(partial_verdicts(exploration, "not thirty")[0], HoldsWithin)
    assert isinstance(partial_verdicts(exploration, TERMINATES.name)[0], Unknown)


@pytest.mark.usefixtures("clock")
def test_rebuild_outside_a_step_keeps_the_count_of_states() -> None:
    def rebuild(progress: Progress) -> None:
        if progress.states > 5:
            raise RebuildModel

    recorder = PathRecorder()
    with pytest.raises(RebuildModel):
        explore(counter(30), observe=rebuild, context=SearchContext(recorder))
    assert recorder.counts.states > 5


def test_interrupt_during_cycle_detection_leaves_liveness_unknown(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    def interrupt(*_: object) -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr(protocol_cycles, "cyclic_sccs", interrupt)
    exploration = explore(counter(3, TERMINATES))
    assert exploration.interrupted
    assert isinstance(partial_verdicts(exploration, TERMINATES.name)[0], Unknown)


def test_step_that_raises_is_reported_with_a_shortest_path() -> None:
    model = counter(5, fails_at=3)
    exploration = explore(model)
    failed = exploration.failed
    assert failed is not None
    assert not exploration.complete
    assert str(failed) == "add(1) raised ZeroDivisionError after 2 steps: a defect of the model"
    assert replay(model, failed.initial, failed.steps) == [(0,), (1,), (3,)]
    assert (failed.index, failed.step) == (0, model.steps[0])
    assert isinstance(failed.cause, ZeroDivisionError)


@pytest.mark.parametrize(
    "act",
    [lambda at: at.update({0: ()}), lambda at: at.send(1, "word")],
    ids=["write", "append"],
)
def test_step_that_accesses_an_undeclared_state_variable_is_rejected(act: Any) -> None:
    model = ping_pong()
    broken = replace(model.steps[0], act=act, footprint=Footprint(0, (3,), ()))
    with pytest.raises(FootprintError) as defined:
        fire(model, broken, model.initial_states[0])
    failed = explore(replace(model, steps=(broken,))).failed
    assert failed is not None
    assert isinstance(failed.cause, FootprintError)
    assert str(failed.cause) == str(defined.value)


# ---- agreement with the definition ----


@examples(100)
@given(random_models.models())
def test_reference_engine_matches_naive_search(model: Model) -> None:
    exploration, graph = explore(model), naive.explore(model)
    fair, unfair, waiting = naive.cycles(model, graph)
    assert exploration.complete
    assert exploration.counts == verdicts.Counts(
        len(graph.depth),
        len(graph.edges),
        max(graph.depth.values()),
        graph.quiescent,
        unfair,
        waiting,
    )
    assert exploration.unfired == tuple(
        sorted(set(range(len(model.steps))) - {step for _, step, _ in graph.edges})
    )
    for prop in model.properties:
        nearest = graph.nearest.get(prop.name)
        if nearest is None and not (fair and prop.kind is PropertyKind.RUN):
            assert exploration.verdicts[prop.name] == Holds()
            continue
        path = verified_counterexample(model, prop.name, exploration)
        if path.loop is None:
            assert path.length == nearest
        else:
            assert prop.kind is PropertyKind.RUN
            assert fair
            assert nearest is None or path.length < nearest


@examples(150)
@given(random_models.digraphs())
def test_lasso_length_matches_naive_shortest_lasso(model: Model) -> None:
    exploration, graph = explore(model), naive.explore(model)
    fair, unfair, waiting = naive.cycles(model, graph)
    assert (exploration.counts.unfair_cycles, exploration.counts.waiting_cycles) == (
        unfair,
        waiting,
    )
    length = naive.shortest_lasso(model, graph)
    assert (length is None) == (fair == 0)
    if length is None:
        assert exploration.verdicts == {TERMINATES.name: Holds()}
    else:
        assert verified_counterexample(model, TERMINATES.name, exploration).length == length


EXPLORE_SCRIPT = """
from dataclasses import replace
from roamcheck.checker.engines.reference import explore
from support.toys import TwoPhase, never
two_phase = TwoPhase(3)
no_commit = never("no commit", two_phase.tm, lambda tm: tm.value == "committed")
print(replace(explore(two_phase.model(no_commit)), seconds=0))
"""


def test_long_cycle_is_found_with_linear_work() -> None:
    size, visited = 20_000, []

    def pending(state: int) -> frozenset[int]:
        visited.append(state)
        return frozenset()

    ring = FairRegion([range(size)], lambda state: [lasso.Edge(0, (state + 1) % size)], pending)
    path = lasso.shortest_lasso(ring, lambda state: state)
    assert (path.start, len(path.cycle), path.lower_bound) == (0, size, size)
    assert len(visited) < 5 * size


def test_search_result_does_not_depend_on_the_hash_seed() -> None:
    environment = os.environ | {"PYTHONPATH": str(Path(__file__).parents[2])}
    outputs = {
        subprocess.run(
            [sys.executable, "-c", EXPLORE_SCRIPT],
            env=environment | {"PYTHONHASHSEED": seed},
            capture_output=True,
            text=True,
            check=True,
        ).stdout
        for seed in ("1", "2", "3")
    }
    assert len(outputs) == 1
    assert "Violated" in outputs.pop()


def test_reference_explorer_stays_short_enough_to_audit() -> None:
    assert code_lines(Path(reference.__file__)) <= 314


def test_breadth_first_loop_fits_a_screen() -> None:
    search = reference.ReferenceSearch
    loop = (search.run, search.expand, search.successors, search.visit)
    assert sum(len(inspect.getsourcelines(method)[0]) for method in loop) <= 42
