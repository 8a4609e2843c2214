"""Continue a run without faults or delays, to see whether its liveness properties become true.

A random run says nothing about liveness: its timers fire early, and its messages may wait. So a
fault-free phase follows, in which messages arrive in order and timers fire on time. A run with
planned delays and faults is fault-free after the last of them, and continues here if a property is
in doubt.

A property has *settled* once it has stayed true for a while. `ending.py` says how long to wait.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from math import inf
from typing import Any, NamedTuple, override

from roamcheck.model.classes.live import MAX_RECORDED_INPUTS
from roamcheck.model.compiler.durations import MICROSECONDS
from roamcheck.model.interface import Property, PropertyKind
from roamcheck.nodes.errors import ModelError, RebuildModel

from .ending import EXECUTION, LAST_QUARTER, SETTLING, seconds_to_outlast
from .replays import LiveRun
from .schedule import Schedule

MIN_STEPS = EXECUTION.least_steps  # the fewest steps in which a property can settle
# A property has settled once the phase has lasted this factor times the steps that the property
# needed to become true.
SETTLED_FACTOR = 3


class OutOfTime(Exception):
    """Ends a fault-free phase or the shrinking, because of the search's time limit."""


class FaultFreePhase:
    """Continues `run`, and watches whether the liveness `properties` settle."""

    def __init__(
        self,
        run: LiveRun,
        properties: Sequence[Property] = (),
        on_step: Callable[[int], None] = lambda _: None,
        schedule: Schedule | None = None,
    ) -> None:
        """Begin the phase at the run's last state. Pass the run's `schedule`, if it has one."""
        self.on_step = on_step  # called with the phase's length before each step
        self.run = run
        self.executor = run.observer.executor
        self.properties = properties
        # The number of steps that the run took before the phase.
        self.start = len(run.taken)
        self.schedule = schedule or Schedule(run)
        self.began = self.schedule.now
        self.is_over = False
        # Each node's longest timer duration among the timers fired in this phase.
        self.longest_fired = dict.fromkeys(self.executor.names, 0)
        # For each property, the length of the phase when the property was last false.
        self.last_false: dict[str, int] = {}
        self.awaited_since: dict[tuple[str, int], int] = {}  # when each waiting `leads_to` began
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
        """The largest number of inputs that any one node has had.

        A node is restored by repeating the inputs in its `history`, whose length is limited.
        """
        states: Any = self.run.state[: len(self.executor.names)]
        histories = (getattr(state.node, "history", None) for state in states)
        return max((history.length for history in histories if history), default=0)

    def extend(self, length: int, seconds: float = inf) -> None:
        """Take steps until the phase has `length` steps or has lasted `seconds`.

        Stop earlier if the run fails or ends, or if all properties have settled.
        """
        while self.length < length and self.seconds < seconds and not self.is_over:
            self.on_step(self.length)
            if self.properties and self.length >= MIN_STEPS and not self.unsettled():
                return
            has_moved = self.schedule.advance()
            for timer in self.schedule.timers.ended:
                if timer.due <= self.schedule.now:
                    longest = self.longest_fired[timer.node]
                    self.longest_fired[timer.node] = max(longest, timer.duration)
            # With no step left, check the properties of final states. Skip that if the run was cut
            # off because its next step raised or left the model's bounds.
            if not has_moved and not self.run.is_cut_off:
                self.run.check_rest()
            self.is_over = not has_moved or bool(self.run.failures)
            if not self.is_over:
                self.watch()

    # ---- properties ------------------------------------------------------------------------------

    def watch(self) -> None:
        """Record which properties are false now, and since when each `leads_to` has been waiting.

        A `leads_to` waits from its trigger until its response, separately for each choice of nodes.
        """
        observer = self.run.observer
        for prop in self.properties:
            if unmet(prop, self.run):
                self.last_false[prop.name] = self.length
        since = self.awaited_since
        self.awaited_since = {each: since.get(each, self.length) for each in observer.awaiting}

    def unsettled(self, recently: float = 1 / SETTLED_FACTOR) -> list[str]:
        """Return the names of the properties that have not settled. A finished run has none.

        A property is listed if it was false after the fraction `recently` of the phase: with 0.75
        and 400 steps, after step 300. A `leads_to` is listed if it has awaited a response for at
        least half of the phase.
        """
        names = {name for name, last in self.last_false.items() if last > recently * self.length}
        names |= {key[0] for key, since in self.awaited_since.items() if 2 * since <= self.length}
        return [] if self.is_over else [p.name for p in self.properties if p.name in names]


def unmet(prop: Property, run: LiveRun) -> bool:
    """Return whether a property is false, or raises, in the last state of a run that goes on."""
    if prop.kind is PropertyKind.EVENTUALLY_ALWAYS:
        return run.observer.may_fail(prop.name, run.state)
    return prop.kind is PropertyKind.TERMINATION


class PhaseLength(NamedTuple):
    """The length of a fault-free phase in which a property has not settled."""

    steps: int
    seconds: float
    awaited_seconds: float  # how long it would have to be to outlast the pending timers

    @classmethod
    def of(cls, phase: FaultFreePhase) -> PhaseLength:
        return cls(phase.length, phase.seconds, phase.awaited_seconds)

    @override
    def __str__(self) -> str:
        """Say why the property is suspected to fail, and whether a timer might still help."""
        text = (
            f"it has not settled after a fault-free phase of {self.steps:,} steps and"
            f" {self.seconds:,.1f} s without faults; no cycle was found, so it still might"
        )
        if self.seconds < self.awaited_seconds:
            text += (
                "; the phase was too short to outlast the pending timers, which takes"
                f" {self.awaited_seconds:,.1f} s"
            )
        return text


def longest_phase(phase: FaultFreePhase) -> int:
    """Return the most steps that the phase may have, so that its nodes can still be restored."""
    return min(SETTLING.steps, MAX_RECORDED_INPUTS - MIN_STEPS - phase.start)


def refuse_results(phase: FaultFreePhase, kind: type[ModelError]) -> None:
    """Evaluate the unsettled `eventually_always` properties, and let errors of type `kind` escape.

    The phase otherwise treats an exception as "not yet true", which would hide a mistake in a
    property.
    """
    for prop in phase.properties:
        if prop.kind is PropertyKind.EVENTUALLY_ALWAYS and prop.name in phase.unsettled():
            try:
                phase.executor.is_flagged(prop.name, phase.run.state)
            except kind, RebuildModel:
                raise
            except Exception:
                continue  # a property may raise in a transient state


def lengthen(phase: FaultFreePhase) -> list[str]:
    """Extend a phase until its properties settle, and return the names of those that never do.

    A phase of fewer than `SETTLING.least_steps` steps is too short to judge, and returns no names.
    """
    phase.extend(min(SETTLING.least_steps, longest_phase(phase)))
    # A property that still raises ModelError this late has a mistake in it.
    refuse_results(phase, ModelError)
    phase.extend(longest_phase(phase), SETTLING.seconds)
    # Extend the phase further: fast timers may have used up its steps before a slow timer has had
    # its effect.
    with suppress(OutOfTime):
        while phase.unsettled(LAST_QUARTER) and not phase.is_at_bound:
            # Stay below MAX_RECORDED_INPUTS, since a node is restored by replaying its inputs.
            room = MAX_RECORDED_INPUTS - MIN_STEPS - phase.most_inputs
            room = min(room, SETTLING.last_step - phase.length, MIN_STEPS)
            if room <= 0 or phase.length < MIN_STEPS:
                break
            phase.extend(phase.length + room)
    return phase.unsettled(LAST_QUARTER) if phase.length >= SETTLING.least_steps else []
