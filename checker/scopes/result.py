"""What the search of each scope has shown, and the result that lists them."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from roamcheck.checker.core.support.text import plural
from roamcheck.checker.core.verdicts.stats import Stats
from roamcheck.checker.hunts.scenarios.result import HuntResult
from roamcheck.checker.pubsub.normal.form import Reduction

from .scopes import Scope


@dataclass
class ScopeResult:
    """The counts are those of the last search of the scope."""

    scope: Scope
    why_open: str | None = "the search was interrupted"  # None: the scope is closed
    states: int = 0
    rest_states: int = 0
    transitions: int = 0
    depth: int = 0
    seconds: float = 0.0
    reductions: Collection[Reduction] = ()
    refuted: dict[Reduction, str] = field(default_factory=dict)  # with the call that shows it
    fired: Collection[str] = ()  # the kinds of move
    has_owed_event: bool = False
    without_subject: Collection[str] = ()  # the variant's properties that match no nodes
    echo: str | None = None  # the kind of message for whose sake publications are counted
    max_publications: int | None = None  # between two moments of rest
    max_copies: int | None = None  # of an event in a queue, if that bound has held a move back
    remembers: str | None = None  # which node keeps a finished event
    warnings: Collection[str] = ()  # of a variant's guards

    @property
    def is_closed(self) -> bool:
        return self.why_open is None

    def despite(self, doubts: Mapping[Reduction, str]) -> ScopeResult:
        """Return this result as a pass that rests on doubtful premises."""
        warnings = [
            f"the pass relies on {reduction.value}, which may hide a bug: {why}"
            for reduction, why in doubts.items()
        ]
        return replace(
            self, why_open=None, refuted={**self.refuted}, warnings=(*self.warnings, *warnings)
        )

    def lines(self) -> Iterator[str]:
        yield f"{'closed' if self.is_closed else 'not closed'}: {self.scope}"
        counts = f"{plural(self.states, 'state')}, {self.rest_states:,} at rest"
        yield f"  {counts}; {self.seconds:.1f} s"
        for reduction, why in self.refuted.items():
            yield f"  searched without {reduction.value}: {why}"
        if self.max_publications is not None:
            yield (
                f"  at most {plural(self.max_publications, 'publication')} between two moments of"
                f" rest, since {self.echo} answers an event without naming it"
            )
        if self.max_copies is not None:
            yield f"  no more moves once a queue has over {self.max_copies} copy of an event"
        if not self.is_closed:
            yield f"  {self.why_open}"

    def to_json(self) -> dict[str, Any]:
        return self.scope.to_json() | {
            "closed": self.is_closed,
            "why_open": self.why_open,
            "states": self.states,
            "rest_states": self.rest_states,
            "transitions": self.transitions,
            "seconds": round(self.seconds, 3),
            "reductions": [each.value for each in Reduction if each in self.reductions],
            "refuted": {each.value: why for each, why in self.refuted.items()},
            "max_publications": self.max_publications,
            "max_copies": self.max_copies,
            "moves_fired": sorted(self.fired),
        }


@dataclass(frozen=True)
class ScopesStats(Stats):
    closed_scopes: int = 0
    scopes: int = 0

    def coverage(self) -> str:
        total = "" if self.complete else f"{self.closed_scopes} of "
        return f"{total}{plural(self.scopes, 'scope')} closed, {plural(self.states, 'state')}"

    def extent(self) -> str:
        return self.coverage()

    def summary(self) -> list[str]:
        lines = [f"{self.extent()}, {plural(self.transitions, 'transition')}; {self.seconds:.2f} s"]
        if self.reductions:
            tested = ", each tested on every handler call" if self.complete else ""
            lines.append(f"reductions{tested}: {', '.join(self.reductions)}")
        if self.collision_bound:
            lines.append(f"fingerprints collide with probability < {self.collision_bound:.0e}")
        return [*lines, *self.notes]


@dataclass(frozen=True, repr=False, kw_only=True)
class ResultOfScopes(HuntResult):
    """The result of a check of scopes, or of a hunt with its ladder."""

    scopes: tuple[ScopeResult, ...]
    unfired: tuple[str, ...] = ()  # the kinds of move that no closed scope has

    def footer(self) -> list[str]:
        lines = [line for scope in self.scopes for line in scope.lines()]
        if self.unfired:
            lines.append(f"moves that never fired: {', '.join(self.unfired)}")
        return [*lines, *super().footer()]

    def outcome_json(self, paths: Mapping[str, Path] | None = None) -> dict[str, Any]:
        scopes = [scope.to_json() for scope in self.scopes]
        return super().outcome_json(paths) | {"scopes": scopes, "unfired_moves": [*self.unfired]}
