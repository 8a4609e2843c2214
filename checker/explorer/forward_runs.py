"""What a hunt asks of a `Runtime` whose nodes cannot take the fast path, and what it gets back."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Protocol

from roamcheck.checker.core.results.result import Result
from roamcheck.nodes.warning_codes import CodedWarning


@dataclass(frozen=True, kw_only=True)
class ForwardReport:
    """What the runs on one network have shown. Nothing in it is confirmed."""

    steps: int
    failures: Mapping[str, str]  # by property: its name again, or the summary of an exception
    suspected: tuple[str, ...]
    is_natural: bool  # whether the last run had no deviation
    judged: frozenset[str]
    unchecked: tuple[str, ...]  # the properties that need an end which the last run lacks
    is_out_of_steps: bool
    reached: frozenset[str]
    unfired_timer: int  # the longest that the natural run has not outlasted, in microseconds
    warnings: tuple[CodedWarning, ...]
    caveats: Mapping[str, CodedWarning]  # by a key that is the same on every graph
    hops: Mapping[CodedWarning, bool]  # see `hop_claims`


class ForwardRuns(Protocol):
    def run(self, seed: int, tries: int) -> ForwardReport | None:
        """Make the natural run, and up to `tries` with random deviations, until one fails.

        Return None if only the compiled model can run the network. Raises ModelError.
        """

    def confirm(self, name: str) -> Result:
        """Return the verdicts of the run that has failed, with few deviations for `name`."""
