"""Framing of a byte stream, with struct, zlib, bytearray and IntFlag."""

import enum
import struct
import zlib
from roamcheck import Network, Node

HEADER = struct.Struct("!BHI")


class Flags(enum.IntFlag):
    FIRST = 1
    LAST = 2


def frame(flags, payload):
    return HEADER.pack(flags, len(payload), zlib.crc32(payload)) + payload


class Writer(Node):
    def start(self):
        stream = frame(Flags.FIRST, b"he") + frame(Flags.LAST, b"llo")
        cut = self.choose(range(3, len(stream), 4))
        self.send("reader", stream[:cut])
        self.send("reader", stream[cut:])


class Reader(Node):
    def __init__(self):
        self.buffer = bytearray()
        self.body = b""
        self.seen = Flags(0)

    def frames(self):
        while len(self.buffer) >= HEADER.size:
            flags, size, crc = HEADER.unpack_from(self.buffer)
            end = HEADER.size + size
            if len(self.buffer) < end:
                return
            payload = bytes(memoryview(self.buffer)[HEADER.size : end])
            del self.buffer[:end]
            assert zlib.crc32(payload) == crc
            yield Flags(flags), payload

    def receive(self, sender, chunk):
        self.buffer.extend(chunk)
        for flags, payload in self.frames():
            self.seen |= flags
            self.body += payload


def whole(reader):
    return (Flags.LAST in reader.seen) == (reader.body == b"hello")


def both_ends(reader):
    return reader.seen == Flags.FIRST | Flags.LAST


def model():
    return Network(
        {"writer": Writer(), "reader": Reader()}, always=[whole], when_quiescent=[both_ends]
    )
