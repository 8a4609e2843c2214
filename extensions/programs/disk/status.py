"""Imitate the results of `os.stat` and `os.scandir` for a checked program's virtual disk.

Times and inode numbers are computed only when the program reads them. Nearly every use of a path
calls `stat`. If each call made the time of the last write part of the state, a program that saves a
file every second would never be in the same state twice.

An inode's `real` is the path of the real file that the inode started from, or None. `REAL` has the
original functions, which see the real files.
"""

from __future__ import annotations

import os
import stat
from contextlib import suppress
from typing import Any, override

from roamcheck.programs.runtime.time.timeline import EPOCH, SECOND

from .tree import REAL, Folder, Inode, own_disk

BLOCK_SIZE = 4096
FIELDS = ("mode", "ino", "dev", "nlink", "uid", "gid", "size", "atime", "mtime", "ctime")


def posing_as(kind: type) -> Any:
    """Return a `__class__` property that makes `isinstance` and `singledispatch` see `kind`."""
    return property(lambda _: kind)


class Status:
    """An `os.stat_result` with lazy fields. All three timestamps give the last write."""

    __class__ = posing_as(os.stat_result)
    st_blksize = BLOCK_SIZE
    st_rdev = 0
    st_uid = property(lambda _: os.getuid())
    st_gid = property(lambda _: os.getgid())

    def __init__(self, inode: Inode) -> None:
        """Copy the inode's changeable fields, since a later write must not alter a `stat`
        result.
        """
        self._inode = inode
        self._modified = inode.modified  # not read yet; None for an unchanged real file
        self.st_mode = inode.mode
        self.st_nlink = inode.links
        self.st_size = inode.size()

    @property
    def st_ino(self) -> int:
        """The inode number: a real file's own, or else a number assigned at the first read."""
        inode = self._inode
        if inode.real:
            return int(REAL.lstat(inode.real).st_ino)
        return inode.number or own_disk().number(inode)

    @property
    def st_dev(self) -> int:
        return int(REAL.lstat(self._inode.real).st_dev) if self._inode.real else 0

    @property
    def st_blocks(self) -> int:
        """The size in units of 512 bytes, rounded up."""
        return -(-self.st_size // 512)

    @property
    def st_mtime_ns(self) -> int:
        """The time of the last write, in nanoseconds.

        If the program made that write, reading this makes the absolute time part of the state. An
        unchanged file has its real time. An unchanged folder has `EPOCH`, at which clocks start.
        """
        if self._modified:
            return self._modified.read()
        # Never use a real folder's time: other processes change /tmp, say, during the check.
        is_real_file = self._inode.real and not isinstance(self._inode, Folder)
        return int(REAL.lstat(self._inode.real).st_mtime_ns) if is_real_file else EPOCH

    @property
    def st_mtime(self) -> float:
        return self.st_mtime_ns / SECOND

    st_atime = st_ctime = st_mtime
    st_atime_ns = st_ctime_ns = st_mtime_ns

    def __len__(self) -> int:
        return len(FIELDS)

    def __getitem__(self, index: Any) -> Any:
        """Act as the tuple of `FIELDS`, but evaluate only those that are asked for."""
        if isinstance(index, slice):
            return tuple(self[each] for each in range(len(FIELDS))[index])
        return int(getattr(self, f"st_{FIELDS[index]}"))

    @override
    def __eq__(self, other: Any) -> bool:
        return isinstance(other, Status | tuple) and self[:] == other[:]

    @override
    def __repr__(self) -> str:
        return f"os.stat_result(st_mode={self.st_mode}, st_size={self.st_size}, ...)"


class Entry:
    """An imitation of `os.DirEntry`. If `dir_fd` is set, `path` is relative to that folder."""

    __class__ = posing_as(os.DirEntry)

    def __init__(self, name: Any, path: Any, inode: Inode, dir_fd: int | None) -> None:
        self.name = name
        self.path = path
        self._inode = inode  # as found by the scan, so its type needs no further look-up
        self._dir_fd = dir_fd

    def stat(self, *, follow_symlinks: bool = True) -> Status:
        if follow_symlinks and self.is_symlink():
            return Status(own_disk().find(self.path, self._dir_fd))
        return Status(self._inode)

    def _mode(self, follow_symlinks: bool) -> int:
        """Return `st_mode`, or 0 for a dangling link, which is then neither file nor folder."""
        with suppress(FileNotFoundError):
            return self.stat(follow_symlinks=follow_symlinks).st_mode
        return 0

    def is_dir(self, *, follow_symlinks: bool = True) -> bool:
        return stat.S_ISDIR(self._mode(follow_symlinks))

    def is_file(self, *, follow_symlinks: bool = True) -> bool:
        return stat.S_ISREG(self._mode(follow_symlinks))

    def is_symlink(self) -> bool:
        return stat.S_ISLNK(self._inode.mode)

    def is_junction(self) -> bool:
        return False

    def inode(self) -> int:
        return Status(self._inode).st_ino

    def __fspath__(self) -> Any:
        return self.path

    @override
    def __repr__(self) -> str:
        return f"<DirEntry {self.name!r}>"


class Entries:
    """The iterator and context manager that `os.scandir` returns. It drops yielded entries."""

    def __init__(self, entries: list[Entry]) -> None:
        self._left = entries[::-1]

    def __iter__(self) -> Entries:
        return self

    def __next__(self) -> Entry:
        if not self._left:
            raise StopIteration
        return self._left.pop()

    def close(self, *_: object) -> None:
        self._left.clear()

    __enter__ = __iter__
    __exit__ = close
