"""Discrete-event scheduling: every event has a deadline, and the earliest enabled one happens.

A message on a FIFO channel gets its deadline when it is sent, a timer when `timers()` first lists
it, and any other event when it becomes enabled. A handler's alternatives are steps of one event.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Hashable, Mapping, Sequence
from contextlib import suppress
from random import Random
from typing import Any, NamedTuple, TypeVar

from roamcheck.model.compiler.layout import NodeLayout
from roamcheck.model.interface import (
    Disabled,
    Model,
    Slot,
    State,
    Step,
    StepKind,
    evaluate_step,
    step_input,
)
from roamcheck.model.runtime.live import node_classes
from roamcheck.model.runtime.node import timer_durations
from roamcheck.spec.errors import HandlerError
from roamcheck.spec.node import method_of
from roamcheck.spec.outcomes import HandlerCall
from roamcheck.spec.snapshot import Snapshot

from .timing import Timing, sample

T = TypeVar("T")
TIMEOUTS = ("timeout", "timeout too early")
MAX_SIMULTANEOUS_STEPS = 10_000  # a run in which time stands still is cut off


class Event(NamedTuple):
    action: str
    arguments: Hashable
    subject: Any  # a timer's name, an application action, or a message of an unordered channel


class Scheduler:
    """The scheduler of one run."""

    def __init__(self, model: Model, layout: NodeLayout, timing: Timing, seed: str) -> None:
        self.model, self.layout, self.timing, self.rng = model, layout, timing, Random(seed)
        self.now, self.end, self.simultaneous = 0.0, timing.most, 0
        self.has_class_nodes = bool(node_classes(layout))
        self.moves_made: set[Event] = set()
        self.deadlines: dict[Event, float] = {}
        self.arrivals: dict[Slot, deque[float]] = {}
        self.timers: dict[str, dict[str, float]] = {}  # deadlines, by node and name
        self.timer_owners: dict[int, str] = {}  # by step
        self.losses: dict[Hashable, int] = {}  # the step that loses a message, by its position
        for index, step in enumerate(model.steps):
            if step.footprint.takes is not None:
                self.arrivals[step.footprint.takes] = deque()
            if step.action == "lose":
                self.losses.setdefault(position(step), index)
            if step.action in TIMEOUTS and "node" in dict(step.arguments):
                self.timer_owners[index] = node = dict(step.arguments)["node"]
                self.timers[node] = {}

    def choose(self, state: State, enabled: Sequence[int]) -> int | None:
        """Advance the time and return the next step, or None if the run is over."""
        self.track_messages(state)
        self.track_timers(state)
        events: dict[Event, list[int]] = {}
        for index in enabled:
            if self.model.steps[index].kind is not StepKind.LOSS or index in self.timer_owners:
                events.setdefault(self.event(index, state), []).append(index)
        self.deadlines = {event: self.deadline(event, steps[0]) for event, steps in events.items()}
        if not events:
            return None
        time = min(self.deadlines.values())
        self.simultaneous = self.simultaneous + 1 if time <= self.now else 0
        if time > self.end or self.simultaneous > MAX_SIMULTANEOUS_STEPS:
            return None
        self.now = max(self.now, time)
        event = self.pick([event for event, due in self.deadlines.items() if due == time])
        index = self.pick(events[event])
        step = self.model.steps[index]
        del self.deadlines[event]
        if index in self.timer_owners:
            self.timers[self.timer_owners[index]].pop(event.subject, None)
        if step.footprint.takes is not None:
            self.arrivals[step.footprint.takes].popleft()
        if step.kind is StepKind.ENVIRONMENT and event not in self.moves_made:
            self.moves_made.add(event)
            self.end = self.now + self.timing.most
        loss = self.losses.get(position(step)) if step.action == "deliver" else None
        if loss is not None and loss in enabled and self.rng.random() < self.timing.loss:
            index = loss
        if self.has_class_nodes and any(self.timers.values()):
            with suppress(HandlerError):  # the run ends with this step
                self.restart_timers(self.model.steps[index], state)
        return index

    def restart_timers(self, step: Step, state: State) -> None:
        """Drop the deadlines of running timers for which the step calls `set_timer` again."""
        before = step_input(step, state)
        after = evaluate_step(step, step.footprint, before.head, tuple(before.values()))
        assert not isinstance(after, Disabled)
        nodes: dict[str, Any] = {}  # after the step's handler calls so far
        for name, event, arguments in after.events:
            slot = self.layout.slot[name]
            node = nodes.get(name, before[slot].node)
            if self.timers.get(name) and isinstance(node, Snapshot) and method_of(node, event):
                call = HandlerCall(name, event, arguments)
                nodes[name], started = node.timer_starts(call, after[slot].node)
                for timer in started:
                    self.timers[name].pop(timer, None)

    def pick(self, options: Sequence[T]) -> T:
        return self.rng.choice(options) if len(options) > 1 else options[0]

    def track_messages(self, state: State) -> None:
        """Schedule the new messages, and forget those that vanished with their link."""
        for slot, arrivals in self.arrivals.items():
            count = len(state[slot])  # type: ignore[arg-type]
            while len(arrivals) > count:
                arrivals.pop()
            while len(arrivals) < count:
                time = self.now + sample(self.timing.latency, self.rng)
                arrivals.append(max(time, arrivals[-1]) if arrivals else time)

    def track_timers(self, state: State) -> None:
        """Start the newly listed timers, and stop those that are no longer listed."""
        for node, running in self.timers.items():
            durations: Mapping[str, float]
            try:
                durations = timer_durations(self.layout, state[self.layout.slot[node]])
            except HandlerError:  # the node's timeout step raises it, without delay
                durations = {}
            self.timers[node] = {n: running.get(n, self.now + s) for n, s in durations.items()}

    def event(self, index: int, state: State) -> Event:
        """Return the event of an enabled step. It does not depend on how branches are numbered."""
        step, subject = self.model.steps[index], None
        has_subject = step.action in ("deliver", "act") or index in self.timer_owners
        if has_subject and step.fairness_class is not None and step.footprint.takes is None:
            try:
                subject = step.fairness_class(step_input(step, state))[-1]  # type: ignore[index]
            except HandlerError as error:
                subject = error.call
        arguments = tuple([pair for pair in step.arguments if pair[0] not in ("way", "which")])
        return Event(step.action, arguments, subject)

    def deadline(self, event: Event, index: int) -> float:
        step = self.model.steps[index]
        if step.footprint.takes is not None:
            return self.arrivals[step.footprint.takes][0]
        if index in self.timer_owners:
            return self.timers[self.timer_owners[index]].get(event.subject, self.now)
        return self.deadlines[event] if event in self.deadlines else self.now + self.delay(step)

    def delay(self, step: Step) -> float:
        """Draw the time from a step's becoming enabled until it happens."""
        timing = self.timing
        match step.action:
            case "notice":
                return sample(timing.notice, self.rng)
            case "timeout":
                return timing.retry
            case "period":
                return timing.period
            case "half":
                return timing.period / 2
        if step.kind in (StepKind.ENVIRONMENT, StepKind.MAY):
            return self.rng.uniform(0, timing.moves)
        return sample(timing.latency, self.rng)


def position(step: Step) -> Hashable:
    """Return the channel, and the place in it, of the message that a step delivers or loses."""
    return step.arguments[:2], dict(step.arguments).get("which")
