"""Define the messages that the simulated TCP and UDP sockets of programs send each other.

Stored traces contain these class and field names, so do not rename them.
"""

from __future__ import annotations

from typing import ClassVar, Literal, override

from roamcheck.nodes.sends import Open
from roamcheck.nodes.support.records import record

Kind = Literal[
    # The handshake. A "connect" gets exactly one of three answers.
    "connect",
    "accept",
    "refuse",
    "no answer",
    "confirm",  # the third segment, after which the listener can accept the connection
    # An open connection.
    "data",
    "last data",  # the sender then waits for "window open"
    "window full",
    "window open",
    "eof",  # the sender writes no more, but still reads
    "close notify",  # an "eof" of TLS, whose sender waits for the peer's own end
    "notify unread",  # the sender has paused reading, so a "close notify" to it may time out
    "unwanted",  # data has reached a socket that is closed
    "reset",
    # The network says how a connection has ended.
    "close",
    "disconnect",
    "crash",
    "timeout",
    "silence",  # a partition has ended the connection, but the program gets no error
    # A write on a connection that a partition has ended unnoticed, and the network's answer.
    "probe",
    "probe lost",
    "probe refused",
    # UDP.
    "datagram",
    "connected datagram",  # its sender can be told that it is "undeliverable"
    "undeliverable",
]
ANSWERS = ("accept", "refuse", "no answer")
ENDINGS = ("close", "disconnect", "crash", "timeout", "silence")
DATA = ("data", "last data")
PROBE_ANSWERS = ("probe lost", "probe refused")
# A read joins either up to this many writes, or all writes in flight. Trying every count would take
# quadratic time.
MAX_JOINED = 4
# The last bytes that the simulated TLS writes. The socket turns them into a "close notify".
CLOSE_NOTIFY = b"\0the close_notify of plain TLS\0"


@record(frozen=True, slots=True)
class Segment:
    """A message between two kernels. The ports are 0 where the connection implies them."""

    kind: Kind
    data: bytes = b""
    source: int = 0
    target: int = 0

    ip_version: ClassVar[int] = 4  # not a field, since that would change digests in stored traces

    @property
    def destination(self) -> tuple[str, int]:
        """The multicast or broadcast address ("" if there is none) and the target port."""
        return "", self.target

    def reply(self, kind: Kind) -> Segment:
        return type(self)(kind, source=self.target, target=self.source)


@record(frozen=True, slots=True)
class Ipv6Segment(Segment):
    """A datagram or a part of a handshake that travels over IPv6."""

    ip_version: ClassVar[int] = 6


@record(frozen=True, slots=True)
class GroupDatagram(Segment):
    """One node's copy of a datagram that was sent to an address for multicast or broadcast."""

    group: str = ""

    @property
    @override
    def ip_version(self) -> int:  # type: ignore[override]
        return 6 if ":" in self.group else 4

    @property
    @override
    def destination(self) -> tuple[str, int]:
        return self.group, self.target


@record(frozen=True, slots=True)
class Burst(Segment):
    """All the writes in flight on a connection, joined into one segment.

    The search joins either up to MAX_JOINED writes or all of them. This class tells the receiver
    that the counts in between were not tried.
    """


@record(frozen=True, slots=True)
class Post(Open):
    """A request to deliver a segment for which there is no connection, such as a datagram."""

    segment: Segment

    @property
    @override
    def is_idempotent(self) -> bool:
        return False
