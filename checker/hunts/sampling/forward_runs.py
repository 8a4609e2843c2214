"""Define how special nodes, such as asyncio programs, are run in a hunt.

A hunt's scheduler handles only plain nodes, so the `Runtime` of other nodes supplies a
`ForwardRuns` object that makes their runs.

That object first makes the *natural run*, in which nothing goes wrong. Later runs add *deviations*,
such as a late reply or a crash.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from typing import Protocol

from roamcheck.checker.core.results.result import Result
from roamcheck.nodes.warning_codes import CodedWarning


@dataclass(frozen=True, kw_only=True)
class ForwardReport:
    """The findings of the runs on one network, before any has been confirmed by a replay."""

    steps: int
    failures: Mapping[str, str]  # by failed property: its name, or an exception's summary
    suspected: tuple[str, ...]
    is_natural: bool  # whether the last run had no deviation
    judged: frozenset[str]
    unchecked: tuple[str, ...]  # the properties that the last run ended too early to judge
    is_out_of_steps: bool
    reached: frozenset[str]
    has_wide_draws: bool  # see `Guards`
    unfired_timer: int  # microseconds of the longest timer that never ended in the natural run
    warnings: tuple[CodedWarning, ...]
    caveats: Mapping[str, CodedWarning]  # Each caveat has the same key on every network.
    # For each warning that something never happens, such as a next hop, whether a run refutes it.
    claims: Mapping[CodedWarning, bool]


class ForwardRuns(Protocol):
    def run(self, seed: int, tries: int) -> ForwardReport | None:
        """Make the natural run, then up to `tries` runs with random deviations, until one fails.

        Return their report, or None if only the compiled model can run the network. Raises
        ModelError.
        """

    def confirm(self, name: str) -> Result:
        """Replay the failed run and return its verdicts.

        Deviations that the failure of the property `name` does not need are dropped first.
        """


class DrawingRuns(ForwardRuns, Protocol):
    def run_drawing(
        self, draw_seed: int, names: Collection[str], max_steps: int
    ) -> ForwardReport | None:
        """Make one run with real random values, and judge the properties in `names`.

        Return what `run` would, but with a goal that was reached among the failures.
        """

    def warnings(self) -> list[CodedWarning]:
        """Return the warnings of all runs so far, which their reports leave out."""
