"""Open, lock and write a broker's SQLite file, in space that a full disk cannot take away.

A write-ahead log commits fastest, but on a full disk it cannot even record a deletion. A rollback
journal writes in place. So the file never shrinks below `RESERVED_PAGES`, and a journal of
`JOURNAL_BYTES` always lies beside it. The log is used only for commits that fit into the file's
free pages, so that leaving it for the journal needs no new space.
"""

from __future__ import annotations

import os
import secrets
import sqlite3
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

from roamcheck.model.support.format_versions import all_versions, newer_version_problem
from roamcheck.model.support.formats import BROKER_DATA, UPGRADE_HINT
from roamcheck.nodes.errors import UsageError
from roamcheck.nodes.support.quoting import printable

TABLES = (
    "facts (name TEXT PRIMARY KEY, value TEXT)",  # `format`, `broker`, and those of `Store`
    "subscribers (name TEXT PRIMARY KEY, version INTEGER, filters TEXT)",
    "events (id INTEGER PRIMARY KEY, event TEXT)",
    # Apart from `events`, so that one subscriber's acknowledgement does not rewrite a large event.
    "owed (id INTEGER PRIMARY KEY, subscribers TEXT)",
)
PAGE_BYTES = 4_096
RESERVED_PAGES = 256
SPARE_PAGES = 32  # for what the size of a commit's events does not tell, such as filters
JOURNAL_BYTES = 1 << 20
SETTINGS = (
    "synchronous = FULL",  # wait for the disk, so that an event survives a power cut too
    "fullfsync = ON",  # or macOS leaves the data in the drive's cache
    "secure_delete = OFF",
    f"journal_size_limit = {JOURNAL_BYTES}",
)
# Unlike REPLACE, this leaves the page of the index alone.
SET_FACT = "INSERT INTO facts VALUES (?, ?) ON CONFLICT DO UPDATE SET value = excluded.value"
DAMAGED = "it is damaged or cut short; restore it, or delete it to start without its events"

type Statement = tuple[str, Iterable[Sequence[object]]]  # SQL, and the values for each execution


class DataFile:
    """The file of one broker, which no other process can use meanwhile."""

    def __init__(self, folder: Path, broker: str) -> None:
        """Open or create the file of `broker`, and lock it. Raises UsageError."""
        self.path = folder / f"{broker}.sqlite"
        self.journal = Path(f"{self.path}-journal")
        self.journal_mode = ""
        self.is_deleted = False  # as of the last write
        with self.refusing_errors():
            make_folder(folder)
            if self.path.exists() and self.is_cut_short():
                raise ValueError(DAMAGED)
            self.path.touch(mode=0o600)  # SQLite gives its log the same mode
            self.inode = self.path.stat()
            self.db = sqlite3.connect(self.path, timeout=1, check_same_thread=False)
            self.facts = self.claim(broker)
        self.tidy()

    @contextmanager
    def refusing_errors(self) -> Iterator[None]:
        """Close the file, and raise UsageError, if it cannot be opened or read within the block."""
        try:
            yield
        except (OSError, ValueError, sqlite3.Error) as error:
            if hasattr(self, "db"):
                self.db.close()
            known = {"SQLITE_BUSY": "another process is using it", "SQLITE_CORRUPT": DAMAGED}
            reason = getattr(error, "strerror", None) or error
            reason = known.get(getattr(error, "sqlite_errorname", ""), reason)
            text = f"{self.path}: cannot hold the data of {self.path.stem}: {reason}"
            raise UsageError(printable(text)) from None

    def is_cut_short(self) -> bool:
        """Return whether the file is empty, although it had data. SQLite would take it for new."""
        had_data = self.journal.exists() and self.journal.stat().st_size >= JOURNAL_BYTES
        return had_data and not self.path.stat().st_size

    def claim(self, broker: str) -> dict[str, str]:
        """Lock the file for good, and return its facts. Raises ValueError if it is not ours."""
        db = self.db
        db.execute("PRAGMA locking_mode = EXCLUSIVE")
        tables = {name for (name,) in db.execute("SELECT name FROM sqlite_master")}
        facts = dict(db.execute("SELECT * FROM facts")) if "facts" in tables else {}
        if not tables:
            facts = {"format": BROKER_DATA, "broker": broker, "identity": secrets.token_hex(8)}
            db.execute("PRAGMA auto_vacuum = INCREMENTAL")
        if problem := newer_version_problem(facts.get("format")):
            raise ValueError(f"it was {problem}; {UPGRADE_HINT}")
        if facts.get("format") not in all_versions(BROKER_DATA):
            raise ValueError("it is another program's file")
        if facts["broker"] != broker:
            raise ValueError(f"it belongs to {facts['broker']}")
        # SQLite would fill up a last page that is cut short with zeros.
        is_whole = self.path.stat().st_size % PAGE_BYTES == 0
        if not is_whole or db.execute("PRAGMA quick_check(1)").fetchall() != [("ok",)]:
            raise ValueError(DAMAGED)
        for setting in SETTINGS:
            db.execute(f"PRAGMA {setting}")
        facts["format"] = BROKER_DATA  # version 1 only lacks the marks
        try:  # an existing file is written too, so that a read-only one is refused now
            creations = [(f"CREATE TABLE IF NOT EXISTS {table}", [()]) for table in TABLES]
            self.write([*creations, (SET_FACT, facts.items())], 0)
        except sqlite3.Error as error:
            if not tables or error.sqlite_errorname not in ("SQLITE_FULL", "SQLITE_IOERR_WRITE"):
                raise
        return facts

    def write(self, statements: Sequence[Statement], size: int) -> None:
        """Commit statements that add about `size` bytes. Raises sqlite3.Error or OSError."""
        path = self.path
        self.is_deleted = not (path.exists() and os.path.samestat(self.inode, path.stat()))
        if self.is_deleted:
            raise OSError("it has been deleted or replaced")
        if self.journal_mode == "WAL" and self.has_room_for(size):
            with suppress(sqlite3.Error):
                return self.transact(statements)
        self.set_journal_mode("PERSIST")
        return self.transact(statements)

    def transact(self, statements: Sequence[Statement]) -> None:
        with self.db as db:
            db.execute("BEGIN EXCLUSIVE")
            for text, rows in statements:
                db.executemany(text, rows)

    def count(self, pragma: str) -> int:
        return int(self.db.execute(f"PRAGMA {pragma}").fetchone()[0])

    def has_room_for(self, size: int) -> bool:
        """Return whether `size` bytes fit into the free pages, of which half may be wasted."""
        return self.count("freelist_count") >= SPARE_PAGES + 2 * size // PAGE_BYTES

    def set_journal_mode(self, mode: str) -> None:
        if mode != self.journal_mode:
            self.db.execute(f"PRAGMA journal_mode = {mode}").fetchall()
            self.journal_mode = mode

    def tidy(self) -> None:
        """Fill up the reserves, give back up to 40 MB beyond them, and empty the log."""
        with suppress(sqlite3.Error, OSError):  # on a full disk, a later call will succeed
            if (pages := self.count("page_count")) < RESERVED_PAGES:
                size = (RESERVED_PAGES - pages + self.count("freelist_count")) * PAGE_BYTES
                self.write([("REPLACE INTO facts VALUES ('filler', zeroblob(?))", [[size]])], size)
            self.write([("DELETE FROM facts WHERE name = 'filler'", [()])], 0)
            if (surplus := self.count("page_count") - RESERVED_PAGES) > 0:
                self.db.executescript(f"PRAGMA incremental_vacuum({min(surplus, 10_000)})")
            if self.count("page_count") <= RESERVED_PAGES and self.has_room_for(0):
                self.set_journal_mode("WAL")
            self.db.executescript("PRAGMA wal_checkpoint(TRUNCATE)")
        with suppress(OSError):
            self.journal.touch(mode=0o600)
            with self.journal.open("ab") as file:
                # A disk may be too small even for the reserves, and the file comes first.
                size = min(JOURNAL_BYTES, 2 * self.path.stat().st_size)
                file.write(bytes(max(0, size - file.tell())))


def make_folder(folder: Path) -> None:
    """Create a private folder, so that it survives a power cut. SQLite syncs only what is in it."""
    missing = [each for each in (folder, *folder.parents) if not each.exists()]
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    for each in missing:
        with suppress(OSError):  # not every file system can sync a folder
            descriptor = os.open(each.parent, os.O_RDONLY)
            try:
                os.fsync(descriptor)
            finally:
                os.close(descriptor)
