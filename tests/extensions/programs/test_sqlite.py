"""SQLite in a program behaves as it does on real files and threads, or is refused."""

import runpy
from pathlib import Path

import pytest

from roamcheck import ModelError
from support.one_program import OneProgram
from support.tables import sample

STATEMENTS = Path(__file__).parent / "models" / "statements.py"
MODULE = """
import shutil, sqlite3
from concurrent.futures import ThreadPoolExecutor

def connect(mode="delete", path="db", **options):
    db = sqlite3.connect(path, isolation_level=None, **options)
    db.execute("create table if not exists t as select 1 as x union select 2 union select 3")
    db.execute(f"pragma journal_mode = {mode}")
    return db

def total(db):
    return db.execute("select sum(x) from t").fetchone()[0]

class PerThread:
    def __init__(self):
        self.local = threading.local()

    def total(self):
        if not hasattr(self.local, "db"):
            self.local.db = connect()
        return total(self.local.db)
"""


@pytest.fixture
def checked(tmp_path):
    return lambda body, expected="True", **parts: OneProgram(body, expected, MODULE, **parts).check(
        tmp_path
    )


@pytest.mark.filterwarnings("ignore::ResourceWarning")
@pytest.mark.parametrize("batch", sample(range(4), rows=2))
def test_statements_have_the_results_of_real_ones(batch, tmp_path, monkeypatch):
    module = runpy.run_path(str(STATEMENTS))
    scripted = [*module["scripted_runs"]()]
    runs = [*scripted[batch::4], *map(module["draw_run"], range(batch, 24, 4))]
    (tmp_path / "real").mkdir()
    monkeypatch.chdir(tmp_path / "real")
    expected = [[*module["results"](*run)] for run in runs]
    monkeypatch.chdir(tmp_path)
    body = f"""
        for run, expected in zip({runs}, {expected}):
            for own, real in zip(results(*run), expected, strict=True):
                if own != real:
                    stop(f"differs in {{run[0]}}: {{own}} for {{real}}")
        stop("agrees")  # a whole check would run this step many times
    """
    source = f"from roamcheck.programs.runtime.refusals import stop\n{STATEMENTS.read_text()}"
    with pytest.raises(ModelError, match="subject agrees"):
        OneProgram(body, module=source).check(tmp_path)


@pytest.mark.parametrize(
    "body",
    [
        "await asyncio.to_thread(total, connect())",
        "await asyncio.to_thread(connect(path=':memory:').execute('select 1').fetchall)",
        "(await asyncio.to_thread(connect)).close()",
        "await asyncio.to_thread(total, await asyncio.to_thread(connect))",
        "(s := PerThread()).total(); await asyncio.to_thread(total, s.local.db)",
    ],
)
def test_another_thread_cannot_use_a_connection(body, checked):
    assert "ProgrammingError" in str(checked(body)["no_exception"].trace)


def test_correct_uses_of_threads_are_accepted(checked):
    body = """
        await asyncio.to_thread(total, connect(check_same_thread=False))
        await asyncio.to_thread(lambda: total(connect()))
        pool = ThreadPoolExecutor(1)
        pool.submit(total, pool.submit(connect).result()).result()
        store = PerThread()
        self.result = store.total() + await asyncio.to_thread(store.total)
    """
    result = checked(body, "subject.result == 12")
    assert result.ok, result


@pytest.mark.parametrize("last", [2, 3])
def test_states_differ_by_the_position_of_a_cursor(last, checked):
    body = """
        rows = connect().execute("select x from t")
        rows.fetchmany(self.choose([1, 2]))
        await asyncio.sleep(1)
        self.result = rows.fetchone()
    """
    assert not checked(body, f"subject.result != ({last},)").ok


def test_a_cursor_sees_rows_that_are_inserted_meanwhile(checked):
    body = """
        db = connect()
        for (self.result,) in db.execute("select x from t"):
            await asyncio.sleep(1)
            db.execute("insert into t select 9 where ? = 1", [self.result])
    """
    assert checked(body, "subject.result == 9").ok


def test_a_log_survives_a_crash_but_is_not_in_a_copy(checked):
    body = """
        if not os.path.exists("db"):
            connect("wal").execute("insert into t values (4)")
        self.db = connect("wal")
        self.result = total(sqlite3.connect(shutil.copy("db", "copy")))
    """
    expected = "(total(subject.db), subject.result) == (10, 6)"
    assert checked(body, expected, options="crashes=1, atomic_handlers=True").ok


def test_unclosed_connections_and_cursors_leave_the_states_finite(checked):
    body = """
        db = connect("wal")
        rows = db.execute("select x from t")
        while True:
            db.execute("update t set x = -x")
            assert total(sqlite3.connect("db")) == total(db)
            await asyncio.sleep(1)
    """
    assert checked(body).ok


def test_copies_of_a_program_share_no_database_in_memory(checked):
    body = """
        a, self.b = (connect(path="file::memory:?cache=shared", uri=True) for _ in "ab")
        a.execute("insert into t values (4)")
        await asyncio.sleep(1)
    """
    assert checked(body, "total(subject.b) == 10").ok


@pytest.mark.parametrize(
    ("body", "message"),
    [
        ("db = connect(); os.remove('db'); db.execute('delete from t')", "deleted or moved"),
        ("db = connect('wal'); total(db); open('db', 'w'); total(db)", "overwritten"),
        ("total(connect('wal')); os.remove('db-wal'); connect()", "parted from its -wal"),
        ("sqlite3.Cursor(connect()).execute('delete from t')", "base class"),
        ("connect().execute('/**/ attach ? as other', ['other'])", "another file"),
        ("db = connect(); db.execute('begin exclusive'); db.backup(connect(path='b'))", "a lock"),
    ],
)
def test_what_would_differ_is_refused(body, message, checked, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with pytest.raises(ModelError, match=message):
        checked(body)


def test_an_image_has_the_commits_of_other_connections(checked):
    body = """
        reader = connect()
        writer = connect()
        writer.execute("insert into t values ('news')")
        self.result = b"news" in reader.serialize(), writer.total_changes, reader.total_changes
    """
    assert checked(body, "subject.result == (True, 1, 0)").ok


@pytest.mark.parametrize("call", ["blobopen('t', 'x', 1)", "deserialize(b'')"])
def test_a_write_without_a_statement_is_refused(checked, call):
    with pytest.raises(ModelError, match=call.partition("(")[0]):
        checked(f"connect().{call}")
