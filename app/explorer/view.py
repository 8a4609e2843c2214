"""All that a page shows of a run, whatever protocol it is of.

`papers.py` makes a picture of a trace of the papers' protocols, `own.py` one of a network of one's
own; `chart.py` and `page.py` draw it, and know neither.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from roamcheck.checker.traces.fates import Message

FEW = 9  # lines that have room
Table = list[tuple[str, list[str]]]  # what it is, and a line for each thing in it


@dataclass(frozen=True, slots=True)
class Row:
    """A step, or the start."""

    say: str  # b1 takes PUB e1 from p1
    brief: str  # the same beside the chart, where an arrow says the rest
    who: str | None = None  # whose step it is
    moved: bool = False  # it takes no message
    falls: tuple[str, str] | None = None  # the ends of a link that falls by itself
    told: tuple[str, ...] = ()  # what has changed, in words
    ran: tuple[str, ...] = ()  # the printed lines that ran, by their keys in `Picture.code`
    lines: str = ""  # the same in short


@dataclass(frozen=True, slots=True)
class Arrow:
    """A message, and how it is written."""

    message: Message
    short: str  # PUB e1
    full: str
    fields: Table
    about: bool = False  # it carries what the breach is about


@dataclass(frozen=True, slots=True)
class Net:
    """Who is linked with whom after a step."""

    links: tuple[tuple[str, str], ...]
    follows: Mapping[str, str | None] = field(default_factory=dict)  # brokers: next hop to the top
    at: Mapping[str, str | None] = field(default_factory=dict)  # where a client is
    # broker → subscriber → next hops
    hops: Mapping[str, Mapping[str, list[str]]] = field(default_factory=dict)
    down: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class Picture:
    """A run; rows, nets and tables count from the start, which is 0."""

    title: str  # child-above-parent · mft-pubsub · delivered
    sentence: str  # what is wrong
    detail: str
    setting: str
    end: str
    rows: tuple[Row, ...]
    arrows: tuple[Arrow, ...]
    kinds: Mapping[str, str]  # by node: broker, subscriber, publisher or node
    order: tuple[str, ...]  # of those that the network shows
    lanes: tuple[str, ...]  # of those that have a line in the chart
    nets: tuple[Net, ...]
    tables: tuple[Mapping[str, Table], ...]  # of each node
    wrong: bool = False  # something is
    loop: int | None = None  # the steps after this one repeat
    decides: int | None = None
    lacking: tuple[str, str] | None = None  # who is left without what
    subject: str = ""  # the event that the breach is about
    whose: str | None = None  # the subscriber whose next hops are shown
    subscribers: tuple[str, ...] = ()
    code: Mapping[str, str] = field(default_factory=dict)  # "TR19 Alg. 6.13": its text
    ahead: tuple[Row, ...] = ()  # steps that may come next

    @property
    def last(self) -> int:
        """How many steps the run has."""
        return len(self.rows) - 1


def taking_part(arrows: Sequence[Arrow], rows: Sequence[Row], named: set[str]) -> set[str]:
    """Those who send, take or do something, and whom the breach names."""
    ends = {end for arrow in arrows for end in (arrow.message.sender, arrow.message.receiver)}
    falls = {end for row in rows for end in row.falls or ()}
    return ends | falls | {row.who for row in rows if row.who is not None} | named


def lanes(names: tuple[str, ...], busy: set[str], goes_on: bool) -> tuple[str, ...]:
    """Who has a line of their own: all where the run goes on, so that lines stay where they are."""
    if goes_on and len(names) <= FEW:
        return names
    return tuple(name for name in names if name in busy) or names[:FEW]


def cut(text: str, most: int) -> str:
    """At most so many characters."""
    return text if len(text) <= most else f"{text[: most - 1]}…"


def as_items(value: Any) -> list[str]:
    """A value's parts, each a line."""
    if isinstance(value, frozenset):
        return sorted(map(str, value))
    if type(value) is tuple:
        return [str(item) for item in value]
    return [str(value)]
