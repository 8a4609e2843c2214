"""Report a search's statistics and coverage, for `check --counts`.

The coverage lists the moves and the branch conditions of the bundled algorithms that the search
never exercised. The output calls those conditions "guards".
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from roamcheck.app.cli.terminal import report
from roamcheck.checker.core.results.result import Result
from roamcheck.checker.verdicts.stats import Stats
from roamcheck.model.interface import StepKind


def print_search_stats(stats: Stats) -> None:
    """Print the search rate, the transitions per action, and what makes the state space large."""
    rate = stats.states / stats.seconds if stats.seconds else 0
    report.prose(
        f"rate {rate:,.0f} states/s; transitions by action: "
        + ", ".join(f"{action} {n:,}" for action, n in stats.transitions_by_action.items())
    )
    # Print the number of distinct values of each slot (a part of the state, such as a node). Also
    # print how often each step was run without a cached result.
    if stats.growth is not None:
        report.prose(
            "distinct values by slot: "
            + format_largest(stats.growth.values)
            + "; evaluations by step: "
            + format_largest(stats.growth.evaluations)
        )
        states = stats.states
        # Find the parts of the state that defeat caching in a large search: those with more than
        # one distinct value per ten states.
        grows = [name for name, n in stats.growth.values.items() if 10 * n > states > 1_000]
        if grows:
            report.prose(
                f"{grows[0]} takes so many values that the steps that read it cannot be memoized,"
                " which slows the search"
            )


def format_largest(counts: Mapping[str, int], limit: int = 8) -> str:
    """Return the `limit` largest non-zero counts as text."""
    ordered = sorted(counts.items(), key=lambda item: -item[1])
    omitted = len([number for _, number in ordered[limit:] if number])
    text = ", ".join(f"{name} {number:,}" for name, number in ordered[:limit] if number)
    return f"{text} and {omitted} more" if omitted else text


def coverage(result: Result) -> dict[str, Any]:
    """Return what `--counts` adds to the JSON: the guards and moves that were not exercised."""
    steps = [result.model.steps[index] for index in result.stats.unfired] if result.model else []
    # List the environment's steps. Skip those with a "way" argument, which are further branches of
    # the same move.
    moves = [
        str(s) for s in steps if s.kind is StepKind.ENVIRONMENT and "way" not in dict(s.arguments)
    ]
    return {"guards": result.uncovered_guards, "moves_never_taken": moves}


def print_counts(result: Result) -> None:
    """Print what `--counts` adds: search statistics, and unexercised guards and moves."""
    print_search_stats(result.stats)
    unexercised = coverage(result)
    for kind, guards in (unexercised["guards"] or {}).items():
        # Turn a key of the JSON output into words.
        label = kind.replace("_asked", " evaluated").replace("_", " ")
        report.paragraphs([f"guards {label}: {'; '.join(guards) or 'none'}"])
    report.paragraphs(
        [f"moves never taken: {'; '.join(unexercised['moves_never_taken']) or 'none'}"]
    )
