"""Sockets and disks report each effect that would outlast a crash; see `programs/crashes.py`."""

from __future__ import annotations

from contextlib import AbstractContextManager, nullcontext
from typing import Literal, Protocol

from roamcheck.nodes.per_thread import PerThread

Effect = Literal["send", "note", "disk write"]
UNWATCHED = nullcontext()


class EffectWatcher(Protocol):
    def around(self, effect: Effect) -> AbstractContextManager[None]: ...


WATCHER = PerThread[EffectWatcher]()  # of the running step, if its program may crash


def lasting(effect: Effect) -> AbstractContextManager[None]:
    """Enclose one effect. No crash falls inside, so nested ones happen together or not at all."""
    watcher = WATCHER.value
    return UNWATCHED if watcher is None else watcher.around(effect)
