"""Implement the built-in `open` and its file objects on a checked program's virtual disk.

Buffered data is part of the program's state, and is lost in a crash. The C classes of `io` hide
their buffers, so the classes here are built on `_pyio`, the standard library's Python version of
`io`. As in `io`, a text file wraps a buffer, which wraps a `FileIO`. Only the `FileIO` touches the
disk. `posing_as` makes `isinstance` accept each class as the `io` class of the same name.

A file object may outlive its program's crash. It may also be finalized when the checker discards
one of its many copies of the program. In both cases it must not change any disk. `RUNNING.effects`
is None outside a program's step.

`calls` has the disk's versions of `os.read` and the like. The inherited `_checkClosed`,
`_checkReadable` and `_checkWritable` raise the errors of `io`.
"""

from __future__ import annotations

import errno
import io
import os
import sys
from functools import cache
from importlib import import_module
from typing import Any, override

from roamcheck.nodes.errors import ModelError
from roamcheck.programs.runtime.refusals import RUNNING, UNSEEN_DISK

from . import calls
from .callers import DESCRIPTOR_PROBES, is_logging, user_of_file
from .status import posing_as
from .tree import Folder, fail, own_disk, running_disk

pyio: Any = import_module("_pyio")  # it has no stubs
FLAGS = {
    "r": 0,
    "w": os.O_CREAT | os.O_TRUNC,
    "x": os.O_CREAT | os.O_EXCL,
    "a": os.O_CREAT | os.O_APPEND,
}


class Stream:
    """A mixin that makes a file object print like the real class, and close quietly when freed."""

    def __del__(self: Any) -> None:
        """Close the file, ignoring errors: a crash may have closed it, or `__init__` failed."""
        try:  # noqa: SIM105  # `suppress` would take longer than the call
            self.close()
        except OSError, ValueError, AttributeError:
            pass

    @override
    def __repr__(self: Any) -> str:
        return f"<_io.{type(self).__name__} name={self.name!r}>"


class FileIO(Stream, pyio.RawIOBase):  # type: ignore[misc]
    """An unbuffered file. Its data and position are on the disk, under its descriptor."""

    __class__ = posing_as(io.FileIO)

    def __init__(self, name: Any, mode: str, descriptor: int, closefd: bool) -> None:
        self.name = name
        self.mode = mode
        self.closefd = closefd  # whether `close` also frees the descriptor
        self._descriptor = descriptor
        # The open file, with its position. Keeping it reveals when the descriptor's number is later
        # reused for another file.
        self._opened = own_disk().opened(descriptor)

    def _is_current(self) -> bool:
        """Return whether the descriptor still refers to this file, on the running program's disk.

        That is false after a crash, and in the finalizer of a discarded copy of the program.
        """
        disk = running_disk()
        return disk is not None and disk.descriptors.get(self._descriptor) is self._opened

    def _usable(self) -> int:
        """Return the descriptor. Raises if it is closed, lost in a crash, or outside a step."""
        self._checkClosed()
        if RUNNING.effects is None:  # the caller is a property, which may not read the disk
            raise ModelError(UNSEEN_DISK)
        return self._descriptor if self._is_current() else fail(errno.EBADF)

    def _is_lent(self) -> bool:
        """Return whether the caller is a thread started by a C library, such as pyarrow."""
        return RUNNING.effects is None and not self.closed and user_of_file(sys._getframe()) is None

    def fileno(self) -> int:
        """Return the descriptor, but raise if the caller is NumPy or PIL.

        Their C code could not use a virtual descriptor. After the error, they fall back to the
        file's methods.
        """
        self._checkClosed()
        if user_of_file(sys._getframe()) in DESCRIPTOR_PROBES:
            raise io.UnsupportedOperation("fileno")
        return self._descriptor

    def readable(self) -> bool:
        self._checkClosed()
        return self.mode[0] == "r" or "+" in self.mode

    def writable(self) -> bool:
        self._checkClosed()
        return self.mode != "rb"

    def seekable(self) -> bool:
        self._checkClosed()
        return True

    def read(self, size: int | None = -1) -> bytes:
        """Read up to `size` bytes, or to the end of the file if `size` is None or negative."""
        self._checkReadable()
        is_all = size is None or size < 0
        if self._is_lent():  # a library's thread is outside any step, so `calls` finds no disk
            data = self._opened.inode.read(self.tell(), None if is_all else size)
            self._opened.position += len(data)
            return data
        return calls.read(self._usable(), self._opened.inode.size() if is_all else size or 0)

    def readall(self) -> bytes:
        return self.read()

    def readinto(self, buffer: Any) -> int:
        """Fill any writable buffer, viewed as bytes, and return how many were read."""
        view = memoryview(buffer).cast("B")
        data = self.read(len(view))
        view[: len(data)] = data
        return len(data)

    def write(self, data: Any) -> int:
        """Write `data`, or drop it outside a step, as when a discarded file flushes its buffer."""
        self._checkWritable()
        return len(data) if RUNNING.effects is None else calls.write(self._usable(), data)

    def tell(self) -> int:
        self._checkClosed()
        return self._opened.position

    def seek(self, position: int, whence: int = os.SEEK_SET) -> int:
        if self._is_lent():  # a library's thread is outside any step, so `calls` finds no disk
            starts = {os.SEEK_CUR: self.tell(), os.SEEK_END: self._opened.inode.size()}
            self._opened.position = starts.get(whence, 0) + position
            return self.tell()
        # When a discarded program's buffer closes, it seeks back over its unread data. That seek
        # must not fail.
        if RUNNING.effects is None and whence == os.SEEK_CUR:
            return self.tell()
        return calls.lseek(self._usable(), position, whence)

    def truncate(self, size: int | None = None) -> int:
        """Cut or pad the file to `size`, by default the position, which does not move."""
        self._checkWritable()
        size = self.tell() if size is None else size
        calls.truncate(self._usable(), size)
        return size

    def close(self) -> None:
        """Close the file. Leave the descriptor alone if a crash has freed its number for reuse."""
        if not self.closed and self.closefd and self._is_current():
            calls.close(self._descriptor)
        super().close()
        self._opened = None  # type: ignore[assignment]  # a deleted file leaves the state


class BufferedReader(Stream, pyio.BufferedReader):  # type: ignore[misc]
    __class__ = posing_as(io.BufferedReader)


class BufferedWriter(Stream, pyio.BufferedWriter):  # type: ignore[misc]
    __class__ = posing_as(io.BufferedWriter)

    def write(self, data: Any) -> int:
        """Buffer the data, and flush it at once if the caller is NumPy or PIL.

        On a real disk, those libraries bypass the buffer. They call this method only because our
        `fileno` fails for them, and a crash must not lose more data as a result.
        """
        written = int(super().write(data))
        # On a real disk, `numpy.save` writes past the buffer, unless it has to pickle the array.
        if user_of_file(sys._getframe()) in DESCRIPTOR_PROBES:
            array = sys._getframe(1).f_locals.get("array")
            if array is None or not array.dtype.hasobject:
                self.flush()
        return written


class BufferedRandom(Stream, pyio.BufferedRandom):  # type: ignore[misc]
    __class__ = posing_as(io.BufferedRandom)


class TextIOWrapper(Stream, pyio.TextIOWrapper):  # type: ignore[misc]
    __class__ = posing_as(io.TextIOWrapper)

    def write(self, text: str) -> int:
        # Drop what a logger writes: it contains the real time, so no state would ever repeat.
        return len(text) if is_logging(sys._getframe(1)) else int(super().write(text))


@calls.replaces("open", module=io)
def open_file(
    file: Any,
    mode: str = "r",
    buffering: int = -1,
    encoding: str | None = None,
    errors: str | None = None,
    newline: str | None = None,
    closefd: bool = True,
    opener: Any = None,
) -> Any:
    """Replace the built-in `open`: stack a raw file, a buffer and a decoder, as `mode` asks.

    The disk keeps track of the outermost layer, to flush it if the program exits normally.
    """
    letter = kind_of(mode)
    if "b" in mode and (encoding, errors, newline) != (None, None, None):
        raise ValueError("binary mode doesn't take an encoding, errors or newline argument")
    if "b" not in mode and buffering == 0:
        raise ValueError("can't have unbuffered text I/O")
    raw = open_raw(file, letter, "+" in mode, closefd, opener)
    if buffering == 0:
        return raw
    kind = BufferedRandom if "+" in mode else BufferedReader if "r" in mode else BufferedWriter
    buffer = kind(raw, buffering if buffering > 1 else io.DEFAULT_BUFFER_SIZE)
    if "b" in mode:
        return own_disk().add_stream(buffer)
    text = TextIOWrapper(buffer, io.text_encoding(encoding), errors, newline, buffering == 1)
    text.mode = mode
    return own_disk().add_stream(text)


@cache
def kind_of(mode: str) -> str:
    """Validate a mode, and return which of "r", "w", "x" and "a" it has: "ab+" gives "a"."""
    letters = set(mode)
    kinds = letters & FLAGS.keys()
    is_repeated = len(letters) < len(mode) or letters >= {"b", "t"}
    if len(kinds) != 1 or is_repeated or letters - {*"rwxabt+"}:
        raise ValueError(f"invalid mode: {mode!r}")
    return kinds.pop()


def open_raw(file: Any, kind: str, is_updated: bool, closefd: bool, opener: Any) -> FileIO:
    """Return the unbuffered layer for a path or a descriptor.

    `kind` is "r", "w", "x" or "a", and `is_updated` says that the mode has a "+". As in `io`, a
    file that is opened with "w+" reports its mode as "rb+".
    """
    if isinstance(file, int):
        descriptor = file
    elif not closefd:
        raise ValueError("Cannot use closefd=False with file name")
    else:
        file = os.fspath(file)
        access = os.O_RDWR if is_updated else os.O_RDONLY if kind == "r" else os.O_WRONLY
        flags = FLAGS[kind] | access
        descriptor = opener(file, flags) if opener else calls.open_descriptor(file, flags, 0o666)
    mode = f"{'r' if kind == 'w' else kind}b+" if is_updated else f"{kind}b"
    raw = FileIO(file, mode, descriptor, closefd)
    if isinstance(raw._opened.inode, Folder):
        raw.close()
        fail(errno.EISDIR, file)
    if kind == "a":
        raw.seek(0, os.SEEK_END)
    return raw
