"""Skip `breakpoint()` calls in a user's code while the checker runs it.

A debugger would be useless there: a handler runs many times, for unrelated executions, perhaps in a
worker without a terminal. `roamcheck replay` does stop at breakpoints.
"""

from __future__ import annotations

import logging
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from types import CodeType
from typing import Any

from roamcheck.nodes.analysis.origins import location
from roamcheck.nodes.guards.barrier import THIS_THREAD
from roamcheck.nodes.support.per_thread import PerThread

NOTED: set[str] = set()  # the places that this process has reported
COLLECTOR: PerThread[SkippedBreakpoints] = PerThread()


class SkippedBreakpoints:
    """A `sys.breakpointhook` that only records where it is called."""

    def __init__(self) -> None:
        self.places: dict[tuple[CodeType, int], None] = {}

    def __call__(self, *arguments: object, **options: object) -> None:
        caller = sys._getframe(1)
        self.places[caller.f_code, caller.f_lineno] = None

    @contextmanager
    def expected(self) -> Iterator[None]:
        """Record the breakpoints skipped within the block, instead of logging a note on each."""
        previous = COLLECTOR.set(self)
        try:
            yield
        finally:
            COLLECTOR.reset(previous)


def debugger_name() -> str:
    """Return PYTHONBREAKPOINT as Python takes it: "" for pdb, and "0" for no debugger."""
    return "" if sys.flags.ignore_environment else os.environ.get("PYTHONBREAKPOINT", "")


def attached_debugpy() -> Any:
    """Return the module `debugpy` if an editor such as VS Code debugs this process, else None."""
    debugpy = sys.modules.get("debugpy") if "pydevd" in sys.modules else None
    return debugpy if debugpy is not None and debugpy.is_client_connected() else None


def mute_debugpy(is_muted: bool) -> None:
    """Make this thread pass the editor's breakpoints, or stop at them again."""
    if debugpy := attached_debugpy():
        debugpy.trace_this_thread(not is_muted)


@contextmanager
def debugpy_muted() -> Iterator[None]:
    mute_debugpy(True)
    try:
        yield
    finally:
        mute_debugpy(False)


@contextmanager
def skipping_breakpoints() -> Iterator[None]:
    """Skip breakpoints within the block, and log a note on each unless they are `expected`."""
    original = sys.breakpointhook
    is_skipping = isinstance(original, SkippedBreakpoints) and COLLECTOR.value in (None, original)
    # A deployed node (`is_live`) runs each step only once, so its breakpoints stay active.
    if is_skipping or THIS_THREAD.is_live or debugger_name() == "0":
        yield
        return
    sys.breakpointhook = skipped = COLLECTOR.value or SkippedBreakpoints()
    try:
        yield
    finally:
        sys.breakpointhook = original
        places = () if COLLECTOR.value else skipped.places
        for place in sorted({location(*each) for each in places} - NOTED):
            NOTED.add(place)
            logging.getLogger("roamcheck").warning(
                "note: breakpoint() at %s is skipped; `roamcheck replay` stops there", place
            )
