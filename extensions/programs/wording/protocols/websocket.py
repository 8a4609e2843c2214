"""Decode the WebSocket traffic of a connection, for display in a trace.

The library wsproto unmasks and decompresses the frames. Each frame becomes one `Unit`.
"""

from __future__ import annotations

from collections.abc import Iterator

lazy from wsproto.extensions import PerMessageDeflate
lazy from wsproto.frame_protocol import FrameDecoder, MessageDecoder, Opcode

from .units import Stream, Unit, literal


def frames(stream: Stream, start: int, extensions: bytes, is_from_client: bool) -> Iterator[Unit]:
    """Yield the frames after the handshake. `extensions` are those that both ends use."""
    deflate = PerMessageDeflate()
    if extensions.startswith(deflate.name.encode()):
        deflate.finalize(extensions.decode())
    elif extensions:  # an unknown extension may have changed the payloads
        return
    decoder = FrameDecoder(client=not is_from_client)
    decoder.receive_bytes(stream.data[start:])
    messages = MessageDecoder()
    while left := len(decoder.buffer):
        # Disable decompression for a control frame, which wsproto would take for the end of the
        # fragmented message around it.
        is_control = stream.data[-left] & 0x08
        decoder.extensions = [deflate] if extensions and not is_control else []
        frame = decoder.process_buffer()
        if frame is None or not frame.frame_finished:
            return
        if not is_control:
            messages.process_frame(frame)  # raises at a stray fragment, or text that is not UTF-8
        assert isinstance(frame.payload, bytes | bytearray)
        payload = bytes(frame.payload)
        subject = "" if frame.message_finished else "(to be continued)"
        if frame.opcode is Opcode.CLOSE and payload:
            subject = str(int.from_bytes(payload[:2]))
            payload = payload[2:]
        yield Unit(
            end=len(stream.data) - len(decoder.buffer),
            protocol="WebSocket",
            kind=f"WebSocket {frame.opcode.name.lower()}",
            subject=subject,
            content=literal(payload) if payload else "",
        )
