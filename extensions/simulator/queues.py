"""Find the queues of messages in flight, so that the simulator can give them arrival times.

A queue is a FIFO channel, or one direction of a TCP connection. In a model with a clock, equal
messages on an unordered channel also form a queue. A slot is given by its index in the state.
"""

from __future__ import annotations

from collections import Counter
from typing import Any, NamedTuple

from roamcheck.model.compiler.channels import Timed
from roamcheck.model.compiler.durations import model_tick
from roamcheck.model.compiler.layout import NodeLayout, has_tag
from roamcheck.model.interface import Model, Slot, Step
from roamcheck.nodes.values.identity import distinct, identity, is_same


class QueueKey(NamedTuple):
    channel: Slot
    connection: int | None = None  # over TCP, the receiver's number for the connection
    message: str | None = None  # the message's identity, on an unordered channel

    @property
    def is_provisional(self) -> bool:
        """Whether the queue's TCP connection is so new that its receiver has not yet numbered
        it.
        """
        return self.connection is not None and self.connection < 0


class Queues:
    """An index of the slots that hold messages in flight, for finding the queues of a state."""

    def __init__(self, model: Model, layout: NodeLayout) -> None:
        """Find the slots of the state that hold messages in flight."""
        # `takes` is the FIFO channel whose first message a step consumes, if any.
        takes = (step.footprint.takes for step in model.steps)
        self.fifo = {slot: QueueKey(slot) for slot in takes if slot is not None}
        # The slot ("ended", u, v) holds the ended TCP connections of the channel (u, v).
        self.ended = {  # the channel, by the slot of its ended connections
            slot: layout.slot[name[1:]]
            for name, slot in layout.slot.items()
            if has_tag(name, "ended") and name[1:] in layout.slot
        }
        # Over TCP, each live connection of a channel has its own slot of messages, called a lane.
        # This maps each such slot to its channel and lane number.
        self.lanes = {
            layout.slot[name]: (channel, lane)
            for channel in layout.channels
            if ("live", *channel) in layout.slot
            for lane, name in enumerate(layout.lane_slots(channel))
        }
        self.slot = layout.slot
        # In a timed model, the copies of one message on an unordered channel form a queue.
        has_copies = model_tick(model) is not None and not layout.policy.is_fifo
        self.unordered = [layout.slot[channel] for channel in layout.channels] if has_copies else []

    def lengths(self, state: tuple[Any, ...]) -> dict[QueueKey, int]:
        """Return the lengths of the queues that are not empty, ended connections first."""
        lengths = {
            QueueKey(channel, ended.number): len(ended.messages)
            for slot, channel in self.ended.items()
            for ended in state[slot]
            if ended.messages
        }
        lengths |= {self.key(slot, state): len(state[slot]) for slot in self.fifo if state[slot]}
        for slot in self.unordered:
            lengths |= Counter(QueueKey(slot, message=identity(m.item)) for m in state[slot])
        return lengths

    def key(self, slot: Slot, state: tuple[Any, ...]) -> QueueKey:
        """Return the key of the FIFO queue in `slot`, which must not be empty.

        A TCP connection always keeps the same key, even if it ends or its messages change slots.
        """
        if slot not in self.lanes:
            return self.fifo[slot]
        (u, v), lane = self.lanes[slot]
        if ("ends", u, v) not in self.slot:
            return QueueKey(slot, state[self.slot["live", v, u]])
        numbers = [end.peer_number for end in state[self.slot["ends", u, v]]]
        return QueueKey(self.slot[u, v], [n for n in numbers if n is not None][lane])

    def source(self, step: Step, state: tuple[Any, ...]) -> QueueKey | None:
        """Return the key of the queue from which an enabled step takes a message, or None."""
        if step.footprint.takes is not None:
            return self.key(step.footprint.takes, state)
        if step.serves in self.ended:
            return QueueKey(self.ended[step.serves], int(dict(step.arguments)["connection"]))
        if step.serves in self.unordered:
            return QueueKey(step.serves, message=identity(selected(step, state[step.serves]).item))
        return None

    def has_older_copy(self, step: Step, state: tuple[Any, ...]) -> bool:
        """Return whether a step delivers a message while an older copy of it is still in flight.

        Only an unordered channel allows that. The older copy has the earlier deadline (`latest`).
        """
        if step.serves not in self.unordered:
            return False
        message = selected(step, channel := state[step.serves])
        return any(m.latest < message.latest and is_same(m.item, message.item) for m in channel)


def selected(step: Step, channel: tuple[Timed, ...]) -> Timed:
    """Return the message of an unordered channel that a step delivers.

    The step's argument `which` counts the distinct messages from 1.
    """
    return distinct(channel)[int(dict(step.arguments).get("which", 1)) - 1]
