"""What can happen next in a state of a live run, in terms that a schedule can order.

A step of the model is too coarse for that: one `timeout` step stands for all timers and jobs of a
node, and one `relink` step for all its dials. So an *event* is a step with its first choice made.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Iterator, Sequence
from enum import IntEnum
from itertools import count
from typing import Any, NamedTuple

from roamcheck.checker.core.live.networks import TIMEOUTS
from roamcheck.checker.core.traces.elapsed import seconds_taken
from roamcheck.model.classes.calls import Script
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

# What a delay holds back as a whole: one direction of a connection, a job, or a node's clock.
Source = tuple[object, ...]
ENVIRONMENT: Source = ("environment",)


class Rank(IntEnum):
    """The natural order of events."""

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
    """Something that may be enabled. Only to take or probe it tells for sure."""

    rank: Rank
    key: EventKey
    step: int
    source: Source
    node: str | None  # whose input it is, if anyone's
    script: Script = ()
    wait: int = 0  # the microseconds until it is due
    serial: int = 0  # lower for what has waited longer
    message: object = None
    is_unordered: bool = False  # whether later messages of its source can overtake it


class EventLister:
    """Lists the events of each state of one run in turn, and remembers since when they wait."""

    def __init__(self, executor: SamplingExecutor, timers: PendingTimers) -> None:
        self.executor = executor
        self.layout = executor.layout
        self.timers = timers
        # With the common clock, these are no candidates until a timer is due.
        steps = [*enumerate(executor.model.steps)]
        self.timeout_steps = [index for index, step in steps if step.action in TIMEOUTS]
        # Only a delay takes these, so they are listed in no state. The shortest comes first.
        self.short_waits = [i for i, step in steps if step.action == WAIT and i != executor.tick]
        # This is no event of the network, so it is not listed either.
        self.renewal = executor.indices.get((RENEW, ()))
        self.counter = count(1)
        # By queue and then by serial, what waits in this state, and what did in the previous one.
        self.waiting: dict[Source, dict[int, object]] = {}
        self.earlier: dict[Source, dict[int, object]] = {}

    def events(self, state: State, now: int, taken: Event | None = None) -> list[Event]:
        """Return the events of the state to which the event `taken` has led."""
        self.earlier = self.waiting
        self.waiting = {}
        if taken is not None:
            for items in self.earlier.values():
                items.pop(taken.serial, None)
        unlisted = {*self.short_waits, self.renewal}
        steps = sorted({*self.executor.candidates(state), *self.timeout_steps} - unlisted)
        return [event for index in steps for event in self.events_of(index, state, now)]

    def serials(self, queue: Source, items: Sequence[object] = (None,)) -> list[int]:
        """Number the items of a queue in the order in which the run has first seen them."""
        if queue not in self.waiting:
            known: defaultdict[int, deque[int]] = defaultdict(deque)
            for serial, item in self.earlier.get(queue, {}).items():
                known[id(item)].append(serial)
            numbered = self.waiting[queue] = {}
            for item in map(payload, items):
                same = known.get(id(item))
                numbered[same.popleft() if same else next(self.counter)] = item
        return [*self.waiting[queue]]

    def queued(self, source: Source) -> frozenset[int]:
        """Return the serials of what waits in a source's own queue."""
        return frozenset(self.waiting.get(source, ()))

    def events_of(self, index: int, state: State, now: int) -> Iterator[Event]:
        step = self.executor.model.steps[index]
        if CUTTING in step.arguments:  # a variant of another step
            return
        named = dict(step.arguments)
        key = EventKey(step.action, step.arguments)
        node = named.get("to", named.get("node"))
        event = Event(Rank.MESSAGE, key, step=index, source=key, node=node)
        if not step.kind.is_fair or step.action == DELIVER_TOGETHER:
            event = event._replace(rank=Rank.OPTIONAL)
        if index == self.executor.tick:
            if wait := round(seconds_taken(step, state) * MICROSECONDS):
                yield event._replace(rank=Rank.TIME, wait=wait)
        elif step.action in TIMEOUTS and node is not None:
            yield from self.timeouts(event, node, state, now)
        elif event.rank is Rank.OPTIONAL:
            yield event
        elif not step.kind.is_node_step:
            yield event._replace(rank=Rank.ENVIRONMENT, source=ENVIRONMENT, node=None)
        elif step.action == "connection timeout":
            yield event._replace(rank=Rank.EXPIRY, source=ENVIRONMENT)
        elif step.action == "relink" and node is not None and node in self.layout.diallers:
            yield from self.requests(event, node, state)
        elif step.action in ("deliver", "deliver ended") and step.serves is not None:
            yield from self.deliveries(event, named, state)
        else:
            if step.action == "notice" and "connection" in named:
                event = event._replace(source=(named["of"], node, int(named["connection"])))
            yield event._replace(serial=self.serials(key)[0])

    def timeouts(self, event: Event, node: str, state: State, now: int) -> Iterator[Event]:
        value = state[self.layout.slot[node]]
        names = self.layout.timers(value)
        for position, name in enumerate(names):
            key = event.key._replace(timer=name)
            yield event._replace(
                rank=event.rank if event.rank is Rank.OPTIONAL else rank_of_timer(name),
                key=key,
                source=key,
                script=(position,) if len(names) > 1 else (),
                wait=self.timers.time_left(node, value, name, now),
                serial=self.serials(key)[0],
            )

    def requests(self, event: Event, node: str, state: Any) -> Iterator[Event]:
        """Yield a program's dials and datagrams up to its first close, which none overtakes."""
        queue = state[self.layout.slot["wish", node, ""]]
        for position, serial in enumerate(self.serials(event.key, queue)):
            (send,) = sends_of(queue[position])
            segment = send.segment if isinstance(send, Post) else None
            is_only_option = position == 0 and (segment is None or len(queue) == 1)
            yield event._replace(
                key=event.key._replace(request=serial),
                source=(node, send.other, "requests"),
                node=node if segment and segment.kind == "probe" else send.other,
                script=() if is_only_option else (position,),
                serial=serial,
                message=segment,
                is_unordered=segment is not None and segment.kind.endswith("datagram"),
            )
            if segment is None:
                return

    def deliveries(self, event: Event, named: dict[str, str], state: Any) -> Iterator[Event]:
        """Yield the delivery of a step's message, if it has one."""
        channel = named["from"], named["to"]
        number = int(named["connection"]) if "connection" in named else None
        stream = Stream(channel, lane=int(named.get("lane", 0)), ended=number)
        queue = stream.in_flight(state[self.layout.slot[stream.slot]])
        if not queue:
            return
        # A connection changes its slot when it or an older one ends, but keeps its number.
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


def rank_of_timer(name: str) -> Rank:
    if name.startswith(JOB):
        return Rank.JOB
    # A loop that never becomes idle takes turns with its inputs.
    return {PAUSED: Rank.RESUME, SPINNING: Rank.MESSAGE}.get(name, Rank.TIMER)
