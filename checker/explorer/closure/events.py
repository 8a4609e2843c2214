"""The events of a scope, whose few names are used again and again."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping
from itertools import count, islice
from typing import Any

from roamcheck.checker.explorer.hunts.universe import FILTER_NAMES, MATCHED, attributes_of
from roamcheck.checker.pubsub.normal.form import event_records, events_in
from roamcheck.checker.pubsub.normal.numbers import declarations
from roamcheck.model.interface import (
    Predicate,
    Property,
    PropertyKind,
)
from roamcheck.model.pubsub.world import World
from roamcheck.model.scenario.data import ScenarioEvent
from roamcheck.nodes.violation import Violation
from roamcheck.spec.state import Broker

from .scopes import Scope

PUBLISHER = "p1"
FORGETS_EVENTS = "(forgets events)"
WAITING_EVENTS = ("queues", "custody")  # the fields in which an event is still on its way


class EventNames:
    """The events of a scope: for each set of filters that one can match, as many as are in play.

    An event's number decides what it matches; see `MATCHED`.
    """

    def __init__(self, scope: Scope, finished: int) -> None:
        sizes = scope.sizes
        filters = set(FILTER_NAMES[: sizes.filters if scope.varies_events else 1])
        numbers = [MATCHED.index(each) + 1 for each in set(MATCHED) if filters.issuperset(each)]
        self.alike = [[*islice(same_matching(f"e{n}"), sizes.events)] for n in sorted(numbers)]
        self.in_play = sizes.events
        self.names = sorted(e for events in self.alike for e in events)
        # For the tests of premises.
        fresh = self.fresh_names(Counter(self.names), above="e9")
        self.aliases = {e: names[0] for e, names in fresh.items()}
        self.finished = [f"e{number}" for number in range(200, 200 + finished)]

    def declared(self) -> tuple[ScenarioEvent, ...]:
        names = (*self.names, *self.aliases.values(), *self.finished)
        return tuple(ScenarioEvent(e, PUBLISHER, attributes_of(e)) for e in names)

    @staticmethod
    def fresh_names(uses: Mapping[str, int], above: str = "") -> dict[str, list[str]]:
        """Return a new name for each use of each event. They sort as the events do."""
        fresh = {}
        for e in sorted(uses):
            fresh[e] = [*islice(filter(above.__lt__, same_matching(e)), uses[e])]
            above = max(fresh[e])
        return fresh


def same_matching(event: str) -> Iterator[str]:
    return (f"e{number}" for number in count(int(event[1:]), len(MATCHED)))


def memory_property(world: World, events: EventNames) -> Property:
    """Return the property that no node at rest remembers an event.

    Such an event may never be finished, and is then never published again.
    """

    def remembered(values: tuple[Any, ...]) -> Violation | None:
        (node,) = values
        is_broker = isinstance(node, Broker)
        exempt = WAITING_EVENTS if is_broker else event_records(node)
        waiting = (
            {e for s in world.subscriber for e in world.acts.held(node, s)} if is_broker else ()
        )
        for name in declarations(type(node)):
            found = () if name in exempt else events_in(getattr(node, name), events.names)
            if any(e not in waiting for e in found):
                return Violation(f"{node.me} remembers an event in `{name}`")
        return None

    slots = (*world.broker.values(), *world.subscriber.values())
    predicates = tuple(Predicate((slot,), remembered) for slot in slots)
    return Property(FORGETS_EVENTS, PropertyKind.QUIESCENT, predicates, required=False)
