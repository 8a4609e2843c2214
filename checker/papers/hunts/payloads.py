"""Infer which message fields carry whole events, so that traffic can be measured in bytes.

In the model, a message holds only event ids. An id may stand for the event with all its bytes, or
merely name it, as in a receipt. To tell which, we observe a run. A field has whole events as its
payload if a node first learns of an event from it, and then accepts, queues or forwards that event.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import fields
from typing import Any

from roamcheck.model.papers.layout import ScenarioLayout
from roamcheck.nodes.interface import Note
from roamcheck.spec.messages import EVENT_MESSAGES, unwrapped
from roamcheck.spec.own import own_fields, strings_in
from roamcheck.spec.state import Broker, Subscriber

MessageField = tuple[type, str]


class Payloads:
    def __init__(self, layout: ScenarioLayout) -> None:
        self.events = layout.rules.matching
        self.with_payload = {(cls, "event") for cls in (*EVENT_MESSAGES, *layout.protocol.returns)}
        self.learned_from: dict[tuple[str, str], MessageField] = {}  # by node and event
        # Where events came from. If a node learns of an event from message field A and sends it on
        # in field B, then `sources[B]` contains A.
        self.sources: defaultdict[MessageField, set[MessageField]] = defaultdict(set)

    def count(self, message: Any) -> int:
        """Return how many events the message has in known payload fields."""
        return sum(field in self.with_payload for field, _ in self.events_in(message))

    def events_in(self, message: Any) -> Iterator[tuple[MessageField, str]]:
        message = unwrapped(message)
        for field in fields(message):
            for text in strings_in(getattr(message, field.name)):
                if text in self.events:
                    yield (type(message), field.name), text

    def before_receipt(self, node: Any, message: Any) -> None:
        """Record which field of the message tells the node of each event.

        Skip an event whose id the node already stores, unless the field is known to hold payloads:
        the message probably just requests that event.
        """
        for field, event in self.events_in(message):
            if field in self.with_payload or event not in stored_names(node):
                self.learned_from[node.me, event] = field

    def after_call(self, node: Any, sends: Sequence[Any]) -> None:
        for event in whole_events(node):
            if source := self.learned_from.get((node.me, event)):
                self.add_payload_field(source)
        for message in (send[1] for send in sends if not isinstance(send, Note)):
            for field, event in self.events_in(message):
                if source := self.learned_from.get((node.me, event)):
                    self.sources[field].add(source)
                    if field in self.with_payload:
                        self.add_payload_field(source)

    def add_payload_field(self, field: MessageField) -> None:
        if field not in self.with_payload:
            self.with_payload.add(field)
            for source in self.sources[field]:
                self.add_payload_field(source)


def whole_events(node: object) -> Sequence[str]:
    """Return the events that a node certainly has, and does not only know by name."""
    if isinstance(node, Broker):
        return [event for _, queue in node.queues for event in queue]
    return node.received if isinstance(node, Subscriber) else ()


def stored_names(node: Any) -> set[str]:
    """Return the strings that a node stores, without a client's bookkeeping for properties."""
    if isinstance(node, Broker):
        return {*strings_in(node)}
    added = tuple(getattr(node, name) for name, _ in own_fields(node))
    return {*whole_events(node), *node.published, *strings_in(added)}
