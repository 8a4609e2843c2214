"""Show a model's probabilities under several rates of message loss as a table and a plot."""

from __future__ import annotations

import os
from pathlib import Path

from roamcheck.checker.probability.result import ProbabilityResult, ProbabilityTable
from roamcheck.checker.support.storage.outputs import PLOT, write_output

from .pages.probability_plot import draw_plot, require_plottable, varying_key


class Probabilities(tuple[ProbabilityResult, ...]):
    """A tuple with a `ProbabilityResult` for each loss rate. It prints as one table."""

    def plot(self, path: str | os.PathLike[str]) -> None:
        """Write a log-log plot to an SVG file. Raises UsageError."""
        require_plottable(Path(path), [result.loss for result in self])
        write_output(Path(path), PLOT, draw_plot(self))

    def __repr__(self) -> str:
        return ProbabilityTable(self).text()

    def _repr_html_(self) -> str:
        has_plot = varying_key([result.loss for result in self]) is not None
        return ProbabilityTable(self).html() + (draw_plot(self) if has_plot else "")
