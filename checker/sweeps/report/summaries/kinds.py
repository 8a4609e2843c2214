"""Defines a summary class for each kind of sweep.

A summary is a dictionary whose keys are public: `report --json` prints it, and the Python API
returns it for a measurement. Our code reads the keys as attributes, so that mypy checks them. A
`TypedDict` would not do, since the report tells the kinds apart with `isinstance`.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

lazy from roamcheck.checker.sweeps.schema import JobRow, Row


class Summary(dict[str, Any]):
    kind: str
    asked: Row
    errors: list[Row]  # DeviationSummary lacks this key and the next three
    missing_seeds: int | None  # ScopeSummary lacks this key
    causes: list[Row]  # DeliverySummary lacks this key and `result`
    result: list[str]
    figures: list[str]  # the files that `report` wrote; it adds this key and `html`
    html: str | None

    if not TYPE_CHECKING:  # hidden from mypy, which would otherwise accept any attribute

        def __getattr__(self, key):
            if key not in self:
                raise AttributeError(f"{key!r} is missing")
            return self[key]

    @property
    def examples(self) -> list[Row]:
        """The rows that have a "trace"."""
        return [*self.causes]

    @property
    def unexplored(self) -> int:
        """How many configurations lack their exhaustive check."""
        return 0


class CheckSummary(Summary):
    """The summary of a sweep that checks each configuration exhaustively."""

    questions: int  # how many configurations were planned; the name is a JSON key
    explored: int
    outcomes: list[Row]  # ProbabilitySummary lacks this key and `verdicts`
    verdicts: list[Row]
    totals: list[Row]
    rates: list[Row]
    slowest: list[Row]
    changes: list[Row]
    comparison: Row | None  # None unless two protocols are compared

    @property
    def examples(self) -> list[Row]:
        return [*self.causes, *self.changes]

    @property
    def unexplored(self) -> int:
        return self.questions - self.explored


class ScenarioSummary(CheckSummary):
    coverage: list[Row]


class ParameterSummary(CheckSummary):
    """The summary of a Python model's checks over a grid of parameters."""

    combinations: list[Row]
    parameters: list[Row]
    warning_traces: list[Row]  # the first that show what a check warns of
    suspicions: list[Row]

    @property
    def examples(self) -> list[Row]:
        return [*super().examples, *self.warning_traces]


class ProbabilitySummary(CheckSummary):
    probabilities: list[JobRow]


class HuntSummary(Summary):
    hunts: list[Row]  # one for each configuration


class ScopeSummary(Summary):
    scopes: list[Row]
    warning_traces: list[Row]  # the runs that show why a scope does not pass, such as growth

    @property
    def examples(self) -> list[Row]:
        return [*super().examples, *self.warning_traces]


class DeviationSummary(Summary):
    jobs: int
    conclusion: Row | None  # None until the sweep has finished


class DeliverySummary(Summary):
    workload: str
    cells: list[Row]  # one for each configuration and rate with a measured run
    failed_runs: int
    stopped: str
    exit_code: int


class MatrixSummary(Summary):
    """A summary with a table that compares several models."""

    table: Row

    @property
    def examples(self) -> list[Row]:
        return [*super().examples, *self.table["traces"]]


class ParameterMatrixSummary(MatrixSummary, ParameterSummary):
    """A comparison of several models by exhaustive checks."""


class HuntMatrixSummary(MatrixSummary, HuntSummary):
    """A comparison of several models by random runs."""
