"""What the environment of a scope may still do. A step spends it, and the normal form renews it.

Publications are normally free, since few events can be in play. But a variant may answer an event
with a message that does not name it, such as a credit. That event is finished while its *echo*
still travels, so endless publications would fill a channel. They are then counted too, apart from
the moves.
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
    """The value of the budget slot."""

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
    """Renews the allowance in a state that is not LOADED."""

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
    """Return the kind of a message that answers one with an event, and names no event itself."""
    for call, reaction in calls:
        if not events_in(call.arguments, events):
            continue
        for _, message in reaction.sends:
            # The sender of a frame keeps its event in play until the ACK has arrived.
            if not isinstance(message, Ack) and not events_in(message, events):
                return kind(message.message if isinstance(message, Frame) else message)
    return None
