"""The one step in which an event of a scope is published.

A publisher with a state of its own would multiply the states, and show nothing new: an event that
waits on its link is an event that is published later. So one step is composed of the publisher's
real steps, from its arrival to its departure.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from roamcheck.checker.explorer.hunts.runs import RunStep
from roamcheck.checker.explorer.hunts.steps import define_move
from roamcheck.model.compiler.layout import HALF_OPEN, SlotName
from roamcheck.model.interface import (
    Disabled,
    Footprint,
    Layout,
    Model,
    SlotSpec,
    State,
    Step,
    StepContext,
    StepKind,
    fire,
)
from roamcheck.model.pubsub.build import action_steps
from roamcheck.model.pubsub.world import World

from .events import PUBLISHER, EventNames


def publisher_moves(b: str, event: str, visits: bool) -> list[RunStep]:
    """Return the moves of a publication. After each, all that is pending on its link happens."""
    publish = "publish", PUBLISHER, event
    return [("attach", PUBLISHER, b), publish, ("detach", PUBLISHER, "")] if visits else [publish]


def publication_steps(
    world: World, base: Model, events: EventNames, cost: Any, visits: bool
) -> Iterator[Step]:
    """Yield the step for each broker and event. Unless it `visits`, the publisher is there."""
    for b in world.broker:
        link = PublisherLink(world, base, b, visits)
        for alike in events.alike:
            for k, event in enumerate(alike):
                moves = [define_move(world, move) for move in publisher_moves(b, event, visits)]
                parts = [next(action_steps(world, move, cost=None)) for move in moves]
                act = partial(link.publish, parts, alike[:k], events.in_play)
                arguments = ("broker", b), ("event", event)
                yield Step("publish", arguments, StepKind.ENVIRONMENT, act, link.footprint, cost)


class PublisherLink:
    """Fires the steps between the publisher and one broker, on a state that has little else."""

    def __init__(self, world: World, base: Model, b: str, visits: bool) -> None:
        self.b = b
        self.visits = visits
        self.publisher = world.slot[PUBLISHER]
        reads, appends = world.handler_accesses(b, PUBLISHER)
        flags: list[SlotName] = (
            [] if visits else [(HALF_OPEN, PUBLISHER, b), (HALF_OPEN, b, PUBLISHER)]
        )
        self.flags = world.factory.footprint((flags, [])).reads
        appends = [*appends, *(("back", *c) for c in world.return_channels if c[0] == b)]
        appends = [name for name in appends if name not in reads and PUBLISHER not in name]
        self.footprint: Footprint = world.factory.footprint(([PUBLISHER, *reads, *flags], appends))
        # A slot that is only appended to starts as an empty queue, and so collects its items.
        slots = list(base.layout.slots)
        self.blank = list(base.initial_states[0])
        for slot in self.footprint.appends:
            slots[slot] = SlotSpec(slots[slot].name)
            self.blank[slot] = ()
        self.model = replace(base, layout=Layout(tuple(slots)))
        self.protocol_steps = [
            step
            for step in base.steps
            if step.kind is StepKind.PROTOCOL and {*dict(step.arguments).values()} == {b, PUBLISHER}
        ]

    def publish(
        self, moves: Sequence[Step], earlier: Sequence[str], in_play: int, context: StepContext
    ) -> Disabled | None:
        """`earlier` are the names with the same filters, which are used first."""
        publisher = context[self.publisher]
        if len(publisher.published) >= in_play or not set(earlier) <= set(publisher.published):
            return Disabled("few events are in play")
        is_there = publisher.broker == self.b and not any(context[flag] for flag in self.flags)
        if not self.visits and not is_there:
            return Disabled(f"{PUBLISHER} is attached to {self.b}")
        state: State = tuple([context.get(slot, blank) for slot, blank in enumerate(self.blank)])
        for move in moves:
            after = fire(self.model, move, state)
            if isinstance(after, Disabled):
                return after
            state = self.drained(after)
        for slot in self.footprint.reads:
            context[slot] = state[slot]
        for slot in self.footprint.appends:
            items: Any = state[slot]
            if items:
                context.send(slot, *items)
        return None

    def drained(self, state: State) -> State:
        for step in self.protocol_steps:
            if step.serves is not None and not self.model.idle(step.serves, state[step.serves]):
                after = fire(self.model, step, state)
                if not isinstance(after, Disabled):
                    return self.drained(after)
        return state
