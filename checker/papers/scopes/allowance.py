"""Limit how many moves may overlap in a scope.

Each state stores an `Allowance` of moves. It is refilled once nothing is pending or, with
`--pending`, once little is.

Publishing usually needs no limit, since an event is published again only after it has left the
network. But a user's protocol may answer an event with an *echo*: a message that does not name the
event, such as a credit. Echoes could pile up without end, so publications are then limited too.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace

from roamcheck.checker.engines.normal_form import LOADED, NOT_LOADED, Rule
from roamcheck.checker.papers.normal.calls import LocalCall, Reaction
from roamcheck.checker.papers.normal.form import Marks, events_in
from roamcheck.model.interface import Disabled
from roamcheck.spec.messages import Ack, Frame, kind

from .scopes import Scope


@dataclass(frozen=True, slots=True)
class Allowance:
    """The number of moves and publications that the environment may still make."""

    moves: int
    publications: int | None  # None: any number

    def after_move(self) -> Allowance | Disabled:
        return replace(self, moves=self.moves - 1) if self.moves else Disabled("few moves overlap")

    def after_publication(self) -> Allowance | Disabled:
        if self.publications is None:
            return self
        if self.publications == 0:
            return Disabled("few publications overlap")
        return replace(self, publications=self.publications - 1)


NOTHING = Allowance(moves=0, publications=0)


class AllowanceRules:
    """The rules that update the allowance after each step.

    The allowance is refilled unless too much is pending (the mark LOADED). With `--pending`, it
    also drops to zero while too much is pending.
    """

    def __init__(self, scope: Scope, max_publications: int | None, mark: Marks) -> None:
        self.counts_pending = scope.counts_pending
        if scope.counts_pending:
            self.full = Allowance(moves=1, publications=1)
        else:
            self.full = Allowance(scope.overlap, max_publications)
        self.is_used = mark["has moved"]
        self.is_left = mark["may move"]

    def rules(self) -> Iterable[Rule]:
        yield Rule(self.is_used, unless=LOADED, rewrite=lambda slot, left: self.full)
        if self.counts_pending:
            yield Rule(self.is_left, unless=NOT_LOADED, rewrite=lambda slot, left: NOTHING)

    def marks(self, left: Allowance) -> int:
        found = 0
        if left != self.full:
            found |= self.is_used
        if left != NOTHING:
            found |= self.is_left
        return found


def first_echo(calls: Iterable[tuple[LocalCall, Reaction]], events: Sequence[str]) -> str | None:
    """Return the kind of the first echo that the handler `calls` have sent, or None.

    An echo names no event, but is sent by a handler whose input names one.
    """
    for call, reaction in calls:
        if not events_in(call.arguments, events):
            continue
        for _, message in reaction.sends:
            # An ACK is no echo: the event stays unfinished until its sender has the ACK.
            if not isinstance(message, Ack) and not events_in(message, events):
                return kind(message.message if isinstance(message, Frame) else message)
    return None
