"""What the search of each scope has shown, and the result that lists them."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from roamcheck.checker.papers.hunts.result import HuntResult
from roamcheck.checker.papers.normal.form import Reduction
from roamcheck.checker.scopes.verdict import ListsScopes, SearchedScope
from roamcheck.checker.support.text import plural
from roamcheck.nodes.warning_codes import Code, CodedWarning

from .scopes import Scope


@dataclass
class ScopeResult(SearchedScope[Scope]):
    """The counts are those of the last search of the scope."""

    rest_states: int = 0
    reductions: Collection[Reduction] = ()
    refuted: dict[Reduction, str] = field(default_factory=dict)  # with the call that shows it
    fired: Collection[str] = ()  # the kinds of move
    has_owed_event: bool = False
    without_subject: Collection[str] = ()  # the variant's properties that match no nodes
    echo: str | None = None  # the kind of message for whose sake publications are counted
    max_publications: int | None = None  # between two moments of rest
    max_copies: int | None = None  # of an event in a queue, if that bound has held a move back
    remembers: str | None = None  # which node keeps a finished event
    warnings: Collection[CodedWarning] = ()  # of a variant's guards

    def despite(self, doubts: Mapping[Reduction, str]) -> ScopeResult:
        """Return this result as a pass that rests on doubtful premises."""
        warnings = [
            CodedWarning(
                Code.UNSAFE_REDUCTION,
                f"the pass relies on {reduction.value}, which may hide a bug: {why}",
                subject=reduction.name.lower(),
            )
            for reduction, why in doubts.items()
        ]
        return replace(
            self, why_open=None, refuted={**self.refuted}, warnings=(*self.warnings, *warnings)
        )

    def counts(self) -> str:
        return f"{plural(self.states, 'state')}, {self.rest_states:,} idle"

    def remarks(self) -> Iterator[str]:
        for reduction, why in self.refuted.items():
            yield f"searched without {reduction.value}: {why}"
        if self.max_publications is not None:
            yield (
                f"at most {plural(self.max_publications, 'publication')} between two idle"
                f" states, since {self.echo} answers an event without naming it"
            )
        if self.max_copies is not None:
            yield f"no more moves once a queue has over {self.max_copies} copy of an event"

    def to_json(self) -> dict[str, Any]:
        return super().to_json() | {
            "rest_states": self.rest_states,
            "reductions": [each.value for each in Reduction if each in self.reductions],
            "refuted": {each.value: why for each, why in self.refuted.items()},
            "max_publications": self.max_publications,
            "max_copies": self.max_copies,
            "moves_fired": sorted(self.fired),
        }


@dataclass(frozen=True, repr=False, kw_only=True)
class ResultOfScopes(ListsScopes, HuntResult):
    scopes: tuple[ScopeResult, ...]
