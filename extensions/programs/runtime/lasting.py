"""Tell the checker when a program does something that a crash cannot undo, such as a disk write.

Simulated sockets and disks wrap each such effect in `with lasting(...)`. That notifies an
`EffectWatcher`, which may crash the program just before or after the effect. If such crashes are
not being tried, the watcher can instead warn of a send that is followed by a write.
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


WATCHER = PerThread[EffectWatcher]()  # the running step's watcher, if its program may crash


def lasting(effect: Effect) -> AbstractContextManager[None]:
    """Return a context manager for one effect. No crash happens inside, even if effects nest."""
    watcher = WATCHER.value
    return UNWATCHED if watcher is None else watcher.around(effect)


@contextmanager
def watched_by(watcher: EffectWatcher | None) -> Iterator[None]:
    """Report this thread's effects to `watcher` during the block. None turns reporting off."""
    outer = WATCHER.set(watcher)
    try:
        yield
    finally:
        WATCHER.reset(outer)


# Decorates a function whose writes save nothing new, such as a checkpoint of committed data.
housekeeping = watched_by(None)
