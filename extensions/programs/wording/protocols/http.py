"""Decode the HTTP/1.0 and 1.1 traffic of a connection, for display in a trace.

The library h11 does the parsing. The result is a list of `Unit`s: one for the head of each request
or response, and one for each piece of a body.
"""

from __future__ import annotations

import re
from bisect import bisect_right
from collections.abc import Iterable, Iterator

lazy import h11

from .units import Dialogue, Field, Shown, Stream, Unit, literal, phrase, valid_units
from .websocket import frames

REQUEST_LINE = re.compile(rb"[A-Z-]+ \S+ HTTP/1\.[01]\r?\n")
# Headers that libraries add by themselves, which traces mostly hide. Any other header is the
# user's, and may be the bug.
BOILERPLATE = {
    **dict.fromkeys(
        (
            *(b"accept", b"accept-encoding", b"accept-language", b"connection", b"content-type"),
            *(b"host", b"keep-alive", b"server", b"user-agent", b"vary"),
            *(b"sec-websocket-extensions", b"sec-websocket-version"),
        ),
        Shown.IF_IT_VARIES,
    ),
    # These vary without meaning anything, or only frame the body.
    **dict.fromkeys(
        (
            *(b"content-length", b"date", b"transfer-encoding"),
            *(b"sec-websocket-accept", b"sec-websocket-key"),
        ),
        Shown.NEVER,
    ),
}


def decode(client: Stream, server: Stream) -> Dialogue:
    if not REQUEST_LINE.match(client.data):
        return [], []
    requests = Reader(client)
    responses = Reader(server)
    sent = valid_units(requests.requests())
    received = valid_units(responses.responses(requests.heads))
    last = responses.heads[-1] if responses.heads else None
    headers = {} if last is None else dict(last.headers)
    if responses.has_switched and headers.get(b"upgrade", b"").lower() == b"websocket":
        extensions = headers.get(b"sec-websocket-extensions", b"")
        sent += valid_units(frames(client, sent[-1].end, extensions, is_from_client=True))
        received += valid_units(frames(server, received[-1].end, extensions, is_from_client=False))
    return sent, received


class Reader:
    """Decodes one direction of an HTTP connection.

    An `h11.Connection` is meant to take part in an exchange, and stops where its role must wait or
    close. This class only observes, so it uses a new `h11.Connection` for each message.
    """

    def __init__(self, stream: Stream) -> None:
        self.stream = stream
        self.position = 0  # the end of the last unit
        self.heads: list[h11.Request | h11.Response | h11.InformationalResponse] = []
        self.has_switched = False  # to another protocol

    def requests(self) -> Iterator[Unit]:
        while REQUEST_LINE.match(self.stream.data, self.position):
            yield from self.message(h11.Connection(h11.SERVER))

    def responses(self, requests: Iterable[object]) -> Iterator[Unit]:
        """Yield the units of the responses to `requests`.

        Each request tells whether its response has a body, and whether it may switch protocols.
        """
        for request in requests:
            assert isinstance(request, h11.Request)
            headers = [(b"host", b""), *(each for each in request.headers if each[0] == b"upgrade")]
            parser = h11.Connection(h11.CLIENT)
            parser.send(h11.Request(method=request.method, target="/", headers=headers))
            parser.send(h11.EndOfMessage())
            yield from self.message(parser)
            if parser.their_state is h11.SWITCHED_PROTOCOL:
                self.has_switched = True
                return

    def message(self, parser: h11.Connection) -> Iterator[Unit]:
        """Yield the units of one HTTP message, with one unit for each write of its body."""
        data, ends = self.stream
        fed = self.position
        for end in ends[bisect_right(ends, fed) :]:
            parser.receive_data(data[fed:end])
            fed = end
            while (event := parser.next_event()) is not h11.NEED_DATA:
                if event is h11.PAUSED:
                    return
                position = fed - len(parser.trailing_data[0])
                if isinstance(event, h11.Data):
                    # h11 takes the line break after a chunk only with the next event.
                    position += len(b"\r\n") if event.chunk_end else 0
                    yield Unit(position, "HTTP", "body", content=literal(bytes(event.data)))
                elif isinstance(event, h11.Request):
                    self.heads.append(event)
                    method = phrase(event.method)
                    yield Unit(position, "HTTP", method, phrase(event.target), fields(event))
                elif isinstance(event, h11.Response | h11.InformationalResponse):
                    self.heads.append(event)
                    reason = phrase(event.reason) if event.reason else ""
                    yield Unit(position, "HTTP", f"HTTP {event.status_code}", reason, fields(event))
                elif isinstance(event, h11.EndOfMessage) and position > self.position:
                    yield Unit(position, "HTTP", "end of the body", fields=fields(event))
                self.position = position
                if isinstance(event, h11.EndOfMessage):
                    return
        raise EOFError


def fields(
    event: h11.Request | h11.Response | h11.InformationalResponse | h11.EndOfMessage,
) -> list[Field]:
    return [
        Field(phrase(name), phrase(value), BOILERPLATE.get(name.lower(), Shown.ALWAYS))
        for name, value in event.headers.raw_items()
    ]
