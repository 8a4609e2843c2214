"""Stop Python's garbage collector from wasting time on the large state tables of a search."""

from __future__ import annotations

import atexit
import gc
from collections.abc import Iterator
from contextlib import contextmanager

MAX_UNCOLLECTED = 300_000  # objects left by earlier searches
COMMAND_THRESHOLD = 5_000_000  # new objects between collections


@contextmanager
def gc_disabled(*, may_collect: bool = True) -> Iterator[None]:
    """Disable the cyclic garbage collector: scanning the tables costs more than filling them.

    `may_collect` should be false while the tables of the latest search are still in use.
    """
    # Collect first, or a series of searches would never free its garbage.
    if may_collect and gc.isenabled() and gc.get_count()[0] > MAX_UNCOLLECTED:
        gc.collect()
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if was_enabled:
            gc.enable()


def collect_rarely() -> None:
    """Make garbage collections rare. This suits a command that exits after its searches."""
    gc.set_threshold(COMMAND_THRESHOLD)
    atexit.register(gc.freeze)  # so that the collection at exit skips the tables


def exempt_imports() -> None:
    """Exempt all existing objects, mostly modules, from later garbage collections."""
    if gc.get_threshold()[0] == COMMAND_THRESHOLD:  # skip this if a command is used as a library
        gc.freeze()
