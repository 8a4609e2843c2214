"""Sockets and disks report each effect that would outlast a crash.

A step's *watcher* gets these reports. It either picks a moment before or after one at which to
crash the program, or warns that no crash between a send and a later save was tried.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from typing import Literal, Protocol

from roamcheck.nodes.support.per_thread import PerThread

Effect = Literal["send", "note", "disk write"]
UNWATCHED = nullcontext()


class EffectWatcher(Protocol):
    def around(self, effect: Effect) -> AbstractContextManager[None]: ...


WATCHER = PerThread[EffectWatcher]()  # of the running step, if its program may crash


def lasting(effect: Effect) -> AbstractContextManager[None]:
    """Enclose one effect. No crash falls inside, so nested ones happen together or not at all."""
    watcher = WATCHER.value
    return UNWATCHED if watcher is None else watcher.around(effect)


@contextmanager
def watched_by(watcher: EffectWatcher | None) -> Iterator[None]:
    """Report this thread's effects to `watcher` meanwhile, or with None to nobody."""
    outer = WATCHER.set(watcher)
    try:
        yield
    finally:
        WATCHER.reset(outer)


# Decorates a function whose writes save nothing new, such as a checkpoint of committed data.
housekeeping = watched_by(None)
