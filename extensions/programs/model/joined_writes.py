"""Model that one read from a TCP socket may return several writes, since TCP keeps no boundaries.

The step "deliver together" gives a program the first few writes in flight on a connection as one
segment. It is an alternative to delivering the first write alone, and does not use up the program's
`overlaps` budget.

Joining and delivering are one step, so a reader that frames its messages reaches no new states. A
separate step that joined writes in flight would multiply the states, and would let an endless
writer evade the bound on its channel.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterator, Sequence
from dataclasses import replace
from functools import partial
from typing import Any, NamedTuple

from roamcheck.model.compiler.channels import Timed, payload
from roamcheck.model.compiler.execution import Outcome
from roamcheck.model.compiler.layout import Channel, SlotName, lane_slot
from roamcheck.model.compiler.steps import DELIVER_TOGETHER, Arguments, SlotValues, StepFactory
from roamcheck.model.interface import Disabled, Footprint, Step, StepContext, StepKind
from roamcheck.nodes.values.identity import ExactTuple
from roamcheck.programs.segments import DATA, MAX_JOINED, Burst, Segment

TOO_FEW = Disabled("two consecutive writes can arrive")


class Stream(NamedTuple):
    """One direction of a TCP connection.

    An open stream has its own slot in the model's state. Ended streams share a slot.
    """

    channel: Channel
    lane: int = 0  # for an open connection, its position by age among those of the two nodes
    ended: int | None = None  # for an ended connection, the receiver's number for it

    @property
    def slot(self) -> SlotName:
        """The name of the slot that holds this stream's segments in flight."""
        if self.ended is None:
            return lane_slot(self.channel, self.lane)
        return "ended", *self.channel

    @property
    def arguments(self) -> Arguments:
        """The arguments of the step that delivers a single segment of this stream.

        They identify the stream in traces. Lane 0 is the default, and goes unnamed.
        """
        ends = ("from", self.channel[0]), ("to", self.channel[1])
        if self.ended is not None:
            return *ends, ("connection", str(self.ended))
        return (*ends, ("lane", str(self.lane))) if self.lane else ends

    def in_flight(self, value: tuple[Any, ...]) -> Sequence[object]:
        """Return the stream's segments in flight, given the `value` of its slot.

        An open stream's slot is its queue. The shared slot has a record for each ended connection.
        """
        if self.ended is None:
            return value
        return next((each.messages for each in value if each.number == self.ended), ())

    def without_first(self, count: int, value: tuple[Any, ...]) -> tuple[Any, ...]:
        """Return the slot's `value` without the first `count` segments of this stream."""
        if self.ended is None:
            return value[count:]
        return tuple(
            replace(each, messages=each.messages[count:]) if each.number == self.ended else each
            for each in value
        )


def leading_writes(in_flight: Sequence[object]) -> list[Segment]:
    """Return the data segments at the front of a queue whose minimum latency has passed.

    With a `latency`, each segment is wrapped in a `Timed`, whose `earliest` counts the ticks until
    it may arrive. "last data" is a write after which the sender waits for room in the TCP window.
    """
    writes = []
    for item in in_flight:
        segment = payload(item)
        if segment.kind not in DATA or (isinstance(item, Timed) and item.earliest):
            break
        writes.append(segment)
        # This kind asks for an answer, so it must be the last one joined.
        if segment.kind == "last data":
            break
    return writes


def joined(writes: Sequence[Segment]) -> Segment:
    """Return the writes as one segment, which has the kind of the last write.

    If there are too many for the search to try each smaller group, the segment is a `Burst`, which
    makes the verdict mention that limit.
    """
    has_skipped_counts = len(writes) > MAX_JOINED + 1
    segment_class = Burst if has_skipped_counts else Segment
    return segment_class(writes[-1].kind, b"".join(each.data for each in writes))


def joining_steps(factory: StepFactory, stream: Stream) -> Iterator[Step]:
    """Yield the steps that deliver several of a stream's writes at once.

    There is one step for each outcome of `deliver`. Their kind is PROTOCOL, since joined writes are
    normal behaviour and no fault.
    """
    layout = factory.layout
    channel = stream.channel
    slot = stream.slot

    def deliver(slots: SlotValues, _: object) -> Iterator[Outcome | Disabled]:
        """Yield the outcomes of receiving 2 to MAX_JOINED writes at once, and of receiving all."""
        in_flight = stream.in_flight(slots[slot])
        writes = leading_writes(in_flight)
        if len(writes) < 2:
            yield TOO_FEW
            return
        # Whatever holds back the first write, such as a partition, holds back all. If nothing does,
        # `first` says on which connection the writes arrive.
        first = factory.arrive(slots, channel, in_flight[0], stream.ended, stream.lane)
        if isinstance(first, Disabled):
            yield first
            return
        counts = [*range(2, min(len(writes), MAX_JOINED + 1)), len(writes)]
        # A search tries every count, and a run on live objects picks one.
        for count in layout.tried(counts):
            execution = layout.begin_step(slots)
            execution.values[slot] = stream.without_first(count, slots[slot])
            arrival = first._replace(message=joined(writes[:count]))
            yield from factory.receive(execution, channel, arrival)

    def fairness_class(step: Step, context: StepContext) -> Hashable:
        """Return the fairness class of an ordinary delivery, so that a joined one counts as
        such.
        """
        # A class begins with its action's name. Fairness treats steps of equal class as one.
        own: Any = step.fairness_class and step.fairness_class(context)
        return ExactTuple(("deliver" if stream.ended is None else "deliver ended", *own[1:]))

    def footprint_for(value: tuple[Any, ...]) -> Footprint | Disabled:
        return footprint if len(leading_writes(stream.in_flight(value)[:2])) == 2 else TOO_FEW

    # The step also accesses the receiver's slots, and those of faults that can stop a delivery.
    reads, appends = layout.handler_accesses(channel[1])
    accesses = [slot, *reads, *layout.fault_reads("deliver", channel)], appends
    footprint = factory.footprint(accesses)
    steps = factory.make_steps(
        DELIVER_TOGETHER, stream.arguments, StepKind.PROTOCOL, deliver, accesses, serves=slot
    )
    # `footprint_for` lets an engine rule the step out from the stream's slot alone.
    for step in factory.with_dynamic_footprint(steps, slot, footprint_for):
        yield replace(step, fairness_class=partial(fairness_class, step))
