"""Keep a broker's filters and undelivered events in SQLite, so that they survive any stop.

The file always describes the broker as it would be if all its links had just gone down: no
subscriber has a next hop, and every event that was queued or unacknowledged is back in a queue. So
a restart is the durable crash of the model, and the file need not say where an event waits.
"""

from __future__ import annotations

import json
import secrets
import sqlite3
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from roamcheck.model.support.format_versions import newer_version_problem
from roamcheck.model.support.formats import BROKER_DATA, UPGRADE_HINT
from roamcheck.nodes.errors import UsageError
from roamcheck.nodes.support.quoting import printable
from roamcheck.spec.messages import LOST, Entry, EventId, SubscriberId, Timestamp
from roamcheck.spec.repaired.state import ArrowBroker

from .content import is_loss_report

TABLES = (
    # `format`, `broker` and `identity`, and the last identity of each neighbour as `peer NAME`.
    "facts (name TEXT PRIMARY KEY, value TEXT)",
    "subscribers (name TEXT PRIMARY KEY, version INTEGER, filters TEXT)",
    "events (id INTEGER PRIMARY KEY, event TEXT)",
    # Apart from `events`, so that one subscriber's acknowledgement does not rewrite a large event.
    "owed (id INTEGER PRIMARY KEY, subscribers TEXT)",
)
JOURNAL_BYTES = 1 << 20
# FULL waits for the disk at each commit, so that an event survives a power cut too.
SETTINGS = ("synchronous = FULL", "secure_delete = OFF", f"journal_size_limit = {JOURNAL_BYTES}")
MAX_PAGES_WITH_LOG = 200  # of 4 kB
SMALL_COMMIT = 128  # the deletion of so many events fits into JOURNAL_BYTES
COPY_BYTES = 256  # roughly the memory that an event takes for each subscriber, beside its text


class Store:
    """A broker's data file, and the changes that await the next commit."""

    def __init__(self, folder: Path, broker: str) -> None:
        """Open or create the file of `broker`, and lock it. Raises UsageError."""
        self.path = folder / f"{broker}.sqlite"
        self.owed: dict[EventId, list[str]] = {}  # a subscriber is listed for each copy
        self.size = 0  # of `owed`, in bytes
        self.rows: dict[EventId, int] = {}  # the events that the file has
        self.last_row = 0
        self.changed: dict[EventId, None] = {}
        self.versions: tuple[tuple[SubscriberId, Timestamp], ...] = ()  # as in the file
        self.new_facts: dict[str, str] = {}
        self.journal = ""
        with self.refusing_errors():
            folder.mkdir(mode=0o700, parents=True, exist_ok=True)
            self.path.touch(mode=0o600)  # SQLite gives its log the same mode
            self.db = sqlite3.connect(self.path, timeout=1, check_same_thread=False)
            self.facts = self.claim(broker)

    @contextmanager
    def refusing_errors(self) -> Iterator[None]:
        """Close the file, and raise UsageError, if it cannot be opened or read within the block."""
        try:
            yield
        except (OSError, ValueError, sqlite3.Error) as error:
            if hasattr(self, "db"):
                self.db.close()
            reason = getattr(error, "strerror", None) or error
            if getattr(error, "sqlite_errorname", "") == "SQLITE_BUSY":
                reason = "another process is using it"
            text = f"{self.path}: cannot hold the data of {self.path.stem}: {reason}"
            raise UsageError(printable(text)) from None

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
        if facts.get("format") != BROKER_DATA:
            raise ValueError("it is another program's file")
        if facts["broker"] != broker:
            raise ValueError(f"it belongs to {facts['broker']}")
        for setting in SETTINGS:
            db.execute(f"PRAGMA {setting}")
        self.choose_journal()
        with db:  # an existing file is written too, so that a read-only one is refused now
            db.execute("BEGIN EXCLUSIVE")
            for table in TABLES:
                db.execute(f"CREATE TABLE IF NOT EXISTS {table}")
            db.executemany("REPLACE INTO facts VALUES (?, ?)", facts.items())
        return facts

    def choose_journal(self) -> None:
        """Use a write-ahead log while the file is small, and a rollback journal once it is large.

        The log commits faster. But on a full disk it cannot even record a deletion, so a queue that
        had filled the disk could never free it. The journal deletes in place, in space that
        is set aside for it now.
        """
        (pages,) = self.db.execute("PRAGMA page_count").fetchone()
        journal = "WAL" if pages <= MAX_PAGES_WITH_LOG else "PERSIST"
        if journal != self.journal:
            self.db.execute(f"PRAGMA journal_mode = {journal}").fetchall()
            self.journal = journal
            if journal == "PERSIST":
                path = Path(f"{self.path}-journal")
                with suppress(OSError):  # the disk is full already
                    path.touch(mode=0o600)
                    with path.open("ab") as file:
                        file.write(bytes(max(0, JOURNAL_BYTES - file.tell())))

    def with_filters(self, state: ArrowBroker) -> ArrowBroker:
        """Return a new broker's `state` with the stored subscribers, none of which has a route."""
        rows = self.db.execute("SELECT * FROM subscribers ORDER BY name").fetchall()
        routing = sorted(Entry(f, LOST, name) for name, _, text in rows for f in json.loads(text))
        self.versions = tuple((name, Timestamp(version, 1)) for name, version, _ in rows)
        return state.settled(tuple(routing), self.versions, {row[0]: LOST for row in rows})

    def load_events(self) -> Iterator[tuple[EventId, list[str]]]:
        """Yield each stored event with its subscribers: loss reports first, then by age."""
        for row, event, names in self.db.execute("SELECT * FROM events NATURAL JOIN owed"):
            self.rows[event] = row
            self.last_row = max(self.last_row, row)
            self.hold(event, names.split())
        self.changed.clear()
        for event in sorted(self.rows, key=lambda e: (not is_loss_report(e), self.rows[e])):
            yield event, self.owed[event]

    def hold(self, event: EventId, subscribers: Iterable[str]) -> None:
        """Record that the broker has taken on a copy of `event` for each of the subscribers."""
        for subscriber in subscribers:
            owed = self.owed.setdefault(event, [])
            self.size += COPY_BYTES + (0 if owed else len(event))
            owed.append(subscriber)
            self.changed[event] = None

    def release(self, event: EventId, subscribers: Iterable[str]) -> None:
        """Undo `hold`, since the next hop has acknowledged the copies, or they were dropped."""
        owed = self.owed[event]
        for subscriber in subscribers:
            owed.remove(subscriber)
            self.size -= COPY_BYTES
        if not owed:
            del self.owed[event]
            self.size -= len(event)
        self.changed[event] = None

    def is_new_identity(self, neighbour: str, identity: str) -> bool:
        """Remember which data a neighbour has, and return whether it had other data before."""
        name = f"peer {neighbour}"
        former = self.facts.get(name)
        if identity != former:
            self.facts[name] = self.new_facts[name] = identity
        return bool(former) and former != identity

    def has_filters(self, state: ArrowBroker) -> bool:
        """Return whether the file has the filters of `state`. Each change gives a new version."""
        return state.timestamps is self.versions

    def commit(self, state: ArrowBroker, grows: bool = True) -> None:
        """Write all changes in one transaction. Raises sqlite3.Error, and then keeps them.

        Unless `grows`, write only what may fit on a full disk: the filters, and a few changes that
        add no event. Loss reports come first, so that no event is dropped without one.
        """
        due = [*self.changed]
        if not grows:
            stored = (event for event in due if event in self.rows)
            due = [*dict.fromkeys([*filter(is_loss_report, due), *stored])][:SMALL_COMMIT]
        if not (due or self.new_facts) and self.has_filters(state):
            return
        if grows:
            self.choose_journal()
        gone = [event for event in due if event in self.rows and event not in self.owed]
        kept = [event for event in due if event in self.owed]
        new = (event for event in kept if event not in self.rows)
        added = {event: row for row, event in enumerate(new, self.last_row + 1)}
        owed = [(added.get(e) or self.rows[e], " ".join(self.owed[e])) for e in kept]
        with self.db as db:
            for table in ("events", "owed"):
                db.executemany(f"DELETE FROM {table} WHERE id = ?", [(self.rows[e],) for e in gone])
            db.executemany("INSERT INTO events (event, id) VALUES (?, ?)", added.items())
            db.executemany("REPLACE INTO owed VALUES (?, ?)", owed)
            db.executemany("REPLACE INTO facts VALUES (?, ?)", self.new_facts.items())
            if not self.has_filters(state):
                self.write_filters(state)
        for event in gone:
            del self.rows[event]
        self.rows |= added
        self.last_row += len(added)
        for event in due:
            del self.changed[event]
        self.new_facts, self.versions = {}, state.timestamps

    def write_filters(self, state: ArrowBroker) -> None:
        before, after = {*self.versions}, {*state.timestamps}
        names = [(name,) for name, _ in sorted(before - after)]
        self.db.executemany("DELETE FROM subscribers WHERE name = ?", names)
        rows = [(s, stamp.t, json.dumps(state.filters(s))) for s, stamp in sorted(after - before)]
        self.db.executemany("INSERT INTO subscribers VALUES (?, ?, ?)", rows)

    def shrink(self) -> None:
        """Give the space of up to 40 MB of delivered events back to the file system."""
        with suppress(sqlite3.Error):  # the file can still use that space itself
            self.db.executescript("PRAGMA incremental_vacuum(10000)")
            self.db.executescript("PRAGMA wal_checkpoint(TRUNCATE)")
