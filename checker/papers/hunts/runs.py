"""The record of one run of a hunt: where it starts, its steps, and how it fails."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from roamcheck.checker.hunts.interface import Failure, HuntRun
from roamcheck.checker.hunts.long_bursts import is_long
from roamcheck.checker.hunts.totals import Peaks
from roamcheck.checker.verdicts.unreached import MissedRange
from roamcheck.model.papers.scenario.data import MOVES
from roamcheck.nodes.limits.reading import Limit
from roamcheck.nodes.warning_codes import CodedWarning

# (action, subject, object), where the action is that of the model's step:
#
#   deliver, lose, return, acknowledge, doubt, timeout, repeat   the message's sender, its receiver
#   notice                    the node that notices a failed link, its peer
#   publish                   the client, the event
#   subscribe, unsubscribe    the subscriber, the filter
#   attach, migrate, merge    the node that moves, the broker that it joins
#   link-down                 the two brokers
#   crash                     the broker, "durable" or "volatile"
#   detach, turn              the node, ""
RunStep = tuple[str, str, str]


def is_move(step: RunStep) -> bool:
    """Return whether a scenario lists the step. Losses and repeats come from its budgets."""
    return step[0] in MOVES


class Placement(NamedTuple):
    """How a subscriber starts. Without a broker, it can join late."""

    broker: str | None
    filters: tuple[str, ...]  # sorted


@dataclass(frozen=True, slots=True)
class Setup:
    """A network at rest, in which every subscription has reached all brokers of its tree."""

    parents: Mapping[str, str | None]  # by broker; None for a leader
    subscribers: Mapping[str, Placement]
    publishers: Mapping[str, str | None]  # the broker of each
    # The properties that go unchecked in its runs, and so in shrinking; see `regressions.py`.
    waived: frozenset[str] = field(default=frozenset(), repr=False)


class JudgedPart(NamedTuple):
    """The start of a run that every property has judged. That is all of a run that passes.

    Otherwise it ends at the last rest with no client away and nothing queued. Any rest would not
    do: that a queue has dropped an event shows only when its subscriber is back.
    """

    length: int = 0
    peaks: Peaks = Peaks(0, 0, 0, 0, 0)


class LongBurst(NamedTuple):
    """What is needed to draw a run's long burst again, with another length."""

    seed: int
    length: int  # in moves; a client's or a link's return does not count
    has_sequel: bool  # whether the mended network was used again
    growing: tuple[str, ...] = ()  # the variant's fields that still grew at its end


@dataclass(frozen=True)
class BrokerRun(HuntRun):
    """An execution. If a handler has raised an exception, its step is the last."""

    setup: Setup
    steps: Sequence[RunStep]
    at_rest: tuple[int, ...] = ()  # of a shrunk run: the positions of the moves that wait for rest
    has_rested: bool = True  # after some of the protocol's steps, or at its end
    is_cut_off: bool = False  # while still busy, and without a failure
    has_owed: bool = True  # whether an attached subscriber was owed an event at some rest
    peaks: Peaks | None = None
    judged: JudgedPart = field(default_factory=JudgedPart)
    inherited: tuple[Failure, ...] = ()  # what `--regressions` has set aside, if nothing else fails
    long_burst: LongBurst | None = None
    # These also depend on the earlier runs of the process; see `reach.py`.
    missed_lines: Sequence[MissedRange] = field(default=(), compare=False)
    far_limits: Sequence[Limit] = field(default=(), compare=False)
    unused: Sequence[CodedWarning] = field(default=(), compare=False)

    @property
    def length(self) -> int:
        return len(self.steps)

    @property
    def has_long_burst(self) -> bool:
        """Whether it repeats a move too often for the usual shrinker, or for a search."""
        return self.long_burst is not None and is_long(self.long_burst.length)

    @property
    def moves(self) -> list[RunStep]:
        return [step for step in self.steps if is_move(step)]
