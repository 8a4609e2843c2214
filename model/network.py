"""A network of nodes: who is there, what can happen, and what is asked.

    def cafe():
        nodes = {"b1": Broker("b2", guests=("s",)), "b2": Broker("b1"), "s": Subscriber()}
        moves = [Tell("b1", "news"), Walk("s", leaves="b1", joins="b2")]
        return Network(nodes, [("b1", "b2"), ("b1", "s")], moves, always=[once], at_last=[arrives])

Nobody says when a run ends or what is fair: both follow from what is possible.  What nodes do, and
what is listed in `moves`, is owed: if it stays possible, it happens.  Losses, duplicates and `may`
are not.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, fields
from math import inf
from typing import Any, TypeAlias

from .iterables import materialize

ALL = inf  # losses, duplicates, at_most: without limit


class Move:
    """What happens from outside."""


@dataclass(frozen=True, slots=True)
class Tell(Move):
    """Somebody outside hands a node a message: it receives it from None."""

    to: str
    message: Any


@dataclass(frozen=True, slots=True)
class Walk(Move):
    """A node leaves a neighbour, or nobody, and links up with another, or with nobody."""

    who: str
    leaves: str | None
    joins: str | None


def LinkUp(who: str, other: str) -> Move:  # noqa: N802  # a word of the language
    """A node opens a link."""
    return Walk(who, leaves=None, joins=other)


def LinkDown(who: str, other: str) -> Move:  # noqa: N802
    """A link falls; `who` notices first."""
    return Walk(who, leaves=other, joins=None)


@dataclass(frozen=True, slots=True)
class Crash(Move):
    """A node hears nothing until it restarts: what arrives there is lost."""

    who: str


@dataclass(frozen=True, slots=True)
class Restart(Move):
    """A node that has crashed begins again."""

    who: str


@dataclass(frozen=True, slots=True)
class Change:
    """All that a move does, in this order: links fall, all at once; links open; nodes are told.

    A move of one's own is a function that answers with a Change, or with a text that says why it
    cannot happen now.  Its parameter is `ground`, or a node, whose neighbours it is given.
    """

    falls: Sequence[tuple[str, str]] = ()  # who notices first, and the other
    # Who opens it, the other, and whom it followed before: if that is not said, whom it leaves.
    opens: Sequence[tuple[Any, ...]] = ()
    tells: Sequence[tuple[str, Any]] = ()
    ground: Any = None  # as it is after that; None: as it was
    cuts: Sequence[tuple[str, str]] = ()  # links that fall, and nobody notices first
    forgets: Sequence[str] = ()  # nodes that lose their memory, and begin anew at once
    # Who follows another from now on over a link that was there, and whom it followed before.
    follows: Sequence[tuple[str, str, str | None]] = ()
    meets: Sequence[tuple[str, str]] = ()  # links that come up, and neither end has opened them
    parts: Sequence[tuple[str, str]] = ()  # as `falls`; but what is under way still arrives
    failed_opens: Sequence[tuple[str, str]] = ()  # the dialler, which gets `open_failed`; its peer

    def __post_init__(self) -> None:
        for name in CHANGE_LISTS:
            if (value := getattr(self, name)) != ():
                items = materialize(value, f"Change({name}=...)", depth=2)
                if isinstance(items, list | tuple):
                    items = tuple(tuple(item) if type(item) is list else item for item in items)
                object.__setattr__(self, name, items)

    @property
    def required_nodes(self) -> list[str]:
        """The nodes that are told something or dial. The change waits while one of them is down."""
        return [node for node, *_ in (*self.tells, *self.opens)]


CHANGE_LISTS = tuple(field.name for field in fields(Change) if field.name != "ground")


class Never(str):
    """Why a move cannot happen, nor ever will."""


def change_of(move: Move) -> Change:
    """What a move does, and to whom."""
    match move:
        case Tell(to, message):
            return Change(tells=[(to, message)])
        case Walk(who, leaves, joins):
            falls, opens = ([(who, v)] if v is not None else [] for v in (leaves, joins))
            return Change(falls, opens)
        case Crash(who) | Restart(who):
            return Change(forgets=[who])
    raise AssertionError(move)


@dataclass(frozen=True, slots=True)
class Net:
    """What a property sees that asks for `net`."""

    nodes: Mapping[str, Any]
    links: frozenset[tuple[str, str]]  # (a, b): a takes its link to b for up
    down: frozenset[str]  # crashed
    under_way: tuple[tuple[str, str, Any], ...]  # sender, to, message


Property: TypeAlias = Callable[..., bool | str | None]  # None only if it uses assert
Happening: TypeAlias = Callable[[Any], Change | str]
Moves: TypeAlias = Iterable[Move | Happening | Iterable[Move | Happening]]
NETWORK_LISTS = ("moves", "may", "always", "at_rest", "at_last", "sometimes", "leads_to", "settles")


@dataclass(frozen=True)
class Network:
    """Who is there, what can happen, and what is asked.

    A property's parameters name the nodes that it looks at, as a pytest test names its fixtures;
    `net` is all of them.  One that names no node and is annotated with a class stands for each node
    of that class.  One that has a value is left alone.
    """

    nodes: Mapping[str, Any] | Iterable[Mapping[str, Any]]  # several: each is a possible beginning
    links: Iterable[tuple[str, str]] | None = None  # None: everybody with everybody
    moves: Moves = ()  # each happens once, at any time; a list among them happens in its order
    may: Iterable[Move | Happening] = ()  # these may happen or not, again and again,
    at_most: float = ALL  # or so often, all together
    order: str = "fifo"  # "any": whatever is under way may arrive next
    duplicates: float = 0
    losses: float = 0
    loss_told: bool = False  # the sender learns of each loss: the message comes back
    at_once: Iterable[tuple[str, str]] = ()  # links: what is sent there is handled in the same step
    early: float = 0  # how often a wait for a neighbour ends although something is under way
    world: str = "real"  # each end of a link notices its fall by itself; "ideal": both at once
    ground: Any = None  # who may link up with whom, say: only moves read and change it
    settles: Iterable[Happening] = ()  # what the ground does by itself, while it can
    within: Property | None = None  # where it is false, nothing more is looked at
    always: Iterable[Property] = ()
    at_rest: Iterable[Property] = ()  # wherever the nodes have nothing to do; moves may be left
    at_last: Iterable[Property] = ()  # from some point on, for good
    rests: bool = False  # is every run to end, once moves are over?
    sometimes: Iterable[Property] = ()  # can this come about?
    leads_to: Iterable[tuple[Property, Property]] = ()

    def __post_init__(self) -> None:
        for name in ("nodes", "links", "at_once", *NETWORK_LISTS):
            object.__setattr__(self, name, materialize(getattr(self, name), name, depth=2))
