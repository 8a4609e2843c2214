"""Find the lines of a log, which is memory-mapped because it may be larger than memory."""

from __future__ import annotations

import mmap
from collections.abc import Iterator
from pathlib import Path

from roamcheck.checker.support.storage.files import FileError
from roamcheck.nodes.support.parsing import LimitError
from roamcheck.nodes.support.quoting import printable

MAX_LINE_BYTES = 128 << 20  # twice the longest message that a node takes from a peer


class LogFile:
    """The bytes of a log, in `text`. Methods raise FileError for a line that is too long."""

    def __init__(self, path: Path) -> None:
        """Map the file. Raises FileError."""
        self.path = path
        self.text: bytes | mmap.mmap = b""  # an empty file cannot be mapped
        try:
            if path.stat().st_size:
                with path.open("rb") as file:
                    self.text = mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ)
        except OSError as error:
            raise FileError(f"{path}: cannot be read: {error.strerror}") from None

    def line_from(self, start: int) -> bytes:
        """Return the line that begins at the offset `start`, with its newline if it has one."""
        newline = self.text.find(b"\n", start, start + MAX_LINE_BYTES + 1)
        if newline < 0:
            self._limit_line(len(self.text) - start)
            return self.text[start:]
        return self.text[start : newline + 1]

    def line_start(self, end: int) -> int:
        """Return the offset that follows the last newline before the offset `end`, or else 0."""
        start = self.text.rfind(b"\n", max(0, end - MAX_LINE_BYTES - 1), end) + 1
        self._limit_line(end - start)
        return start

    def __iter__(self) -> Iterator[bytes]:
        offset = 0
        while line := self.line_from(offset):
            yield line
            offset += len(line)

    def _limit_line(self, length: int) -> None:
        if length > MAX_LINE_BYTES:
            problem = LimitError.of_size(MAX_LINE_BYTES)
            raise FileError(f"{printable(str(self.path))}: a line {problem}")
