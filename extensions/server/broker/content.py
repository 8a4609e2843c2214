"""Encode and validate the events and filters of the publish/subscribe service.

The protocol treats an event or a filter as an opaque name. Here that name is the whole JSON text,
for an event `[id, attributes, payload, encoding]`. So nothing has to be declared or stored in a
table, and an event is freed with the last message or queue that holds it.
"""

from __future__ import annotations

import json
import re
import secrets
from base64 import b64decode, b64encode
from collections.abc import Mapping
from dataclasses import replace
from functools import lru_cache
from math import isfinite
from typing import Any, NamedTuple

from roamcheck.nodes.errors import UsageError
from roamcheck.nodes.support.parsing import parse_json
from roamcheck.nodes.support.quoting import show
from roamcheck.spec import filters
from roamcheck.spec.messages import EventId, FilterId
from roamcheck.spec.pubsub import family
from roamcheck.spec.readings import PRINTED, REPAIRED
from roamcheck.spec.rules import Rules

MAX_EVENT_BYTES = 1 << 18
MAX_FILTER_BYTES = 1 << 12
MAX_FILTERS = 1_000  # per client
MAX_PAYLOAD_DEPTH = 32
MAX_ID_LENGTH = 64
MAX_INTEGER = 2**63 - 1  # of a count or a sequence number
LOSS_SUFFIX = ',"lost"]'
UNCOUNTED = "uncounted-"  # begins the ID of a loss report whose number is only a placeholder
UNNAMED = re.compile(r"client-[0-9a-f]{16}")  # the name of a client that was given none

to_json = json.JSONEncoder(separators=(",", ":"), allow_nan=False).encode
parse_prefix = json.JSONDecoder().raw_decode


class Event(NamedTuple):
    """A delivered event. `payload` is bytes or JSON data, as published."""

    id: str
    attributes: dict[str, filters.Value]
    payload: Any


def encode_event(identifier: str, attributes: Mapping[str, Any], payload: Any) -> EventId:
    """Return an event's text. Raises UsageError."""
    table = dict(filters.parse_attributes(attributes))
    encoding = "json"
    if isinstance(payload, bytes | bytearray):
        payload = b64encode(payload).decode()
        encoding = "base64"
    require_json(payload, MAX_PAYLOAD_DEPTH)
    try:
        text = to_json([identifier, table, payload, encoding])
    except (TypeError, ValueError) as error:
        raise UsageError(f"expected bytes or JSON data as the payload: {error}") from None
    require_size("an event", text, MAX_EVENT_BYTES)
    return EventId(text)


def decode_event(text: str) -> Event:
    """Parse an event or a loss report. Raises ValueError."""
    match parse_json(text):
        case [name, attributes, payload, kind] if type(name) is str and type(attributes) is dict:
            if kind == "json":
                return Event(name, attributes, payload)
            if kind == "base64" and type(payload) is str:
                return Event(name, attributes, b64decode(payload, validate=True))
            if is_loss_report(text) and type(payload) is int and 0 < payload <= MAX_INTEGER:
                return Event(name, {}, payload)
    raise UsageError('expected an event: [ID, ATTRIBUTES, PAYLOAD, "json" or "base64"]')


def event_id(text: str) -> str:
    """Return the ID of an event that a broker has validated, without parsing its payload."""
    return str(parse_prefix(text, text.index('"'))[0])


def validate_event(text: str) -> filters.Attributes:
    """Return the attributes of an event or a loss report. Raises ValueError if it is invalid."""
    require_size("an event", text, MAX_EVENT_BYTES)
    event = decode_event(text)
    require_size("an event ID", event.id, MAX_ID_LENGTH)
    require_json(event.payload, MAX_PAYLOAD_DEPTH)
    return filters.parse_attributes(event.attributes)


@lru_cache(maxsize=1)  # an event is validated, then matched against each filter in turn
def validated_attributes(text: str) -> filters.Attributes:
    """Return a published event's attributes. Raises ValueError if any part of it is invalid."""
    if is_loss_report(text):
        raise UsageError("only brokers report lost events")
    return validate_event(text)


def loss_report(count: int) -> EventId:
    """Return a notice of `count` dropped events, which is routed like an event."""
    return EventId(to_json([secrets.token_hex(8), {}, min(count, MAX_INTEGER), "lost"]))


def uncounted_loss_report(cause: str) -> EventId:
    """Return a notice that events may be lost. Those with one `cause` count as duplicates."""
    return EventId(to_json([UNCOUNTED + cause, {}, 1, "lost"]))


def events_in(text: str) -> int:
    """Return 1 for an event, and for a loss report the number that it reports."""
    return int(decode_event(text).payload) if is_loss_report(text) else 1


def is_loss_report(text: str) -> bool:
    return text.endswith(LOSS_SUFFIX)


def encode_filter(table: Mapping[str, Any]) -> FilterId:
    """Return a filter's canonical JSON text, the same for all spellings. Raises UsageError."""
    text = to_json(filters.filter_table(filters.parse_filter(table)))
    require_size("a filter", text, MAX_FILTER_BYTES)
    return FilterId(text)


@lru_cache(maxsize=10_000)
def decode_filter(text: str) -> filters.Filter:
    """Parse a filter. Raises ValueError."""
    require_size("a filter", text, MAX_FILTER_BYTES)
    return filters.parse_filter(parse_json(text))


def require_size(subject: str, text: str, limit: int) -> None:
    """Raise UsageError unless `text` is ASCII and has at most `limit` bytes.

    ASCII is required so that the length in characters is the size in bytes.
    """
    if not text.isascii():
        raise UsageError(f"{subject} must be ASCII; use JSON's \\u escapes")
    if len(text) > limit:
        raise UsageError(f"{subject} may have {limit:,} bytes as JSON, got {len(text):,}")


def require_json(value: Any, levels: int) -> None:
    """Raise UsageError if a payload is nested too deeply, or JSON cannot represent it exactly."""
    if isinstance(value, (dict, list, tuple)):
        if not levels:
            raise UsageError(f"a payload may be nested at most {MAX_PAYLOAD_DEPTH} levels deep")
        for key in value if isinstance(value, dict) else ():
            if not isinstance(key, str):
                raise UsageError(f"expected strings as the keys of a payload, got {show(key)}")
        for item in value.values() if isinstance(value, dict) else value:
            require_json(item, levels - 1)
    elif isinstance(value, float) and not isfinite(value):
        raise UsageError(f"expected finite numbers in a payload, got {value}")


class ContentRules(Rules):
    """The protocol's rules, with filters matched against events by parsing their JSON texts.

    The model checker instead looks matches up in a precomputed table.
    """

    def matches(self, f: FilterId, e: EventId) -> bool:
        return filters.matches(decode_filter(f), validated_attributes(e))


# These rules do not number or acknowledge messages. `link.py` does that, for whole batches.
RULES = ContentRules(PRINTED, repeats_uns=True, lists_filters=True)
FAMILY = replace(family(REPAIRED, {}), rules=RULES, notes=False)
