"""The *calm phase* of a run: no more faults or deviations, only the natural schedule.

A random run says nothing about liveness: its timers fire early, and its messages may wait. So it
goes on calmly, as a real system does once its faults are over. A planned execution is calm from its
last deviation on, and goes on here if a property is in doubt. A property has *settled* once it has
stayed true for a while. `ending.py` says for how long to wait for that.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from math import inf
from typing import Any, NamedTuple

from roamcheck.model.classes.live import MAX_RECORDED_INPUTS
from roamcheck.model.compiler.durations import MICROSECONDS
from roamcheck.model.interface import Property, PropertyKind
from roamcheck.nodes.errors import ModelError, RebuildModel
from roamcheck.nodes.support.overriding import override

from .ending import EXECUTION, LAST_QUARTER, SETTLING, seconds_to_outlast
from .replays import LiveRun
from .schedule import Schedule

MIN_STEPS = EXECUTION.least_steps  # before a property counts as settled
# A property counts as settled once it has been true for twice as long as it took to become so.
SETTLED_FACTOR = 3


class OutOfTime(Exception):
    """Ends a calm phase or the shrinking, because of the search's time limit."""


class CalmPhase:
    """Continues `run`, and watches whether the liveness `properties` settle."""

    def __init__(
        self,
        run: LiveRun,
        properties: Sequence[Property] = (),
        on_step: Callable[[int], None] = lambda _: None,
        schedule: Schedule | None = None,
    ) -> None:
        """Begin at the run's last state, and evaluate it. A `schedule` may have led there."""
        self.on_step = on_step  # gets the length so far
        self.run = run
        self.executor = run.observer.executor
        self.properties = properties
        # The steps of the run before the phase.
        self.start = len(run.taken)
        self.schedule = schedule or Schedule(run)
        self.began = self.schedule.now
        self.is_over = False
        self.longest_fired = dict.fromkeys(self.executor.names, 0)  # a duration, by node
        self.last_false: dict[str, int] = {}  # by property, the length of the phase then
        self.awaited_since: dict[tuple[str, int], int] = {}  # by instance of a `leads_to`
        self.watch()

    @property
    def length(self) -> int:
        """The steps that the phase has added to the run."""
        return len(self.run.taken) - self.start

    @property
    def seconds(self) -> float:
        return (self.schedule.now + self.schedule.lag - self.began) / MICROSECONDS

    @property
    def awaited_seconds(self) -> float:
        """How long the phase must be to outlast the pending timers."""
        awaited = (seconds_to_outlast(t, self.longest_fired[t.node]) for t in self.schedule.timers)
        return max(awaited, default=0.0)

    @property
    def is_at_bound(self) -> bool:
        return SETTLING.is_reached(self.length, self.seconds, self.seconds < self.awaited_seconds)

    @property
    def most_inputs(self) -> int:
        """The most inputs that one node has had. A node with too many cannot be rebuilt.

        A node returns to a state by repeating the inputs in its `history`, whose length is limited.
        """
        states: Any = self.run.state[: len(self.executor.names)]
        histories = (getattr(state.node, "history", None) for state in states)
        return max((history.length for history in histories if history), default=0)

    def extend(self, length: int, seconds: float = inf) -> None:
        """Go on until the phase is this long, the run fails or ends, or all has settled."""
        while self.length < length and self.seconds < seconds and not self.is_over:
            self.on_step(self.length)
            if self.properties and self.length >= MIN_STEPS and not self.unsettled():
                return
            has_moved = self.schedule.advance()
            for timer in self.schedule.timers.ended:
                if timer.due <= self.schedule.now:
                    longest = self.longest_fired[timer.node]
                    self.longest_fired[timer.node] = max(longest, timer.duration)
            # With no step left, the properties of final states apply. But a run that is cut off has
            # not come to rest: its next step raised, or left the model's bounds.
            if not has_moved and not self.run.is_cut_off:
                self.run.check_rest()
            self.is_over = not has_moved or bool(self.run.failures)
            if not self.is_over:
                self.watch()

    # ---- properties ------------------------------------------------------------------------------

    def watch(self) -> None:
        """Note which properties are false in the present state, and since when a response is due.

        The observer's `awaiting` has each `leads_to`, for each choice of nodes, whose trigger has
        held with no response since.
        """
        observer = self.run.observer
        for prop in self.properties:
            if unmet(prop, self.run):
                self.last_false[prop.name] = self.length
        since = self.awaited_since
        self.awaited_since = {each: since.get(each, self.length) for each in observer.awaiting}

    def unsettled(self, recently: float = 1 / SETTLED_FACTOR) -> list[str]:
        """Return the properties that were false after this share of the phase, or wait long.

        With 0.75 and 400 steps, those are the ones that were false after step 300, and each
        `leads_to` that has awaited a response since step 200. A run that is over has none, since
        its last state has been judged.
        """
        names = {name for name, last in self.last_false.items() if last > recently * self.length}
        names |= {key[0] for key, since in self.awaited_since.items() if 2 * since <= self.length}
        return [] if self.is_over else [p.name for p in self.properties if p.name in names]


def unmet(prop: Property, run: LiveRun) -> bool:
    """Return whether a property is false, or raises, in the last state of a run that goes on."""
    if prop.kind is PropertyKind.EVENTUALLY_ALWAYS:
        return run.observer.may_fail(prop.name, run.state)
    return prop.kind is PropertyKind.TERMINATION


class Calm(NamedTuple):
    """The extent of a calm phase in which a property has not settled."""

    steps: int
    seconds: float
    awaited_seconds: float  # how long it would have to be to outlast the pending timers

    @classmethod
    def of(cls, phase: CalmPhase) -> Calm:
        return cls(phase.length, phase.seconds, phase.awaited_seconds)

    @override
    def __str__(self) -> str:
        """Word the suspicion for the verdict, and admit it if a timer might still have helped."""
        text = (
            f"it has not settled after a calm phase of {self.steps:,} steps and"
            f" {self.seconds:,.1f} s without faults; no cycle was found, so it still might"
        )
        if self.seconds < self.awaited_seconds:
            text += (
                "; the phase was too short to outlast the pending timers, which takes"
                f" {self.awaited_seconds:,.1f} s"
            )
        return text


def longest_calm(phase: CalmPhase) -> int:
    """Return the length up to which a node can still be built again from its inputs."""
    return min(SETTLING.steps, MAX_RECORDED_INPUTS - MIN_STEPS - phase.start)


def refuse_results(phase: CalmPhase, kind: type[ModelError]) -> None:
    """Raise a property's error of this kind, which would otherwise pass for being unsettled.

    A phase takes any exception for "not yet true". `is_flagged` evaluates the property again in the
    last state, and lets the exception through.
    """
    for prop in phase.properties:
        if prop.kind is PropertyKind.EVENTUALLY_ALWAYS and prop.name in phase.unsettled():
            try:
                phase.executor.is_flagged(prop.name, phase.run.state)
            except (kind, RebuildModel):
                raise
            except Exception:
                continue  # it may raise in a state that does not last


def lengthen(phase: CalmPhase) -> list[str]:
    """Extend a phase until its properties settle, and return those that never do.

    A phase that stays below the bound's least steps is too short to suspect anything.
    """
    phase.extend(min(SETTLING.least_steps, longest_calm(phase)))
    # After so many steps, an invalid result is a mistake in the property.
    refuse_results(phase, ModelError)
    phase.extend(longest_calm(phase), SETTLING.seconds)
    # Frequent timers may have filled the phase before a slow one has had its effect.
    with suppress(OutOfTime):
        while phase.unsettled(LAST_QUARTER) and not phase.is_at_bound:
            # A node records only so many inputs, without which it cannot be restored.
            room = MAX_RECORDED_INPUTS - MIN_STEPS - phase.most_inputs
            room = min(room, SETTLING.last_step - phase.length, MIN_STEPS)
            if room <= 0 or phase.length < MIN_STEPS:
                break
            phase.extend(phase.length + room)
    return phase.unsettled(LAST_QUARTER) if phase.length >= SETTLING.least_steps else []
