"""Find when each timer and message of an execution starts and ends, to give steps real times.

An item has two counters: the ticks until it may happen (`earliest`), and until it must (`latest`).

Items are hard to follow from state to state, since two messages can be equal, and a restarted timer
can look like the old one. So each item's `latest` is replaced by a unique number, its *tag*, and
the events are run again. An event only copies counters and tests them for zero. So a tag stays with
its item, and an item without a tag is new. This way, the module need not know what each fault does.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Protocol

from roamcheck.model.compiler.branching import NodeAction
from roamcheck.model.compiler.budget import AT_REST
from roamcheck.model.compiler.channels import Timed
from roamcheck.model.compiler.durations import parse_duration, timer_duration
from roamcheck.model.compiler.faults.time import countdowns, has_minimum_delay
from roamcheck.model.compiler.network_layout import NetworkLayout
from roamcheck.model.effects import Branch
from roamcheck.model.interface import (
    Disabled,
    Model,
    Slot,
    State,
    Step,
    failed_constraint,
    fire,
    footprint_in_state,
    step_input,
)
from roamcheck.nodes.interface import NodeState
from roamcheck.nodes.values.identity import ExactTuple, identity, is_same

from .elapsed import Microseconds

FIRST_TAG = 10**18  # above any counter
# Maps an item's timer name (None for a queued item) and its two counters to new counters.
Recount = Callable[[str | None, Any, Any], tuple[Any, Any]]


class ExecutedStep(Protocol):
    """The part of a `TraceStep` that decides its timing."""

    @property
    def step(self) -> Step: ...

    @property
    def before(self) -> State: ...

    @property
    def after(self) -> State: ...

    @property
    def error(self) -> Exception | None: ...


@dataclass(eq=False)
class Countdown:
    """One run of a timer, or one item in a queue. Events count from 1; 0 is the initial state."""

    name: str  # such as "latency" or "timer 'retry' of a"
    low: int  # its exact bounds, in microseconds
    high: int
    start: int  # the event that started it
    end: int  # the last event that begins while the item exists
    uses: list[int] = field(default_factory=list)  # the events that need `low` to have passed
    outwaits: list[int] = field(default_factory=list)  # the events that need `high` to have passed


def recounted(value: Any, recount: Recount) -> Any:
    """Return a node, queue or connection with `recount` applied to the counters of each item."""
    if isinstance(value, NodeState):
        clocks = ((name, *recount(name, *counters)) for name, *counters in value.clocks)
        # Clear the clocks first. Otherwise new counters that equal the old ones, but differ in
        # type, could be taken for no change.
        return value.with_clocks().with_clocks(tuple(clocks))
    if isinstance(value, Timed):
        return Timed(value.item, *recount(None, value.earliest, value.latest))
    if isinstance(value, tuple):
        return tuple(recounted(item, recount) for item in value)
    if hasattr(value, "messages"):  # a connection
        return replace(value, messages=recounted(value.messages, recount))
    return value


def in_microseconds(value: Any) -> Any:
    """Return `value` with its counters typed as `Microseconds`, for a model whose tick is 1 µs."""
    if not any(True for _ in countdowns([value])):
        return value
    return recounted(value, lambda _, low, high: (Microseconds(low), Microseconds(high)))


def tags_in(value: Any) -> list[int]:
    """Return the tags in a slot of a tagged state, in order."""
    tags = []

    def collect(_: str | None, earliest: int, tag: int) -> tuple[int, int]:
        tags.append(tag)
        return earliest, tag

    recounted(value, collect)
    return tags


def layout_of(model: Model) -> NetworkLayout:
    """Return the layout from which a timed model was compiled."""
    action = next(step.act.action for step in model.steps if isinstance(step.act, Branch))
    assert isinstance(action, NodeAction)
    assert isinstance(action.layout, NetworkLayout)
    return action.layout


def exact_bounds(
    layout: NetworkLayout, slot: Slot, value: Any, timer: str | None
) -> tuple[str, int, int]:
    """Return the name and the microseconds of a timer, or of a new item in a queue."""
    name = layout.names[slot]
    if timer is not None:
        label = f"timer {timer!r} of {name}"
        return label, *timer_duration(layout.timers(value)[timer], label)
    low, high = parse_duration(layout.net.latency, "latency", is_maximum=True)
    return "latency", low if has_minimum_delay(layout, name) else 0, high


def without_countdowns(model: Model, state: State) -> dict[str, object]:
    """Return a state's values by name, with zeroed counters, to compare across tick lengths."""
    values: list[Any] = [*state]
    is_fifo = layout_of(model).policy.is_fifo
    for slot in model.steps[-1].footprint.appends:
        value = recounted(state[slot], lambda *_: (0, 0))
        is_bag = isinstance(value, tuple) and not is_fifo  # its order depends on the counters
        values[slot] = sorted(map(identity, value)) if is_bag else identity(value)
    return {spec.name: value for spec, value in zip(model.layout.slots, values, strict=True)}


class Countdowns:
    """The countdowns of an execution, by tag. `states[n]` is the tagged state after event n."""

    def __init__(self, model: Model, initial: State) -> None:
        self.model = model
        self.tick = model.steps[-1]
        self.slots = self.tick.footprint.appends  # the parts of a state that have counters
        self.layout = layout_of(model)
        self.latency = parse_duration(self.layout.net.latency, "latency", is_maximum=True)
        self.by_tag: dict[int, Countdown] = {}
        self.states: list[State] = []
        self.places: list[dict[int, Slot]] = []  # for each state, the slot of each tag
        self.add_state(initial)

    def add_state(self, state: State) -> None:
        """Append the state after the next event, and start a countdown for each untagged item."""
        values = [*state]
        for slot in self.slots:
            values[slot] = self.tagged(slot, state[slot])
        self.places.append({tag: slot for slot in self.slots for tag in tags_in(values[slot])})
        self.states.append(ExactTuple(values))

    def tagged(self, slot: Slot, value: Any) -> Any:
        event = len(self.states)

        def tag(timer: str | None, _: int, latest: int) -> tuple[int, int]:
            if latest not in self.by_tag:
                latest = FIRST_TAG + len(self.by_tag)
                self.by_tag[latest] = Countdown(
                    *exact_bounds(self.layout, slot, value, timer), event, event
                )
            return 0, latest

        return recounted(value, tag)

    def follow(self, executed: ExecutedStep | None) -> None:
        """Add an event: a step other than the tick, or None for a moment when nothing happens."""
        event = len(self.states)
        for tag in self.places[-1]:
            self.by_tag[tag].end = event
        used, after = ([], self.states[-1]) if executed is None else self.refire(executed)
        for tag in used:
            self.by_tag[tag].uses.append(event)
        self.add_state(after)

    def refire(self, executed: ExecutedStep) -> tuple[list[int], State]:
        """Run the step again, in the tagged state.

        Return the tags of the items that it consumes, and the new state.
        """
        step = executed.step
        state: list[Any] = [*self.states[-1]]
        used: list[int] = []
        if step.constraints:
            used = self.wait_for_rest(step)
            step = replace(step, constraints=())
        narrowed = footprint_in_state(self.model, step, executed.before)
        assert not isinstance(narrowed, Disabled)
        if isinstance(narrowed.message, Timed):
            # Among equal messages, consume the oldest: it is ready first, and due first.
            channel, _ = self.model.hints.dynamic_footprints[step.action, step.arguments]
            copies = [each for each in state[channel] if is_same(each.item, narrowed.message.item)]
            oldest = min(copies, key=lambda each: each.latest)
            step = replace(step, footprint=replace(narrowed, message=oldest))
            used = [oldest.latest]
        elif step.action == "lose" and (lossy := self.lossy_channel(executed)) is not None:
            return self.refire_loss(executed, lossy)
        elif step.serves in self.slots and isinstance(state[step.serves], NodeState):
            if step.action == "timeout":
                used = [self.prepare_timeout(executed, state)]
        elif step.serves in self.slots:
            used = self.head(step, state[step.serves])
        return used, self.states[-1] if executed.error else self.fired(step, state)

    def wait_for_rest(self, step: Step) -> list[int]:
        """Record that a step at rest needs each deferred message to be overdue.

        Return the tags of the deferred timers, which `on_rest` needs to be ready.
        """
        ready = []
        for slot in self.slots:
            value = self.states[-1][slot]
            if not isinstance(value, NodeState):
                for tag in tags_in(value):
                    self.by_tag[tag].outwaits.append(len(self.states))
            elif AT_REST in step.arguments:
                background = self.layout.net.background
                ready += [tag for name, _, tag in value.clocks if name not in background]
        return ready

    def fired(self, step: Step, state: list[Any]) -> State:
        after = fire(self.model, step, ExactTuple(state))
        assert not isinstance(after, Disabled), f"{step} depends on a countdown: {after}"
        return after

    def head(self, step: Step, queue: tuple[Any, ...]) -> list[int]:
        """Return the first tag in the queue, or in the connection that `step` names, as a list."""
        number = dict(step.arguments).get("connection")
        numbered = (each for each in queue if str(getattr(each, "number", "")) == number)
        return tags_in(next(numbered, queue))[:1]

    def prepare_timeout(self, executed: ExecutedStep, state: list[Any]) -> int:
        """Return the firing timer's tag, and restore the node's `earliest` counters in `state`.

        A timeout step selects its timer by position among the ready timers, so readiness must be as
        in the real state.
        """
        step = executed.step
        assert step.serves is not None
        assert step.fairness_class is not None
        node: Any = executed.before[step.serves]
        minimums = {name: earliest for name, earliest, _ in node.clocks}
        tags = {name: tag for name, _, tag in state[step.serves].clocks}
        state[step.serves] = recounted(state[step.serves], lambda n, _, tag: (minimums[n], tag))
        fairness_class: Any = step.fairness_class(step_input(step, executed.before))
        return int(tags[fairness_class[-1]])

    def lossy_channel(self, executed: ExecutedStep) -> Slot | None:
        """Return the FIFO channel of a loss; None for a user's move that is named "lose"."""
        arguments = dict(executed.step.arguments)
        return self.layout.slot.get((arguments.get("from", ""), arguments.get("to", "")))

    def refire_loss(self, executed: ExecutedStep, channel: Slot) -> tuple[list[int], State]:
        """Run a loss from a FIFO channel; return the lost message's tag, and the new tagged state.

        A loss selects its message by position among the distinct ready messages. Tags would make
        equal messages distinct, so the step runs on the untagged channel.
        """
        state: list[Any] = [*self.states[-1]]
        queue = state[channel]
        old: Any = executed.before[channel]
        if executed.error:  # the loss of any ready message may have raised the error
            ready = [
                each.latest for each, real in zip(queue, old, strict=True) if not real.earliest
            ]
            return ready, self.states[-1]
        state[channel] = old
        after: list[Any] = [*self.fired(executed.step, state)]
        new = after[channel]
        last = len(old) - 1
        lost = next((k for k in range(last) if not is_same(old[k], new[k])), last)
        while lost and is_same(old[lost - 1].item, old[lost].item):
            lost -= 1
        after[channel] = (*queue[:lost], *queue[lost + 1 :], *new[last:])
        return [queue[lost].latest], ExactTuple(after)

    def remaining(self, times: Sequence[int], event: int, now: int) -> State:
        """Return the state after an event, with the time that remains at `now` on each counter."""

        def recount(_: str | None, __: int, tag: int) -> tuple[int, int]:
            countdown = self.by_tag[tag]
            age = now - times[countdown.start]
            low, high = max(0, countdown.low - age), max(0, countdown.high - age)
            return Microseconds(low), Microseconds(high)

        values = enumerate(self.states[event])
        return tuple(recounted(v, recount) if slot in self.slots else v for slot, v in values)

    def stops_time(self, tag: int, event: int) -> bool:
        """Return whether the item would block the clock after this event, if it were overdue."""
        slot = self.places[event][tag]
        state: list[Any] = [*self.states[event]]
        if self.layout.names[slot] in self.layout.channels and not self.layout.policy.is_fifo:
            # Keep only this message: tags make equal messages distinct, and the model may have too
            # few delivery steps for so many.
            state[slot] = tuple(each for each in state[slot] if each.latest == tag)
        state[slot] = recounted(state[slot], lambda _, __, t: (0, 0) if t == tag else (1, t))
        try:
            return failed_constraint(self.tick, state) is not None
        except Exception:  # only an enabled step can raise, in a case that no search has seen
            return True

    def urgent_spans(self, tag: int) -> Iterator[tuple[int, int]]:
        """Yield each longest span (first, end) of events in which time cannot pass the item's
        deadline.
        """
        countdown = self.by_tag[tag]
        first = None
        for event in range(countdown.start, countdown.end + 1):
            if event < countdown.end and self.stops_time(tag, event):
                first = event if first is None else first
            elif first is not None:
                yield first, event
                first = None
