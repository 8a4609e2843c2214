"""Run a checked program's SQL on a database in memory, with the locks and commits of a real file.

`prepare` reloads the simulated file if it has changed, and asks SQLite which lock a statement
needs. `perform` takes that lock, runs the statement, and stores what it commits. The checker's own
statements use `run`. Files and locks change only during a program's step, and not while a property
is evaluated.

A connection's `session` has:

* `lock`, the lock of its transaction: UNLOCKED < READING < WRITING < EXCLUSIVE. A statement with
  rows left to fetch is unfinished, and holds a lock too.
* `loaded`, the committed image that the connection last saw.
* `transaction`, the uncommitted statements. The checker compares states by these, since SQLite
  hides uncommitted data.
* `savepoints`, the open savepoints, with None for BEGIN.

`raise_error` gives the program an SQLite error, whereas `refuse_sql` ends the check.
"""

from __future__ import annotations

import re
import sqlite3
from collections import defaultdict
from collections.abc import Callable, Iterator, Sized
from contextlib import closing
from functools import partial
from typing import Any

from roamcheck.nodes.errors import ModelError
from roamcheck.programs.disk.tree import own_disk
from roamcheck.programs.runtime.refusals import RUNNING

from .dates import watch_statement
from .files import (
    EXCLUSIVE,
    JOURNALED,
    READING,
    UNLOCKED,
    WRITING,
    Session,
    raise_error,
    refuse_sql,
    with_header,
)
from .functions import CONNECT

FIRST_WORD = re.compile(r"(?s)(?:[\s;]|--[^\n]*|/\*.*?\*/)*+((\w*).*)")
CHANGING = ("INSERT", "UPDATE", "DELETE", "REPLACE")
WITHOUT_SCHEMA = ("BEGIN", "SAVEPOINT", "RELEASE", "COMMIT", "END", "ROLLBACK", "PRAGMA", "")
MAIN, TEMP = range(2)  # SQLite's numbers of a connection's databases
SET_TEXT_FACTORY = vars(sqlite3.Connection)["text_factory"].__set__  # skips our `__setattr__`
LENIENT_TEXT = partial(str, errors="replace")  # bytecode can contain a blob
NOT_STORED = b"not stored"


class Mirror(sqlite3.Connection):
    """A database in memory that stands for a file."""

    _session: Session


class Prepared:
    """A prepared statement: what it will do to transactions and locks."""

    def __init__(self, sql: str, lock: int = UNLOCKED) -> None:
        match: Any = FIRST_WORD.match(sql)
        self.sql: str = match[1]  # without leading comments
        self.word: str = match[2].upper()  # the first keyword, or "" if there is no statement
        self.lock = lock  # on the file
        self.is_valid = True  # whether it compiles; `prepare` fills in this and the next three
        self.uses_tables = False  # whether it uses any table, even a temporary one
        self.writes = lock >= WRITING  # whether it writes, even to a temporary table
        self.savepoint: str | None = None  # the name in SAVEPOINT, RELEASE or ROLLBACK TO
        self.begins_again = False  # as Python does after `commit()` with autocommit=False

    def is_query(self) -> bool:
        return not self.writes and self.word in ("SELECT", "WITH", "VALUES", "EXPLAIN", "")

    def depth(self, savepoints: list[str | None]) -> int:
        """Return the position of the latest savepoint that has this statement's name, or -1."""
        return max((n for n, name in enumerate(savepoints) if name == self.savepoint), default=-1)

    def commits(self, savepoints: list[str | None]) -> bool:
        """Return whether this statement commits, given the open `savepoints`.

        Releasing the outermost savepoint commits too, unless BEGIN came before it.
        """
        if self.word == "RELEASE":
            return self.depth(savepoints) == 0
        return self.word in ("COMMIT", "END")


class Progress:
    """A record of how far an unfinished statement has got, used to compare program states.

    SQLite hides the statement's position. But its remaining rows follow from its SQL, and from the
    data at the time of each fetch.
    """

    def __init__(self, connection: Mirror, prepared: Prepared, parameters: object) -> None:
        self.lock = min(prepared.lock, READING)  # a write lock belongs to the transaction
        self.uses_tables = prepared.uses_tables
        self.writes = prepared.writes
        self.fetched = 0
        # `history` is read only when states are compared.
        self.history = [prepared.sql, copied(parameters), data_of(connection)]
        self.history += connection._session.results
        self.meanwhile: dict[str, None] = {}  # the connection's statements since the last fetch

    def count_row(self, connection: Mirror) -> None:
        """Count a fetched row, and record any change of the data since the previous fetch."""
        self.fetched += 1
        self.history += connection._session.results
        if self.meanwhile:
            self.history.append((self.fetched, *self.meanwhile, data_of(connection)))
            self.meanwhile = {}


def prepare(connection: Mirror, sql: str, parameters: object) -> Prepared:
    """Return a prepared statement, with the lock that its EXPLAIN bytecode takes.

    The SQL text would not tell: `CREATE TABLE IF NOT EXISTS` may only read, and an INSERT may go to
    a temporary table.
    """
    session = connection._session
    prepared = Prepared(sql)
    if not prepared.word or prepared.word == "EXPLAIN":
        catch_up(connection)
        return prepared
    # Outside a transaction, our EXPLAIN resets `defer_foreign_keys`, so restore it below.
    is_deferring = defers_foreign_keys(connection) and prepared.word != "PRAGMA"
    if prepared.word not in WITHOUT_SCHEMA:
        catch_up(connection)
    # EXPLAIN needs parameters too. It gets dummies, as the program's adapters must run only once.
    blanks: Any = defaultdict(int)
    if not isinstance(parameters, dict):
        blanks = [None] * len(parameters) if isinstance(parameters, Sized) else ()
    try:
        bytecode = run(connection, f"EXPLAIN {prepared.sql}", blanks)
    except sqlite3.Error:  # the statement itself will raise it
        prepared.is_valid = False
        if prepared.word not in WITHOUT_SCHEMA:
            # Another connection may be about to commit the missing table.
            session.require_lock(READING)
        return prepared
    watch_statement(prepared.sql, partial(run, connection))
    for _, opcode, database, level, _, name, *_ in bytecode:
        if opcode == "Transaction":  # its level is 0 to read, 1 to write, and 2 for exclusive
            prepared.uses_tables = True
            prepared.writes |= level > 0
            if database == MAIN:
                prepared.lock = max(prepared.lock, READING + level)
            session.has_temporaries |= database == TEMP and level > 0 and prepared.word == "CREATE"
        elif opcode == "Vacuum" and database == MAIN and not connection.in_transaction:
            prepared.writes = True
            # SQLite rejects VACUUM while a statement is unfinished, so it then needs no lock.
            prepared.lock = UNLOCKED if session.unfinished() else EXCLUSIVE
        elif opcode == "Savepoint":
            prepared.savepoint = name.lower()
    # A read-only connection gets no write lock even from BEGIN IMMEDIATE. And under `query_only`,
    # SQLite rejects a write before it takes any lock.
    if prepared.word == "BEGIN" and session.is_read_only():
        prepared.lock = min(prepared.lock, READING)
    if prepared.writes and "query_only" in session.settings and pragma(connection, "query_only"):
        prepared.lock = UNLOCKED
    if is_deferring and not defers_foreign_keys(connection):
        run(connection, "PRAGMA defer_foreign_keys = ON")
    return prepared


def begin_implicitly(connection: Mirror, prepared: Prepared) -> None:
    """Run the implicit BEGIN that Python puts before an INSERT, UPDATE, DELETE or REPLACE.

    The transaction stays open even if that statement then meets a lock.
    """
    level = connection.isolation_level
    is_due = level is not None and is_legacy(connection) and not connection.in_transaction
    if is_due and prepared.is_valid and prepared.word in CHANGING:
        sql = f"BEGIN {level}".strip()
        # IMMEDIATE and EXCLUSIVE take a lock, which the bytecode shows. A plain BEGIN takes none.
        begin = prepare(connection, sql, ()) if level else Prepared(sql)
        perform(connection, begin, (), partial(sqlite3.Cursor(connection).execute, sql))


def perform(
    connection: Mirror, prepared: Prepared, parameters: object, action: Callable[[], Any]
) -> Any:
    """Take the statement's lock, call `action` to run the statement, and return its result.

    The lock and the statement are recorded even if it fails. If no transaction is open afterwards,
    the data is stored and the lock released. A write with RETURNING postpones that until its last
    row.
    """
    session = connection._session
    if prepared.writes and RUNNING.effects is None:  # no step is running
        raise ModelError("a property cannot change the database of a program")
    lock = acquire(connection, prepared)
    was_in_transaction = connection.in_transaction
    # Mark the statement as allowed. The connection refuses unmarked statements, which would bypass
    # the simulated file.
    was_performing, session.is_performing = session.is_performing, True
    session.results = []
    is_done = False
    try:
        result = action()
        is_done = True
        return result
    except sqlite3.ProgrammingError, sqlite3.InterfaceError, OverflowError:
        lock = session.held_lock()  # the parameters were rejected before the statement began
        raise
    finally:
        session.is_performing = was_performing
        if session.is_running():
            set_lock(connection, lock)
            record(connection, prepared, parameters, is_done)
            is_open = connection.in_transaction and not (is_done and prepared.begins_again)
            if not is_open and (was_in_transaction or not is_writing(session)):
                release(connection, must_commit=is_done and not was_in_transaction)


def acquire(connection: Mirror, prepared: Prepared) -> int:
    """Return the lock that the connection has during a statement, or raise SQLite's error."""
    session = connection._session
    if prepared.lock:
        catch_up(connection)
        session.require_lock(prepared.lock)
    if session.lock >= WRITING and prepared.commits(session.savepoints) and not is_writing(session):
        session.require_intact()
        if session.is_commit_blocked():
            session.lock = EXCLUSIVE  # a commit that waits for the readers lets no new one in
            raise_error("BUSY")
    commits_at_once = (
        prepared.lock >= WRITING and prepared.word != "BEGIN" and not connection.in_transaction
    )
    if commits_at_once and session.held_lock() == READING and session.is_commit_blocked():
        raise_error("BUSY")  # `release` could not undo the write under an unfinished query
    if session.lock >= WRITING:
        return session.lock
    # With a write-ahead log, even an exclusive transaction lets readers in.
    lock = prepared.lock if session.log is None else min(prepared.lock, WRITING)
    return max(session.held_lock(), lock)


def record(connection: Mirror, prepared: Prepared, parameters: object, is_done: bool) -> None:
    """Add a statement that has run to the connection's history.

    The checker compares states by this history, since SQLite hides uncommitted data.
    """
    session = connection._session
    for progress in session.unfinished():
        if session.lock and progress.uses_tables:  # SQLite unlocks only after the last statement
            progress.lock = READING
        if not prepared.is_query():
            progress.meanwhile[prepared.sql] = None
    # Do not record queries: they change nothing, and a loop may repeat them forever.
    if prepared.writes or (is_done and not prepared.is_query() and prepared.word != "PRAGMA"):
        session.transaction.append((prepared.sql, copied(parameters), *session.results))
    # Without a journal, the real outcome of undoing part of a transaction is undefined.
    undoes = prepared.word == "ROLLBACK" or (prepared.writes and not is_done)
    is_midway = connection.in_transaction and session.lock >= WRITING and not prepared.begins_again
    if undoes and is_midway and session.settings.get("journal_mode") == "off":
        refuse_sql("undoes a statement without a journal", "use another journal_mode")
    # `has_rewritten` makes a commit count even if the image is the same. A rollback clears it.
    if prepared.word == "ROLLBACK" or not (is_done or connection.in_transaction):
        session.has_rewritten = False
    if not is_done:
        return
    if prepared.lock >= WRITING and session.log is not None:  # this makes readers outdated
        has_deleted = prepared.word == "DELETE" and run(connection, "SELECT changes()") != [(0,)]
        session.has_rewritten |= has_deleted or prepared.word in ("VACUUM", "PRAGMA", "DROP")
    session.is_unreadable |= prepared.word == "ATTACH"  # states cannot compare an attached database
    if prepared.word in ("BEGIN", "SAVEPOINT"):
        session.savepoints.append(prepared.savepoint)
    elif prepared.word == "RELEASE":
        del session.savepoints[prepared.depth(session.savepoints) :]
    elif prepared.savepoint is not None:  # ROLLBACK TO keeps the named savepoint
        del session.savepoints[prepared.depth(session.savepoints) + 1 :]


def release(connection: Mirror, must_commit: bool) -> None:
    """End a transaction: store its data in the file, and give up its lock.

    `must_commit` is set for a write outside any explicit transaction. If a reader blocks its
    commit, "BUSY" is raised. The next statement then reloads the file, which undoes the write.
    """
    session = connection._session
    lock = session.lock
    if lock and session.keeps_locks():
        is_reader = lock == READING and session.log is None
        session.kept_lock = max(session.kept_lock, READING if is_reader else EXCLUSIVE)
    elif lock:
        session.kept_lock = UNLOCKED
    # With autocommit=False, Python has already begun the next transaction.
    session.transaction = [("BEGIN", ())] if connection.in_transaction else []
    session.savepoints = [None] if connection.in_transaction else []
    set_lock(connection, UNLOCKED)
    if connection.in_transaction:
        set_lock(connection, session.held_lock())
    if lock < WRITING:
        return
    if not session.is_commit_blocked():
        session.store(image_of(connection))
        session.has_rewritten = False
        if connection.in_transaction:  # restart the new transaction, which `image_of` has locked
            run(connection, "ROLLBACK")
            run(connection, "BEGIN")
    elif not session.held_lock():
        session.loaded = NOT_STORED  # equals no image, so the next statement reloads the file
        if must_commit:
            raise_error("BUSY")
    elif must_commit:  # unfinished queries prevent the reload that would undo the write
        refuse_sql("fails to commit amid unfinished statements", "fetch all their rows first")


def is_writing(session: Session) -> bool:
    """Return whether a statement with RETURNING has rows left. Until then, nothing commits."""
    return any(progress.writes for progress in session.unfinished())


def set_lock(connection: Mirror, lock: int) -> None:
    """Set a connection's lock, and update the disk's list of connections that hold a lock."""
    session = connection._session
    session.lock = lock
    holders = own_disk().transactions
    if lock or session.kept_lock:
        if connection not in holders:
            holders.append(connection)
    elif connection in holders:
        holders.remove(connection)


def catch_up(connection: Mirror) -> None:
    """Load the latest commit into memory. A connection that holds a lock keeps its old data."""
    session = connection._session
    if session.is_running():
        if session.strongest_other_lock() != EXCLUSIVE:
            session.join_log()  # opens the write-ahead log, if the file has one
        session.require_intact()
    image = session.committed()  # this is None for an unchanged real file
    if image == session.loaded or session.held_lock():
        return
    # A query of a property, or of ours, may have locked the database in memory, and `backup` would
    # then fail. The transaction has written nothing, so it can be rolled back and begun again.
    must_reopen = connection.in_transaction and not session.has_temporaries
    if must_reopen:
        is_deferring = defers_foreign_keys(connection)
        run(connection, "ROLLBACK")
        for name in session.savepoints:
            run(connection, "BEGIN" if name is None else f"SAVEPOINT {literal(name)}")
        if is_deferring:
            run(connection, "PRAGMA defer_foreign_keys = ON")
    with closing(CONNECT(":memory:")) as source:
        if data := session.inode.read() if image is None else image:
            source.deserialize(with_header(data, JOURNALED))  # WAL does not work in memory
        try:
            source.backup(connection)
        except sqlite3.OperationalError:  # as after a change of the page size
            refuse_sql("uses a connection that cannot follow its file", "open a new one")
    # `data_version` must change with another connection's commit, but not when a failed write is
    # undone.
    if "data_version" in session.settings and session.loaded != NOT_STORED:
        session.settings["data_version"] += 1
    session.loaded = image


def image_of(connection: Mirror, name: str = "main") -> bytes:
    """Return the bytes of the database "main" or "temp". `serialize` fails for an empty one."""
    if not pragma(connection, f"{name}.page_count"):
        return b""
    image = muted(connection, partial(sqlite3.Connection.serialize, connection, name=name))
    # Set the file's journal format, and reset the header's counters so that states can recur.
    return with_header(image, connection._session.format())


def data_of(connection: Mirror) -> object:
    """Return a value that stands for the data that this connection sees, for comparing states."""
    session = connection._session
    temporaries = session.has_temporaries and image_of(connection, "temp")
    return session.loaded, tuple(session.transaction), temporaries


def is_legacy(connection: Mirror) -> bool:
    """Return whether `isolation_level` controls its transactions, and not `autocommit`."""
    return connection.autocommit == sqlite3.LEGACY_TRANSACTION_CONTROL


def defers_foreign_keys(connection: Mirror) -> bool:
    name = "defer_foreign_keys"
    return name in connection._session.settings and bool(pragma(connection, name))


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


def literal(value: object) -> str:
    """Spell a string or a number in SQL."""
    return "'{}'".format(value.replace("'", "''")) if isinstance(value, str) else str(value)


def pragma(connection: Mirror, name: str) -> int:
    return int(run(connection, f"PRAGMA {name}")[0][0])


def run(connection: Mirror, sql: str, parameters: Any = ()) -> list[Any]:
    """Run a statement on the database in memory alone: no lock, no record and no row factory."""
    cursor = sqlite3.Cursor(connection)
    return list(muted(connection, lambda: cursor.execute(sql, parameters).fetchall()))


def muted(connection: Mirror, action: Callable[[], Any]) -> Any:
    """Call `action` without the program's authorizer, tracer and text factory.

    A real run has none of our statements, so the program must not see them. Its callbacks are
    wrapped to do nothing while `is_muted` is set.
    """
    session = connection._session
    was_muted, session.is_muted = session.is_muted, True
    factory = connection.text_factory
    SET_TEXT_FACTORY(connection, LENIENT_TEXT)
    try:
        return action()
    finally:
        session.is_muted = was_muted
        SET_TEXT_FACTORY(connection, factory)
