"""SQLite on a program's disk.

SQLite is written in C, and would open a real file. So each connection works on a private database
in memory. It loads that from the program's file whenever the file has changed, and stores it there
when a transaction commits. A crash therefore rolls back, and the file can be copied or deleted.
The locks between the connections of one program are kept here.

A lock is one of four levels. Many connections may be `READING`, and one of them `WRITING`. A commit
needs `EXCLUSIVE`, which allows no reader, unless the file has a write-ahead log (is *logged*). A
*rival* is another open connection to the same file.

Invariants:

* The file, an `Inode` in memory, holds only committed data.
* Each statement of the program goes through `perform`. This module's own use `run`.
* `disk.transactions` lists the connections that hold a lock. A cursor with unfetched rows also
  counts as a reader.
* Outside a step, as in a property or a finalizer, no file changes. `RUNNING.effects` and
  `running_disk()` are then None.
"""

from __future__ import annotations

import os
import re
import sqlite3
import stat
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from contextlib import closing, suppress
from functools import cache, partial
from typing import Any, NoReturn
from urllib.parse import parse_qsl, unquote, urlsplit

from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.guards.outside import names_a_file
from roamcheck.programs.runtime.readers import Reader
from roamcheck.programs.runtime.refusals import RUNNING

from . import calls
from .sql_functions import CONNECT, add_functions
from .tree import Detail, Disk, Inode, own_disk, refuse_real, running_disk

Base: Any = sqlite3.Connection
PARAMETERS = (
    *("timeout", "detect_types", "isolation_level", "check_same_thread", "factory"),
    *("cached_statements", "uri"),
)
UNLOCKED, READING, WRITING, EXCLUSIVE = range(4)
FIRST_WORDS = re.compile(r"(?s)(?:\s|--[^\n]*\n|/\*.*?\*/)*+(\w*)\s*(\w*)")
JOURNAL_MODE = re.compile(r"(?i)\s*PRAGMA\s+(?:main\.)?journal_mode\s*(?:[=(]\s*['\"]?(\w+))?")
CHANGING = ("INSERT", "UPDATE", "DELETE", "REPLACE")
WITHOUT_LOCK = ("BEGIN", "SAVEPOINT", "RELEASE", "COMMIT", "END", "ROLLBACK", "")
# Of a file's header: the bytes that say whether it has a write-ahead log, and three counters.
FORMAT = slice(18, 20)
JOURNALED, LOGGED = b"\1\1", b"\2\2"
COUNTERS = (slice(24, 28), slice(40, 44), slice(92, 96))
SETTERS = (
    *("create_function", "create_aggregate", "create_window_function", "create_collation"),
    *("set_authorizer", "set_progress_handler", "set_trace_callback", "setlimit", "setconfig"),
)


class Session:
    """The link between a connection and its file."""

    def __init__(self, disk: Disk, inode: Inode, is_read_only: bool) -> None:
        self.life = disk.life  # a token, which the disk replaces at each crash
        self.clock = disk.clock
        self.inode = inode
        self.is_read_only = is_read_only
        self.is_closed = False
        self.loaded: bytes | None = b""  # the `data` of the file when it was last loaded or stored
        self.lock = UNLOCKED
        # What SQLite does not show is compared by the calls that have led to it.
        self.transaction: list[tuple[str, Any]] = []
        self.settings: dict[object, object] = {}
        self.has_temporaries = False  # whether it may have temporary tables, which no file holds
        self.is_unreadable = False  # whether it has attached a database, which is not compared

    def is_logged(self) -> bool:
        """Return whether the file's header says WAL mode, in which readers block no writer."""
        return self.inode.read(FORMAT.start, len(LOGGED)) == LOGGED

    def is_stale(self) -> bool:
        """Return whether the file has changed since this connection last loaded or stored it."""
        return self.loaded is not self.inode.data

    def prepare_commit(self) -> None:
        """Take the exclusive lock, and keep it even if a reader makes the commit fail."""
        self.lock = EXCLUSIVE  # a commit that waits for the readers lets no new one in
        self.require_no_rival()

    def rival_lock(self) -> int:
        """Return the strongest lock that another connection holds."""
        if (disk := running_disk()) is None:
            return UNLOCKED
        locks = [(each._session, each._session.lock) for each in disk.transactions]
        locks += [(each.connection._session, READING) for each in disk.cursors if each._rows]
        others = ((s, lock) for s, lock in locks if s is not self and not s.is_closed)
        return max((lock for s, lock in others if s.inode is self.inode), default=UNLOCKED)

    def has_rival_writer(self) -> bool:
        return self.rival_lock() >= WRITING

    def require_no_rival(self) -> None:
        """Raise SQLite's own error if another connection holds any lock, except in WAL mode."""
        if self.rival_lock() and not self.is_logged():
            raise_error("BUSY", "database is locked")


class Connection(sqlite3.Connection):
    """What `sqlite3.connect` gives a program: a database in memory that mirrors its file.

    The shortcuts such as `execute` are overridden, so that they use this module's `Cursor`.
    """

    _session: Session

    def __init__(self, database: Any, *arguments: Any, **options: Any) -> None:
        """Open the file on the program's disk. The first statement that needs its data loads it."""
        options = dict(zip(PARAMETERS, arguments, strict=False)) | options
        self._session = open_session(os.fsdecode(database), options.pop("uri", False))
        options["check_same_thread"] = False  # the checker may compare it in another thread
        super().__init__(":memory:", **options)
        run(self, "PRAGMA secure_delete = ON")  # deleted rows would tell equal databases apart
        add_functions(self)
        self._session.settings["detect_types"] = options.get("detect_types", 0)
        self._session.settings["timeout"] = options.get("timeout")
        if self.in_transaction:  # with autocommit=False
            self._session.transaction.append(("BEGIN", ()))

    def cursor(self, factory: Any = sqlite3.Cursor) -> Any:
        """Mix this module's `Cursor` into the class, so that no statement escapes the locks."""
        return super().cursor(combined(factory, Cursor))

    def execute(self, sql: str, parameters: Any = (), /) -> Any:
        return Connection.cursor(self).execute(sql, parameters)

    def executemany(self, sql: str, parameters: Any, /) -> Any:
        return Connection.cursor(self).executemany(sql, parameters)

    def executescript(self, script: str, /) -> Any:
        return Connection.cursor(self).executescript(script)

    def commit(self) -> None:
        perform(self, "COMMIT", (), super().commit)

    def rollback(self) -> None:
        perform(self, "ROLLBACK", (), super().rollback)

    def __exit__(self, kind: Any, *_: Any) -> Any:
        """Commit, or roll back after an error. The inherited method would not store the file."""
        if RUNNING.effects is None:  # a discarded copy is being freed
            return
        try:
            (Connection.commit if kind is None else Connection.rollback)(self)
        except sqlite3.OperationalError:
            Connection.rollback(self)
            raise

    def close(self) -> None:
        super().close()
        self._session.is_closed = True
        set_lock(self, UNLOCKED)

    def _busy_timeout(self) -> float:
        """Return how long SQLite would wait for a lock. A reader never waits: it could deadlock."""
        if self._session.is_closed or self._session.lock == READING:
            return 0
        return float(run(self, "PRAGMA busy_timeout")[0][0] / 1000)

    def __del__(self) -> None:
        Base.close(self)  # without a ResourceWarning, which would appear outside any step

    def backup(self, target: Any, **options: Any) -> None:
        """Copy the database to `target`. If that has a file on the disk too, write the file."""
        if isinstance(target, Connection):
            begin_reading(target)
            begin_writing(target._session)
        perform(self, "SELECT", (), partial(super().backup, target, **options))
        if isinstance(target, Connection):
            store(target, own_disk())

    def serialize(self, **options: Any) -> bytes:
        """Count as a query, so that the latest commits of other connections are loaded first."""
        return bytes(perform(self, "SELECT", (), partial(super().serialize, **options)))

    def blobopen(self, *arguments: Any, **options: Any) -> NoReturn:
        """End the check: a blob writes without a statement, so its data would miss the file."""
        refuse_real("blobopen()")

    def deserialize(self, *arguments: Any, **options: Any) -> NoReturn:
        """End the check: it would replace the database in memory, apart from its file."""
        refuse_real("deserialize()")

    @property
    def total_changes(self) -> int:
        """This count only grows. As a `Detail`, it stays out of states until it is needed."""
        return Detail(self._session.clock, super().total_changes).read()


def recording(name: str) -> Callable[..., Any]:
    """Return a version of a setter, such as `create_function`, that keeps its arguments.

    SQLite does not show these settings, yet states must differ by them. The key has the call's
    strings and numbers, so defining the same SQL function again replaces the earlier record.
    """

    def method(connection: Connection, *arguments: Any, **options: Any) -> Any:
        key = name, *(each for each in arguments if isinstance(each, str | int))
        connection._session.settings[key] = arguments, options
        return getattr(Base, name)(connection, *arguments, **options)

    return method


for setter in filter(vars(Base).__contains__, SETTERS):
    setattr(Connection, setter, recording(setter))


class Cursor(sqlite3.Cursor):
    """Fetches all rows at once, since SQLite does not show how far a query has got."""

    _rows: Any = ()

    def execute(self, sql: str, parameters: Any = (), /) -> Any:
        """Run a statement, and keep its rows. Until they are fetched, they hold a read lock.

        `PRAGMA journal_mode` would answer "memory", so it becomes a query for the file's mode.
        """
        connection: Any = self.connection
        self._rows = ()
        if match := JOURNAL_MODE.match(sql):
            sql = f"SELECT '{journal_mode(connection, match[1])}' AS journal_mode"
        self._rows = perform(connection, sql, parameters, partial(fetch, self, sql, parameters))
        if self._rows and (disk := running_disk()):
            disk.cursors.add(self)
        return self

    def executemany(self, sql: str, parameters: Any, /) -> Any:
        """List the parameters first: `perform` may try the statement twice, and records them."""
        connection: Any = self.connection
        self._rows = ()
        parameters = [*parameters]
        return perform(connection, sql, parameters, partial(super().executemany, sql, parameters))

    def executescript(self, script: str, /) -> Any:
        """Run one statement at a time, as each may commit.

        As in `sqlite3`, an open transaction is committed first, unless `autocommit` is set. A
        script gets no implicit BEGIN, so the isolation level is None meanwhile.
        """
        connection: Any = self.connection
        level = connection.isolation_level
        if is_legacy(connection):
            Connection.commit(connection)
        for sql in statements_of(script):
            # A change of the isolation level to None would commit.
            if not connection.in_transaction:
                connection.isolation_level = None
            try:
                Cursor.execute(self, sql)
            finally:
                if level is not None:
                    connection.isolation_level = level
        self._rows = ()
        return self

    def fetchone(self) -> Any:
        """Take a kept row. Without one, the base class returns None, or raises if it is closed."""
        return self._rows.popleft() if self._rows else super().fetchone()

    def fetchmany(self, size: int | None = None) -> list[Any]:
        size = min(self.arraysize if size is None else size, len(self._rows))
        return [self._rows.popleft() for _ in range(size)]

    def fetchall(self) -> list[Any]:
        return Cursor.fetchmany(self, len(self._rows)) or super().fetchall()

    def __next__(self) -> Any:
        return self._rows.popleft() if self._rows else super().__next__()

    def close(self) -> None:
        """Drop the rows, and so their read lock. `_is_closed` only serves to tell states apart."""
        super().close()
        self._rows = ()
        self._is_closed = True


# ---- statements ----------------------------------------------------------------------------------


def perform(connection: Connection, sql: str, parameters: Any, action: Callable[[], Any]) -> Any:
    """Lock and load the file for `action`, which runs a statement, and store what it commits.

    Return the result of `action`. `sql` and `parameters` only describe it: the first words say
    which lock it needs. A statement that may write is first tried as a read.

    Afterwards, even after an error, an open transaction keeps its lock and records the statement,
    which stands for its uncommitted data in states. Otherwise the lock is released, and any write
    goes to the file. A connection from before a crash counts as closed.
    """
    session = connection._session
    disk = running_disk()
    if RUNNING.effects is not None and (disk is None or disk.life is not session.life):
        raise sqlite3.ProgrammingError("Cannot operate on a closed database.")
    word, second = first_words(sql)
    takes_lock = word not in WITHOUT_LOCK or second in ("IMMEDIATE", "EXCLUSIVE")
    if word in ("COMMIT", "END") and session.lock >= WRITING:
        session.prepare_commit()
    if takes_lock and not session.lock:
        if word in CHANGING and begins_implicitly(connection):  # even if the file is locked
            perform(connection, "BEGIN", (), partial(run, connection, "BEGIN"))
        begin_reading(connection)
    lock = session.lock
    is_done = False
    try:
        if takes_lock and word != "SELECT" and lock < WRITING:
            has_run, result = run_unless_writing(connection, sql, action)
            if not has_run:
                lock = begin_writing(session, is_exclusive=second == "EXCLUSIVE")
                result = action()
        else:
            result = action()
        lock = max(lock, READING * takes_lock)
        is_done = True
        return result
    finally:
        if word == "PRAGMA" and lock < WRITING and len(parts := re.split("[=(]", sql)) > 1:
            session.settings[parts[0]] = sql
        session.has_temporaries |= word == "CREATE" and "temp" in sql.lower()
        session.is_unreadable |= word == "ATTACH"
        # With autocommit=False, Python begins the next transaction at once.
        is_over = is_done and sql in ("COMMIT", "ROLLBACK")
        if connection.in_transaction and not is_over:
            # A query changes nothing, and a loop may repeat it for ever.
            if word != "SELECT" and (lock >= WRITING or (is_done and not takes_lock)):
                session.transaction.append((sql, copied(parameters)))
            set_lock(connection, lock)
        else:
            session.transaction = [("BEGIN", ())] if connection.in_transaction else []
            set_lock(connection, UNLOCKED)
            if lock >= WRITING and disk is not None:
                store(connection, disk)


def fetch(cursor: Cursor, sql: str, parameters: Any) -> deque[Any]:
    """Run a statement to its last row, with the base class's methods, which take no lock."""
    return deque(sqlite3.Cursor.fetchall(sqlite3.Cursor.execute(cursor, sql, parameters)))


def is_legacy(connection: Connection) -> bool:
    """Return whether `isolation_level` controls its transactions, as always in Python 3.11."""
    return getattr(connection, "autocommit", -1) == -1


def begins_implicitly(connection: Connection) -> bool:
    """Return whether Python would now issue a deferred BEGIN before an INSERT or the like."""
    is_deferred = connection.isolation_level in ("", "DEFERRED")
    return is_deferred and is_legacy(connection) and not connection.in_transaction


def first_words(sql: str) -> tuple[str, str]:
    """Skip leading comments: "/* x */ begin immediate" gives ("BEGIN", "IMMEDIATE")."""
    match: Any = FIRST_WORDS.match(sql)
    return match[1].upper(), match[2].upper()


def run_unless_writing(
    connection: Connection, sql: str, action: Callable[[], Any]
) -> tuple[bool, Any]:
    """Try `action` with writes forbidden. Return (True, result), or (False, None) if it writes.

    If the program uses `PRAGMA query_only` itself, the setting and its errors are left to it.

    Only SQLite can tell whether a statement writes, such as `CREATE TABLE IF NOT EXISTS`.
    """
    if "query_only" in sql.lower() or run(connection, "PRAGMA query_only")[0][0]:
        return True, action()
    run(connection, "PRAGMA query_only = ON")
    try:
        return True, action()
    except sqlite3.OperationalError as error:
        if getattr(error, "sqlite_errorcode", None) != sqlite3.SQLITE_READONLY:
            raise
        return False, None
    finally:
        run(connection, "PRAGMA query_only = OFF")


def begin_reading(connection: Connection) -> None:
    """Catch up with the file, or fail as "locked" if another connection keeps readers out."""
    session = connection._session
    if session.rival_lock() == EXCLUSIVE:
        session.require_no_rival()
    if session.is_stale():
        load(connection)


def begin_writing(session: Session, is_exclusive: bool = False) -> int:
    """Return the level of lock that a write gets, or raise if it cannot have one.

    A transaction that has read an outdated database may not write. SQLite would wait for another
    writer, but the program cannot free that lock meanwhile, so this fails at once.
    """
    if RUNNING.effects is None:
        raise ModelError("a property cannot change the database of a program")
    if session.is_read_only:
        raise_error("READONLY", "attempt to write a readonly database")
    if session.has_rival_writer() or session.is_stale():
        raise_error("BUSY", "database is locked")
    if is_exclusive:
        session.require_no_rival()
    return EXCLUSIVE if is_exclusive else WRITING


def set_lock(connection: Connection, lock: int) -> None:
    """Change a connection's lock, and keep the disk's list of those that hold one up to date."""
    session = connection._session
    disk = running_disk()
    if disk is not None and disk.life is session.life and bool(lock) != bool(session.lock):
        (disk.transactions.append if lock else disk.transactions.remove)(connection)
    session.lock = lock


def load(connection: Connection) -> None:
    """Replace the database in memory by the file's content.

    SQLite cannot do so inside a transaction. So one that is open is rolled back, and its BEGIN and
    savepoints are then repeated. The header loses WAL mode, which does not work in memory.
    """
    session = connection._session
    if connection.in_transaction:  # it has not used the file yet
        run(connection, "ROLLBACK")
    try:
        with closing(CONNECT(":memory:")) as source:
            if data := session.inode.read():
                source.deserialize(with_header(data, JOURNALED))
            source.backup(connection)
        session.loaded = session.inode.data
    finally:
        for sql, _ in session.transaction:
            run(connection, sql)


def store(connection: Connection, disk: Disk, format: bytes | None = None) -> None:
    """Write the database in memory to its file, if they differ. `format` changes the journal mode.

    If another connection's lock makes this fail, the session stays marked as stale. Its next
    statement then loads the file again, which undoes the write.
    """
    session = connection._session
    format = format or (LOGGED if session.is_logged() else JOURNALED)
    data = with_header(image_of(connection), format)
    if data != session.inode.read():
        session.loaded = b"not stored"
        session.require_no_rival()
        disk.store(session.inode, data)
    session.loaded = session.inode.data


def image_of(connection: Connection, name: str = "main") -> bytes:
    """Return the bytes of the database "main" or "temp". `serialize` fails for an empty one."""
    is_empty = not run(connection, f"PRAGMA {name}.page_count")[0][0]
    return b"" if is_empty else bytes(Base.serialize(connection, name=name))


def with_header(data: bytes, format: bytes) -> bytes:
    """Set the format, and reset the counters, with which no state would ever recur."""
    if not data.startswith(b"SQLite format 3\0"):
        return data
    image = bytearray(data)
    image[FORMAT] = format
    for counter in COUNTERS:
        image[counter] = b"\0\0\0\1"
    return bytes(image)


def journal_mode(connection: Connection, mode: str | None) -> str:
    """Answer `PRAGMA journal_mode`, and note in the file's header whether a new `mode` is WAL.

    A database in memory has no write-ahead log. Only its effect on the locks is modelled.
    """
    session = connection._session
    if mode is None:
        return "wal" if session.is_logged() else "delete"
    if (mode.lower() == "wal") != session.is_logged():
        begin_reading(connection)
        begin_writing(session)
        if not session.inode.size():
            run(connection, "PRAGMA user_version = 0")  # writes the header
        store(connection, own_disk(), JOURNALED if session.is_logged() else LOGGED)
    return mode.lower()


def statements_of(script: str) -> Iterator[str]:
    """Split a script at its semicolons, except those in strings, comments and triggers."""
    start = 0
    for semicolon in re.finditer(";", script):
        if sqlite3.complete_statement(sql := script[start : semicolon.end()]):
            yield sql
            start = semicolon.end()
    yield script[start:]


def copied(parameters: Any) -> Any:
    """Turn a statement's lists and dicts into tuples, since the program may change them later."""
    if isinstance(parameters, dict):
        return tuple(parameters.items())
    return tuple(map(copied, parameters)) if isinstance(parameters, list | tuple) else parameters


def run(connection: Connection, sql: str) -> list[Any]:
    """Run a statement on the database in memory alone: no lock, no record and no row factory."""
    return sqlite3.Cursor(connection).execute(sql).fetchall()


def raise_error(code: str, text: str) -> NoReturn:
    """Raise an error like SQLite's own, whose code a program may test: "BUSY" is SQLITE_BUSY."""
    error = sqlite3.OperationalError(text)
    error.sqlite_errorname = f"SQLITE_{code}"
    error.sqlite_errorcode = getattr(sqlite3, error.sqlite_errorname)
    raise error


# ---- connecting ----------------------------------------------------------------------------------


@calls.replaces("connect", module=sqlite3)
def connect(database: Any, *arguments: Any, **options: Any) -> Any:
    """Answer `sqlite3.connect`. A database without a file, such as ":memory:", stays ordinary."""
    options = dict(zip(PARAMETERS, arguments, strict=False)) | options
    if not names_a_file(database):
        return CONNECT(database, **options)
    return combined(options.pop("factory", Base), Connection)(database, **options)


def open_session(path: str, is_uri: bool) -> Session:
    """Find or create a database's file. A URI such as "file:a.db?mode=ro" can forbid creating it.

    A real database with data in its "-wal" file is refused: those commits would be missed.
    """
    disk = own_disk()
    mode = "rwc"
    if is_uri and path.startswith("file:"):
        parts = urlsplit(path)
        path, mode = unquote(parts.path), dict(parse_qsl(parts.query)).get("mode", mode)
    with suppress(OSError):
        place = disk.locate(path)
        inode = place.inode
        if inode is None and mode == "rwc":
            inode = disk.create(place, Inode(stat.S_IFREG | 0o644), path)
        if inode is not None and stat.S_ISREG(inode.mode):
            log = place.folder.get(f"{place.name}-wal")
            if inode.data is None and log is not None and log.size():
                refuse_real(f"the write-ahead log of {path}")
            return Session(disk, inode, is_read_only=mode == "ro")
    raise_error("CANTOPEN", "unable to open database file")


@cache
def combined(factory: Any, own: type) -> Any:
    """Return a class like the program's `factory`, whose calls of `super()` lead to `own`."""
    if factory is own.__base__:
        return own
    if not isinstance(factory, type):
        refuse_real("SQLite with a factory that is no class")
    return factory if issubclass(factory, own) else type(factory.__name__, (factory, own), {})


# ---- comparing -----------------------------------------------------------------------------------


def read_connection(connection: Connection) -> Iterable[object]:
    """Yield the parts by which states compare a connection: what may affect later statements.

    Its data is covered by the file and the statements of the open transaction. ValueError tells the
    checker that the connection cannot be read.
    """
    session = connection._session
    yield {name: part for name, part in vars(connection).items() if part is not session}
    if session.is_closed:
        return
    if session.is_unreadable:
        raise ValueError("an attached database is not compared")
    yield from (session.life, session.inode, session.is_read_only, session.lock, session.settings)
    yield tuple(session.transaction)
    # With a write-ahead log, a reader keeps the database as it was.
    yield session.loaded if session.lock and session.is_stale() else None
    yield session.has_temporaries and with_header(image_of(connection, "temp"), JOURNALED)
    yield from run(connection, "SELECT last_insert_rowid(), changes()")
    yield Detail(session.clock, Base.total_changes.__get__(connection))
    yield from (connection.isolation_level, connection.row_factory, connection.text_factory)
    yield getattr(connection, "autocommit", None)


def read_cursor(cursor: Cursor) -> Iterable[object]:
    """Return the parts by which states compare a cursor, among them its unfetched rows."""
    names = ("connection", "description", "rowcount", "lastrowid", "arraysize", "row_factory")
    return dict(vars(cursor)), *(getattr(cursor, name) for name in names)


DATABASE_READERS: dict[type, Reader] = {
    Connection: Reader(lambda connection: [*read_connection(connection)], is_whole=True),
    Cursor: Reader(read_cursor, is_whole=True),
    sqlite3.Row: Reader(lambda row: (*row.keys(), *row), is_whole=True, is_value=True),
}
