"""The summary of each kind of sweep.

A summary is the record of `report --json`, whose keys are released, so it is a dictionary. Its
class says which keys it has. Those with traces have "causes", "errors" and "result".
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:  # a command must load without pyarrow, to print its install hint
    from roamcheck.checker.sweeps.schema import Row


class Summary(dict[str, Any]):
    @property
    def examples(self) -> list[Row]:
        """The rows that have a "trace"."""
        return [*self["causes"]]

    @property
    def unexplored(self) -> int:
        """How many configurations lack their exhaustive check."""
        return 0


class CheckSummary(Summary):
    """Of a sweep that explores each configuration. It has "totals", "rates" and "slowest"."""

    @property
    def examples(self) -> list[Row]:
        return [*self["causes"], *self["changes"]]

    @property
    def unexplored(self) -> int:
        return int(self["questions"] - self["explored"])


class ScenarioSummary(CheckSummary):
    """It has "outcomes", "verdicts" and "coverage", and with two protocols a "comparison"."""


class GridSummary(CheckSummary):
    """Of a Python model. It has "outcomes", "verdicts", "combinations" and "suspicions"."""


class ProbabilitySummary(CheckSummary):
    """It has "probabilities"."""


class HuntSummary(Summary):
    """It has "hunts", one for each configuration."""


class ScopeSummary(Summary):
    """It has "scopes"."""


class DeviationSummary(Summary):
    """It has the number of "jobs", and a "conclusion" that is None until the sweep has finished."""


class DeliverySummary(Summary):
    """It has "cells", one for each configuration and rate with a measured run, and "errors"."""


class MatrixSummary(Summary):
    """Of several models. It adds their "table" to the keys of a grid or a hunt."""

    @property
    def examples(self) -> list[Row]:
        return [*super().examples, *self["table"]["traces"]]


class GridMatrixSummary(MatrixSummary, GridSummary):
    pass


class HuntMatrixSummary(MatrixSummary, HuntSummary):
    pass
