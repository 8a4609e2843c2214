"""Record which Python functions a call really runs. Reading its code would overestimate them."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from types import FrameType


@contextmanager
def started_frames() -> Iterator[list[FrameType]]:
    """Yield a list that receives the frame of each Python call within the block."""
    frames: list[FrameType] = []
    previous = sys.gettrace()
    sys.settrace(lambda frame, event, argument: frames.append(frame))
    try:
        yield frames
    finally:
        sys.settrace(previous)
