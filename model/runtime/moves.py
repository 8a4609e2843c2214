"""What happens to a running network from outside: its moves, and which of them can come now.

Whoever runs nodes plays them.  He knows the ground, what may still happen, and whom each node takes
for linked with it; of the nodes themselves nothing.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, fields
from functools import partial
from typing import Any

from roamcheck.model.compiler.budget import Takes
from roamcheck.model.compiler.layout import GROUND, LEFT, Name, Places, Way
from roamcheck.model.compiler.steps import NetworkCompiler
from roamcheck.model.interface import Disabled, StepKind
from roamcheck.model.network import Change, Crash, Move, Restart, Walk, change_of
from roamcheck.model.pubsub.build import by_itself
from roamcheck.model.pubsub.moves import moves
from roamcheck.model.pubsub.world import World

from .log import actor_of

AT_MOST = 10  # times that something happens which need not


@dataclass(frozen=True, slots=True)
class Possible:
    """Something that may happen."""

    action: str
    who: str  # the node that does it, or ""
    words: str  # as the checker calls it
    asks: Name  # the ground, or the node from whose links it follows
    happens: Callable[[Any], Any]  # a Change, Crash or Restart, or why not
    kind: StepKind
    claim: Callable[[Any], Any] | None = None
    waits: Sequence[Way] | None = None  # falls that were noticed before; None: those it changes
    quiet: bool = False  # it waits for silence


def possible(of: Places) -> list[Possible]:
    """All that may happen."""
    if isinstance(of, World):
        return [*of_scenario(of)]
    assert isinstance(of, NetworkCompiler)
    listed = [(how, StepKind.PROTOCOL, None) for how in of.net.settles]
    listed += [(m, StepKind.ENVIRONMENT, Takes(n, of.before[n])) for n, m in enumerate(of.moves)]  # type: ignore[misc]
    listed += [(move, StepKind.MAY, of.spends("at_most")) for move in of.may]  # type: ignore[misc]
    return [of_network(of, *one) for one in listed]


def of_scenario(w: World) -> Iterator[Possible]:
    """The scenario's moves, and what its overlay does by itself."""
    steps = [(one.happening, one.kind, one.claim, one.quiet) for one in by_itself(w)]
    steps += [(one, StepKind.ENVIRONMENT, claim, quiet) for one, claim, quiet in moves(w)]
    for one, kind, claim, quiet in steps:
        if one.ever is not None:
            who = actor_of(one.action, one.arguments)
            words = f"{one.action}({', '.join(value for _, value in one.arguments)})"
            yield Possible(
                one.action, who, words, one.asks, one.happens, kind, claim, one.waits, quiet
            )


def of_network(of: NetworkCompiler, move: Any, kind: StepKind, claim: Any) -> Possible:
    """A move of a network of one's own."""
    if not isinstance(move, Move):
        name = str(getattr(move, "__name__", "happens"))
        return Possible(
            name, "", name, of.asked_by(move), partial(of.evaluate_move, move), kind, claim
        )
    who = str(getattr(move, "who", getattr(move, "to", "")))

    def happens(links: frozenset[str] | None) -> Any:
        """`links`: None of a node that is down."""
        if isinstance(move, Restart) == (links is not None):
            return f"{who} is {'up' if links is not None else 'down'}"
        if isinstance(move, Crash | Restart):
            return move
        assert links is not None
        if isinstance(move, Walk) and (move.leaves not in (None, *links) or move.joins in links):
            return f"{who} has other links"
        return change_of(move)

    given = ", ".join(str(getattr(move, of.name)) for of in fields(move))  # type: ignore[arg-type]
    action = type(move).__name__.lower()
    return Possible(action, who, f"{action}({given})", who, happens, kind, claim)


class Outside:
    """A run as it looks from outside."""

    def __init__(self, of: Places, at: Mapping[Name, Any], nodes: Iterable[str]) -> None:
        self.of, self.ground, self.begins = of, at.get(GROUND), at.get(LEFT)
        self.links = {me: {*at[me].links} - {me} for me in nodes}  # whom each is linked with
        self.down, self.fallen = set[str](), set[Way]()  # ends of links that have yet to notice
        self.taken: list[Possible] = []  # what has happened
        self.left = self.begins

    def what(self, one: Possible) -> Any:
        """What it does if it happens now; None if it cannot."""
        need_not = (StepKind.MAY, StepKind.LOSS)
        if one.kind in need_not and sum(o.kind in need_not for o in self.taken) >= AT_MOST:
            return None
        if one.claim is not None and isinstance(one.claim(self.left), Disabled):
            return None
        asked = self.ground
        if one.asks != GROUND:
            asked = None if one.who in self.down else frozenset(self.links[str(one.asks)])
        what = one.happens(asked)
        if isinstance(what, str):
            return None
        if isinstance(what, Change) and what != Change(ground=what.ground):
            if not self.down.isdisjoint(what.required_nodes):
                return None
            pairs = [pair[:2] for pair in (*what.falls, *what.opens)]
            waits = one.waits
            if waits is None:
                waits = [end for u, v in pairs for end in ((u, v), (v, u))]
            return what if self.fallen.isdisjoint(waits) else None
        return what

    def take(self, one: Possible) -> None:
        """It happens."""
        self.taken.append(one)
        self.left = self.left if one.claim is None else one.claim(self.left)

    def take_back(self, one: Possible) -> None:
        """It did not, since a node would not have it."""
        taken, self.taken, self.left = self.taken, [], self.begins
        del taken[max(index for index, other in enumerate(taken) if other is one)]
        for other in taken:
            self.take(other)

    def changes(self, what: Change) -> tuple[list[Way], list[Way]]:
        """The links that fall, and the ends that notice it later."""
        falls = [(u, v) for u, v in what.falls if v in self.links[u]]
        _, later = self.of.ends(falls, what.cuts)
        self.fallen |= {*later}
        for me, other in [*falls, *what.parts, *((v, u) for u, v in what.parts)]:
            self.links[me].discard(other)
        for u, v, *_ in (*what.opens, *what.meets):
            self.links[u].add(v)
            self.links[v].add(u)
        return [*falls, *what.cuts], later

    def noticed(self, who: str, other: str) -> None:
        """An end of a link knows that it has fallen."""
        self.fallen.discard((who, other))
        self.links[who].discard(other)


def part_of(what: Change, falls: Sequence[Way], me: str) -> Change:
    """What a node has to do with a change."""
    return Change(
        tuple(pair for pair in what.falls if pair[0] == me and pair in falls),
        tuple(one for one in what.opens if me in one[:2]),
        tuple(one for one in what.tells if one[0] == me),
        forgets=tuple(who for who in what.forgets if who == me),
        follows=tuple(one for one in what.follows if one[0] == me),
        meets=tuple(pair for pair in what.meets if me in pair),
        parts=tuple(pair for pair in what.parts if me in pair),
        failed_opens=tuple(pair for pair in what.failed_opens if pair[0] == me),
    )
