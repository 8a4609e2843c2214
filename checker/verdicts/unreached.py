"""Report what a finished search never tested, so that the user does not overrate a pass.

Examples are lines that never ran, and a *far limit*: a constant in the user's code, such as a
window size, that no state came near. Two warnings that several commands give are also here.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Literal, NamedTuple

from roamcheck.checker.support.facts import Coverage
from roamcheck.model.interface import Property
from roamcheck.nodes.analysis.origins import short_path
from roamcheck.nodes.support.records import record
from roamcheck.nodes.warning_codes import Code, CodedWarning
lazy from roamcheck.nodes.limits.reading import Limit

MAX_SHOWN = 8  # the most entries in the text report; JSON lists all


def vacuity_warning(name: str, reason: str) -> CodedWarning:
    return CodedWarning(Code.VACUOUS, f"{name} holds vacuously: {reason}", name)


def unjudged_deadline_warnings(properties: Iterable[Property], tool: str) -> Iterator[CodedWarning]:
    """Warn that `tool` ignores `converges_within` deadlines, if any of the properties has one."""
    if any(prop.deadline is not None for prop in properties):
        text = f"converges_within is not judged by {tool}; use a plain `check`"
        yield CodedWarning(Code.UNSUPPORTED_PROPERTY, text, "converges_within")


@record(frozen=True, slots=True)
class Unreached:
    """One thing that a search left untested.

    It is code that never ran, code that a bound always cut off, a fault without effect, or a limit
    in the user's code that no state came near.
    """

    kind: Literal["lines", "function", "cut-off", "fault", "limit"]
    text: str
    file: str | None = None
    line: int | None = None
    last_line: int | None = None

    @property
    def is_vacuous(self) -> bool:
        """Whether this entry makes a pass vacuous, because a bound cut off part of the protocol.

        The other kinds do not: correct code has dead lines too, and a crash or a disconnect matters
        even if it loses no message.
        """
        return self.kind == "cut-off"

    def __str__(self) -> str:
        if self.file is None:
            return self.text
        span = "" if self.last_line in (None, self.line) else f"-{self.last_line}"
        return f"{short_path(self.file)}:{self.line}{span}: {self.text}"


class PassableLimit(Unreached):
    """A limit in the user's code, such as a window size, that random runs could test.

    This search never came near it. But `hunt` can exceed it by repeating one event, if the model's
    bounds allow.
    """

    __slots__ = ()


def far_limit(limit: Limit) -> Unreached:
    """Return the entry for a limit that no state came near. It claims only what was measured."""
    if not limit.attributes:
        text = f"the constant {limit.value:,} may be an untested limit"
    elif limit.is_budget:
        text = f"no state used half of the limit {limit.value:,}"
    else:
        text = f"nothing came near the limit {limit.value:,}"
    if limit.is_beyond_bursts and limit.attributes and not limit.is_budget:
        text += "; no hunt gets that far, so narrow it in the model"
    else:
        text += "; lower it in the model to test it"
    kind = PassableLimit if limit.gets_bursts else Unreached
    return kind("limit", text, limit.file, limit.line, limit.line)


class MissedRange(NamedTuple):
    """Consecutive statements of a function that never ran."""

    file: str
    first: int
    last: int
    function: str
    is_whole: bool

    def entry(self, doubt: str = "") -> Unreached:
        part = "this line of " if self.first == self.last else "these lines of "
        text = f"{'' if self.is_whole else part}{self.function} never ran{doubt}"
        return Unreached("lines", text, self.file, self.first, self.last)


def missed_by_both(ours: Sequence[MissedRange], theirs: Sequence[MissedRange]) -> list[MissedRange]:
    """Return the ranges of lines that are in both lists.

    If two overlapping ranges name different functions, the inner function's name is kept.
    """
    return [
        max(a, b, key=lambda each: (each.first, each.is_whole))._replace(last=min(a.last, b.last))
        for a in ours
        for b in theirs
        if a.file == b.file and a.first <= b.last and b.first <= a.last
    ]


def left_unreached(
    unreached: Iterable[Unreached], missed: Sequence[MissedRange]
) -> Iterator[Unreached]:
    """Yield a search's entries, but of their lines only those that later runs have `missed` too."""
    for entry in unreached:
        first, last = entry.line or 0, entry.last_line or 0
        near = [m for m in missed if m.file == entry.file and m.first <= last and first <= m.last]
        if entry.kind != "lines" or any(m.first <= first and last <= m.last for m in near):
            yield entry
        else:
            yield from (each.entry() for each in near)


def unreached_lines(unreached: Sequence[Unreached]) -> Iterator[str]:
    """Yield a short list for the report, with the most serious entries first."""
    if not unreached:
        return
    yield Coverage("unreached", "", "unreached:")
    ranked = sorted(unreached, key=lambda entry: (not entry.is_vacuous, entry.kind != "limit"))
    for entry in ranked[:MAX_SHOWN]:
        yield Coverage("unreached", str(entry), f"  {entry}")
    if len(unreached) > MAX_SHOWN:
        rest = f"and {len(unreached) - MAX_SHOWN} more; --json lists all"
        yield Coverage("unreached", rest, f"  {rest}")
