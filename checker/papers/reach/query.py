"""Answer a `--reach` query, which asks whether a condition can come true in a scenario.

The answer is a trace that meets the condition, a proof by exhaustive search that none exists, or
"not found" within the limits of the search.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from roamcheck.checker.core.results.replay import Execution, build_trace
from roamcheck.checker.counterexamples.traces.trace import Trace
from roamcheck.checker.engines import auto
from roamcheck.checker.papers.config import ScenarioConfig
from roamcheck.checker.papers.system import ScenarioSystem
from roamcheck.checker.verdicts.verdict import ExitCode, Holds, Progress, Violated
from roamcheck.model.interface import Model

from .conditions import parse_condition, steps_until_reached, with_monitor
from .interleavings import InterleavingSearch

REACHABLE = "arises"
UNREACHABLE = "cannot arise"
NOT_FOUND = "not found"


@dataclass(frozen=True, slots=True)
class ReachResult:
    """The result of a reachability query."""

    config: ScenarioConfig
    text: str
    verdict: str  # REACHABLE, UNREACHABLE or NOT_FOUND
    method: str  # the search that gave the verdict, and its bounds
    trace: Trace | None
    solutions: int  # orderings proposed by Z3
    replayed: int  # the proposed orderings that were valid executions

    @property
    def exit_code(self) -> ExitCode:
        """0 if reachable, 1 if unreachable, 3 if undecided."""
        return {
            REACHABLE: ExitCode.HOLDS,
            UNREACHABLE: ExitCode.VIOLATED,
            NOT_FOUND: ExitCode.UNDECIDED,
        }[self.verdict]


def reach(
    config: ScenarioConfig,
    text: str,
    *,
    solutions: int = 200,
    seed: int = 0,
    max_states: int = 1_000_000,
    stop: Callable[[], bool] = lambda: False,
    observe: Callable[[Progress], None] | None = None,
) -> ReachResult:
    """Search for an execution that meets the condition `text`.

    First Z3 proposes up to `solutions` reorderings of random executions, until `stop()` is true.
    Then up to `max_states` states are explored exhaustively, with progress sent to `observe`.
    Raises ReachConditionError or KeyboardInterrupt.
    """
    layout = config.layout()
    goal = parse_condition(text, layout)
    model = config.model()
    result = InterleavingSearch(layout, model, goal, seed).search(solutions, stop=stop)

    def answer(verdict: str, method: str, trace: Trace | None = None) -> ReachResult:
        return ReachResult(
            config=config,
            text=text,
            verdict=verdict,
            method=method,
            trace=trace,
            solutions=result.solutions,
            replayed=result.replayed,
        )

    if result.steps is not None:
        length = steps_until_reached(layout, model, goal, result.steps)
        assert length == len(result.steps), "the last step must meet the goal"
        trace = witness_trace(config, model, result.steps, "z3", seed)
        return answer(REACHABLE, "found by Z3-guided search and replayed", trace)
    # The monitor adds the invariant "reach", which is violated when the condition is met. A
    # counterexample to it is therefore a witness.
    explored = auto.explore(
        with_monitor(layout, model, goal), max_states=max_states, first=True, observe=observe
    )
    if explored.interrupted:
        raise KeyboardInterrupt
    verdict = explored.verdicts["reach"]
    states = explored.counts.states
    if isinstance(verdict, Violated):
        trace = witness_trace(config, model, verdict.counterexample.steps, "tabled", seed)
        return answer(REACHABLE, "found by exhaustive search after Z3 found no ordering", trace)
    if isinstance(verdict, Holds):
        return answer(UNREACHABLE, f"all {states:,} states were explored")
    return answer(NOT_FOUND, f"within {result.solutions:,} orderings and {states:,} states")


def witness_trace(
    config: ScenarioConfig, model: Model, steps: tuple[int, ...], engine: str, seed: int
) -> Trace:
    """Replay `steps` and return them as a trace."""
    return build_trace(ScenarioSystem(config), model, Execution(steps), engine=engine, seed=seed)


def as_record(result: ReachResult, path: Path | None) -> dict[str, Any]:
    """Return the `--json` record of a query whose trace was saved at `path`."""
    return {
        "scenario": result.config.scenario.name,
        "protocol": result.config.protocol_name,
        "reach": result.text,
        "answer": result.verdict,
        "how": result.method,
        "length": None if result.trace is None else result.trace.length,
        "trace": None if path is None else str(path),
        "solutions": result.solutions,
        "replayed": result.replayed,
    }
