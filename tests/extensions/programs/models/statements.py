"""Seeded uses of SQLite, which must have the same results on real files and on a program's disk."""

import os
import random
import shutil
import sqlite3
from contextlib import closing

STATEMENTS = (
    *("select x from t", "select x from t union all select x from t", "select 1"),
    *("select x from t order by -x", "select x from v", "insert into v values ({k})"),
    *("insert into t values ({step} + 10)", "insert into t values ({k})"),
    *("delete from t where x = {k}", "update t set x = x + 100 returning x"),
    *("begin", "begin /* now */ immediate", "begin exclusive", "commit", "rollback"),
    *("savepoint s", "release s", "rollback to s", "vacuum", "pragma user_version = {step} "),
    *("pragma user_version", "create table u{step} (y)", "create table if not exists t (x)"),
)
CALLS = (
    *("db.commit()", "db.commit()", "db.rollback()", "cursor.fetchone()", "cursor.fetchmany(2)"),
    *("cursor.fetchall()", "cursors.__setitem__(n, db.cursor())", "rows_in_copy(path, '')"),
    *("rows_in_copy(path, '', '-wal')", "setattr(db, 'isolation_level', None)"),
    "db.executemany('insert into t values (?)', [[{step} + 1000], [{k}]]).rowcount",
    "db.executescript('begin; insert into t values ({step} + 2000)').rowcount",
    "db.execute('pragma wal_checkpoint(truncate)').fetchone()[0]",
)
FORMS = (
    "cursor.execute({!r}).rowcount",
    "db.execute({!r}).fetchall()",
    "db.execute({!r}).fetchone()",
)


def rows_in_copy(path, *suffixes):
    for suffix in suffixes:
        if os.path.exists(path + suffix):
            shutil.copyfile(path + suffix, f"{path}.copy{suffix}")
    with closing(sqlite3.connect(f"{path}.copy")) as copy:
        copy.execute("pragma synchronous = off")
        return copy.execute("select x from t").fetchall()


def draw_run(seed):
    """Return a file name, a journal mode, the options of two connections, and their calls."""
    draw = random.Random(seed)
    options = [{"isolation_level": draw.choice([None, "", "IMMEDIATE"])} for _ in range(2)]
    calls = []
    for step in range(1, 30):
        call = draw.choice(FORMS).format(draw.choice(STATEMENTS))
        if draw.random() < 0.4:
            call = draw.choice(CALLS)
        if draw.random() < 0.05:
            call = f"setattr(db, 'autocommit', {draw.choice([True, False])})"
        calls.append((draw.randrange(2), call.format(k=draw.randrange(5), step=step)))
    calls += [(0, "cursor.close()"), (0, "db.close()"), (1, "rows_in_copy(path, '')")]
    calls += [(1, "cursor.close()"), (1, "db.close()"), (1, "rows_in_copy(path, '')")]
    return f"{seed}.db", draw.choice(["wal", "delete"]), options, calls


def results(path, mode, options, calls):
    connections = [sqlite3.connect(path, timeout=0, **each) for each in options]
    for db in connections:
        db.executescript(f"""
            pragma synchronous = off;
            create table if not exists t (x unique);
            pragma journal_mode = {mode};
            insert or ignore into t values (1), (2), (3);
            create temp table v as select x from t;
        """)
    cursors = [db.cursor() for db in connections]
    for n, call in calls:
        names = {"db": connections[n], "cursors": cursors, "n": n, "path": path}
        try:
            result = eval(call.replace("cursor.", "cursors[n]."), globals(), names)
        except sqlite3.Error as error:
            result = str(error), getattr(error, "sqlite_errorname", None)
        yield n, call, result


# What chance would seldom draw. "0" and "1" are the connections; SQL is in capitals.
SCRIPTS = (
    "0 PRAGMA journal_mode = truncate|0 PRAGMA journal_mode|0 PRAGMA journal_mode = fast",
    "0 BEGIN|0 PRAGMA journal_mode = wal|0 DELETE FROM t|0 PRAGMA journal_mode = wal",
    "1 db.close()|0 PRAGMA journal_mode = delete|0 os.path.exists(path + '-wal')|0 SELECT x FROM t",
    "1 db.close()|0 PRAGMA locking_mode = exclusive|0 DELETE FROM t"
    "|0 sqlite3.connect(path, timeout=0).execute('select x from t').fetchall()",
    "0 cursors.append([*db.execute('pragma data_version')])|0 DELETE FROM t WHERE x = 1"
    "|0 cursors[2] == [*db.execute('pragma data_version')]|1 DELETE FROM t"
    "|0 cursors[2] == [*db.execute('pragma data_version')]",
    "0 cursor.execute('select x from t').fetchone()|0 DROP TABLE t|0 db.close()"
    "|1 DELETE FROM t|0 cursor.fetchone()|0 cursors.clear()|1 DELETE FROM t",
    "0 PRAGMA foreign_keys = on|0 CREATE TABLE c (x REFERENCES t (x))|0 BEGIN"
    "|0 PRAGMA defer_foreign_keys = on|1 DELETE FROM t|0 INSERT INTO c VALUES (9)"
    "|0 db.__exit__(None, None, None)|0 db.in_transaction",
    "0 PRAGMA query_only = on|0 DELETE FROM t|0 PRAGMA mmap_size = 4096|0 PRAGMA table_info(t)"
    "|0 os.path.samefile(db.execute('pragma database_list').fetchone()[2], path)",
    "0 sqlite3.connect(':memory:').backup(db)|1 SELECT x FROM t",
    "0 db.backup(sqlite3.connect(path + '.bak'))|0 rows_in_copy(path + '.bak', '')",
    "0 cursor.execute('insert into t values (:x)', {'x': 7}).lastrowid"
    "|0 cursor.executescript('insert into t values (8)').lastrowid"
    "|0 db.executemany('delete from t where x = ?', []).rowcount|1 [*db.iterdump()]",
    "0 db.set_trace_callback(cursors.append)|0 setattr(db, 'text_factory', bytes)"
    "|0 INSERT INTO t VALUES (x'ff'), ('a')|0 SELECT x FROM t|0 cursors[2:]",
    "0 sqlite3.connect(f'file:{path}?mode=ro', uri=True).execute('delete from t')"
    "|0 sqlite3.connect(f'file:{path}?mode=r', uri=True)|0 os.remove(path)|1 SELECT x FROM t",
    "0 CREATE VIRTUAL TABLE f USING fts5(a)|1 INSERT INTO f VALUES ('a b')|0 SELECT a FROM f('b')"
    "|1 ALTER TABLE t ADD y|0 SELECT * FROM t|0 ANALYZE|1 PRAGMA integrity_check",
)


def scripted_runs():
    for number, script in enumerate(SCRIPTS):
        steps = [(int(step[0]), step[2:]) for step in script.split("|")]
        calls = [(n, FORMS[1].format(text) if text[0].isupper() else text) for n, text in steps]
        for mode in ("wal", "delete"):
            yield f"{mode}{number}.db", mode, [{"isolation_level": None}] * 2, calls
