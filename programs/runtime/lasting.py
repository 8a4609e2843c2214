"""Let the checker see each effect of a program that would survive a crash, such as a disk write.

Simulated sockets and disks wrap each such effect in `lasting`, which tells the *watcher* of the
running step. The watcher may crash the program just before or after the effect. Or it warns that no
crash between a send and a later write was tried.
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
    """Report this thread's effects to `watcher` meanwhile, or with None to nobody."""
    outer = WATCHER.set(watcher)
    try:
        yield
    finally:
        WATCHER.reset(outer)


# Decorates a function whose writes save nothing new, such as a checkpoint of committed data.
housekeeping = watched_by(None)
