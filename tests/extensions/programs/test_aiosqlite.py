"""aiosqlite: the calls of a connection are jobs in order, which wait for locks."""

import pytest

from roamcheck import check
from support.one_program import OneProgram
from support.tables import sample

pytest.importorskip("aiosqlite")

TEMPLATE = """
import asyncio, aiosqlite
from roamcheck import Network, Program

class Subject(Program):
    overlaps = 0
    results = ()

    async def main(self):
        a, b = await aiosqlite.connect("db"), await aiosqlite.connect("db", timeout={timeout})
        await a.execute("CREATE TABLE t (n)")
        await a.execute("INSERT INTO t VALUES (1)")
        await asyncio.gather(self.attempt(b), {holder})

    async def attempt(self, b):
        try:
            await {statement}
            self.results += ((await b.execute_fetchall("SELECT sum(n) FROM t"))[0][0],)
        except aiosqlite.OperationalError:
            self.results += ("locked",)

def expected(subject):
    return subject.results == ({result!r},)

def network():
    return Network({{"subject": Subject()}}, eventually_always=[expected])
"""
INSERT = "b.execute('INSERT INTO t VALUES (2)')"
MANY = "b.executemany('INSERT INTO t VALUES (?)', iter([[2], [3]]))"


@pytest.mark.parametrize(
    ("statement", "holder", "timeout", "result"),
    sample(
        [
            (INSERT, "a.commit()", 5, 3),
            (INSERT, "asyncio.sleep(0)", 5, "locked"),
            (INSERT, "asyncio.sleep(0)", 0, "locked"),
            (INSERT, "a.close()", 5, 2),
            (MANY, "a.commit()", 5, 6),
        ],
        rows=1,
    ),
)
def test_a_statement_waits_for_a_lock_until_its_timeout(
    statement, holder, timeout, result, tmp_path
):
    path = tmp_path / "database.py"
    path.write_text(TEMPLATE.format(**locals()))
    checked = check(path)
    assert checked.ok, checked
    assert ("waiting for a lock" in str(checked)) == bool(timeout)


def test_a_commit_by_a_fetch_or_a_script_waits_for_a_reader(tmp_path):
    body = """
        a, b = await aiosqlite.connect("db", isolation_level=None), await aiosqlite.connect("db")
        await a.execute("CREATE TABLE t AS VALUES (1), (2)")
        reader = await b.execute("SELECT * FROM t")
        await asyncio.gather(a.executescript("INSERT INTO t VALUES (3)"), reader.close())
        reader = await b.execute("SELECT * FROM t")
        writer = await a.execute("INSERT INTO t VALUES (4) RETURNING *")
        assert await asyncio.gather(writer.fetchone(), reader.close()) == [(4,), None]
        self.result = len(await b.execute_fetchall("SELECT * FROM t"))
    """
    assert OneProgram(body, "subject.result == 4", "import aiosqlite").check(tmp_path).ok


def test_a_commit_by_closing_a_cursor_waits_for_a_reader(tmp_path):
    body = """
        a = await aiosqlite.connect("db", isolation_level=None)
        b = sqlite3.connect("db")
        b.execute("CREATE TABLE t AS VALUES (1), (2)")
        reader = b.execute("SELECT * FROM t")
        writer = await a.execute("INSERT INTO t VALUES (3) RETURNING *")
        asyncio.get_running_loop().call_later(1, reader.close)
        await writer.close()
        self.result = len(b.execute("SELECT * FROM t").fetchall())
    """
    result = OneProgram(body, "subject.result == 3", "import aiosqlite, sqlite3").check(tmp_path)
    assert result.ok, result
