"""Give each socket write of a trace a readable text, such as "POST /charges" in place of bytes.

A `Transcript` joins the writes of each connection into two streams, one for each direction, and
decodes them as HTTP, Redis or MQTT. A write is described by the decoded units that it overlaps.
Long values are shortened, but keep the parts that differ from similar values in the trace.
"""

from __future__ import annotations

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Iterator, Sequence
from functools import cached_property
from itertools import accumulate
from typing import NamedTuple

from roamcheck.checker.counterexamples.traces.trace import Trace, TraceStep
from roamcheck.checker.counterexamples.traces.tracking import (
    Decoded,
    TrackedMessage,
    track_messages,
)
from roamcheck.nodes.sends import DISCARDED
from roamcheck.programs.runtime.describe import MAX_BYTES, bytes_text
from roamcheck.programs.segments import DATA, Post, Segment

from . import http, mqtt, redis
from .abridging import abridged, with_differences
from .units import Field, Shown, Stream, Unit

MAX_UNITS = 8  # the most units in the brief text of one write
MAX_DETAIL = 100_000  # the most characters of one value on an HTML page; a write may be huge


class Direction:
    """What one end of a connection has written."""

    def __init__(self, writes: Sequence[TrackedMessage]) -> None:
        self.writes = writes
        data = [write.payload.data for write in writes]
        self.stream = Stream(b"".join(data), [*accumulate(map(len, data))])
        self.units: Sequence[Unit] = ()

    def places(self) -> Iterator[tuple[TrackedMessage, Place]]:
        for write, end in zip(self.writes, self.stream.ends, strict=True):
            yield write, Place(self, end - len(write.payload.data), end)


class Place(NamedTuple):
    """A range of bytes in a stream: one write, or several that arrive together."""

    direction: Direction
    start: int
    end: int

    def units(self) -> Iterator[tuple[str, Unit]]:
        """Yield (prefix, unit) for each unit that overlaps this range.

        The prefix is "" for a whole unit, and a phrase such as "the start of " for a part.
        """
        units = self.direction.units
        first = bisect_right(units, self.start, key=lambda unit: unit.end)
        start = units[first - 1].end if first else 0
        for unit in units[first:]:
            if start >= self.end:
                return
            if start >= self.start:
                yield "" if unit.end <= self.end else "the start of ", unit
            else:
                yield "the rest of " if unit.end <= self.end else "more of ", unit
            start = unit.end

    @property
    def undecoded(self) -> bytes:
        units = self.direction.units
        return self.direction.stream.data[max(self.start, units[-1].end if units else 0) : self.end]


class Transcript:
    """The decoded socket traffic of one trace.

    Nothing is decoded until a text is asked for, so a trace that is not shown costs nothing.
    """

    def __init__(self, trace: Trace) -> None:
        self.trace = trace

    # ---- the streams -----------------------------------------------------------------------------

    @cached_property
    def messages(self) -> list[TrackedMessage]:
        trace = self.trace
        messages = track_messages(trace.model, trace.vectors[0], trace.steps, lambda _: False)
        # Look up the connection's name for a write on an ended connection. Such a write enters no
        # queue, so it has no name yet.
        names = (name for step in trace.steps for name in discarding_connections(step))
        for message in messages:
            if message.sent_at and message.unsent and message.unsent.cause == DISCARDED:
                message.connection_name = next(names, None)
        return messages

    @cached_property
    def directions(self) -> list[Direction]:
        writes: dict[tuple[int, str, str], list[TrackedMessage]] = defaultdict(list)
        for message in self.messages:
            is_write = isinstance(message.payload, Segment) and message.payload.kind in DATA
            if is_write and message.connection_name is not None:
                writes[message.connection_name, message.sender, message.receiver].append(message)
        directions = {key: Direction(each) for key, each in writes.items()}
        for (name, sender, receiver), client in directions.items():
            server = directions.get((name, receiver, sender), Direction(()))
            # In all of these protocols the client speaks first.
            if not server.writes or client.writes[0].sent_at <= server.writes[0].sent_at:
                for protocol in (http, redis, mqtt):
                    sent, received = protocol.decode(client.stream, server.stream)
                    if sent:
                        client.units = sent
                        server.units = received
        return [*directions.values()]

    @cached_property
    def places(self) -> list[tuple[TrackedMessage, Place]]:
        return [pair for direction in self.directions for pair in direction.places()]

    def find(self, data: bytes, number: int) -> Iterator[tuple[TrackedMessage, Place]]:
        """Yield (write, place) wherever `data` is in flight during step `number`.

        `data` may span several writes. `write` is then the first of them.
        """
        for write, (direction, start, _) in self.places:
            if data and write.sent_at <= number <= (write.ended_at or number):
                stream = direction.stream
                end = start + len(data)
                if stream.data.startswith(data, start) and end in stream.ends:
                    yield write, Place(direction, start, end)

    # ---- what a text is compared with ------------------------------------------------------------

    @cached_property
    def values(self) -> dict[tuple[str, ...], list[str]]:
        """The sorted, distinct texts of each part of each kind of unit.

        A key is like ("POST", "subject") or ("POST", "field", name).
        """
        values: dict[tuple[str, ...], set[str]] = defaultdict(set)
        for unit in (unit for direction in self.directions for unit in direction.units):
            values[unit.kind, "subject"].add(unit.subject)
            values[unit.kind, "content"].add(unit.content)
            for field in unit.fields:
                values[unit.kind, "field", field.name].add(field.value)
        return {key: sorted(texts) for key, texts in values.items()}

    @cached_property
    def varying(self) -> set[tuple[str, str, Field]]:
        """The fields that vary between units with the same sender and title.

        Each is given as (sender, title, field).
        """
        fields: dict[tuple[str, str], list[set[Field]]] = defaultdict(list)
        for direction in self.directions:
            for unit in direction.units:
                fields[direction.writes[0].sender, unit.title].append({*unit.fields})
        return {
            (*key, field)
            for key, sets in fields.items()
            for field in set.union(*sets) - set.intersection(*sets)
        }

    @cached_property
    def literals(self) -> list[str]:
        """The distinct writes and datagrams that are not decoded, sorted."""
        data = {place.undecoded for _, place in self.places}
        for step in self.trace.steps:
            served = (arguments[0] for _, event, arguments in step.events if event == "served")
            data |= {request.segment.data for request in served if isinstance(request, Post)}
        return sorted(map(repr, data))

    # ---- texts -----------------------------------------------------------------------------------

    def text(self, data: bytes, number: int) -> str:
        """Return the brief text of a write that step `number` mentions.

        Equal bytes may mean different things at different places in a stream. A write that this
        step sends or receives is preferred. If the meaning is still ambiguous, the bytes are shown.
        """
        found = [*self.find(data, number)]
        own = [place for write, place in found if number in (write.sent_at, write.ended_at)]
        texts = {*map(self.brief, own or [place for _, place in found])}
        return texts.pop() if len(texts) == 1 else self.bytes_text(data)

    def title(self, data: bytes, number: int, sender: str, receiver: str) -> str | None:
        """Return a few words for a write, such as "POST /charges", if it is decoded."""
        titles = {
            next((extent + unit.title for extent, unit in place.units()), None)
            for write, place in self.find(data, number)
            if (write.sender, write.receiver) == (sender, receiver)
        }
        return titles.pop() if len(titles) == 1 else None

    def is_greeting(self, data: bytes, number: int) -> bool:
        """Return whether a write of step `number` only belongs to the set-up of its connection."""
        places = [place for _, place in self.find(data, number)]
        if not places or any(place.undecoded for place in places):
            return False
        return all(unit.is_greeting for place in places for _, unit in place.units())

    def bytes_text(self, data: bytes) -> str:
        literal = repr(data)
        if len(literal) <= MAX_BYTES or not (text := with_differences(literal, self.literals)):
            return bytes_text(data)
        return text if text == literal else f"{text} ({len(data):,} bytes)"

    def brief(self, place: Place) -> str:
        sender = place.direction.writes[0].sender
        units = [*place.units()]
        texts = [extent + self.unit_text(unit, sender) for extent, unit in units[:MAX_UNITS]]
        if len(units) > MAX_UNITS:
            texts.append(f"{len(units) - MAX_UNITS:,} more")
        if place.undecoded:
            texts.append(self.bytes_text(place.undecoded))
        return "; ".join(texts)

    def unit_text(self, unit: Unit, sender: str) -> str:
        fields = ", ".join(
            f"{field.name}: {abridged(field.value, self.values[unit.kind, 'field', field.name])}"
            for field in unit.fields
            if field.shown is Shown.ALWAYS
            or (field.shown is Shown.IF_IT_VARIES and (sender, unit.title, field) in self.varying)
        )
        parts = (
            unit.kind,
            abridged(unit.subject, self.values[unit.kind, "subject"]),
            fields and f"[{fields}]",
            abridged(unit.content, self.values[unit.kind, "content"]),
        )
        return " ".join(filter(None, parts))

    def label(self, place: Place) -> str:
        """Return a write's label for an arrow in a chart, which has no room for field names."""
        extent, unit = next(place.units(), ("", None))
        if unit is None:
            return self.brief(place)
        sender = place.direction.writes[0].sender
        values = (
            field.value
            for field in unit.fields
            # A bare number says nothing.
            if field.shown is not Shown.NEVER and not field.value.isdigit()
            if (sender, unit.title, field) in self.varying
        )
        return " ".join(filter(None, (extent + unit.short_title, *values, unit.content)))

    def decodings(self) -> Iterator[tuple[int, Decoded]]:
        """Yield each write's index among the trace's messages, and its texts for the HTML page."""
        indices = {id(message): index for index, message in enumerate(self.messages)}
        for write, place in self.places:
            rows = [row for _, unit in place.units() for row in unit_rows(unit)]
            rows.append(("bytes", repr(write.payload.data)))
            details = [(name, capped(text)) for name, text in rows]
            yield indices[id(write)], Decoded(self.brief(place), self.label(place), details)


def discarding_connections(step: TraceStep) -> Iterator[int | None]:
    """For each send that a step discards, yield the number that names its connection.

    A send is discarded if its connection has failed and the sender has not noticed yet. If the
    sender chose a connection, the step records that choice right after the send, as a "directed"
    event. For a send without that event, yield None.
    """
    events = [each for each in step.events if each[1] in (DISCARDED, "directed")]
    for (node, event, _), following in zip(events, [*events[1:], None], strict=False):
        if event == DISCARDED:
            is_named = following is not None and following[:2] == (node, "directed")
            yield step.names_before.name(node, *following[2]) if following and is_named else None


def unit_rows(unit: Unit) -> Iterator[tuple[str, str]]:
    yield unit.protocol, unit.short_title
    yield from ((field.name, field.value) for field in unit.fields)
    if unit.content:
        yield "content", unit.content


def capped(text: str) -> str:
    if len(text) <= MAX_DETAIL:
        return text
    return f"{text[:MAX_DETAIL]}… ({len(text) - MAX_DETAIL:,} more characters)"
