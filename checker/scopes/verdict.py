"""The results of checking a scope, for any kind of protocol."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Protocol

from roamcheck.checker.families.result import SeedResult
from roamcheck.checker.support.facts import coverage_line, detail
from roamcheck.checker.support.options import require_integer
from roamcheck.checker.support.text import plural
from roamcheck.checker.verdicts.stats import Stats
from roamcheck.checker.verdicts.verdict import HoldsWithin, Unknown, Verdict, checked_extent
from roamcheck.nodes.errors import UsageError

STORED_NAME = "closure"  # What JSON, digests and saved findings call this kind of check.
DEFAULT_CONCURRENT_MOVES = 2
MAX_OVERLAP = 16


def require_overlap(name: str, overlap: int | None) -> None:
    require_integer(name, overlap, 1)
    if overlap is not None and overlap > MAX_OVERLAP:
        raise UsageError(f"{name} must be at most {MAX_OVERLAP}, got {overlap}")


class AnyScope(Protocol):
    def bound(self) -> str: ...

    def label(self) -> str: ...

    def to_json(self) -> dict[str, Any]: ...


@dataclass
class SearchedScope[S: AnyScope](ABC):
    scope: S
    why_open: str | None = "the search was interrupted"  # None: the scope is closed
    states: int = 0
    transitions: int = 0
    depth: int = 0
    seconds: float = 0.0

    @property
    def is_closed(self) -> bool:
        return self.why_open is None

    @abstractmethod
    def counts(self) -> str: ...

    @abstractmethod
    def remarks(self) -> Iterator[str]: ...

    def lines(self) -> Iterator[str]:
        state = "fully explored" if self.is_closed else "not fully explored"
        yield coverage_line("scopes", f"{state}: {self.scope}")
        yield detail("searched", f"{self.scope.label()}: {self.counts()}; {self.seconds:.1f} s")
        yield from (coverage_line("scopes", f"  {text}") for text in self.remarks())
        if not self.is_closed:
            yield coverage_line("scopes", f"  {self.why_open}")

    def to_json(self) -> dict[str, Any]:
        return self.scope.to_json() | {
            "closed": self.is_closed,
            "why_open": self.why_open,
            "states": self.states,
            "transitions": self.transitions,
            "seconds": round(self.seconds, 3),
        }


@dataclass(frozen=True)
class ScopesStats(Stats):
    closed_scopes: int = 0
    scopes: int = 0
    has_tested_reductions: bool = False

    def coverage(self) -> str:
        total = "" if self.complete else f"{self.closed_scopes} of "
        return (
            f"{total}{plural(self.scopes, 'scope')} fully explored, {plural(self.states, 'state')}"
        )

    def extent(self) -> str:
        return self.coverage()

    def summary(self) -> list[str]:
        counts = f"{self.extent()}, {plural(self.transitions, 'transition')}; {self.seconds:.2f} s"
        lines = [detail("searched", counts)]
        if self.reductions:
            tested = ", each tested on every handler call" if self.has_tested_reductions else ""
            line = f"reductions that merge equivalent states{tested}: {', '.join(self.reductions)}"
            lines.append(coverage_line("reduced", line))
        if self.real_runs is not None:
            lines.append(self.real_runs.fact())
        advice = self.diagnosis.facts() if self.diagnosis else ()
        return [*lines, *self.collision_facts(), *self.notes, *advice]


def stats_of(
    asked: Sequence[AnyScope],
    searched: Sequence[SearchedScope[Any]],
    is_interrupted: bool,
    seconds: float,
) -> ScopesStats:
    closed = sum(scope.is_closed for scope in searched)
    return ScopesStats(
        states=sum(scope.states for scope in searched),
        transitions=sum(scope.transitions for scope in searched),
        depth=max((scope.depth for scope in searched), default=0),
        complete=closed == len(asked),
        interrupted=is_interrupted,
        seconds=seconds,
        bounds=" and ".join(dict.fromkeys(scope.bound() for scope in asked)),
        closed_scopes=closed,
        scopes=len(asked),
    )


def open_verdict(stats: ScopesStats, is_judged: bool) -> Verdict:
    """Return the verdict on a property without a failure, if some scope is not closed."""
    if is_judged:
        return HoldsWithin(checked_extent(stats.states, stats.checked_depth))
    return Unknown("not every scope is fully explored")


@dataclass(frozen=True, repr=False, kw_only=True)
class ListsScopes(SeedResult[Any]):
    """A result that lists scopes: from `check`, or from a `hunt` that also searched scopes."""

    scopes: tuple[SearchedScope[Any], ...]
    unfired: tuple[str, ...] = ()  # moves that never fired in a closed scope of a bundled protocol

    def footer(self) -> list[str]:
        lines = [line for scope in self.scopes for line in scope.lines()]
        if self.unfired:
            lines.append(
                coverage_line("untested", f"moves that never fired: {', '.join(self.unfired)}")
            )
        return [*lines, *super().footer()]

    def outcome_json(self, paths: Mapping[str, Path] | None = None) -> dict[str, Any]:
        scopes = [scope.to_json() for scope in self.scopes]
        return super().outcome_json(paths) | {"scopes": scopes, "unfired_moves": [*self.unfired]}
