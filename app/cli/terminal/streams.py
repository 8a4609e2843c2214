"""Messages on standard error, and streams that handle closed pipes and full disks."""

from __future__ import annotations

import io
import os
import sys
from errno import EINVAL, EIO, EPIPE
from typing import Any, TextIO

from roamcheck.checker.support.text import escape_controls, wrap_lines
from roamcheck.nodes.masking import masked


def print_message(text: str, is_bad_input: bool | None = None) -> None:
    """Print `text` on standard error, after the program's name, and wrapped between words.

    An error about bad input is not wrapped, so that scripts and editors can read it as one line. By
    default, `is_bad_input` is true if `text` starts with "error:".
    """
    if is_bad_input is None:
        is_bad_input = text.startswith("error:")
    message = f"roamcheck: {masked(text)}"
    if not is_bad_input:
        message = "\n".join(wrap_lines(message.expandtabs().split("\n")))
    print(escape_controls(message, keep="\n\t"), file=sys.stderr)


class OutputError(Exception):
    """Standard output cannot be written."""

    def __init__(self, cause: OSError) -> None:
        super().__init__(cause.strerror or str(cause))
        self.is_disconnected = cause.errno in (EPIPE, EIO)  # the pipe or terminal was closed
        self.is_disconnected |= os.name == "nt" and cause.errno == EINVAL  # EPIPE on Windows


def null_stream() -> TextIO:
    return open(os.devnull, "w", encoding="utf-8")


class CheckedStream:
    """A standard stream that masks secrets, and discards all output after its first write error.

    That error is raised as OutputError and ends the command, unless `is_optional` is set because
    the results also go elsewhere.
    """

    def __init__(self, stream: TextIO | None, is_optional: bool = False) -> None:
        stream = stream or null_stream()  # None if the parent process closed it
        if isinstance(stream, io.TextIOWrapper):  # escape what the terminal cannot encode
            stream.reconfigure(errors="backslashreplace")
        self.stream = stream
        self.is_optional = is_optional
        self.error: OutputError | None = None  # set once a write has failed

    def __getattr__(self, name: str) -> Any:
        return getattr(self.stream, name)

    def write(self, text: str) -> int:
        try:
            # Libraries write b"" to see whether a stream is binary, and expect the stream's error.
            self.stream.write(masked(text) if isinstance(text, str) else text)
        except OSError as error:
            self._silence(error)  # returns if the stream is optional; the text counts as written
        return len(text)

    def flush(self) -> None:
        try:
            self.stream.flush()
        except OSError as error:
            self._silence(error)

    def finish(self) -> None:
        """Flush, and raise OutputError if output was lost while a reader was still connected."""
        self.flush()
        if self.error is not None and not self.error.is_disconnected:
            raise self.error

    def _silence(self, error: OSError) -> None:
        """Discard all further output. Record the error, and raise it unless `is_optional`."""
        # Python flushes the stream again at exit, which must not fail.
        os.dup2(os.open(os.devnull, os.O_WRONLY), self.stream.fileno())
        self.error = OutputError(error)
        if not self.is_optional:
            raise self.error from None
