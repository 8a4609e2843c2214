"""Let both ends of a TCP connection prove that they share a secret, without transmitting it.

The dialler, which opened the connection, and the acceptor exchange four lines of JSON:

    dialler:  {"nonce": A}
    acceptor: {"challenge": B}
    dialler:  {"proof": HMAC-SHA256(secret, "dial A B")}
    acceptor: {"proof": HMAC-SHA256(secret, "accept A B")}

The acceptor answers last, so a stranger who connects gets nothing to test guesses against. Later
lines are neither encrypted nor signed. Without a secret there is no handshake.

Values are lower-case hexadecimal, and A and B have 32 random digits. The dialler has 10 s for the
exchange, which precedes its `hello`.
"""

from __future__ import annotations

import asyncio
import hmac
import re
import secrets
from contextlib import suppress

from roamcheck.nodes.support.parsing import parse_json

from .secret import VARIABLE
from .wire import ERROR_PREFIX, Connection, error_text, json_line

HANDSHAKE_TIMEOUT = 10  # seconds
MAX_HANDSHAKE_BYTES = 4096  # per line
TOKEN = re.compile("[0-9a-f]{32,64}")
NONCE_PREFIX = b'{"nonce":'


class AuthenticationError(ConnectionError):
    """The two ends do not have the same secret."""


def new_secret() -> bytes:
    return secrets.token_bytes(32)


def proof(secret: bytes, role: str, nonce: str, challenge: str) -> str:
    """Return the HMAC by which the end in `role`, "dial" or "accept", proves the secret."""
    return hmac.new(secret, f"{role} {nonce} {challenge}".encode(), "sha256").hexdigest()


def read_token(line: bytes, key: str) -> str:
    """Return the hexadecimal string under `key` in a line of JSON.

    Raises AuthenticationError, whose message never quotes the peer's input.
    """
    with suppress(ValueError, TypeError, KeyError):
        if token := TOKEN.fullmatch(parse_json(line)[key]):
            return token[0]
    raise AuthenticationError(
        f'a secret is required (from a file or {VARIABLE}): expected {{"{key}": HEX}}'
    )


def verify(line: bytes, expected: str) -> None:
    if not hmac.compare_digest(read_token(line, "proof"), expected):
        raise AuthenticationError("the secrets differ")


class Handshake:
    """The acceptor's side of one handshake.

    It takes over the connection's callbacks, and restores them once the peer is authenticated.
    """

    def __init__(self, wire: Connection, secret: bytes) -> None:
        self.wire = wire
        self.secret = secret
        self.saved = wire.on_lines, wire.on_close, wire.max_line_bytes
        wire.on_lines = self.on_lines
        wire.on_close = lambda _: self.finish()
        wire.max_line_bytes = MAX_HANDSHAKE_BYTES
        self.own = secrets.token_hex(16)  # a dialler's nonce, or an acceptor's challenge
        self.other = ""  # the peer's token, once received
        # Stays set unless the handshake succeeds.
        self.error: OSError | None = ConnectionError("the peer did not complete the handshake")
        self.finished = asyncio.Event()
        self.timer = asyncio.get_running_loop().call_later(
            HANDSHAKE_TIMEOUT, wire.reject, f"not authenticated within {HANDSHAKE_TIMEOUT} s"
        )

    def step(self, line: bytes) -> bool:
        """Answer a line as the acceptor, and return whether the handshake is complete."""
        # The dialler's first line has its nonce, and its second the proof.
        if not self.other:
            self.other = read_token(line, "nonce")
            self.send(challenge=self.own)
            return False
        verify(line, proof(self.secret, "dial", self.other, self.own))
        self.send(proof=proof(self.secret, "accept", self.other, self.own))
        return True

    def send(self, **fields: str) -> None:
        self.wire.send_line(json_line(fields))

    def on_lines(self, wire: Connection, lines: list[bytes]) -> None:
        """Feed lines to the handshake, and pass those after its end to the connection's owner."""
        try:
            # The number of lines that the handshake has used, or None if it needs more.
            used = next((n for n, line in enumerate(lines, 1) if self.step(line)), None)
        except AuthenticationError as error:
            self.error = error
            wire.reject(str(error))
            return
        if used is not None:
            self.error = None
            wire.on_lines, wire.on_close, wire.max_line_bytes = self.saved
            # Reset `answered`: the connection's owner waits for an answer to its own lines, and the
            # lines of the handshake do not count.
            wire.answered.clear()
            self.finish()
            if lines[used:]:
                wire.on_lines(wire, lines[used:])

    def finish(self) -> None:
        self.timer.cancel()
        self.finished.set()


class DiallerHandshake(Handshake):
    """The side of a handshake that has opened the connection and sent the nonce."""

    def step(self, line: bytes) -> bool:
        if line.startswith(ERROR_PREFIX):
            raise AuthenticationError(error_text(line))
        if not self.other:
            self.other = read_token(line, "challenge")
            self.send(proof=proof(self.secret, "dial", self.own, self.other))
            return False
        verify(line, proof(self.secret, "accept", self.own, self.other))
        return True


def accept(wire: Connection, secret: bytes | None) -> Connection:
    """Make the incoming connection `wire` authenticate before it reports lines, and return it."""
    if secret is not None:
        Handshake(wire, secret)
        return wire
    on_lines = wire.on_lines

    def on_first_lines(wire: Connection, lines: list[bytes]) -> None:
        """Reject a peer that starts a handshake, since this end has no secret."""
        wire.on_lines = on_lines
        if lines[0].startswith(NONCE_PREFIX):
            wire.reject("the listener was started without a secret")
        else:
            on_lines(wire, lines)

    wire.on_lines = on_first_lines
    return wire


async def dial(wire: Connection, address: tuple[str, int], secret: bytes | None) -> Connection:
    """Connect and authenticate `wire`. Raises OSError, such as AuthenticationError."""
    handshake = None

    def prepare() -> Connection:
        """Take over the callbacks once the socket is connected, which starts the time limit."""
        nonlocal handshake
        handshake = None if secret is None else DiallerHandshake(wire, secret)
        return wire

    await asyncio.get_running_loop().create_connection(prepare, *address)
    if handshake is not None:
        handshake.send(nonce=handshake.own)
        try:
            await handshake.finished.wait()
            if handshake.error is not None:
                raise handshake.error
        except BaseException:  # also when cancelled
            wire.transport.abort()
            raise
    return wire
