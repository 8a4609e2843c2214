"""The protocol-independent data that a trace page shows."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from roamcheck.checker.traces.fates import TrackedMessage

MAX_LANES = 9  # lifelines that fit on a page
Table = list[tuple[str, list[str]]]  # each field's name, and a line per item in it


@dataclass(frozen=True, slots=True)
class Row:
    """One row of the chart: a step, or the initial state."""

    headline: str  # "b1 receives PUB e1 from p1"
    brief: str  # the headline without what the arrow already shows
    actor: str | None = None
    is_local: bool = False  # the step consumes no message
    link: tuple[str, str] | None = None  # the link that the step takes down or brings up
    changes: tuple[str, ...] = ()
    code_keys: tuple[str, ...] = ()  # the executed pseudocode lines, as keys of `TraceView.code`
    code_summary: str = ""  # their line numbers


@dataclass(frozen=True, slots=True)
class Arrow:
    """A message with its labels."""

    message: TrackedMessage
    short: str  # PUB e1
    full: str
    fields: Table
    is_highlighted: bool = False  # it carries the subject of the violation


@dataclass(frozen=True, slots=True)
class Topology:
    """The links, client locations and routes in one state."""

    links: tuple[tuple[str, str], ...]
    follows: Mapping[str, str | None] = field(default_factory=dict)  # broker → parent
    attachments: Mapping[str, str | None] = field(default_factory=dict)  # client → broker
    # broker → subscriber → next hops
    hops: Mapping[str, Mapping[str, list[str]]] = field(default_factory=dict)
    crashed: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class TraceView:
    """A trace prepared for drawing. Index 0 of rows, topologies and tables is the initial state."""

    title: str  # child-above-parent · mft-pubsub · delivered
    sentence: str  # the page's headline
    detail: str
    setting: str
    end: str
    rows: tuple[Row, ...]
    arrows: tuple[Arrow, ...]
    kinds: Mapping[str, str]  # by node: broker, subscriber, publisher or node
    order: tuple[str, ...]  # the nodes in the topology diagram
    lanes: tuple[str, ...]  # the nodes that have a lifeline
    topologies: tuple[Topology, ...]
    tables: tuple[Mapping[str, Table], ...]  # by node
    is_failure: bool = False
    loop: int | None = None  # the steps after this one repeat
    point_of_no_return: int | None = None
    missing_event: tuple[str, str] | None = None  # a subscriber, and the event that it never gets
    subject: str = ""  # the event that the violation concerns
    selected_subscriber: str | None = None  # the subscriber whose next hops are shown
    subscribers: tuple[str, ...] = ()
    code: Mapping[str, str] = field(default_factory=dict)  # "TR19 Alg. 6.13": its text
    next_rows: tuple[Row, ...] = ()  # steps that may come next

    @property
    def last(self) -> int:
        """The number of the last step."""
        return len(self.rows) - 1


def active_nodes(arrows: Sequence[Arrow], rows: Sequence[Row], named: set[str]) -> set[str]:
    """Return the nodes that send, receive or act, plus those in `named`."""
    ends = {end for arrow in arrows for end in (arrow.message.sender, arrow.message.receiver)}
    link_ends = {end for row in rows for end in row.link or ()}
    return ends | link_ends | {row.actor for row in rows if row.actor is not None} | named


def choose_lanes(names: tuple[str, ...], active: set[str], is_interactive: bool) -> tuple[str, ...]:
    """Return the nodes that get a lifeline. The explorer shows all, so that none moves later."""
    if is_interactive and len(names) <= MAX_LANES:
        return names
    return tuple(name for name in names if name in active) or names[:MAX_LANES]


def truncate(text: str, limit: int) -> str:
    """Shorten text to at most `limit` characters, ending in an ellipsis."""
    return text if len(text) <= limit else f"{text[: limit - 1]}…"


def as_items(value: Any) -> list[str]:
    """Return one line per item of a collection, or a single line for any other value."""
    if isinstance(value, frozenset):
        return sorted(map(str, value))
    if type(value) is tuple:
        return [str(item) for item in value]
    return [str(value)]
