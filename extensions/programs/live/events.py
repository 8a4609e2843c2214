"""List what can happen next in a run of asyncio programs, so that a schedule can pick from it.

A step of the model is too coarse for that. One `timeout` step stands for all timers and executor
jobs of a node, and one `relink` step for all its dials. So an *event* is a step with its first
choice made, such as which timer fires.

An event's serial number tells its age: the numbers are handed out as events first appear.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from enum import IntEnum
from functools import partial
from itertools import count
from operator import is_
from typing import Any, NamedTuple

from roamcheck.checker.core.live.networks import TIMEOUTS
from roamcheck.checker.counterexamples.traces.elapsed import seconds_taken
from roamcheck.model.classes.calls import Choices
from roamcheck.model.compiler.budget import RENEW
from roamcheck.model.compiler.channels import payload
from roamcheck.model.compiler.dialling import sends_of
from roamcheck.model.compiler.durations import MICROSECONDS, WAIT
from roamcheck.model.compiler.steps import CUTTING, DELIVER_TOGETHER, Arguments
from roamcheck.model.interface import State
from roamcheck.nodes.values.identity import distinct
from roamcheck.programs.model.joined_writes import Stream
from roamcheck.programs.segments import Post
from roamcheck.programs.timing import JOB, PAUSED, SPINNING

from .executor import SamplingExecutor
from .timers import PendingTimers

# The origin of events that are delayed together: one direction of a connection, a job, or a node's
# clock.
Source = tuple[object, ...]
ENVIRONMENT: Source = ("environment",)


class Rank(IntEnum):
    """The priority of an event in a run in which nothing goes wrong. The lowest comes first."""

    RESUME = 0  # a paused loop
    JOB = 1
    MESSAGE = 2  # also dials, and notices that a connection has ended
    ENVIRONMENT = 3  # restarts, heals and listed moves
    EXPIRY = 4  # TCP gives up on a partition that does not heal
    TIMER = 5
    TIME = 6  # the step in which time passes, if the model has one
    OPTIONAL = 7  # faults and merged writes, which never happen naturally


class EventKey(NamedTuple):
    """Names an event in every build of the model, although a rebuild renumbers the steps."""

    action: str
    arguments: Arguments
    timer: str | None = None
    request: int | None = None  # the `serial` of a dial, datagram or close


class Event(NamedTuple):
    """One thing that may happen next. Only trying its step shows whether it is enabled."""

    rank: Rank
    key: EventKey
    step: int
    source: Source
    node: str | None  # the node that gets the event as input, if any
    choices: Choices = ()
    wait: int = 0  # the microseconds until it is due
    serial: int = 0  # lower for what has waited longer
    message: object = None
    is_unordered: bool = False  # whether later messages of its source can overtake it


# A function that takes a step's template event, a state and the time, and gives the step's events.
Completion = Callable[[Event, Any, int], Iterable[Event]]


class EventLister:
    """Lists the events in each state of one run, and remembers how long each event has waited."""

    def __init__(self, executor: SamplingExecutor, timers: PendingTimers) -> None:
        self.executor = executor
        self.layout = executor.layout
        self.timers = timers
        # `executor.candidates` omits timeout steps until a timer is due, so `events` adds them.
        steps = [*enumerate(executor.model.steps)]
        self.timeout_steps = [index for index, step in steps if step.action in TIMEOUTS]
        # The steps that let less than a tick pass, shortest first. Only an injected delay takes
        # them, so they are never listed as events.
        self.short_waits = [i for i, step in steps if step.action == WAIT and i != executor.tick]
        # The step that renews the budget of concurrent moves is not listed either.
        self.renewal = executor.indices.get((RENEW, ()))
        self.unlisted = {*self.short_waits, self.renewal}
        self.drafts: dict[int, tuple[Event, Completion]] = {}  # by step
        self.counter = count(1)
        # The waiting items of this state and of the previous state, by queue and then by serial.
        self.waiting: dict[Source, dict[int, object]] = {}
        self.earlier: dict[Source, dict[int, object]] = {}

    def events(self, state: State, now: int, taken: Event | None = None) -> list[Event]:
        """Return the events of the state to which the event `taken` has led."""
        self.earlier = self.waiting
        self.waiting = {}
        if taken is not None:
            for items in self.earlier.values():
                items.pop(taken.serial, None)
        steps = sorted({*self.executor.candidates(state), *self.timeout_steps} - self.unlisted)
        events: list[Event] = []
        for index in steps:
            if index not in self.drafts:
                self.drafts[index] = self.draft(index)
            event, complete = self.drafts[index]
            events += complete(event, state, now)
        return events

    def serials(self, queue: Source, items: Sequence[object] = (None,)) -> list[int]:
        """Number the items of a queue in the order in which the run has first seen them."""
        if queue not in self.waiting:
            earlier = self.earlier.get(queue, {})
            payloads = [*map(payload, items)]
            # Most steps leave most queues as they are.
            if len(payloads) == len(earlier) and all(map(is_, payloads, earlier.values())):
                self.waiting[queue] = earlier
                return [*earlier]
            known: defaultdict[int, deque[int]] = defaultdict(deque)
            for serial, item in earlier.items():
                known[id(item)].append(serial)
            numbered = self.waiting[queue] = {}
            for item in payloads:
                same = known.get(id(item))
                numbered[same.popleft() if same else next(self.counter)] = item
        return [*self.waiting[queue]]

    def queued(self, source: Source) -> frozenset[int]:
        """Return the serials of the items in the queue of `source`, or none if it has no queue."""
        return frozenset(self.waiting.get(source, ()))

    def draft(self, index: int) -> tuple[Event, Completion]:
        """Return a template for a step's events, and the function that fills it in for a state."""
        step = self.executor.model.steps[index]
        named = dict(step.arguments)
        key = EventKey(step.action, step.arguments)
        node = named.get("to", named.get("node"))
        event = Event(Rank.MESSAGE, key, step=index, source=key, node=node)
        if not step.kind.is_fair or step.action == DELIVER_TOGETHER:
            event = event._replace(rank=Rank.OPTIONAL)
        if CUTTING in step.arguments:  # a copy of another step, in which the node crashes midway
            return event, lambda *_: ()
        if index == self.executor.tick:
            return event._replace(rank=Rank.TIME), self.waits
        if step.action in TIMEOUTS and node is not None:
            return event, partial(self.timeouts, node)
        if event.rank is Rank.OPTIONAL:
            return event, unchanged
        if not step.kind.is_node_step:
            return event._replace(rank=Rank.ENVIRONMENT, source=ENVIRONMENT, node=None), unchanged
        if step.action == "connection timeout":
            return event._replace(rank=Rank.EXPIRY, source=ENVIRONMENT), unchanged
        if step.action == "relink" and node is not None and node in self.layout.diallers:
            return event, partial(self.requests, node)
        if step.action in ("deliver", "deliver ended") and step.serves is not None:
            return event, partial(self.deliveries, named)
        if step.action == "notice" and "connection" in named:
            event = event._replace(source=(named["of"], node, int(named["connection"])))
        return event, self.numbered

    def numbered(self, event: Event, _state: State, _now: int) -> Iterator[Event]:
        yield event._replace(serial=self.serials(event.key)[0])

    def waits(self, event: Event, state: State, _now: int) -> Iterator[Event]:
        step = self.executor.model.steps[event.step]
        if wait := round(seconds_taken(step, state) * MICROSECONDS):
            yield event._replace(wait=wait)

    def timeouts(self, node: str, event: Event, state: State, now: int) -> Iterator[Event]:
        value = state[self.layout.slot[node]]
        names = self.layout.timers(value)
        for position, name in enumerate(names):
            key = EventKey(event.key.action, event.key.arguments, timer=name)
            yield Event(
                rank=event.rank if event.rank is Rank.OPTIONAL else rank_of_timer(name),
                key=key,
                step=event.step,
                source=key,
                node=node,
                choices=(position,) if len(names) > 1 else (),
                wait=self.timers.time_left(node, value, name, now),
                serial=self.serials(key)[0],
            )

    def requests(self, node: str, event: Event, state: Any, _now: int) -> Iterator[Event]:
        """Yield a program's queued dials and datagrams, up to and including its first close.

        Nothing may overtake a close.
        """
        queue = state[self.layout.slot["wish", node, ""]]
        for position, serial in enumerate(self.serials(event.key, queue)):
            (send,) = sends_of(queue[position])
            segment = send.segment if isinstance(send, Post) else None
            is_only_option = position == 0 and (segment is None or len(queue) == 1)
            yield event._replace(
                key=event.key._replace(request=serial),
                source=(node, send.other, "requests"),
                node=node if segment and segment.kind == "probe" else send.other,
                choices=() if is_only_option else (position,),
                serial=serial,
                message=segment,
                is_unordered=segment is not None and segment.kind.endswith("datagram"),
            )
            if segment is None:
                return

    def deliveries(
        self, named: dict[str, str], event: Event, state: Any, _now: int
    ) -> Iterator[Event]:
        """Yield the delivery of a step's message, if it has one."""
        channel = named["from"], named["to"]
        number = int(named["connection"]) if "connection" in named else None
        stream = Stream(channel, lane=int(named.get("lane", 0)), ended=number)
        queue = stream.in_flight(state[self.layout.slot[stream.slot]])
        if not queue:
            return
        # Identify the connection by its number, which stays the same. Its place in the state
        # changes when it or an older connection ends.
        if number is None and ("ends", *channel) in self.layout.slot:
            ends = state[self.layout.slot["ends", *channel]]
            number = [end.peer_number for end in ends if end.peer_number is not None][stream.lane]
        item = distinct(queue)[int(named["which"]) - 1] if "which" in named else queue[0]
        source = *channel, number
        yield event._replace(
            source=source,
            serial=self.serials(source, queue)[queue.index(item)],
            message=payload(item),
            is_unordered=not self.layout.policy.is_fifo,
        )


def unchanged(event: Event, _state: State, _now: int) -> tuple[Event]:
    return (event,)


def rank_of_timer(name: str) -> Rank:
    if name.startswith(JOB):
        return Rank.JOB
    # A loop that never becomes idle ranks like a message, so that it cannot starve its inputs.
    return {PAUSED: Rank.RESUME, SPINNING: Rank.MESSAGE}.get(name, Rank.TIMER)
