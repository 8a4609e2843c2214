"""Tracing a step yields the lines that it executes, numbered as in the protocol's paper."""

import sys
from functools import cache
from types import FrameType
from typing import Any

import pytest

from roamcheck.checker.engines.reference import explore
from roamcheck.checker.papers.coverage.line_tags import (
    Lines,
    describe,
    executable_tags,
    executed,
    format_ranges,
    printed_lines,
    select_numbering,
)
from roamcheck.checker.papers.scenario_files import load_scenario
from roamcheck.checker.verdicts.verdict import Violated
from roamcheck.model.interface import (
    Disabled,
    Footprint,
    Model,
    State,
    Step,
    StepContext,
    StepKind,
    fire,
)
from roamcheck.spec.protocols import ALGORITHMS, PROTOCOLS
from support.ideal_world import ideal_config


@cache
def run(scenario: str, protocol: str, name: str) -> tuple[Model, tuple[tuple[Step, State], ...]]:
    """Return the model and the (step, source state) pairs of the property's counterexample."""
    model = ideal_config(load_scenario(scenario), protocol=protocol).model()
    verdict = explore(model).verdicts[name]
    assert isinstance(verdict, Violated)
    state, taken = model.initial_states[0], []
    for index in verdict.counterexample.steps:
        taken.append((model.steps[index], state))
        after = fire(model, model.steps[index], state)
        assert not isinstance(after, Disabled)
        state = after
    return model, tuple(taken)


def lines(scenario: str, protocol: str, name: str) -> list[tuple[Lines, ...]]:
    """The lines of each step of a counterexample."""
    margin = PROTOCOLS[protocol].margin
    return [printed_lines(step, state, margin) for step, state in run(scenario, protocol, name)[1]]


def test_counterexample_steps_cite_the_pseudocode_lines_they_executed() -> None:
    """BMIG lists s1 with an equal sequence number and fewer hops.

    So lines 18–19, 22, 30, 32–35 and 38 do not run. Lines 17, 21, 25 and 29 are comments.
    """
    migrate, bmig = (
        "TR19 Alg. 5 l.1–5, 8–11",
        "TR19 Alg. 6 l.13–16, 20, 23–24, 26–27, 31, 36–37, 39–47; Alg. 2 l.35–36",
    )
    rep = "TR19 Alg. 2 l.43–45, 47–48"
    assert list(
        map(describe, lines("child-above-parent", "mft-pubsub", "eventual-quiescence"))
    ) == [
        migrate,
        migrate,
        bmig,
        "",
        "TR19 Alg. 1 l.11–19",
        bmig.replace("l.35–36", "l.35–38, 41–42"),
        rep,
        rep,
        rep,
    ]


def test_protocol_from_the_journal_paper_cites_that_papers_pseudocode_lines() -> None:
    citations = list(
        map(describe, lines("child-above-parent", "mft-pubsub-2023", "eventual-quiescence"))
    )
    assert citations[0] == "WN23 Alg. 3 l.57–61, 64–65, 68–69"
    assert (
        citations[2]
        == "WN23 Alg. 4 l.73–76, 79, 81–84, 90, 97–98, 102–106, 109–110, 112–113; Alg. 2 l.39–40"
    )
    assert citations[4] == "TR19 Alg. 1 l.11–19", "the journal does not print PUB"


def test_protocol_from_the_2016_paper_cites_that_papers_pseudocode_lines() -> None:
    sources = {
        part.source
        for step in lines("child-above-parent", "modular-2016", "delivered")
        for part in step
    }
    assert sources == {"RP16"}


def test_pseudocode_else_line_counts_as_executed_when_its_body_runs() -> None:
    """Line 28 of Algorithm 6 is an `else`, which Python never runs as a line of its own."""
    far = [
        part.numbers
        for step in lines("broker-migration-far", "mft-pubsub", "routing-converged")
        for part in step
        if part.algorithm == "Alg. 6"
    ]
    near = [
        part.numbers
        for step in lines("child-above-parent", "mft-pubsub", "eventual-quiescence")
        for part in step
        if part.algorithm == "Alg. 6"
    ]
    assert any(30 in numbers for numbers in far)
    assert not any(30 in numbers for numbers in near)
    assert all((28 in numbers) == (30 in numbers) for numbers in (*far, *near))


def test_pseudocode_line_numbering_falls_back_to_the_original_paper() -> None:
    (line,) = [
        line
        for line, printed in executable_tags("alg6_bmig").items()
        if any(24 in span for span in printed)
    ]
    assert [str(span) for span in select_numbering(executable_tags("alg6_bmig")[line], "")] == [
        "TR19 Alg. 6 l.23–24"
    ]
    assert [str(span) for span in select_numbering(executable_tags("alg6_bmig")[line], "WN23")] == [
        "WN23 Alg. 4 l.81–82"
    ]
    (line,) = [
        line
        for line, printed in executable_tags("alg1_mobile_clients").items()
        if any(17 in span for span in printed)
    ]
    assert [
        str(span) for span in select_numbering(executable_tags("alg1_mobile_clients")[line], "WN23")
    ] == ["TR19 Alg. 1 l.17"]


def test_pseudocode_line_citations_are_formatted_as_ranges() -> None:
    assert format_ranges((13, 14, 15, 16, 18, 36, 37)) == "13–16, 18, 36–37"
    several = (
        Lines("TR19", "Alg. 6", (1,)),
        Lines("TR19", "Alg. 2", (2, 3)),
        Lines("WN23", "Alg. 1", (4,)),
    )
    assert describe(several) == "TR19 Alg. 6 l.1; Alg. 2 l.2–3; WN23 Alg. 1 l.4"
    assert describe(()) == ""


def test_disabled_step_executes_no_pseudocode_lines() -> None:
    model, taken = run("child-above-parent", "mft-pubsub", "eventual-quiescence")
    idle = next(step for step in model.steps if step.action == "deliver")
    assert executed(idle, taken[0][1]) == ()


def test_executed_lines_of_a_raising_step_are_recorded_up_to_the_exception() -> None:
    def act(context: StepContext) -> Any:
        ALGORITHMS["alg7_consistency"].on_bquery(None, None, None, None)  # fails on its first line

    step = Step("fail", (), StepKind.PROTOCOL, act, Footprint())
    assert {module for module, _ in executed(step, ())} == {"alg7_consistency"}


@pytest.mark.parametrize("fails", [False, True])
def test_line_tracing_restores_the_previous_sys_settrace_function(fails: bool) -> None:
    """Debuggers and coverage tools rely on this."""

    def tracer(frame: FrameType, event: str, argument: Any) -> None:
        return None

    def act(context: StepContext) -> Any:
        raise RuntimeError

    step, state = run("child-above-parent", "mft-pubsub", "eventual-quiescence")[1][2]
    before = sys.gettrace()
    sys.settrace(tracer)
    try:
        visited = executed(
            Step("fail", (), StepKind.PROTOCOL, act, Footprint()) if fails else step, state
        )
        restored = sys.gettrace()
    finally:
        sys.settrace(before)
    assert restored is tracer
    assert bool(visited) != fails
