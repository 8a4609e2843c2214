"""Simulate the files of an SQLite database, and the locks between a program's connections.

Each connection has a `Session`. Many connections may be `READING`, and one of them `WRITING`.
Without a write-ahead log (WAL), a commit must wait until nobody else reads.

In WAL mode, commits go to the "-wal" file, and a checkpoint later copies them to the main file. A
real log keeps growing, so the checker would never see the same state twice. Our log holds only the
latest image, and a checksum of the main file.

Files hold only committed data, and a commit is one call of `Disk.store`. Locks are found in two
places: `disk.transactions` for transactions, and `disk.cursors` for unfinished queries. The second
is a weak set, since freeing a cursor ends its lock.

The checker may crash the program before or after a `lasting` block. A `housekeeping` block saves
nothing new, so no crash is tried there.

`raise_error` gives the program an SQLite error. `refuse_sql` and `refuse_real` end the check.
"""

from __future__ import annotations

import os
import sqlite3
import stat
import sys
from collections.abc import Iterator
from contextlib import suppress
from typing import Any, NoReturn
from urllib.parse import parse_qsl, unquote, urlsplit
from zlib import crc32

from roamcheck.nodes.guards.barrier import find_caller
from roamcheck.programs.disk import calls
from roamcheck.programs.disk.tree import Disk, Inode, own_disk, refuse_real, running_disk
from roamcheck.programs.runtime.lasting import housekeeping, lasting
from roamcheck.programs.runtime.refusals import stop

UNLOCKED, READING, WRITING, EXCLUSIVE = range(4)
MAGIC = b"SQLite format 3\0"
# Positions in a database's header: FORMAT says whether it has a write-ahead log, and COUNTERS are
# three numbers that change with commits.
FORMAT = slice(18, 20)
JOURNALED, LOGGED = b"\1\1", b"\2\2"
COUNTERS = (slice(24, 28), slice(40, 44), slice(92, 96))
CHECKSUM_SIZE = 4
# States count a log's connections only up to this value. Otherwise a program that leaks a
# connection at each request would never repeat a state.
MAX_COMPARED_USERS = 3
SMALL_LOG = "the write-ahead log of {} stays too small for an automatic checkpoint"
CLOSE_FIRST = "close its connections first"


class Log:
    """The write-ahead log of a database, while connections use it."""

    def __init__(self, main: Inode, file: Inode) -> None:
        """Take the latest image from the "-wal" `file`, or from `main` if that file is empty."""
        self.main = main
        self.file = file
        self.image = file.read()[:-CHECKSUM_SIZE] or main.data  # None if the real file is unchanged
        self.written = main.data, file.data  # the contents that SQLite last gave both files
        self.users = 0  # a dropped connection counts, as only the garbage collector closes it
        self.commits = 0  # by this count, a reader notices that it is out of date
        self.is_checkpointed = not file.size()  # whether the main file has all commits

    def is_overwritten(self) -> bool:
        return self.written != (self.main.data, self.file.data)

    def write(self, inode: Inode, data: bytes | None) -> None:
        """Change the main file or the log, on behalf of SQLite."""
        if data is not None and data != inode.data:
            own_disk().store(inode, data)
            # Remember the contents, so that `is_overwritten` does not blame the program for them.
            self.written = self.main.data, self.file.data

    def compared(self) -> tuple[object, ...]:
        users = min(self.users, MAX_COMPARED_USERS)
        return self.main, self.file, self.is_overwritten(), self.is_checkpointed, users


class Session:
    """The checker's state for one connection: its file, its locks, its log and its settings."""

    def __init__(self, disk: Disk, inode: Inode, path: str, options: dict[str, str]) -> None:
        self.life = disk.life  # a token, which the disk replaces at each crash
        # The clock gives access to the verdict's assumptions. The disk's cursors and logs are kept
        # here because a property may run a query, and `running_disk()` is None then.
        self.clock = disk.clock
        self.cursors = disk.cursors
        self.logs = disk.logs
        self.inode = inode
        self.path = path
        self.options = options  # of its URI
        self.is_closed = False
        self.loaded: bytes | None = b""  # the committed image when it was last loaded or stored
        self.lock = UNLOCKED  # of its transaction
        self.kept_lock = UNLOCKED  # kept between transactions with `locking_mode = EXCLUSIVE`
        self.log: Log | None = None
        self.began_at = 0  # the log's commit count when this connection began to read
        self.seen_commits = 0  # `began_at`, plus this connection's own commits since
        self.needs_log = False  # whether the main file lacked some of the commits seen
        # The statements of the open transaction. The checker compares these, since SQLite hides
        # uncommitted data.
        self.transaction: list[tuple[Any, ...]] = []
        # Whether the transaction has written pages. If so, it commits even with an unchanged image.
        self.has_rewritten = False
        self.savepoints: list[str | None] = []  # None stands for BEGIN
        self.settings: dict[object, Any] = {}  # pragmas, options and callbacks that were set
        self.results: list[object] = []  # of the SQL functions that the running statement called
        self.is_performing = False  # whether a statement may run now
        self.is_muted = False  # whether the statement is ours, which callbacks must not see
        self.has_temporaries = False  # whether it may have temporary tables, which no file holds
        self.is_unreadable = False  # whether it has attached a database, which is not compared

    def is_running(self) -> bool:
        """Return whether the program that opened this connection is taking a step now.

        It is not while a property is evaluated, after a crash, or if this copy was discarded.
        """
        disk = running_disk()
        return disk is not None and disk.life is self.life

    def has_option(self, name: str) -> bool:
        return self.options.get(name, "").lower() in ("1", "yes", "true", "on")

    def is_read_only(self) -> bool:
        return self.options.get("mode") == "ro" or self.has_option("immutable")

    def keeps_locks(self) -> bool:
        return self.settings.get("locking_mode") == "exclusive"

    # ---- data ------------------------------------------------------------------------------------

    def format(self) -> bytes:
        return LOGGED if self.inode.read(FORMAT.start, len(LOGGED)) == LOGGED else JOURNALED

    def committed(self) -> bytes | None:
        """Return the latest committed image, or None if the database is an unchanged real file."""
        if self.has_option("immutable"):  # with this option, SQLite ignores the log
            return self.inode.data
        return next((log.image for log in self.logs if log.main is self.inode), self.inode.data)

    def is_outdated(self) -> bool:
        """Return whether another connection has committed to the log since this read began."""
        return self.log is not None and self.log.commits != self.seen_commits

    def is_moved(self) -> bool:
        """Return whether its file has been deleted, renamed or replaced."""
        return file_at(self.path) is not self.inode

    def store(self, image: bytes) -> None:
        """Commit an image, unless the transaction has written no page.

        Without a log, the image replaces the main file. Otherwise it goes to the log, which makes
        other readers outdated.
        """
        is_same = image == (self.inode.read() if self.loaded is None else self.loaded)
        if is_same and not self.has_rewritten:
            return
        if self.log is None and self.is_moved():  # whether SQLite notices depends on its journal
            refuse_sql("writes to a database whose file was deleted or moved", CLOSE_FIRST)
        self.loaded = image
        if self.log is None:
            own_disk().store(self.inode, image)
            return
        with lasting("disk write"):
            self.log.image = image
            self.log.commits += 1
            self.log.is_checkpointed = False
            self.seen_commits = self.log.commits
            self.needs_log = True
            self.log.write(self.log.file, image + checksum(self.inode))
        # SQLite makes a checkpoint when the log has `pages` pages. Our log counts no pages, so only
        # 1 (always) and 0 (never) are modelled. For other values, the verdict assumes that the log
        # never gets that long.
        pages = self.settings.get("wal_autocheckpoint")
        if pages == "1":
            self.checkpoint(self.log)
        elif pages != "0":
            self.clock.precision.assume(self.clock.name, SMALL_LOG)

    def require_intact(self) -> None:
        """End the check if the program has overwritten a file that SQLite is using.

        The real SQLite would mix old and new pages.
        """
        if self.log is not None:
            is_changed = self.log.is_overwritten()
        else:
            # A connection without a lock reloads the file, unless it was opened as immutable.
            trusts_cache = self.held_lock() or (self.has_option("immutable") and self.loaded != b"")
            is_changed = bool(trusts_cache) and self.loaded != self.inode.data
        if is_changed:
            refuse_sql("uses a database whose file was overwritten", CLOSE_FIRST)

    # ---- the write-ahead log ---------------------------------------------------------------------

    @housekeeping
    def join_log(self) -> None:
        """Begin to use the log, if the database has one. Its first user creates or recovers it."""
        if self.log is not None or self.has_option("immutable"):
            return
        log = next((log for log in self.logs if log.main is self.inode), None)
        file = file_at(f"{self.path}-wal")
        if log is None and self.format() != LOGGED and not (file and file.size()):
            return
        # End the check if the database has been separated from its "-wal" file, as by a rename.
        if self.is_moved() or log is not next((o for o in self.logs if o.file is file), None):
            refuse_sql("opens a database that was parted from its -wal file", CLOSE_FIRST)
        if not self.inode.size():  # SQLite discards the log of a deleted database
            calls.unlink(f"{self.path}-wal")
            return
        if log is None:
            log = Log(self.inode, file or create_file(f"{self.path}-wal"))
            if data := log.file.read():
                if not data.startswith(MAGIC):  # a real log of pages, not one of ours
                    refuse_real(f"the write-ahead log of {self.path}")
                # After a checkpoint the checksum is stale, but then the images are equal.
                if not data.endswith(checksum(self.inode)) and log.image != self.inode.data:
                    refuse_sql("opens a database with the -wal file of another", "delete that too")
            # SQLite's shared index. It stays empty here, but a listing of the folder must show it.
            if not self.keeps_locks() and file_at(f"{self.path}-shm") is None:
                create_file(f"{self.path}-shm")
            self.logs.append(log)
        log.users += 1
        self.log = log

    @housekeeping
    def leave_log(self) -> None:
        """Stop using the log. Its last user makes a checkpoint, and deletes it."""
        if (log := self.log) is None:
            return
        log.users -= 1
        if not log.users:
            self.logs.remove(log)
            if not self.is_read_only() and not self.is_moved():
                if log.written[1]:  # the "-wal" file has commits
                    self.require_intact()
                    self.checkpoint(log)
                for suffix in ("-shm", "-wal"):
                    with suppress(OSError):
                        calls.unlink(self.path + suffix)
        self.log = None

    @housekeeping
    def checkpoint(self, log: Log) -> None:
        """Copy the log's image to the main file, unless a reader still sees an older commit.

        In that case SQLite would copy only some pages. A program could not rely on the result, so
        we copy nothing.
        """
        if not any(other.blocks_checkpoint() for other in self.other_sessions()):
            log.write(log.main, log.image)
            log.is_checkpointed = True

    def blocks_checkpoint(self) -> bool:
        return self.log is not None and bool(self.held_lock()) and self.log.commits != self.began_at

    # ---- locks -----------------------------------------------------------------------------------

    def unfinished(self) -> list[Any]:
        """Return a `Progress` record for each of this connection's statements with rows left."""
        return [cursor._progress for cursor in self.cursors if cursor.connection._session is self]

    def held_lock(self) -> int:
        """Return the lock held by this connection's transaction, or else by its unfinished
        queries.
        """
        return self.lock or max((each.lock for each in self.unfinished()), default=UNLOCKED)

    def other_sessions(self) -> Iterator[Session]:
        """Yield the other sessions that hold a lock on this file, some more than once.

        Yields nothing while a property is evaluated.
        """
        if (disk := running_disk()) is None:
            return
        readers = [cursor.connection for cursor in disk.cursors if cursor._progress.lock]
        holders: list[Any] = [*disk.transactions, *readers]
        for session in (holder._session for holder in holders):
            if session is not self and session.inode is self.inode:
                yield session

    def strongest_other_lock(self) -> int:
        """Return the strongest lock that another connection holds."""
        return max(
            (max(r.lock, r.kept_lock, READING) for r in self.other_sessions()), default=UNLOCKED
        )

    def has_other_writer(self) -> bool:
        return self.strongest_other_lock() >= WRITING

    def is_commit_blocked(self) -> bool:
        return self.log is None and bool(self.strongest_other_lock())

    def require_lock(self, lock: int) -> None:
        """Check that this connection could take `lock`, and raise SQLite's error if not.

        No lock is taken. Real SQLite would wait first, but a blocked program could free no lock
        meanwhile.
        """
        # With these options of a URI, a conflict follows other rules than those modelled here.
        for other in self.other_sessions():
            is_shared = self.options.get("cache") == other.options.get("cache") == "shared"
            is_unusual = is_shared or self.has_own_locking() or other.has_own_locking()
            if is_unusual and max(lock, other.lock) >= WRITING:
                advice = "remove cache, immutable, nolock and vfs from the URI"
                refuse_sql("uses two connections with unusual locks at once", advice)
        if not self.held_lock():  # it begins to read, which fixes the commits that it sees
            if self.strongest_other_lock() == EXCLUSIVE and not self.kept_lock:
                raise_error("BUSY")
            if self.log is not None:
                self.began_at = self.seen_commits = self.log.commits
                self.needs_log = not self.log.is_checkpointed
        if self.keeps_locks() and self.log is not None and self.log.users > 1:
            refuse_sql("shares a WAL database in exclusive locking mode", "use one connection")
        if lock < WRITING or self.lock >= WRITING:  # the rest concerns a new write lock
            return
        if self.is_read_only():
            raise_error("READONLY", "attempt to write a readonly database")
        if self.has_other_writer() or (lock == EXCLUSIVE and self.is_commit_blocked()):
            raise_error("BUSY")
        if self.is_outdated():  # a write must build on the latest commit
            raise_error("BUSY_SNAPSHOT")

    def has_own_locking(self) -> bool:
        has_other_vfs = self.options.get("vfs", "unix") not in ("unix", "unix-excl")
        return has_other_vfs or self.has_option("nolock") or self.has_option("immutable")


def open_session(path: str, is_uri: bool) -> Session:
    """Find or create a database's file. A URI such as "file:a.db?mode=ro" forbids creating it."""
    disk = own_disk()
    options: dict[str, str] = {}
    if is_uri and path.startswith("file:"):
        parts = urlsplit(path)
        if parts.netloc not in ("", "localhost"):
            raise_error("ERROR", f"invalid uri authority: {parts.netloc}")
        path, options = unquote(parts.path), dict(parse_qsl(parts.query))
    if (mode := options.get("mode", "rwc")) not in ("ro", "rw", "rwc"):
        raise_error("ERROR", f"no such access mode: {mode}")
    with suppress(OSError):
        place = disk.locate(path)
        inode = place.inode
        if inode is None and mode == "rwc":
            inode = create_file(path)
        if inode is not None and stat.S_ISREG(inode.mode):
            # A real journal that does not begin with zero is left from an interrupted transaction.
            journal = place.folder.get(f"{place.name}-journal")
            if journal is not None and journal.real and any(journal.read(0, 1)):
                refuse_real(f"the journal of {path}")  # SQLite would roll it back
            return Session(disk, inode, os.path.join(place.folder.path(), place.name), options)
    raise_error("CANTOPEN", "unable to open database file")


def file_at(path: str) -> Inode | None:
    with suppress(OSError):
        return own_disk().locate(path).inode
    return None


def create_file(path: str) -> Inode:
    disk = own_disk()
    return disk.create(disk.locate(path), Inode(stat.S_IFREG | 0o644), path)


def checksum(inode: Inode) -> bytes:
    """Return the CRC-32 of a database file, without the header, which has SQLite's version."""
    return crc32(inode.read(100)).to_bytes(CHECKSUM_SIZE)


def with_header(data: bytes, format: bytes) -> bytes:
    """Return a database's bytes with `format` in the header, and the header's counters reset.

    The counters only grow, so they would keep any state from recurring.
    """
    if not data.startswith(MAGIC):
        return data
    image = bytearray(data)
    image[FORMAT] = format
    for counter in COUNTERS:
        image[counter] = b"\0\0\0\1"
    return bytes(image)


def raise_error(code: str, text: str = "database is locked") -> NoReturn:
    """Raise an error like SQLite's own, whose code a program may test: "BUSY" is SQLITE_BUSY."""
    # No variable holds the error, since that reference cycle would keep the callers' cursors alive.
    raise sqlite_error(code, text)


def sqlite_error(code: str, text: str) -> sqlite3.OperationalError:
    """Build an error with the two attributes that `sqlite3` sets on those from the library."""
    error = sqlite3.OperationalError(text)
    error.sqlite_errorname = f"SQLITE_{code}"
    error.sqlite_errorcode = getattr(sqlite3, error.sqlite_errorname)
    return error


def refuse_sql(action: str, advice: str) -> NoReturn:
    """End the check at a use of SQLite whose real outcome the model cannot tell."""
    stop(f"{action} {find_caller(sys._getframe(1)).place}, which is not modelled; {advice}")
