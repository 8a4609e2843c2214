"""Install a trace or profile function for one block.

Each installation makes CPython instrument all running code again. So this is for what runs a few
times in a check, such as the explanation of a counterexample. The rest uses `observer.py`, whose
watchers go on beside these functions.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from types import FrameType
from typing import Any, NoReturn, Self

from roamcheck.nodes.errors import UsageError

from . import observer
from .per_thread import PerThread

type Tracer = Callable[[FrameType, Any, Any], Any]

HAS_RAISED = PerThread[bool]()  # whether `raise_on_return` has cost the host its trace function


class Tracing:
    """Makes `tracer` the trace function within a block, or with `is_profile` the profile function.

    This is no generator, so that the tracer sees only one frame of it; see `is_leaving`.
    """

    def __init__(self, tracer: Tracer | None, is_profile: bool = False) -> None:
        self.tracer = tracer
        self.current = sys.getprofile if is_profile else sys.gettrace
        self.install = sys.setprofile if is_profile else sys.settrace
        self.was_removed = False  # by a debugger, or because the tracer raised an error

    def __enter__(self) -> Self:
        self.previous: Any = self.current()
        self.install(self.tracer)
        return self

    def __exit__(self, *_: object) -> None:
        self.was_removed = self.current() is not self.tracer
        self.install(self.previous)


def is_leaving(frame: FrameType) -> bool:
    """Return whether a frame ends a `Tracing` block. A tracer must not raise an error there."""
    return frame.f_code is Tracing.__exit__.__code__


def raise_on_return(frame: FrameType, error: BaseException) -> None:
    """Raise `error` in a frame that is calling C code, as soon as that frame goes on."""

    def trace(*_: object) -> NoReturn:
        raise error  # this also ends the tracing

    HAS_RAISED.value = True
    frame.f_trace = trace
    sys.settrace(lambda *_: None)


@contextmanager
def tracer_restored() -> Iterator[None]:
    """Give the host its trace function back, and leave none of roamcheck's watchers in its thread.

    An interrupt or a timeout can arrive even in the `finally` clause that removes a tracer or a
    watcher, which would then keep running in the host's code.

    Raise UsageError if the observer could not watch the block.
    """
    previous = sys.gettrace()
    was_watched = bool(observer.THREAD.watchers)
    try:
        yield
    except BaseException as error:
        if not was_watched:
            observer.THREAD.watchers = ()
            if isinstance(error, observer.Unwatchable):
                raise UsageError(str(error)) from None
        raise
    finally:
        tracer = sys.gettrace()
        is_ours = HAS_RAISED.set(None) if tracer is None else is_own_tracer(tracer)
        if is_ours and tracer is not previous:
            sys.settrace(previous)


def is_own_tracer(tracer: object) -> bool:
    module = getattr(tracer, "__module__", None) or type(tracer).__module__
    return module.startswith("roamcheck.")
