"""Store a checked program's virtual disk: its own changes, in memory, laid over the real files.

The first use of a name looks it up in the real folder. A real file is read only when its data is
needed. The checker's states hold only what differs from the real file system.

Invariants:

* Real files are only read. `REAL` has the original functions for that.
* A look-up caches an inode in its folder. States ignore that cache, and hold only `Folder.changes`.
* A new descriptor or inode number is the lowest free number, so that states can repeat.
* A crash keeps the files, but loses descriptors, buffers and open transactions.

Each `compared` method returns the parts by which the checker tells two states apart. A `lasting`
block is one atomic change: the search may crash the program before or after the block. `refuse` and
`stop` end the check, whereas `fail` raises an OSError that the program may handle.
"""

from __future__ import annotations

import errno
import os
import stat
import sys
import weakref
from collections.abc import Iterator
from contextlib import suppress
from itertools import count
from types import FrameType, SimpleNamespace
from typing import Any, NamedTuple, NoReturn, Protocol

from roamcheck.nodes.guards.barrier import find_caller
from roamcheck.nodes.guards.outside import FIRST_VIRTUAL_DESCRIPTOR, OUTPUT_PATHS, is_real
from roamcheck.nodes.support.redirection import unredirected
from roamcheck.programs.runtime.lasting import lasting
from roamcheck.programs.runtime.refusals import RUNNING, USE_REAL_FILES, refuse, stop
from roamcheck.programs.runtime.time.clock import Clock
from roamcheck.programs.runtime.time.readings import ABSOLUTE

from .callers import acts_for_program

REAL = SimpleNamespace(
    open=unredirected(open),
    **{
        name: unredirected(getattr(os, name)) for name in ("lstat", "listdir", "readlink", "getcwd")
    },
)
MAX_LINKS = 40  # the most symbolic links to follow in one path, as on Linux
BYPASS = "it cannot see the program's own disk; use open() or sqlite3.connect()"
NEVER_LOST = "a crash of {} loses no flushed data, even without fsync, and tears no single write"
WHOLE_INIT = "no crash falls between the disk writes in __init__ of {}"


class Detail:
    """A number that keeps growing and that few programs read, such as the time of a write.

    States normally omit the number, so that they can repeat. They include it whenever they include
    the absolute time. Reading the number turns that on.
    """

    def __init__(self, clock: Clock, value: int) -> None:
        self.clock = clock
        self.value = value

    def read(self) -> int:
        """Return the number. States must include it from now on, so the search may restart."""
        self.clock.readings.need_absolute()
        return self.value

    def compared(self) -> tuple[int, ...]:
        """Return `(value,)` if states include the absolute time, and otherwise `()`."""
        return (self.value,) if self.clock.readings.detail >= ABSOLUTE else ()


class Inode:
    """A file, folder or symbolic link. `real` is its path on the real disk, if it has one."""

    def __init__(self, mode: int, real: str | None = None) -> None:
        self.mode = mode  # its type and permissions, as in `st_mode`
        self.real = real
        self.data: bytes | None = None if real else b""  # None: read the real file
        self.modified: Detail | None = None  # the time of the last write; None if unchanged
        self.links = 1  # how many names it has; 0 once it is deleted
        self.number = 0  # given when `st_ino` is first read

    def read(self, offset: int = 0, length: int | None = None) -> bytes:
        """Return the program's own data, or else the real file's. A link's data is its target."""
        if self.data is not None:
            return self.data[offset : None if length is None else offset + length]
        if stat.S_ISLNK(self.mode):
            return os.fsencode(REAL.readlink(self.real))
        with REAL.open(self.real, "rb") as file:
            file.seek(offset)
            return bytes(file.read(length))

    def size(self) -> int:
        return int(REAL.lstat(self.real).st_size) if self.data is None else len(self.data)

    def compared(self) -> tuple[object, ...]:
        """Return the inode's state. Unchanged data appears only as its real path, however large."""
        origin = self.real and portable(self.real)
        return self.mode, origin, self.data, self.modified, self.links, self.number


class Folder(Inode):
    """A folder. `entries` has the names that the program has used, and overrides the real folder.

    The root is its own `parent`.
    """

    def __init__(self, mode: int, real: str | None = None) -> None:
        super().__init__(mode, real)
        self.data = b""  # so that its size is 0, whatever the real folder's
        self.entries: dict[str, Inode | None] = {}  # None: the real entry is deleted
        self.parent = self  # until `put` gives it a place and a name
        self.name = ""

    def get(self, name: str) -> Inode | None:
        """Return the inode called `name`, or None. A real entry is cached on first use."""
        if name in self.entries:
            return self.entries[name]
        if name in (".", ".."):
            return self if name == "." else self.parent
        if (found := self.real_entry(name)) is not None:
            self.put(name, found)
        return found

    def real_entry(self, name: str) -> Inode | None:
        """Return a new inode for `name` in the real folder, ignoring the program's changes."""
        if self.real is None:
            return None
        path = f"{self.real.rstrip('/')}/{name}"
        try:
            mode = REAL.lstat(path).st_mode
        except FileNotFoundError:
            return None
        return (Folder if stat.S_ISDIR(mode) else Inode)(mode, path)

    def put(self, name: str, inode: Inode) -> None:
        """Add or replace an entry. A folder learns its new place, which `..` and `path` need."""
        self.entries[name] = inode
        if isinstance(inode, Folder):
            inode.parent = self
            inode.name = name

    def remove(self, name: str) -> None:
        """Delete an entry. If the real folder has that name, store None to hide it."""
        if self.real_entry(name) is None:
            del self.entries[name]
        else:
            self.entries[name] = None

    def names(self) -> list[str]:
        """Return the sorted names, real or created, without those that the program has deleted."""
        names = {*self.entries, *(REAL.listdir(self.real) if self.real else ())}
        return sorted(name for name in names if self.entries.get(name, True))

    def path(self) -> str:
        return "/" if self.parent is self else os.path.join(self.parent.path(), self.name)

    def changes(self, path: str = "") -> Iterator[tuple[str, Inode | None]]:
        """Yield what differs from the real file system, here and below.

        That is each (path, inode) that was written, created or moved, and (path, None) for a
        deletion. `path` is this folder's own, and "" for the root.
        """
        if self.modified or self.real != (path or "/"):
            yield path or "/", self
        for name, inode in self.entries.items():
            inner = f"{path}/{name}"
            if isinstance(inode, Folder):
                yield from inode.changes(inner)
            elif inode is None or inode.modified or inode.real != inner:
                yield inner, inode


class OpenFile:
    """What a descriptor and its duplicates refer to."""

    def __init__(self, inode: Inode, flags: int) -> None:
        self.inode = inode
        self.flags = flags  # the access mode, and O_APPEND
        self.position = 0
        # 0, or the LOCK_SH or LOCK_EX that `flock` has taken
        self.lock = 0


class Life:
    """A token for one run of a program, from its start to its crash.

    Only its identity matters. An open database keeps the token, to notice when that run has ended.
    """


class Place(NamedTuple):
    """Where a path leads. `inode` is None if the folder has no such name."""

    folder: Folder
    name: str
    inode: Inode | None


class Closable(Protocol):
    def close(self) -> object: ...


class DatabaseLock(Protocol):
    """The level of the lock that one SQLite connection holds on its file."""

    inode: Inode
    lock: int
    is_closed: bool


class LockHolder(Protocol):
    """A connection to SQLite, as the program's other connections see it."""

    @property
    def _session(self) -> DatabaseLock: ...


class Disk:
    """The files of one program, and those that it has open."""

    def __init__(self, clock: Clock) -> None:
        """Begin as a view of the real files, in the checker's working folder, with nothing open."""
        self.clock = clock  # the program's, which dates its writes
        self.root = self.working = Folder(stat.S_IFDIR | 0o755, "/")
        self.life = Life()  # replaced at each crash, so that open databases notice
        self.descriptors: dict[int, OpenFile] = {}
        # The SQLite connections that hold a lock. The lock stays even if the program drops the
        # connection.
        self.transactions: list[LockHolder] = []
        # The SQLite cursors that have rows left. An unfinished query holds a read lock, which other
        # connections find here. The set is weak, because dropping a cursor ends that lock.
        self.cursors: weakref.WeakSet[Any] = weakref.WeakSet()
        # SQLite's write-ahead logs in use. All connections to one file must share its log.
        self.logs: list[Any] = []
        # The file objects whose buffers a normal exit flushes, by address.
        self.streams: weakref.WeakValueDictionary[int, Closable] = weakref.WeakValueDictionary()
        # A crash undoes any `chdir`, so the first folder is kept.
        self.first_working = self.working = self.folder(REAL.getcwd())

    def compared(self) -> tuple[object, ...]:
        """Return what is open and what has changed, sorted so that the order of use is ignored."""
        changes = {portable(path): inode for path, inode in self.root.changes()}
        opened = tuple(sorted(self.descriptors.items()))
        databases = (*self.transactions, *self.logs)
        # `life` is included so that states show which databases were opened since the last crash:
        # those refer to this very object.
        return self.life, self.working, opened, databases, *sorted(changes.items())

    def written(self) -> Iterator[tuple[str, bytes | None]]:
        """Yield each file that differs from the real one, with its data; None if it is deleted."""
        for path, inode in self.root.changes():
            if not isinstance(inode, Folder):
                yield portable(path)[:-1], None if inode is None else inode.read()

    def crash(self) -> None:
        """Forget what a killed process loses. No buffer is flushed, and no transaction commits."""
        self.life = Life()
        self.descriptors.clear()
        self.working = self.first_working
        self.transactions.clear()
        self.cursors.clear()
        self.logs.clear()
        self.streams.clear()

    def close_streams(self) -> None:
        """Write what is still in the buffers of open files, as Python does when it exits."""
        for stream in [*self.streams.values()]:
            with suppress(OSError, ValueError):
                stream.close()

    def add_stream[T: Closable](self, stream: T) -> T:
        """Register a file for `close_streams`. The reference is weak, so dropping it closes it."""
        self.streams[id(stream)] = stream
        return stream

    def refuse_bypass(self, name: str, frame: FrameType | None, file: Any) -> None:
        """End the check if C code would see the real file in place of the program's version.

        `frame` is about to call `name`, such as "io.FileIO", on the path or descriptor `file`. The
        call is allowed if the program has not changed the file, or if the program is not the
        caller.
        """
        if frame is None or frame.f_globals is globals() or not acts_for_program(frame):
            return
        if self.differs_at(file):
            refuse(name, BYPASS)

    def differs_at(self, file: Any) -> bool:
        """Return whether the operating system has other content for this path or descriptor."""
        if isinstance(file, int):  # the operating system knows no virtual descriptor
            return not is_real(file)
        name = os.fsdecode(file)
        # The program's `chdir` does not move the real process, so a relative path leads elsewhere.
        if not os.path.isabs(name) and self.working.path() != REAL.getcwd():
            return True
        path = os.path.normpath(os.path.join(self.working.path(), name)).rstrip("/") + "/"
        for changed, inode in self.root.changes():
            # Any change at or below the path counts. A change above the path counts only if that
            # folder was deleted, created or moved.
            is_replaced = inode is None or inode.real != changed
            if f"{changed}/".startswith(path) or (is_replaced and path.startswith(f"{changed}/")):
                return True
        return False

    def touch(self, *inodes: Inode) -> None:
        """Mark these inodes as written at the program's present time, so that states include them.

        The verdict will now state what it assumes about writes and crashes. Properties may no
        longer use files (`has_written`), since they would see the real files.
        """
        effects: Any = RUNNING.effects
        effects.precision.assume(effects.name, NEVER_LOST)
        if effects.event == "__init__":
            effects.precision.assume(effects.name, WHOLE_INIT)
        effects.definition.guards.has_written = True
        for inode in inodes:
            inode.modified = Detail(self.clock, self.clock.time.now)

    def store(self, inode: Inode, data: bytes) -> None:
        """Replace a file's content. A device such as /dev/null discards it."""
        if not stat.S_ISCHR(inode.mode):
            with lasting("disk write"):
                inode.data = data
                self.touch(inode)

    def number(self, inode: Inode) -> int:
        """Return `st_ino`. It is assigned on first use, as the lowest number that is free."""
        if not inode.number:
            opened = (each.inode for each in self.descriptors.values())
            named = (each for _, each in self.root.changes() if each)
            taken = {each.number for each in (*opened, *named)}
            inode.number = next(number for number in count(1) if number not in taken)
        return inode.number

    # ---- paths -----------------------------------------------------------------------------------

    def locate(self, path: Any, dir_fd: int | None = None, follow: bool = True) -> Place:
        """Return where a path leads. Raises OSError if a folder on the way is missing.

        A relative path starts at the open folder `dir_fd`, or else at the working folder. Symbolic
        links are followed, but a final link only with `follow` or a trailing slash. Output paths,
        such as /dev/stdout, lead to a device that discards its input.
        """
        text = os.fsdecode(path)
        if "\0" in text:
            raise ValueError("embedded null byte")
        if not text:
            fail(errno.ENOENT, path)
        if text in OUTPUT_PATHS:
            return Place(self.root, text, Inode(stat.S_IFCHR | 0o666))
        inode: Inode | None = self.root
        if text[0] != "/":
            inode = self.working if dir_fd is None else self.opened(dir_fd).inode
        names = names_in(text)
        links = 0
        while names:
            if not isinstance(inode, Folder):
                fail(errno.ENOENT if inode is None else errno.ENOTDIR, path)
            folder, name = inode, names.pop()
            inode = folder.get(name)
            if inode and stat.S_ISLNK(inode.mode) and (names or follow or text[-1] == "/"):
                if (links := links + 1) > MAX_LINKS:
                    fail(errno.ELOOP, path)
                target = os.fsdecode(inode.read())
                names += names_in(target)
                inode = self.root if target[0] == "/" else folder
        if text[-1] == "/" and inode and not isinstance(inode, Folder):
            fail(errno.ENOTDIR, path)
        return Place(folder, name, inode)

    def find(self, path: Any, dir_fd: int | None = None, follow: bool = True) -> Inode:
        """Return what a path or a descriptor refers to. Raises OSError."""
        if isinstance(path, int):
            return self.opened(path).inode
        return self.locate(path, dir_fd, follow).inode or fail(errno.ENOENT, path)

    def folder(self, path: Any) -> Folder:
        inode = self.find(path)
        return inode if isinstance(inode, Folder) else fail(errno.ENOTDIR, path)

    def create(self, place: Place, inode: Inode, path: Any) -> Inode:
        """Add an inode under an unused name. Fail, naming `path`, if the folder has been
        deleted.
        """
        if place.inode is not None:
            fail(errno.EEXIST, path)
        if not place.folder.links:
            fail(errno.ENOENT, path)
        with lasting("disk write"):
            place.folder.put(place.name, inode)
            self.touch(place.folder, inode)
        return inode

    # ---- descriptors -----------------------------------------------------------------------------

    def add_descriptor(self, opened: OpenFile) -> int:
        """Assign the lowest free number, in a range that no real descriptor reaches."""
        numbers = count(FIRST_VIRTUAL_DESCRIPTOR)
        descriptor = next(number for number in numbers if number not in self.descriptors)
        self.descriptors[descriptor] = opened
        return descriptor

    def opened(self, descriptor: int) -> OpenFile:
        """Return a descriptor's open file. A closed one raises OSError; a real one ends the
        check.
        """
        if descriptor >= 0 and is_real(descriptor):
            refuse_real(f"the real descriptor {descriptor}")
        return self.descriptors.get(descriptor) or fail(errno.EBADF)


def names_in(path: str) -> list[str]:
    """Return a path's names as a stack: "/a//b" gives ["b", "a"], and "/" gives ["."]."""
    return [name for name in reversed(path.split("/")) if name] or ["."]


def portable(path: str) -> str:
    """Return a path that is the same in each checkout, so that equal states compare equal.

    If the checker runs in /repo, "/repo/a" gives "a/", and "/etc/a" gives "/etc/a/".
    """
    return f"{path}/".removeprefix(f"{REAL.getcwd()}/")


def fail(code: int, path: Any = None, other: Any = None) -> NoReturn:
    """Raise the OSError for this `errno`. `other` is a second path, such as `rename`'s target."""
    if path is None:
        raise OSError(code, os.strerror(code))
    path, other = (os.fspath(p) if isinstance(p, os.PathLike) else p for p in (path, other))
    raise OSError(code, os.strerror(code), path, None, other)


def refuse_real(what: str) -> NoReturn:
    """End the check because the program uses a real file, which the checker cannot restore."""
    place = find_caller(sys._getframe(1)).place
    stop(f"uses {what} {place}, which is not on its own disk; {USE_REAL_FILES}")


def running_disk() -> Disk | None:
    """Return the disk of the program whose step is running, if it has used files."""
    effects: Any = RUNNING.effects
    return None if effects is None else effects.node._loop.disk


def own_disk() -> Disk:
    """Return the running program's disk. It is created on first use, as most programs need none."""
    effects: Any = RUNNING.effects
    loop = effects.node._loop
    if loop.disk is None:
        loop.disk = Disk(loop.clock)
    return loop.disk  # type: ignore[no-any-return]
