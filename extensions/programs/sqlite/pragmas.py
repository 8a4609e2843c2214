"""Answer the SQLite pragmas that concern a database's files, such as `journal_mode`.

A checked program's connection really works on a copy in memory, which would answer them wrongly.
`catch_up` loads the latest commit into that copy, and `run` executes our own SQL on it.

The connection's `session` has its locks, the write-ahead `log` if any, and the `settings` by which
the checker compares states. `require_lock` takes no lock. It only raises SQLite's error if another
connection is in the way.

`raise_error` gives the program an error, whereas `refuse_sql` ends the check. A text passed to
`assume` is listed among the verdict's assumptions.
"""

from __future__ import annotations

import re
from collections.abc import Sequence

from roamcheck.programs.runtime.refusals import RUNNING

from .files import (
    EXCLUSIVE,
    JOURNALED,
    LOGGED,
    READING,
    WRITING,
    Log,
    raise_error,
    refuse_sql,
    with_header,
)
from .statements import Mirror, catch_up, image_of, literal, run

PRAGMA = re.compile(r"pragma\s*(?:(\w+)\s*\.\s*)?(\w+)\s*(?:[=(]\s*([-+\w]+))?")
COMMENTS_AND_QUOTES = re.compile(r"""(?s)--[^\n]*|/\*.*?\*/|['"`\[\]]""")
# Pragmas that take an argument but change no setting. They read, or they change the file's content.
NO_SETTING = re.compile(r"\w+_(x?info|list|check)|user_version|application_id")
JOURNAL_MODES = ("delete", "truncate", "persist", "memory", "wal", "off")
WHOLE_COMMITS = "no crash of {} comes within a commit, although SQLite keeps no journal file"
FRAMES = "{} does not depend on how many pages a checkpoint counts"


def answer_pragma(connection: Mirror, sql: str) -> str:
    """Return the SQL to run in place of the pragma `sql`.

    A pragma about files is carried out here, and replaced by a query that yields its result. Any
    other pragma is returned unchanged.
    """
    session = connection._session
    if (match := PRAGMA.match(COMMENTS_AND_QUOTES.sub(" ", sql).lower())) is None:
        return sql
    schema, name, value = match.groups()
    if schema not in (None, "main"):  # another database, so make the name match no case below
        name = f"{schema}.{name}"
    if name == "journal_mode":
        return query([name], [journal_mode(connection, value)])
    if name == "wal_checkpoint":
        return query(["busy", "log", "checkpointed"], checkpoint(connection, sql, value))
    if name == "locking_mode":
        if value in ("normal", "exclusive"):
            session.settings[name] = value
        return query([name], [session.settings.get(name, "normal")])
    if name == "database_list":
        return query(["seq", "name", "file"], [0, "main", session.path], *run(connection, sql)[1:])
    if name == "schema_version":  # our files omit this counter, so that states can recur
        refuse_sql("uses PRAGMA schema_version", "use user_version")
    if NO_SETTING.fullmatch(match[2]) or name in ("data_version", "page_size", "encoding"):
        catch_up(connection)  # their answers come from the file's content
    # Programs only check whether `data_version` has changed, so counting can start at its first
    # use. From then on, `catch_up` increments it.
    if name == "data_version":
        session.require_lock(READING)
        return query([name], [session.settings.setdefault(name, 1)])
    # SQLite applies any other setting itself. Record it, so that comparing states sees it.
    if value is not None and not NO_SETTING.fullmatch(match[2]):
        session.settings[name] = value
    if name == "mmap_size":  # a database in memory would return no row
        return f"SELECT max(0, 0 + {literal(session.settings.get(name, 0))}) AS mmap_size"
    return sql


def query(columns: Sequence[str], *rows: Sequence[object]) -> str:
    """Return a query that has these rows, and takes no lock."""
    # SQLite calls the columns of VALUES `column1`, `column2` and so on.
    names = ", ".join(f"column{number} AS {name}" for number, name in enumerate(columns, 1))
    values = ", ".join(f"({', '.join(map(literal, row))})" for row in rows)
    return f"SELECT {names} FROM (VALUES {values})"


def journal_mode(connection: Mirror, mode: str | None) -> str:
    """Try to set the journal mode, and return the mode in force. Only WAL is saved in the file."""
    session = connection._session
    catch_up(connection)
    session.require_lock(READING)  # for the schema
    old = "wal" if session.format() == LOGGED else session.settings.get("journal_mode", "delete")
    # SQLite ignores an unknown mode, and any change once a transaction has written.
    has_written = session.lock >= WRITING and image_of(connection) != session.loaded
    if mode is None or mode not in JOURNAL_MODES or mode == old or has_written:
        return str(old)
    if "wal" in (old, mode):  # WAL mode is in the file's header, and needs exclusive access
        if connection.in_transaction or session.held_lock():
            way = "into" if mode == "wal" else "out of"
            raise_error("ERROR", f"cannot change {way} wal mode from within a transaction")
        session.require_lock(EXCLUSIVE)
        if session.log is not None and session.log.users > 1:
            raise_error("BUSY")
        session.leave_log()
        if not session.inode.size():
            run(connection, "PRAGMA user_version = 0")  # writes the header
        session.store(with_header(image_of(connection), LOGGED if mode == "wal" else JOURNALED))
    if mode in ("memory", "off"):  # a real crash within a commit could then corrupt the file
        session.clock.precision.assume(session.clock.name, WHOLE_COMMITS)
    # Record neither "wal", which the header shows, nor the default "delete". Recording them would
    # make equivalent states differ.
    session.settings.pop("journal_mode", None)
    if mode not in ("wal", "delete"):
        session.settings["journal_mode"] = mode
    return mode


def checkpoint(connection: Mirror, sql: str, mode: str | None) -> tuple[int, int, int]:
    """Carry out `PRAGMA wal_checkpoint`, which copies the log into the main file.

    Return whether another connection was in the way, the pages in the log, and the pages copied.
    Both counts are -1 without a log. Raises SQLite's error if this connection holds a lock.
    """
    session = connection._session
    catch_up(connection)
    if session.held_lock():
        raise_error("LOCKED", "database table is locked")
    result = (0, -1, -1) if session.log is None else checkpoint_log(connection, session.log, mode)
    run(connection, sql)  # fails if temporary tables are in use
    return result


def checkpoint_log(connection: Mirror, log: Log, mode: str | None) -> tuple[int, int, int]:
    """Copy the log into the main file if readers allow it. Return (busy, log pages, copied pages).

    The `mode` decides when the result is busy:

    * By default, never.
    * With "full", if the copy is incomplete or another connection is writing.
    * With "restart" or "truncate", also while another connection reads from the log.

    Our log has no list of pages, so the database's pages are counted.
    """
    session = connection._session
    if session.is_read_only():
        session.require_lock(WRITING)  # raises the error for a read-only database
    session.checkpoint(log)
    is_partial = not log.is_checkpointed
    is_busy = mode in ("full", "restart", "truncate") and (is_partial or session.has_other_writer())
    if mode in ("restart", "truncate"):
        is_busy |= any(other.needs_log for other in session.other_sessions())
    if is_busy and can_wait():  # the real call would wait, so have it tried again
        raise_error("BUSY")
    if mode == "truncate" and not is_busy:
        log.write(log.file, b"")
    if not log.file.size():
        return int(is_busy), 0, 0
    session.clock.precision.assume(session.clock.name, FRAMES)
    pages = int.from_bytes(log.file.read(28, 4))  # from the header; a query would take a lock
    return int(is_busy), pages, 0 if is_partial else pages


def can_wait() -> bool:
    """Return whether this is a call of aiosqlite, which is tried again if it raises SQLITE_BUSY."""
    return RUNNING.job is not None and bool(getattr(RUNNING.job.job, "patience", 0))
