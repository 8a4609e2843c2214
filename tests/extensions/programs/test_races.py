"""Executor jobs that may overlap, and write the same thing, are a doubt."""

import textwrap

import pytest

from roamcheck import check
from support.commands import roamcheck
from support.one_program import OneProgram

MODULE = """
import collections, contextlib, fcntl, pathlib
from concurrent.futures import ThreadPoolExecutor
COUNT = 0
TABLE = {"n": 0}
LOCK = threading.Lock()
FILE = pathlib.Path("count.txt")
"""
MEMBERS = """
def __init__(self):
    self.count, self.stock, self.log, self.seen = 0, 1, [], set()
    self.table, self.slots = {"n": 0}, [0, 0]
    self.lock, self.locks = threading.Lock(), [threading.Lock(), threading.Lock()]
    self.reentrant, self.semaphore = threading.RLock(), threading.Semaphore()
    self.condition = threading.Condition()

def get(self):
    return self.count
"""
BODY = """
FILE.write_text("0")
loop, total = asyncio.get_running_loop(), 0
def work(n):
    global COUNT
    nonlocal total
{work}
{submit}
"""
TOGETHER = "await asyncio.gather(asyncio.to_thread(work, 0), asyncio.to_thread(work, 1))"
POOL = """
pool = ThreadPoolExecutor({})
await asyncio.gather(*(loop.run_in_executor(pool, work, n) for n in (0, 1)))
"""
INCREMENT = "self.count += 1"
REWRITE = "FILE.write_text(str(int(FILE.read_text()) + 1))"


def program(work, submit=TOGETHER):
    body = BODY.format(work=textwrap.indent(work, "    "), submit=submit)
    return OneProgram(body, module=MODULE, members=MEMBERS)


@pytest.mark.parametrize(
    "work",
    [
        INCREMENT,
        "COUNT += 1",
        "total += 1",
        "TABLE['n'] += 1",
        "self.slots[0] += 1",
        "self.table['m'] = self.table.get('m', 0) + 1",
        "self.table[len(self.table)] = n",
        "value = self.get()\ntime.sleep(0.1)\nself.count = value + 1",
        "if self.stock:\n    self.stock -= 1",
        "if 'key' not in self.seen:\n    self.seen.add('key')",
        "if not self.log:\n    self.log.append(n)",
        "self.count = n\nself.stock = n",
        "self.count = n\nreturn self.count",
        "with self.locks[n]:\n    self.count += 1",
        "with self.lock:\n    pass\nself.count += 1",
        "value = self.count\nwith self.lock:\n    self.count = value + 1",
        "with self.lock if n else contextlib.nullcontext():\n    self.count += 1",
        REWRITE,
    ],
)
def test_jobs_that_can_lose_an_update_are_doubted(tmp_path, work):
    result = program(work).check(tmp_path)
    assert [each.label for each in result.warnings] == ["thread-race:work"]
    assert not result.passes_strict


@pytest.mark.parametrize(
    "work",
    [
        "return self.count + COUNT + len(self.table)",
        "if n:\n    self.count = self.get() + 1\nelse:\n    return self.get()",
        "self.log.append(n)\nself.log.append(n)",
        "self.table[n] = self.table['n']",
        "self.slots[n] += len(self.slots)",
        "self.count = 1",
        "own = collections.Counter()\nown['n'] += 1\nown.n = 0\nown.n += 1",
        "with self.lock:\n    self.count += 1\nreturn self.count",
        "with LOCK:\n    COUNT += 1\n    TABLE['n'] += 1",
        "with self.reentrant:\n    self.count += 1",
        "with self.semaphore:\n    self.count += 1",
        "with self.condition:\n    self.count += 1",
        "LOCK.acquire()\nself.count += 1\nLOCK.release()",
        "with contextlib.ExitStack() as stack:\n    stack.enter_context(LOCK)\n    COUNT += 1",
        "if self.stock:\n    with LOCK:\n        if self.stock:\n            self.stock -= 1",
        f"with LOCK:\n    {REWRITE}",
        f"with open('lock', 'w') as file:\n    fcntl.flock(file, fcntl.LOCK_EX)\n    {REWRITE}",
        "open(f'{n}.txt', 'w').write('x')\nassert os.path.getsize(f'{n}.txt')",
    ],
)
def test_safe_jobs_pass(tmp_path, work):
    result = program(work).check(tmp_path)
    assert result.passes_strict, result


@pytest.mark.parametrize(
    ("submit", "is_doubted"),
    [
        ("await asyncio.to_thread(work, 0)\nawait asyncio.to_thread(work, 1)", False),
        (f"await asyncio.gather(*(asyncio.to_thread(int) for _ in 'ab'))\n{POOL.format(1)}", False),
        (POOL.format(2), True),
        ("with ThreadPoolExecutor() as pool:\n    list(pool.map(work, (0, 1)))", True),
        (  # the second job is submitted while the first sleeps
            "first = loop.run_in_executor(None, lambda: (work(0), time.sleep(2)))\n"
            "await asyncio.sleep(1)\nawait asyncio.to_thread(work, 1)\nawait first",
            True,
        ),
    ],
)
def test_only_jobs_that_can_overlap_are_doubted(tmp_path, submit, is_doubted):
    result = program(INCREMENT, submit).check(tmp_path)
    assert [each.code for each in result.warnings] == ["thread-race"] * is_doubted
    assert result.passes_strict != is_doubted


@pytest.mark.parametrize("command", ["check", "check --deviations 1", "hunt --seeds 20"])
def test_each_search_doubts_a_race(tmp_path, monkeypatch, command):
    monkeypatch.chdir(tmp_path)
    racing = program(INCREMENT)
    done = roamcheck(*command.split(), racing.write(tmp_path))
    assert done.returncode == 3
    assert "thread-race" in done.stdout
    assert racing.location(INCREMENT) in done.stderr


def test_a_race_can_be_accepted(tmp_path):
    assert check(program(INCREMENT).write(tmp_path), accept=["thread-race:work"]).passes_strict
