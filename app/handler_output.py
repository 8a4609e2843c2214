"""Hide what handlers print, log and warn during a search, and show it for a counterexample."""

from __future__ import annotations

import logging
import sys
import warnings
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, redirect_stderr, redirect_stdout
from functools import partial
from itertools import accumulate
from os.path import basename
from types import FrameType
from typing import Any, TextIO, cast

from roamcheck.checker.core.support.text import escape_controls
from roamcheck.checker.core.traces.trace import Trace
from roamcheck.nodes.analysis.origins import OWN_PROGRAMS, Origin, origin_of
from roamcheck.nodes.class_node import CURRENT

MAX_LINES = 40  # shown for one trace
# During a step, these modules act for a program. Its loop calls asyncio, which logs too.
IN_PROGRAMS = (OWN_PROGRAMS, "roamcheck.programs.runtime.loop")
LOG_FORMAT = logging.Formatter("%(levelname)s %(name)s: %(message)s")


def is_called_by_model(frame: FrameType | None) -> bool:
    """Return whether the model's code is the nearest caller, apart from the standard library."""
    while frame is not None:
        module = str(frame.f_globals.get("__name__"))
        if module in ("bdb", "pdb"):  # a breakpoint needs its prompt
            return False
        origin = origin_of(frame.f_globals)
        if origin.is_checked or (module.startswith(IN_PROGRAMS) and CURRENT.get() is not None):
            return True
        # One of these streams may be wrapped in another.
        if origin is Origin.CHECKER and frame.f_globals is not globals():
            return False
        frame = frame.f_back
    return False


class DivertedStream:
    """Passes the model's text to `receive`, and all other text, such as progress, to `stream`."""

    def __init__(self, stream: TextIO, receive: Callable[[str], None]) -> None:
        self.stream = stream
        self.receive = receive

    def write(self, text: str) -> int:
        if not is_called_by_model(sys._getframe(1)):
            return self.stream.write(text)
        self.receive(text)
        return len(text)

    def __getattr__(self, name: str) -> Any:
        return getattr(self.stream, name)


class HandlerOutput:
    """Takes the model's prints, log records and warnings while `diverted` is active."""

    def __init__(self, keeps_text: bool = False) -> None:
        self.keeps_text = keeps_text
        self.has_output = False
        self.texts: list[str] = []
        self.last_record: logging.LogRecord | None = None  # each logging handler sees it

    @contextmanager
    def diverted(self) -> Iterator[None]:
        with ExitStack() as stack:
            stack.enter_context(redirect_stdout(self.wrap(sys.stdout)))
            stack.enter_context(redirect_stderr(self.wrap(sys.stderr)))
            # A filter, because changing a level would change what `isEnabledFor` tells a handler.
            for handler in logging_handlers():
                handler.addFilter(self.filter)
                stack.callback(handler.removeFilter, self.filter)
            stack.callback(setattr, warnings, "showwarning", warnings.showwarning)
            warnings.showwarning = partial(self.show_warning, warnings.showwarning)
            yield

    def wrap(self, stream: TextIO) -> TextIO:
        return cast(TextIO, DivertedStream(stream, self.receive))

    def receive(self, text: str) -> None:
        self.has_output = True
        if self.keeps_text:
            self.texts.append(text)

    def filter(self, record: logging.LogRecord) -> bool:
        """Take a record of the model, and return whether a logging handler may still emit it."""
        if not is_called_by_model(sys._getframe(1)):
            return True
        self.has_output = True
        if self.keeps_text and record is not self.last_record:
            self.last_record = record
            try:
                self.receive(LOG_FORMAT.format(record) + "\n")
            except Exception:  # a bad format string raises nothing in a real process either
                self.receive(f"{record.levelname} {record.name}: {record.msg}\n")
        return False

    def show_warning(
        self,
        show: Callable[..., None],
        message: Warning | str,
        category: type[Warning],
        filename: str,
        lineno: int,
        *rest: Any,
    ) -> None:
        """Take a warning of the model, and pass any other to `show`."""
        if is_called_by_model(sys._getframe(1)):
            self.receive(f"{basename(filename)}:{lineno}: {category.__name__}: {message}\n")
        else:
            show(message, category, filename, lineno, *rest)

    def take(self) -> str:
        """Return the text since the last call."""
        text = "".join(self.texts)
        self.texts.clear()
        return text


def logging_handlers() -> set[logging.Handler]:
    loggers = [logging.root, *logging.root.manager.loggerDict.values()]
    handlers = {handler for logger in loggers for handler in getattr(logger, "handlers", ())}
    return handlers if logging.lastResort is None else {*handlers, logging.lastResort}


@contextmanager
def repeated_warnings() -> Iterator[None]:
    """Show a warning each time, not only the first: a step is tried until its outcome fits."""
    with warnings.catch_warnings():
        filters = cast(list[tuple[Any, ...]], warnings.filters)
        for index, (action, *conditions) in enumerate(filters):
            if action in ("default", "module", "once"):
                filters[index] = ("always", *conditions)
        warnings.simplefilter("always", append=True)
        yield


def output_of(trace: Trace) -> str:
    """Return what the handlers print and log in this execution, by step; "" if nothing."""
    from roamcheck.checker.core.audit.rerun import output_by_step

    output = HandlerOutput(keeps_text=True)
    with repeated_warnings(), output.diverted():
        texts = output_by_step(trace, output.take)
    # Ticks print nothing, and those that are folded into a step have no number.
    ends = accumulate((len(step.ticks) + 1 for step in trace.steps), initial=0)
    texts = [texts[end] for end in ends if end < len(texts)]
    lines = [
        escape_controls(f"{number:>4}  {line}")
        for number, text in enumerate(texts)
        for line in text.splitlines()
    ]
    if len(lines) > MAX_LINES:  # the last ones are nearest to the violation
        lines = [f"      ({len(lines) - MAX_LINES:,} earlier lines)", *lines[-MAX_LINES:]]
    if len(texts) <= trace.length:
        lines.append(f"      (not available from step {len(texts)} on)")
    return "\n".join(["output of the handlers, by step:", *lines]) if lines else ""
