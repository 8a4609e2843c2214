"""Give a checked node repeatable random bytes and UUIDs.

`uuid4` and `secrets` are built on `os.urandom`, so replacing that covers them. The other UUID
functions need their own replacements. They would read the real network card and clock, and keep
counters in the `uuid` module, which all nodes share.

`draws` supplies the running step's fresh values: hashes of the node's name and a counter,
`draws.count`. These differ between nodes and between calls, but not when a step is repeated.
"""

from __future__ import annotations

import operator
import uuid
from collections.abc import Callable, Iterator
from functools import partial
from hashlib import shake_128
from typing import Any

from roamcheck.nodes.support.redirection import Change, code_change

from .draws import Draws, current_draws
from .measuring import DRAWS

GREGORIAN_OFFSET = 0x01B21DD213814000  # from 1582 to 1970, in units of 100 ns
VARIANT = 0b10 << 62  # of RFC 9562


def random_bytes(draws: Draws, size: int, flags: int = 0) -> bytes:
    """Replace `os.urandom` and the like. Over two bytes are fresh. `flags` is ignored."""
    if operator.index(size) < 0:
        raise ValueError("negative argument not allowed")
    if 0 < size <= 2 and draws.is_short(256**size):
        return draws.within(bytes(size), b"\xff" * size, b"\x80".ljust(size, b"\0"))
    DRAWS.count += 1
    return draws.fresh_bytes(size)


def getnode(draws: Draws) -> int:
    """Return a MAC address derived from the node's name, as if each node had its own machine."""
    return int.from_bytes(shake_128(draws.effects.name.encode()).digest(6))


def gregorian(version: int, draws: Draws, node: Any = None, clock_seq: Any = None) -> uuid.UUID:
    """Return a UUID of version 1 or 6.

    The draw counter is added to the time, so that UUIDs of the same instant stay in order. Both
    versions have 60 bits of time. Version 1 puts the low bits first, whereas version 6 puts the
    high bits first so that it sorts by time.
    """
    DRAWS.count += 1
    sequence = draws.fresh_number(2**14)
    time = GREGORIAN_OFFSET + draws.nanoseconds() // 100 + draws.count
    if version == 1:
        high = time % 2**32 << 32 | (time >> 32) % 2**16 << 16 | time >> 48
    else:
        high = time >> 12 << 16 | time % 2**12
    sequence = sequence if clock_seq is None else clock_seq % 2**14
    low = sequence << 48 | (getnode(draws) if node is None else node)
    return uuid.UUID(int=high << 64 | version << 76 | VARIANT | low)


def uuid7(draws: Draws) -> uuid.UUID:
    """Return a UUID of version 7: the time, the draw counter (for order), and a fresh tail."""
    DRAWS.count += 1
    tail = draws.fresh_number(2**40)
    milliseconds = draws.nanoseconds() // 1_000_000
    return uuid.UUID(int=milliseconds << 80 | 7 << 76 | VARIANT | draws.count << 40 | tail)


FUNCTIONS: dict[str, Callable[..., Any]] = {
    "getnode": getnode,
    "uuid1": partial(gregorian, 1),
    "uuid6": partial(gregorian, 6),
    "uuid7": uuid7,
}


def call_function(answer: Any, name: str, original: Any, /, *arguments: Any, **options: Any) -> Any:
    """Call `answer` if a node is calling `name`, such as "uuid.uuid1", and else `original`."""
    if (draws := current_draws(name)) is None:
        return original(*arguments, **options)
    return answer(draws, *arguments, **options)


def uuid_changes() -> Iterator[Change]:
    """Yield the patches of `uuid` for a step."""
    for name, answer in FUNCTIONS.items():
        yield code_change(vars(uuid)[name], partial(call_function, answer, f"uuid.{name}"))
