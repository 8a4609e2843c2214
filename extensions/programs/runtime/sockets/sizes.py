"""The sizes at which simulated TCP splits a write, or makes the sender wait.

Real TCP may split data anywhere, but the search cannot try every byte. So only a write that is
longer than a real TCP segment is split, and only at a few representative places.

We keep no running count of the unread bytes, or states would never repeat. Instead a sender stops
when it has written a whole window in one step, or when the receiver reports a full window. It goes
on once the receiver has made room.
"""

from __future__ import annotations

from typing import NamedTuple

MAX_CUT = 128  # a write may be split at each multiple of a small segment size, up to this offset
LOW_WATER = 16_384  # `drain` returns once its transport has no more than this many bytes left


class Sizes(NamedTuple):
    """The settings of a `Program` that limit TCP, in bytes. Its kernel keeps them."""

    tcp_segment: float = 1_448  # Ethernet's 1,500 bytes, less the headers of IP and TCP
    tcp_window: float = 65_536


REAL_SIZES = Sizes()


def early_cuts(length: int, segment: int) -> list[int]:
    """Return the offsets near a write's start at which it may be split: multiples of `segment`."""
    return [*range(segment, min(length, max(segment, MAX_CUT) + 1), segment)]


def bulk_write(length: int, window: int) -> int:
    """Return how many bytes of a long write to accept, once the peer has read its beginning.

    Accepting one window at a time would add states for each window. So most of the data is accepted
    at once. The end is held back, so the sender still waits if the peer stops reading.
    """
    # Hold back more than `LOW_WATER` if possible, or else `drain` would not wait for the rest.
    held_back = max(length // 16, LOW_WATER + 1, window) if length > LOW_WATER + 1 else window
    return max(window, length - held_back)


def bulk_read(unread: int, window: int) -> int:
    """Return the most bytes that one read gets.

    A long transfer takes several reads, so that a reader can stop before it has everything.
    """
    return max(window, unread // 8)
