"""Record which Python functions a call really runs. Reading its code would overestimate them."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from types import FrameType

from roamcheck.nodes.support.tracers import Tracing


@contextmanager
def started_frames() -> Iterator[list[FrameType]]:
    """Yield a list that receives the frame of each Python call within the block."""
    frames: list[FrameType] = []
    with Tracing(lambda frame, event, argument: frames.append(frame)):
        yield frames
