"""Test that a handler depends neither on finished events nor on the name of an event."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import Any

from roamcheck.model.pubsub.world import World
from roamcheck.spec.copying import replace
from roamcheck.spec.state import Broker, Publisher, Subscriber

from .calls import Call, React, Reaction
from .form import event_records, events_in
from .names import Renaming

# A test with each of these many finished events catches a handler that counts them.
FINISHED_COUNTS = (1, 2, 3, 4, 8, 64)


class EventTest:
    def __init__(
        self, world: World, react: React, alias: Renaming, finished: Sequence[str]
    ) -> None:
        self.world = world
        self.react = react
        self.alias = alias
        self.finished = tuple(finished)

    def __call__(self, call: Call, expected: Reaction) -> str | None:
        alias = self.alias
        own = call.own
        events = [*alias.names]
        if events_in(own, events) or events_in(call.arguments, events):
            actual = self.react(Call(alias(own), call.event, alias(call.arguments)))
            if actual != (alias(expected.own), alias(expected.sends)):
                return "depends on the name of an event"
        if isinstance(own, Broker) or expected.own is None:
            return None
        for count in FINISHED_COUNTS:
            finished = self.finished[:count]
            actual = self.react(call._replace(own=with_finished(own, finished)))
            if actual.sends != expected.sends or without(actual.own, finished) != expected.own:
                return "depends on events that are finished"
        if isinstance(own, Publisher) and not own.attached:
            for b in self.world.broker:
                if self.react(call._replace(own=replace(own, broker=b))) != expected:
                    return "depends on its former broker"
        return None


def with_finished(client: Subscriber | Publisher, finished: tuple[str, ...]) -> Any:
    records = event_records(client).items()
    return replace(client, **{name: (*finished, *events) for name, events in records})  # type: ignore[arg-type]


def without(client: Any, finished: Collection[str]) -> Any:
    if isinstance(client, Subscriber | Publisher):
        records = event_records(client).items()
        kept: Any = {name: tuple(e for e in each if e not in finished) for name, each in records}
        return replace(client, **kept)
    return client
