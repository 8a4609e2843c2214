"""A scenario as data: who is there, what moves, what the explorer is free to do, and under which
assumptions.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Final

from roamcheck.model import formats
from roamcheck.spec.errors import (
    UsageError,
)
from roamcheck.spec.filters import Attributes, Filter, printable
from roamcheck.spec.messages import KINDS, Earlier, Frame

JSON = None | bool | int | float | str | list["JSON"] | dict[str, "JSON"]

FORMAT: Final = formats.SCENARIO
# a frame is lost with what is in it
MESSAGE_KINDS: Final = tuple(
    dict.fromkeys(name for of, name in KINDS.items() if of not in (Frame, Earlier))
)
# each with its arguments; "client": subscriber or publisher
MOVES: Final[Mapping[str, tuple[str, ...]]] = {
    "publish": ("event",),
    "subscribe": ("subscriber", "filter"),
    "unsubscribe": ("subscriber", "filter"),
    "detach": ("client",),
    "attach": ("client", "to"),
    "link-down": ("link",),
    "link-up": ("link",),
    "migrate": ("broker", "to"),
    "merge": ("broker", "to"),
    "crash": ("broker", "state"),
}
ASSUMPTIONS: Final[Mapping[str, tuple[str, ...]]] = {  # docs/semantics.md, section 4
    "in-flight": ("returned", "lost", "doubtful"),
    "bounce": ("atomic", "later"),
    "client-links": ("queued", "instant"),
    "radio": ("reliable", "detected", "silent"),
    "notice": ("together", "apart"),
}
# A value of `notice` for migrated traces: `apart` between brokers, `together` on client links.
BROKERS_APART: Final = "brokers-apart"
WORLDS: Final[Mapping[str, Mapping[str, str]]] = {  # named sets of assumptions, the default first
    "real": {"notice": "apart", "bounce": "later"},
    "ideal": {"notice": "together", "bounce": "atomic"},
}


class ScenarioError(UsageError):
    """A scenario that is refused; str() is one line, `FILE:LINE: PROBLEM; HINT`."""

    def __init__(self, where: str, line: int | None, problem: str, hint: str) -> None:
        super().__init__(where, line, problem, hint)
        self.where, self.line, self.problem, self.hint = where, line, problem, hint

    def __str__(self) -> str:
        place = printable(self.where) + ("" if self.line is None else f":{self.line}")
        return f"{place}: {self.problem}; {self.hint}" if self.hint else f"{place}: {self.problem}"


@dataclass(frozen=True, slots=True)
class Expected:
    """What is expected of one property."""

    property: str
    violated: bool
    within: int | None = None  # steps of the counterexample, at most


@dataclass(frozen=True, slots=True)
class Expectation:
    """What is expected under a protocol and readings; of a property
    that is not named, that it holds.
    """

    protocol: str | None = None  # None: the file's
    readings: str | None = None  # a named set; None: the file's own
    properties: tuple[Expected, ...] = ()  # sorted by name


@dataclass(frozen=True, slots=True)
class Move:
    """One environment step that is to happen, once, when its guard holds
    and the moves in `after` have happened.
    """

    id: str
    do: str  # a key of MOVES
    after: tuple[str, ...] = ()
    when: str = "any"  # or "quiescent"
    event: str | None = None
    subscriber: str | None = None
    publisher: str | None = None
    filter: str | None = None
    to: str | None = None
    link: tuple[str, str] | None = None
    broker: str | None = None
    state: str | None = None  # of a crash: "durable" or "volatile"
    replay: bool | None = None  # of a subscriber that comes back: it wants what it has missed


@dataclass(frozen=True, slots=True)
class Subscriber:
    """s, attached to `at` (None: nowhere) and wanting `filters` at the start."""

    name: str
    at: str | None
    filters: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Publisher:
    """p, attached to `at` (None: nowhere) at the start."""

    name: str
    at: str | None


@dataclass(frozen=True, slots=True)
class Event:
    """e, published at most once, by one publisher."""

    name: str
    publisher: str
    attributes: Attributes


@dataclass(frozen=True, slots=True)
class Free:
    """How many steps the explorer may choose itself, of each sort; in a file with dashes."""

    publish: int = 0
    client_moves: int = 0
    broker_moves: int = 0
    link_failures: int = 0
    link_changes: int = 0  # of who hears whom, where the overlay is one by messages
    merges: int = 0
    crashes: int = 0
    volatile_crashes: int = 0
    losses: int = 0
    # of what is not acknowledged yet, where links are acknowledged: timers that run out too early
    repeats: int = 0


@dataclass(frozen=True, slots=True)
class Assumptions:
    """What is assumed of links; the values are those of ASSUMPTIONS.

    None: nothing is said, and the world or the protocol decides.
    """

    in_flight: str | None = None
    bounce: str | None = None
    client_links: str = "queued"
    radio: str = "reliable"
    lossy: tuple[str, ...] = ()  # of MESSAGE_KINDS, in that order; () = every kind
    notice: str | None = None
    world: str | None = None

    def settled(self) -> Assumptions:
        """With what the world says where nothing else is said."""
        world = self.world or next(iter(WORLDS))
        said = WORLDS[world]
        return replace(
            self,
            world=world,
            notice=self.notice or said["notice"],
            bounce=self.bounce or said["bounce"],
        )

    def world_text(self) -> str:
        """The world, and what differs from it: "real, but bounce = atomic"."""
        said = self.settled()
        others = [
            f"{name} = {getattr(said, name)}"
            for name, value in WORLDS[str(said.world)].items()
            if getattr(said, name) != value
        ]
        return f"{said.world}, but {', '.join(others)}" if others else str(said.world)


@dataclass(frozen=True, slots=True)
class Heartbeats:
    """The overlay keeps itself, by messages."""

    radio: tuple[tuple[str, str], ...]  # who hears whom; the links of the scenario are among them
    misses: int = 1  # rounds without a heartbeat, before a broker stands as leader
    lost: int = 0  # heartbeats that may be lost
    late: int = 0  # and that may come at any later time
    # how many are looked at; 0: all; None: all, unless there may be no end of states
    periods: int | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Scenario:
    """One scenario.

    Brokers, leaders, links and moves are in the order of the file, what a file declares by name is
    sorted by name.
    """

    name: str
    title: str = ""
    source: str = ""
    protocol: str = "mft-pubsub"
    brokers: tuple[str, ...]
    leaders: tuple[str, ...]
    links: tuple[tuple[str, str], ...] = ()
    overlay: Heartbeats | None = None  # None: migrations and merges are moves
    filters: tuple[tuple[str, Filter], ...] = ()
    subscribers: tuple[Subscriber, ...] = ()
    publishers: tuple[Publisher, ...] = ()
    events: tuple[Event, ...] = ()
    settled: bool = True  # all SUBs flooded at the start; or subscribing is part of the run
    moves: tuple[Move, ...] = ()
    free: Free = Free()
    assume: Assumptions = Assumptions()
    readings: tuple[tuple[str, str], ...] = ()
    expect: tuple[Expectation, ...] = ()  # for those who test; no verdict depends on it
