"""Replace the connections and cursors of `sqlite3`, so that they use a program's simulated disk.

SQLite is written in C, and would open a real file. So each connection works on a private database
in memory. It reloads that database whenever the simulated file has changed. At a commit, it stores
the database's image in the file. A crash therefore rolls back, and the file can be copied or
deleted.

A connection's `_session` has its file and its lock: UNLOCKED < READING < WRITING < EXCLUSIVE. For
each statement, `prepare` finds the lock that it needs, and `perform` takes the lock and runs it.
`release` ends a transaction. The checker's own SQL goes through `run` or `muted`, which hide it
from the program's callbacks.

The checker must compare program states, but SQLite hides much of its state. So connections are
compared by their history, such as their settings and uncommitted statements.

Files and locks change only while the program takes a step (`session.is_running()`). They do not
change while a property is evaluated.

`raise_error` gives the program an SQLite error. `refuse_sql` and `refuse_real` end the check as
unsupported.
"""

from __future__ import annotations

import gc
import os
import re
import sqlite3
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from functools import cache, partial
from itertools import chain, islice
from typing import Any, NoReturn, override

from roamcheck.nodes.guards.outside import NAMES_ANOTHER_FILE, names_a_file
from roamcheck.programs.disk import calls
from roamcheck.programs.disk.tree import Detail, own_disk, portable, refuse_real
from roamcheck.programs.runtime.jobs import ShowsContents
from roamcheck.programs.runtime.readers import Reader
from roamcheck.programs.runtime.refusals import RUNNING

from .dates import watch_statement
from .files import (
    EXCLUSIVE,
    LOGGED,
    READING,
    UNLOCKED,
    WRITING,
    Log,
    Session,
    open_session,
    raise_error,
    refuse_sql,
    with_header,
)
from .functions import add_functions
from .owners import Owner
from .pragmas import answer_pragma, can_wait
from .statements import (
    Mirror,
    Prepared,
    Progress,
    acquire,
    begin_implicitly,
    copied,
    defers_foreign_keys,
    image_of,
    is_legacy,
    is_writing,
    muted,
    perform,
    pragma,
    prepare,
    release,
    run,
    set_lock,
    statements_of,
)
from .updates import note_statement

Base: Any = sqlite3.Connection
BaseCursor: Any = sqlite3.Cursor
OBSERVERS = ("set_authorizer", "set_progress_handler", "set_trace_callback")
SETTERS = (
    *("create_function", "create_aggregate", "create_window_function", "create_collation"),
    *("setlimit", "setconfig", *OBSERVERS),
)
EXECUTORS = ("execute", "executemany", "executescript")
BARRIER_QUERY = "PRAGMA database_list"  # the checker runs this to detect writes to real files
SHARED_MEMORY = re.compile(r"file:([^?]+)\?.*\bcache=shared|file:(/[^?]*)\?.*\bvfs=memdb")


class Shortcuts:
    """A mixin for both kinds of connection, which makes `execute` and the like use our cursors."""

    _owner: Owner | None = None  # None with check_same_thread=False

    def cursor(self, factory: Any = sqlite3.Cursor) -> Any:
        require_usable(self)
        own = Cursor if isinstance(self, Connection) else MemoryCursor
        return Base.cursor(self, combined(factory, own))

    def execute(self, sql: str, parameters: Any = (), /) -> Any:
        return Shortcuts.cursor(self).execute(sql, parameters)

    def executemany(self, sql: str, parameters: Any, /) -> Any:
        return Shortcuts.cursor(self).executemany(sql, parameters)

    def executescript(self, script: str, /) -> Any:
        return Shortcuts.cursor(self).executescript(script)

    def backup(self, target: Any, **options: Any) -> None:
        """Copy the database to `target`. Either may have a file on the disk."""
        require_usable(self)
        is_logged = False  # whether the source file is in WAL mode, which the copy inherits
        if isinstance(self, Connection):
            acquire_for_backup(self, READING)
            is_logged = self._session.format() == LOGGED
        if not isinstance(target, Connection):
            Base.backup(self, target, **options)
            return
        if target._session.held_lock():
            raise_error("ERROR", "destination database is in use")
        acquire_for_backup(target, EXCLUSIVE)
        Base.backup(self, target, **options)
        # The copy has only reached the target's memory, so commit it to its file.
        image = image_of(target)
        target._session.store(with_header(image, LOGGED) if is_logged else image)

    def __del__(self) -> None:
        with suppress(sqlite3.ProgrammingError):  # its constructor has failed
            Base.close(self)  # without a ResourceWarning, which would appear outside any step


class Connection(Shortcuts, Mirror, sqlite3.Connection):
    """A connection to a database file on the simulated disk.

    Stored traces identify the class by the name of its last base, so keep that base last.
    """

    def __init__(self, database: Any, **options: Any) -> None:
        """Open the file on the program's disk. The first statement that needs its data loads it."""
        options = with_owner(self, options)
        session = self._session = open_session(os.fsdecode(database), options.pop("uri", False))
        options["cached_statements"] = 0  # a cached EXPLAIN would miss a change of the schema
        super().__init__(":memory:", **options)
        run(self, "PRAGMA secure_delete = ON")  # deleted rows would tell equal databases apart
        # SQL's time and randomness must come from the program, so that a step can be repeated.
        add_functions(self, partial(noting_results, session))
        # Record these two options for comparing states, since no attribute exposes them.
        session.settings["detect_types"] = options.get("detect_types", 0)
        session.settings["timeout"] = options.get("timeout")
        release(self, must_commit=False)  # with autocommit=False, record the open transaction

    @override
    def __call__(self, sql: str, /) -> Any:
        """Compile a statement, or end the check if the program has bypassed our cursors.

        A plain `sqlite3.Cursor` would ignore the simulated file. Every cursor calls this method, so
        it is caught here.
        """
        if sql == BARRIER_QUERY:  # the checker is looking for writes to real files
            return muted(self, partial(super().__call__, sql))
        if not (self._session.is_performing or self._session.is_muted):
            refuse_sql("calls a base class of sqlite3 directly", "use cursor() or super()")
        return super().__call__(sql)

    @override
    def __setattr__(self, name: str, value: Any) -> None:
        """Set an attribute, and update the file if that commits or begins a transaction.

        `isolation_level = None` commits. `autocommit = True` commits an open transaction, and
        `autocommit = False` begins one if none is open.
        """
        assign = partial(super().__setattr__, name, value)
        if name == "isolation_level" and value is None:
            Connection.commit(self)
        elif name == "autocommit" and value is self.in_transaction:
            if self._session.lock >= WRITING and self._session.is_commit_blocked():
                refuse_sql("sets autocommit while a reader blocks the commit", "commit first")
            perform(self, Prepared("COMMIT" if value else "BEGIN"), (), assign)
        assign()

    @override
    def commit(self) -> None:
        end_transaction(self, "COMMIT", super().commit)

    @override
    def rollback(self) -> None:
        end_transaction(self, "ROLLBACK", super().rollback)

    @override
    def __exit__(self, kind: Any, *_: Any) -> Any:
        """Commit, or roll back after an error. The inherited method would not store the file."""
        if RUNNING.effects is None:  # the checker is freeing a discarded copy of the program
            return
        try:
            (Connection.commit if kind is None else Connection.rollback)(self)
        except sqlite3.Error:  # as in `sqlite3`, a failed commit must not keep its lock
            Connection.rollback(self)
            raise

    @override
    def close(self) -> None:
        """Close the connection. As in SQLite, its locks remain while a cursor has rows left."""
        require_thread(self)
        session = self._session
        # Refuse to close during a write with RETURNING. It would commit when its cursor ends, and
        # by then the closed database could not be stored.
        is_writing_alone = not session.is_closed and is_writing(session) and not self.in_transaction
        if is_writing_alone and session.is_running():
            refuse_sql("closes a connection amid a RETURNING", "fetch all its rows first")
        if not session.is_closed and getattr(self, "autocommit", None) is False:
            session.lock = UNLOCKED  # Python rolls back first
        super().close()
        session.is_closed = True
        after_statement(self)  # gives up the locks and the log, unless a cursor has rows left

    def _may_wait(self) -> bool:
        """Return whether SQLite would wait for a lock. A reader never does: it could deadlock."""
        return not self._session.is_closed and self._session.held_lock() != READING

    def _busy_timeout(self) -> float:
        """Return how many seconds SQLite waits for a lock. This runs a query, so call it rarely."""
        return pragma(self, "busy_timeout") / 1000

    @override
    def serialize(self, *, name: str = "main") -> bytes:
        """Return the database's bytes, after loading the latest commits of other connections."""
        require_usable(self)
        action = partial(super().serialize, name=name)
        image = perform(self, Prepared("SELECT", READING), (), action)
        # The header must show the file's journal format, not that of the database in memory.
        return with_header(image, self._session.format()) if name == "main" else bytes(image)

    @override
    def blobopen(self, *arguments: Any, **options: Any) -> NoReturn:
        """End the check: a blob writes without a statement, so its data would miss the file."""
        refuse_real("blobopen()")

    @override
    def deserialize(self, *arguments: Any, **options: Any) -> NoReturn:
        """End the check: this method would replace the database in memory, but not its file."""
        refuse_real("deserialize()")

    @property
    @override
    def total_changes(self) -> int:
        """The number of rows changed. It only grows, so states omit it until a program reads it."""
        return Detail(self._session.clock, super().total_changes).read()


class MemoryConnection(Shortcuts, ShowsContents, sqlite3.Connection):
    """A connection without a file, such as ":memory:".

    Only its thread check, its clock and its random numbers are simulated.
    """

    _stored_label = ""  # traces label it like a class of the standard library

    def __init__(self, database: Any, **options: Any) -> None:
        options = with_owner(self, options)
        if match := SHARED_MEMORY.match(name := os.fsdecode(database)):
            # All programs in this process, and all their copies, would share a database of this
            # name. So make the name unique with the address of `life`, an object that identifies
            # this copy until it crashes. Holding `life` keeps its address from being reused.
            self._life = own_disk().life
            database = name.replace("?", f"-{object.__hash__(self._life)}?", 1)
            if match[1] == ":memory:":  # with the suffix, that name would mean a file
                database += "&mode=memory"
        super().__init__(database, **options)
        add_functions(self, lambda function: function)  # the program's time and randomness

    @override
    def _contents(self) -> bytes:
        try:
            return sqlite3.Connection.serialize(self)[100:]  # the header counts the commits
        except sqlite3.Error:  # it is empty or closed
            return b""


class MemoryCursor(sqlite3.Cursor):
    """A cursor of a `MemoryConnection`."""

    _stored_label = ""


class Cursor(sqlite3.Cursor):
    """A cursor of a `Connection`. It reads rows lazily, and holds a lock until the last row."""

    _progress: Progress | None = None  # set while it has rows left, and is in `disk.cursors`
    _total: int | None = None  # the rows that `executemany` has changed

    @override
    def execute(self, sql: str, parameters: Any = (), /) -> Any:
        """Run one statement under the file's locks, after any BEGIN that Python would insert."""
        connection: Any = self.connection
        note_statement(connection, sql, parameters)
        reset(self)
        prepared = Prepared(sql)
        if prepared.word == "PRAGMA":
            # We carry out a pragma about files ourselves, and replace it by a query for its result.
            sql = answer_pragma(connection, prepared.sql)
        elif prepared.word in ("ATTACH", "VACUUM") and re.match(NAMES_ANOTHER_FILE, prepared.sql):
            refuse_sql(f"names another file in {prepared.word}", "connect to it, or use backup()")
        prepared = prepare(connection, sql, parameters)
        begin_implicitly(connection, prepared)

        def start() -> None:
            """Run the statement. If rows are left, register the cursor so that its lock is seen."""
            BaseCursor.execute(self, sql, parameters)
            if has_rows_left(self) and connection._session.is_running():
                self._progress = Progress(connection, prepared, parameters)
                connection._session.cursors.add(self)

        perform(connection, prepared, parameters, start)
        return self

    @override
    def executemany(self, sql: str, parameters: Any, /) -> Any:
        """Run a statement for each row of parameters. Outside a transaction, each row commits.

        Rows are read lazily, since their iterator may fail or use the database.
        """
        connection: Any = self.connection
        reset(self)
        prepared = None
        total = 0
        rows = iter(parameters)
        for row in rows:
            prepared = prepared or prepare(connection, sql, row)
            begin_implicitly(connection, prepared)
            # Once a transaction has the write lock, all remaining rows can go in one call.
            is_locked = connection.in_transaction and connection._session.lock >= WRITING
            taken: list[object] = []  # filled as SQLite reads the rows, for the record
            batch = noting_rows(chain([row], rows if is_locked else ()), taken)
            perform(connection, prepared, taken, partial(super().executemany, sql, batch))
            total += super().rowcount
        if prepared is None:  # Python still compiles the statement, and begins a transaction
            prepare(connection, "", ())
            begin_implicitly(connection, Prepared(sql))
            perform(connection, Prepared(""), (), partial(super().executemany, sql, []))
        self._total = max(total, -1)  # each call counts -1 if the statement has no row count
        return self

    @override
    def executescript(self, script: str, /) -> Any:
        """Run one statement at a time, as each may commit.

        As in `sqlite3`, an open transaction is committed first, unless `autocommit` is set. A
        script gets no implicit BEGIN, so the isolation level is None meanwhile.
        """
        connection: Any = self.connection
        require_open(self)
        level = connection.isolation_level
        cursor = Cursor(connection)  # a script leaves this cursor's rows and attributes alone
        if is_legacy(connection):
            connection.isolation_level = None  # commits
        try:
            for sql in statements_of(script):
                cursor.execute(sql).fetchall()
        finally:
            if level is not None:
                connection.isolation_level = level
        return self

    @property
    @override
    def rowcount(self) -> int:
        return super().rowcount if self._total is None else self._total

    @override
    def fetchone(self) -> Any:
        return next(rows_of(self), None)

    @override
    def fetchmany(self, size: int | None = None) -> list[Any]:
        """Return the next rows, fetched one at a time so that the cursor's `Progress` counts
        each.
        """
        size = self.arraysize if size is None else size
        if size > 0:
            return [*islice(rows_of(self), size)]
        return super().fetchmany(size)  # fetches no row, but rejects a negative size

    @override
    def fetchall(self) -> list[Any]:
        return list(fetch(self, super().fetchall))

    @override
    def __next__(self) -> Any:
        return fetch(self, super().__next__)

    @override
    def close(self) -> None:
        """End any unfinished statement, which gives up its lock and may commit."""
        require_thread(self.connection)
        wait_to_commit(self)
        super().close()
        self._is_closed = True  # for `require_open`, since `sqlite3` does not show it
        abandon(self)

    def __del__(self) -> None:
        """Dropping a cursor ends its statement, which may commit."""
        if self._progress is not None:
            with suppress(sqlite3.ProgrammingError):  # its connection is closed
                BaseCursor.close(self)
            abandon(self)


# ---- statements in progress ----------------------------------------------------------------------


def has_rows_left(cursor: Cursor) -> bool:
    """Return whether the cursor has rows left, which no attribute shows.

    `sqlite3` reads one row ahead, and drops its reference to the statement after the last row.
    """
    return any(type(part).__name__ == "Statement" for part in gc.get_referents(cursor))


def rows_of(cursor: Cursor) -> Iterator[Any]:
    """Iterate over a cursor's rows, bypassing a subclass's `__next__`, which may call
    `fetchone`.
    """
    with suppress(StopIteration):
        while True:
            yield Cursor.__next__(cursor)


def noting_rows(rows: Iterable[Any], taken: list[object]) -> Iterator[Any]:
    """Yield the rows, and copy each into `taken`, since an iterator can be read only once."""
    for row in rows:
        taken.append(copied(row))
        yield row


def wait_to_commit(cursor: Cursor) -> None:
    """Raise "BUSY" if readers would block the commit of this cursor's RETURNING statement.

    This applies only to aiosqlite, which retries the call. The error must come before the statement
    ends, since a retry is impossible afterwards.
    """
    connection: Any = cursor.connection
    if cursor._progress is None or not cursor._progress.writes or not can_wait():
        return
    if not connection.in_transaction and connection._session.is_commit_blocked():
        raise_error("BUSY")


def fetch(cursor: Cursor, action: Callable[[], Any]) -> Any:
    """Call `action` to fetch one row or all rows, and update the cursor's `Progress`."""
    connection: Any = cursor.connection
    require_usable(connection)
    if (progress := cursor._progress) is None:  # no rows are left, so there is no lock to follow
        return action()
    wait_to_commit(cursor)
    connection._session.results = []  # collects what SQL functions return for this row
    try:
        return action()
    finally:
        if has_rows_left(cursor):
            progress.count_row(connection)
        else:
            finish(cursor)


def finish(cursor: Cursor) -> None:
    """Remove a finished cursor from `disk.cursors`, which frees its lock and may commit."""
    connection: Any = cursor.connection
    if vars(cursor).pop("_progress", None) is not None:
        connection._session.cursors.discard(cursor)
        after_statement(connection)


def abandon(cursor: Cursor) -> None:
    """Call `finish` for an abandoned statement, and ignore a failed commit, as `sqlite3` does."""
    with suppress(sqlite3.OperationalError):
        finish(cursor)


def reset(cursor: Cursor) -> None:
    """End a cursor's statement before its next one."""
    connection: Any = cursor.connection
    require_open(cursor)
    vars(cursor).pop("_total", None)  # the row count of an earlier `executemany`
    if cursor._progress is not None:
        wait_to_commit(cursor)
        # An empty statement makes `sqlite3` drop the old one, without closing the cursor.
        muted(connection, partial(BaseCursor.execute, cursor, ""))
        abandon(cursor)


def after_statement(connection: Connection) -> None:
    """Carry out a postponed commit or close, once the statements that held it up have ended."""
    session = connection._session
    if not session.is_running():
        return
    if not session.is_closed:
        # A recorded statement outside any transaction is a write that has yet to be stored.
        if session.transaction and not connection.in_transaction and not is_writing(session):
            release(connection, must_commit=True)
    elif session.unfinished():
        set_lock(connection, session.lock)  # a closed connection's cursors keep its lock
    else:
        session.kept_lock = UNLOCKED  # the lock kept by `locking_mode = EXCLUSIVE`
        set_lock(connection, UNLOCKED)
        session.leave_log()  # the last user copies the write-ahead log into the main file


def end_transaction(connection: Connection, sql: str, action: Callable[[], None]) -> None:
    """Run `commit()` or `rollback()`, which do nothing with autocommit=True.

    With autocommit=False, Python begins the next transaction at once. `prepared.begins_again` tells
    `perform` so. Otherwise it would think that the old transaction is still open, and store
    nothing.
    """
    require_usable(connection)
    autocommit = getattr(connection, "autocommit", None)
    if autocommit is False or (connection.in_transaction and autocommit is not True):
        prepared = Prepared(sql)
        prepared.begins_again = autocommit is False
        perform(connection, prepared, (), action)


def acquire_for_backup(connection: Connection, lock: int) -> None:
    """Get a lock for `backup`, or end the check if the real `backup` would wait forever.

    `backup` never fails on a lock, but waits, even for its own connection's write. Nothing could
    free the lock meanwhile. Only aiosqlite gets "BUSY" instead, since its call can be retried.
    """
    try:
        if connection._session.lock >= WRITING:
            raise_error("BUSY")
        acquire(connection, Prepared("", lock))  # loads the latest commit, or raises "BUSY"
    except sqlite3.OperationalError as error:
        if error.sqlite_errorcode != sqlite3.SQLITE_BUSY or can_wait():
            raise
        refuse_sql("waits for a lock in backup()", "end the open transaction first")


# ---- checks and callbacks ------------------------------------------------------------------------


def require_thread(connection: Any) -> None:
    if connection._owner is not None:
        connection._owner.require_current()


def require_usable(connection: Any) -> None:
    """Raise if the connection is another thread's, is closed, or dates from before a crash."""
    require_thread(connection)
    if isinstance(connection, Connection):
        session = connection._session
        if session.is_closed or (RUNNING.effects is not None and not session.is_running()):
            raise sqlite3.ProgrammingError("Cannot operate on a closed database.")


def require_open(cursor: Cursor) -> None:
    if "_is_closed" in vars(cursor):
        raise sqlite3.ProgrammingError("Cannot operate on a closed cursor.")
    require_usable(cursor.connection)


def in_own_thread(base: type, name: str) -> Callable[..., Any]:
    """Return a version of a connection's or a cursor's method that checks the thread first.

    Executor jobs get no real thread here, so the check in `sqlite3` itself would never fail.
    """

    def method(self: Any, /, *arguments: Any, **options: Any) -> Any:
        require_thread(self if base is Base else self.connection)
        if name in EXECUTORS and arguments:
            watch_statement(arguments[0], lambda sql: [*BaseCursor(self.connection).execute(sql)])
        if name == "execute" and len(arguments) in (1, 2):
            note_statement(self.connection, *arguments)
        return getattr(base, name)(self, *arguments, **options)

    method.__name__ = name  # traces name a job after its function
    return method


def recording(name: str) -> Callable[..., Any]:
    """Wrap a setter, such as `create_function`, so that it records its arguments.

    Comparing states needs these settings, and SQLite does not expose them. Redefining an SQL
    function replaces its earlier record.
    """

    def method(connection: Connection, /, *arguments: Any, **options: Any) -> Any:
        require_usable(connection)
        session = connection._session
        key = name, *(each for each in arguments if isinstance(each, str | int))
        session.settings[key] = arguments, options
        # Wrap the callbacks: hide our SQL from authorizers and tracers, and record the results of
        # SQL functions.
        if name in (*OBSERVERS, "create_function"):
            wrap = partial(unless_muted if name in OBSERVERS else noting_results, session)
            arguments = tuple(wrap(each) if callable(each) else each for each in arguments)
            options = {key: wrap(each) if callable(each) else each for key, each in options.items()}
        return getattr(Base, name)(connection, *arguments, **options)

    return method


def unless_muted(session: Session, callback: Callable[..., object]) -> Callable[..., object]:
    """Wrap an authorizer or a tracer, so that it sees only the program's statements."""

    def call(*arguments: object) -> object:
        is_ours = session.is_muted or arguments == (BARRIER_QUERY,)
        return sqlite3.SQLITE_OK if is_ours else callback(*arguments)

    return call


def noting_results(session: Session, function: Callable[..., object]) -> Callable[..., object]:
    """Wrap an SQL function so that its results are recorded in `session.results`.

    They are part of the state, since they may be in rows that are not yet fetched or committed.
    """

    def call(*arguments: object) -> object:
        result = function(*arguments)
        session.results.append(result)
        return result

    return call


for setter in SETTERS:
    setattr(Connection, setter, recording(setter))
    setattr(MemoryConnection, setter, in_own_thread(Base, setter))
for checked in ("commit", "rollback", "close", "__exit__", "blobopen", "serialize", "deserialize"):
    setattr(MemoryConnection, checked, in_own_thread(Base, checked))
for checked in (*EXECUTORS, "fetchone", "fetchmany", "fetchall", "__next__", "close"):
    setattr(MemoryCursor, checked, in_own_thread(BaseCursor, checked))


# ---- connecting ----------------------------------------------------------------------------------


@calls.replaces("connect", module=sqlite3)
def connect(database: Any, **options: Any) -> Any:
    """Replace `sqlite3.connect`: return one of our connections, combined with any `factory`."""
    own = Connection if names_a_file(database) else MemoryConnection
    return combined(options.pop("factory", Base), own)(database, **options)


def with_owner(connection: Shortcuts, options: dict[str, Any]) -> dict[str, Any]:
    """Give the connection an `Owner` if it checks threads, and return the options for `sqlite3`.

    Executor jobs get no real thread here, so `sqlite3`'s own `check_same_thread` is turned off. The
    `Owner` remembers the simulated thread, and raises in other threads.
    """
    if options.get("check_same_thread", True):
        connection._owner = Owner()
    return options | {"check_same_thread": False}  # the checker may compare it in another thread


@cache
def combined(factory: Any, own: type) -> Any:
    """Return a class that combines the program's `factory` with our class `own`.

    Calls of `super()` in the factory then reach `own`.
    """
    if factory in (Base, BaseCursor):
        return own
    if not isinstance(factory, type):
        # A database in memory has no file to bypass, so any callable may be its factory.
        if own in (MemoryConnection, MemoryCursor):
            return factory
        refuse_real("SQLite with a factory that is no class")
    return factory if issubclass(factory, own) else type(factory.__name__, (factory, own), {})


# ---- comparing -----------------------------------------------------------------------------------


def read_connection(connection: Connection) -> Iterable[object]:
    """Yield the values by which two connections are compared: all that may affect later statements.

    The rows are covered by the file and the statements of the open transaction. ValueError tells
    the checker that the connection cannot be compared.
    """
    session = connection._session
    # Yield a subclass's attributes, and the locks and log, which matter even after `close`.
    yield {name: part for name, part in vars(connection).items() if part is not session}
    yield from (session.lock, session.kept_lock, session.log)
    if session.is_closed:
        return
    if session.is_unreadable:
        raise ValueError("an attached database is not compared")
    # `life` differs after a crash. `portable` removes the checker's working folder from the path.
    yield from (session.life, session.inode, portable(session.path))
    yield from (session.options, session.settings, tuple(session.transaction))
    # The commit that the connection last loaded matters only under a lock, or if the program reads
    # `data_version`. Otherwise the next read loads the latest commit anyway.
    if session.held_lock() or "data_version" in session.settings:
        yield session.loaded, session.is_outdated(), session.blocks_checkpoint(), session.needs_log
    yield session.has_temporaries and image_of(connection, "temp")  # no file holds temporary tables
    yield defers_foreign_keys(connection)
    yield from run(connection, "SELECT last_insert_rowid(), changes()")
    yield Detail(session.clock, Base.total_changes.__get__(connection))
    yield from (connection.isolation_level, connection.row_factory, connection.text_factory)
    yield getattr(connection, "autocommit", None)


def read_cursor(cursor: Cursor) -> Iterable[object]:
    """Return the values by which two cursors are compared, including their progress."""
    names = ("connection", "description", "rowcount", "lastrowid", "arraysize", "row_factory")
    return dict(vars(cursor)), *(getattr(cursor, name) for name in names)


DATABASE_READERS: dict[type, Reader] = {
    Connection: Reader(lambda connection: [*read_connection(connection)], is_whole=True),
    Cursor: Reader(read_cursor, is_whole=True),
    Log: Reader(Log.compared, is_whole=True),
    sqlite3.Row: Reader(lambda row: (*row.keys(), *row), is_whole=True, is_value=True),
}
