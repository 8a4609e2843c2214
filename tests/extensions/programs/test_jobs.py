"""Executor jobs: they run later, in any order that a pool of threads allows."""

import pytest

from roamcheck import ModelError, check
from support.one_program import OneProgram
from support.tables import sample

TEMPLATE = """
import asyncio, contextvars, itertools, random, socket, threading, time
from concurrent.futures import ThreadPoolExecutor
from roamcheck import Network, Program

SERIAL = ThreadPoolExecutor(max_workers=1)
SEEN = []
USER = contextvars.ContextVar("user", default="nobody")

class Echo(Program):
    overlaps = 0
    async def main(self):
        await asyncio.start_server(self.serve, port=1)
    async def serve(self, reader, writer):
        writer.write(await reader.readline())
        writer.close()

class Subject(Program):
    patient = {patient}
    result = None
    async def run(self, loop, log):
{body}
    async def main(self):
        log = []
        self.numbers = itertools.count()
        await self.run(asyncio.get_running_loop(), log)
        self.result = "".join(log)

def expected(subject):
    return subject.result in {results!r}

def seen(result):
    def reached(subject):
        return subject.result == result
    reached.__name__ = f"reaches_{{result}}"
    return reached

def network():
    return Network(
        {{"subject": Subject(), "echo": Echo()}}, transport="tcp", eventually_always=[expected],
        sometimes=[*map(seen, {results!r})], {options}
    )
"""
BOTH = "await asyncio.gather(*(loop.run_in_executor({}, log.append, x) for x in 'ab'))"
SLEEPS = """
try:
    await asyncio.wait_for(asyncio.to_thread(time.sleep, {}), 2)
    log += "done"
except TimeoutError:
    log += "late"
"""
DIALS = """
def dial():
    for port in {}:
        try:
            sock = socket.create_connection(("echo", port), {})
        except OSError as error:
            reason = type(error).__name__
        else:
            sock.sendall(b"hi\\n")
            return sock
    log.append(reason)
if sock := await asyncio.to_thread(dial):
    reader, writer = await asyncio.open_connection(sock=sock)
    log += (await reader.readline()).decode().strip()
"""
COUNTS = """
def dial():
    for port in {}:
        log.append(str(port))
        SEEN.append(port)
        loop.call_soon_threadsafe(log.append, "c")
        sock = socket.socket()
        if sock.connect_ex(("echo", port)) == 0:
            sock.sendall(b"hi\\n")
            yield sock
for sock in await asyncio.to_thread(lambda: [*dial()]):
    reader, writer = await asyncio.open_connection(sock=sock)
    log += (await reader.readline()).decode().strip()
log += str(len(SEEN))
"""
KEEPS_TWO = """
def dial(name):
    log.append(name)
    return socket.create_connection(("echo", 1))
self.sockets = await asyncio.to_thread(lambda: [dial("a"), dial("b")])
log += str(len({sock.getsockname() for sock in self.sockets}))
"""
FIXED_PORT = "socket.create_connection(('echo', 1), source_address=('', 7))"
# Each body, with all that its log can be in the end.
CASES = {
    "any order": (BOTH.format("None"), ["ab", "ba"]),
    "one worker, made at import": (BOTH.format("SERIAL"), ["ab"]),
    "own pool": (f"with ThreadPoolExecutor(2) as pool:\n    {BOTH.format('pool')}", ["ab", "ba"]),
    "default pool": (
        f"loop.set_default_executor(ThreadPoolExecutor(1))\n{BOTH.format('None')}",
        ["ab"],
    ),
    "blocking shutdown": (
        "with ThreadPoolExecutor() as pool:\n    pool.map(log.append, 'ab')",
        ["ab", "ba"],
    ),
    "blocking result": ("log += SERIAL.submit(str, 1).result()", ["1"]),
    "initializer": (
        f"pool = ThreadPoolExecutor(1, '', log.append, 'i')\n{BOTH.format('pool')}",
        ["iab"],
    ),
    "cancelled": (
        """
jobs = [loop.run_in_executor(SERIAL, log.append, x) for x in "abc"]
jobs[1].cancel(), jobs[0].cancel()
await jobs[2]
""",
        ["c", "ac", "abc"],  # the pool hears of a cancellation one iteration later
    ),
    "context": (
        """
USER.set("ann")
log += await asyncio.to_thread(USER.get) + await loop.run_in_executor(None, USER.get)
""",
        ["annnobody"],
    ),
    "exception, and no running loop": (
        """
try:
    await asyncio.to_thread(asyncio.get_running_loop)
except RuntimeError:
    log += "none"
""",
        ["none"],
    ),
    "calls the loop": (
        """
self.lock = threading.Lock()
def work():
    with self.lock:
        loop.call_soon_threadsafe(log.append, "a")
        log.append(asyncio.run_coroutine_threadsafe(asyncio.sleep(0, "b"), loop).result())
await asyncio.to_thread(work)
""",
        ["ab"],
    ),
    "short sleep": (SLEEPS.format(1), ["done", "late"]),
    "long sleep": (SLEEPS.format(3), ["late"]),
    "lookup": (
        """
loop.call_soon(log.append, "a")
await loop.getaddrinfo("echo", 1)
log += "b"
await asyncio.sleep(0)
""",
        ["ab", "ba"],
    ),
    "refused dial": (DIALS.format([2], None), ["ConnectionRefusedError"]),
    "second dial": (DIALS.format([2, 1], None), ["hi"]),
    "effects before a dial": (COUNTS.format([1]), ["1chi1"]),
    "effects before a refused dial": (COUNTS.format([2]), ["2c1"]),
    "several connections": (KEEPS_TWO, ["ab2"]),
    "dial from a fixed port": (
        f"log += str((await asyncio.to_thread(lambda: {FIXED_PORT})).getsockname()[1])",
        ["7"],
    ),
    "dial with a timeout": (DIALS.format([1], 5), ["hi", "TimeoutError"]),
}


def checked(folder, body, results, patient=False, options="", **bounds):
    body = "\n".join(8 * " " + line for line in body.splitlines())
    path = folder / "jobs.py"
    path.write_text(TEMPLATE.format(body=body, results=results, patient=patient, options=options))
    return check(path, **bounds)


@pytest.mark.parametrize("case", sample(CASES, rows=2))
def test_jobs_give_exactly_the_results_that_threads_can(case, tmp_path):
    result = checked(tmp_path, *CASES[case])
    assert result.ok, result
    assert ("runs in one piece" in str(result)) == (case != "lookup")


@pytest.mark.parametrize("settings", [{"patient": True}, {"options": "latency=(0, 1)"}])
def test_a_job_takes_no_time_where_durations_decide(settings, tmp_path):
    result = checked(tmp_path, SLEEPS.format(1), ["done"], **settings)
    assert result.ok, result
    assert "take no time" in str(result)


@pytest.mark.parametrize(
    ("work", "reason"),
    [
        ("(next(self.numbers), socket.create_connection(('echo', 1)))", "cannot be undone"),
        ("socket.create_connection(('echo', random.choice([1, 2])))", "another address"),
        ("socket.create_connection(('echo', 1)).recv(1)", "cannot wait"),
        ("[time.sleep(1) for _ in iter(int, 1)]", "cannot wait"),
    ],
)
def test_a_job_that_cannot_run_in_one_piece_is_refused(work, reason, tmp_path):
    with pytest.raises(ModelError, match=reason):
        checked(tmp_path, f"await asyncio.to_thread(lambda: {work})", [""])


def test_a_write_to_a_database_in_memory_is_not_repeated_unnoticed(tmp_path):
    body = """
import sqlite3
db = sqlite3.connect(":memory:", check_same_thread=False)
db.execute("create table t(a)")
def dial():
    db.execute("insert into t values (1)")
    socket.create_connection(("echo", 1))
await asyncio.to_thread(dial)
"""
    with pytest.raises(ModelError, match="cannot be undone"):
        checked(tmp_path, body, [""])


def test_a_job_whose_dial_depends_on_a_later_change_is_refused(tmp_path):
    body = """
def dial():
    if not log:
        SEEN.append(1)
        socket.create_connection(("echo", 1))
await asyncio.gather(asyncio.to_thread(dial), asyncio.to_thread(log.append, "x"))
"""
    with pytest.raises(ModelError, match="no longer dials"):
        checked(tmp_path, body, ["x"])


@pytest.mark.parametrize(
    ("body", "results", "deviations"),
    [
        pytest.param(COUNTS.format([1, 2, 1]), ["121ccchihi3"], 0, marks=pytest.mark.slow),
        (DIALS.format([1], 5), ["hi"], 0),
        (DIALS.format([1], 5), ["hi", "TimeoutError"], 1),
    ],
    ids=["effects count once", "no timeout in the natural run", "a late answer"],
)
def test_jobs_dial_on_live_objects(body, results, deviations, tmp_path):
    result = checked(tmp_path, body, results, deviations=deviations)
    assert result.ok, result


def test_cycles_close_while_a_program_holds_a_pool(tmp_path):
    body = "pool = ThreadPoolExecutor()\nwhile True:\n    await loop.run_in_executor(pool, int)"
    assert checked(tmp_path, body, [None]).ok


def test_shutting_down_the_default_executor_awaits_its_jobs(tmp_path):
    body = """
        loop = asyncio.get_running_loop()
        done = []
        loop.run_in_executor(None, done.append, 1)
        await loop.shutdown_default_executor()
        try:
            loop.run_in_executor(None, done.append, 2)
        except RuntimeError:
            self.result = [*done]
    """
    assert OneProgram(body, "subject.result == [1]").check(tmp_path).ok
