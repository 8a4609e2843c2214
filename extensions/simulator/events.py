"""Group the steps that are enabled in a state into events, which the simulator then schedules.

Several steps of a model may stand for one event. For example, a handler may have several outcomes,
and a crash may strike any of several nodes. If each step drew its own random delay, the shortest
would win, and the event would come too soon. So the scheduler draws one deadline per event, and
picks one of the event's steps when it is due.

An event that stays enabled keeps its deadline from state to state. The grouping uses no randomness,
so all runs can share it.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from roamcheck.model.compiler.durations import MICROSECONDS, model_tick
from roamcheck.model.compiler.layout import NodeLayout
from roamcheck.model.compiler.network_layout import NetworkLayout
from roamcheck.model.interface import (
    Disabled,
    Model,
    State,
    Step,
    StepKind,
    evaluate_step,
    step_input,
)
from roamcheck.model.runtime.node import timer_ranges
from roamcheck.nodes.errors import HandlerError
from roamcheck.nodes.moments import LIVENESS, NOBODY
from roamcheck.nodes.sends import ResetTimer

from .queues import QueueKey, Queues
from .timing import Span

TIMEOUTS = ("timeout", "timeout too early")
Timer = tuple[str, str]  # node and name


class ScheduledEvent(NamedTuple):
    """An occurrence for which the scheduler draws one deadline, such as a message's arrival.

    It may stand for several steps: a handler's alternatives, or the same fault at different nodes.
    """

    action: str
    arguments: Hashable
    subject: Any  # a timer's name, an application action, or a message of an unordered channel
    queue: QueueKey | None = None  # the queue whose first message the event consumes
    timer: Timer | None = None  # the timer that the event fires


@dataclass(slots=True)
class Agenda:
    """The events, queued messages and running timers of one state."""

    state: State
    enabled: Sequence[int]
    events: Mapping[ScheduledEvent, list[int]]  # the indices of each event's steps
    queues: Mapping[QueueKey, int]  # the length of each queue that is not empty
    timers: Mapping[Timer, Span]  # each timer's range of seconds, if it starts in this state
    # A cache of the timers that each step restarts, by the step's index.
    restarts: dict[int, list[Timer]] = field(default_factory=dict)


class EventTable:
    """A table of which steps of a model deliver messages, fire timers or advance the clock."""

    def __init__(self, model: Model, layout: NodeLayout) -> None:
        """Find the steps that advance the clock, fire timers or lose messages."""
        self.model = model
        self.layout = layout
        self.queues = Queues(model, layout)
        self.tick = (model_tick(model) or 0) / MICROSECONDS  # 0 if the model is not timed
        self.tick_step = len(model.steps) - 1 if self.tick else None
        self.clock_readers = (
            layout.learned.clock_readers if isinstance(layout, NetworkLayout) else 0
        )
        self.has_draw_seed = isinstance(layout, NetworkLayout) and bool(layout.learned.draw_seed)
        # `idle_step` is the step that advances time while nothing is pending. Only models that read
        # the clock need it.
        has_idle_step = NOBODY < self.clock_readers < LIVENESS and self.tick
        self.idle_step = len(model.steps) - 2 if has_idle_step else None
        self.timer_owners: dict[int, str] = {}  # by step, the node whose timer it fires
        # By name, a node and the timers that it last listed. Most steps are ticks, which keep both.
        self.listed: dict[str, tuple[Any, Mapping[str, Span]]] = {}
        losses: dict[Hashable, int] = {}
        for index, step in enumerate(model.steps):
            if step.action == "lose":
                losses.setdefault(position(step), index)
            if step.action in TIMEOUTS and "node" in dict(step.arguments):
                self.timer_owners[index] = dict(step.arguments)["node"]
        self.losses = {  # for each step that delivers a message, the step that loses it
            index: losses[position(step)]
            for index, step in enumerate(model.steps)
            if step.action == "deliver" and position(step) in losses
        }

    def agenda(self, state: State, enabled: Sequence[int]) -> Agenda:
        """Return a state's pending events, queued messages and running timers.

        Message losses and clock ticks are not events here: the scheduler adds them.
        """
        timers = {
            (node, name): span
            for node in dict.fromkeys(self.timer_owners.values())
            for name, span in self.durations(node, state[self.layout.slot[node]]).items()
        }
        events: dict[ScheduledEvent, list[int]] = {}
        for index in enabled:
            step = self.model.steps[index]
            # A timer's step is an event even if its kind is LOSS.
            is_loss = step.kind is StepKind.LOSS and index not in self.timer_owners
            # Of equal messages on an unordered channel, only the oldest can arrive next.
            is_tick = index in (self.tick_step, self.idle_step)
            if not (is_loss or is_tick or self.queues.has_older_copy(step, state)):
                events.setdefault(self.event(index, state, timers), []).append(index)
        return Agenda(
            state, enabled, events=events, queues=self.queues.lengths(state), timers=timers
        )

    def event(self, index: int, state: State, timers: Iterable[Timer]) -> ScheduledEvent:
        """Return the event to which the enabled step with this index belongs.

        Steps that differ only in a handler's outcome share one event. The event omits the outcome's
        number, which may change between states. `timers` are the running timers of all nodes.
        """
        step = self.model.steps[index]
        owner = self.timer_owners.get(index)
        if step.kind is StepKind.MAY and (budget := dict(step.arguments).get("budget")):
            # Faults that count against the same limit (`budget`) form one event. With an event per
            # node, faults would come sooner in a larger network.
            return ScheduledEvent(step.action, arguments=(), subject=budget)
        queue = self.queues.source(step, state)
        subject: Any = None
        has_subject = step.action in ("deliver", "act") or owner is not None
        own_timers = [name for node, name in timers if node == owner]
        if len(own_timers) == 1:  # `fairness_class` would evaluate the step again to find the name
            subject = own_timers[0]
        elif has_subject and step.fairness_class is not None and queue is None:
            # The last item of the tuple from `fairness_class` is what the step acts on: a message,
            # an action or a timer's name.
            try:
                subject = step.fairness_class(step_input(step, state))[-1]  # type: ignore[index]
            except HandlerError as error:
                subject = error.call
        # "way" numbers a handler's alternatives, and "which" the things that it could act on.
        arguments = tuple([pair for pair in step.arguments if pair[0] not in ("way", "which")])
        timer = None if owner is None else (owner, subject)
        return ScheduledEvent(step.action, arguments, subject, queue=queue, timer=timer)

    def exact_durations(self, node: Any) -> Mapping[str, Span]:
        with suppress(HandlerError):  # the node's timeout step will raise it, without delay
            return timer_ranges(self.layout, node)
        return {}

    def durations(self, owner: str, node: Any) -> Mapping[str, Span]:
        """Return the range of seconds of each timer that the state of the node `owner` lists."""
        if not self.tick:
            return self.exact_durations(node)
        last, exact = self.listed.get(owner, (None, {}))
        if self.has_draw_seed and node.clocks and node.node is not last:
            exact = self.exact_durations(node)
            self.listed[owner] = node.node, exact
        spans = {}
        for name, *ticks in node.clocks:
            # The model has rounded each duration to ticks. A drawn one may lie between them.
            low, high = (count * self.tick for count in ticks)
            least, most = (min(max(end, low), high) for end in exact.get(name, (low, high)))
            spans[name] = least, most
        return spans

    def restarted_timers(self, agenda: Agenda, index: int, fired: Timer | None) -> list[Timer]:
        """Return the running timers that a step resets, apart from the timer that it has `fired`.

        A node's restart resets all its timers. The step is evaluated only if it can reach a timer.
        """
        if index not in agenda.restarts:
            step = self.model.steps[index]
            slots = {*step.footprint.reads, *step.footprint.appends}
            timers = [t for t in agenda.timers if t != fired and self.layout.slot[t[0]] in slots]
            events = node_events(self.layout, step, agenda.state) if timers else ()
            agenda.restarts[index] = [
                (node, name)
                for node, name in timers
                if (node, "reset_timer", (name,)) in events or (node, "restart", ()) in events
            ]
        return agenda.restarts[index]


def node_events(layout: NodeLayout, step: Step, state: State) -> Sequence[object]:
    """Evaluate an enabled step, and return the handler calls and timer resets that it makes."""
    before = step_input(step, state)
    try:
        after = evaluate_step(step, step.footprint, before.head, before.values())
        assert not isinstance(after, Disabled)
        events = [*after.events]
        # Calls that the step passes to other nodes, such as monitors.
        for slot, calls in after.sent.items():
            if isinstance(name := layout.names[slot], str) and layout.has_handler(name, "timers"):
                events += appended_resets(layout, name, after.get(slot, state[slot]), calls)
    except HandlerError:  # the run ends with this step
        return ()
    return events


def appended_resets(
    layout: NodeLayout, name: str, node: Any, calls: Sequence[Any]
) -> Iterator[tuple[str, str, tuple[str]]]:
    """Run the handler `calls` in turn on `node`, and yield the timer resets that they request.

    `node` is the state of the node `name`. Each call is (handler name, *arguments), and each reset
    is (name, "reset_timer", (timer name,)).
    """
    for event, *arguments in calls:
        node, sends = layout.react_deterministically(name, node, event, tuple(arguments))
        yield from ((name, "reset_timer", (s.name,)) for s in sends if isinstance(s, ResetTimer))


def position(step: Step) -> Hashable:
    """Return the channel, and the place in it, of the message that a step delivers or loses.

    The first two arguments name the channel's ends. On a FIFO channel the place is None.
    """
    return step.arguments[:2], dict(step.arguments).get("which")
