"""The summary of each kind of sweep.

A summary is the record of `report --json` and, for a measurement, what Python returns, so it is a
dictionary with released keys. Each class declares its keys as attributes. Use those, since mypy
checks them. A `TypedDict` would not do: the report tells the kinds apart with `isinstance`.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:  # a command must load without pyarrow, to print its install hint
    from roamcheck.checker.sweeps.schema import JobRow, Row


class Summary(dict[str, Any]):
    kind: str
    asked: Row
    errors: list[Row]  # a sweep of deviations has neither this nor the next three
    missing_seeds: int | None  # a sweep of scopes lacks it
    causes: list[Row]  # a measurement of delivery lacks this and `result`
    result: list[str]
    figures: list[str]  # `report` adds this and `html`: the files that it has written
    html: str | None

    if not TYPE_CHECKING:  # or mypy would accept any name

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
    """Of a sweep that explores each configuration."""

    questions: int  # how many configurations were planned
    explored: int
    outcomes: list[Row]  # a sweep of probabilities lacks this and `verdicts`
    verdicts: list[Row]
    totals: list[Row]
    rates: list[Row]
    slowest: list[Row]
    changes: list[Row]
    comparison: Row | None  # of two protocols

    @property
    def examples(self) -> list[Row]:
        return [*self.causes, *self.changes]

    @property
    def unexplored(self) -> int:
        return self.questions - self.explored


class ScenarioSummary(CheckSummary):
    coverage: list[Row]


class GridSummary(CheckSummary):
    """Of a Python model."""

    combinations: list[Row]
    parameters: list[Row]
    suspicions: list[Row]


class ProbabilitySummary(CheckSummary):
    probabilities: list[JobRow]


class HuntSummary(Summary):
    hunts: list[Row]  # one for each configuration


class ScopeSummary(Summary):
    scopes: list[Row]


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
    """Of several models, in a grid or a hunt."""

    table: Row

    @property
    def examples(self) -> list[Row]:
        return [*super().examples, *self.table["traces"]]


class GridMatrixSummary(MatrixSummary, GridSummary):
    """Of several models that are explored."""


class HuntMatrixSummary(MatrixSummary, HuntSummary):
    """Of several models that are hunted."""
