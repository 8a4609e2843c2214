"""Route the log messages of a command to standard error."""

from __future__ import annotations

import logging
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager

from .streams import print_message


class StderrHandler(logging.Handler):
    """Logs to the current `sys.stderr`, which a progress line replaces while it is shown."""

    def emit(self, record: logging.LogRecord) -> None:
        if not (getattr(record, "is_only_progress", False) and sys.stderr.isatty()):
            print_message(record.getMessage())


SILENCE = logging.NullHandler()  # one object, so that a second command in the process adds none


def is_not_from_py4j(record: logging.LogRecord) -> bool:
    return f"{os.sep}py4j{os.sep}" not in record.pathname


@contextmanager
def own_logging() -> Iterator[None]:
    """Show roamcheck's log messages, and hide those of asyncio and Py4J.

    The root logger gets no handler, because that would disable a model's `basicConfig` and
    `logging.lastResort`.
    """
    for name in ("asyncio", "py4j"):
        logging.getLogger(name).addHandler(SILENCE)
    logging.getLogger("py4j").propagate = False
    logging.root.addFilter(is_not_from_py4j)  # it also logs to the root logger itself
    log = logging.getLogger("roamcheck")
    handler = StderrHandler()
    log.addHandler(handler)
    log.propagate = False  # a handler that the model adds would repeat each note
    try:
        yield
    finally:
        log.propagate = True
        log.removeHandler(handler)  # or a later command in this process would log twice
