"""Programs that hang, lose an update or trust the system too far do not pass, and their twins do.

In a model, the text after `#!` replaces its line in the buggy twin.
"""

import asyncio
import re

import pytest

from roamcheck import Network, Program, check
from tests.support.commands import roamcheck

HEAD = """
import asyncio, json, os, sqlite3, threading, time
from roamcheck import Network, Program
"""
ALONE = """
def model():
    return Network({"app": App()}, always=[lambda app: app.name == "app"])
"""
PAIR = """
class Server(Program):
    overlaps = 0
    stored = False

    async def handle(self, reader, writer):
        try:
            self.stored = await reader.readline() == b"put\\n"
            {answer}
        except ConnectionError:
            pass
        self.writer = writer

    async def main(self):
        {listen}

class Client(Program):
    overlaps = 0
    exits_with_main = True
    confirmed = False
    {hosts}

    async def main(self):
        try:
            reader, writer = await asyncio.open_connection({host!r}, 80)
            writer.write(b"put\\n")
            {read}
        except OSError:
            pass

def durable(client, server):
    return server.stored or not client.confirmed

def answered(client):
    return client.confirmed

def model():
    return Network({{"server": Server(), "client": Client()}}, transport="tcp", {options})
"""


def pair(**parts):
    usual = {
        "answer": r'writer.write(b"ok\n")',
        "listen": "await asyncio.start_server(self.handle, port=80)",
        "hosts": "",
        "host": "server",
        "read": r'self.confirmed = await reader.readline() == b"ok\n"',
        "options": "always=[durable]",
    }
    return PAIR.format(**usual | parts)


def listening(host, buggy_host):
    line = "await asyncio.start_server(self.handle, {!r}, 80)"
    return f"{line.format(host)}  #! {line.format(buggy_host)}"


LOCKS = """
class App(Program):
    async def move(self, first, second):
        async with first:
            await asyncio.sleep(0)
            async with second:
                pass

    async def main(self):
        SERVE
        self.a, self.b = a, b = asyncio.Lock(), asyncio.Lock()
        order = a, b  #! order = b, a
        await asyncio.gather(self.move(a, b), self.move(*order))
"""
QUEUE = """
class App(Program):
    async def work(self):
        while True:
            if await self.queue.get():
                self.queue.task_done()
            else:
                self.queue.task_done()  #! pass

    async def main(self):
        self.queue = asyncio.Queue()
        self.worker = asyncio.create_task(self.work())
        for item in 1, 0:
            self.queue.put_nowait(item)
        await self.queue.join()
        self.worker.cancel()
"""
COUNTER = """
class App(Program):
    def __init__(self):
        self.total, self.lock = 0, threading.Lock()

    def add(self):
        BODY

    async def main(self):
        MAIN
"""
TWO_JOBS = "await asyncio.gather(*(asyncio.to_thread(self.add) for _ in 'ab'))"
STORE = """
class App(Program):
    def job(self, name):
        db = sqlite3.connect("shop.db")
        BODY
        db.commit()
        db.close()

    async def main(self):
        db = sqlite3.connect("shop.db")
        db.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, n, tags)")
        db.executemany("INSERT INTO t VALUES (?, 1, '[]')", [(1,), (2,)])
        db.commit()
        db.close()
        await asyncio.gather(*(asyncio.to_thread(self.job, name) for name in "ab"))
"""
READ = 'n, tags = db.execute("SELECT n, tags FROM t WHERE id = 1").fetchone()'
BLIND = 'db.execute("UPDATE t SET n = ? WHERE id = 1", (n + 1,))'


def store(*lines):
    return STORE.replace("BODY", "\n        ".join(lines)) + ALONE


def counter(body, main):
    lines = {"BODY": body, "MAIN": main}
    return re.sub("BODY|MAIN", lambda m: "\n        ".join(lines[m[0]]), COUNTER) + ALONE


# By name: a model, the exit code of its buggy twin, and a part of that twin's output.
MODELS = {
    "a reply without its newline": (
        pair(answer=r'writer.write(b"ok\n")  #! writer.write(b"ok")'),
        1,
        "client never exits: main waits for data from server",
    ),
    "locks in opposite orders": (LOCKS.replace("SERVE", "") + ALONE, 1, "for the lock self.b"),
    "the same in a server": (
        LOCKS.replace("SERVE", "await asyncio.start_server(print, port=80)") + ALONE,
        1,
        "app is deadlocked",
    ),
    "a missing task_done": (QUEUE + ALONE, 1, "task_done() on the queue self.queue"),
    "an end of file as a reply": (
        pair(
            read=r'self.confirmed = await reader.readline() == b"ok\n"'
            r'  #! self.confirmed = await reader.readline() != b"no\n"',
            options="disconnects=1, always=[durable]",
        ),
        1,
        "durable",
    ),
    "a library's chunk": (
        pair(
            read=r"self.confirmed = await reader.readline() == b'ok\n'"
            r"  #! self.confirmed = await streamlib.receive(reader) == b'ok\n'",
            options="eventually_always=[answered]",
        )
        + "import sys; sys.path.insert(0, os.path.abspath('site-packages')); import streamlib",
        1,
        "read 1 of 3 bytes",
    ),
    "a server on loopback": (
        pair(listen=listening("0.0.0.0", "localhost"), options="eventually_always=[answered]"),
        1,
        "answered",
    ),
    "loopback that hosts maps": (
        pair(
            listen=listening("127.0.0.1", "127.0.0.1"),
            hosts='hosts = {"localhost": "server"}  #! hosts = {"db": "server"}',
            host="server",
            options="eventually_always=[answered]",
        ),
        1,
        "answered",
    ),
    "the order of a folder": (
        """
class App(Program):
    async def main(self):
        os.mkdir("spool")
        for name in "ab":
            open(f"spool/{name}", "w").close()
        assert os.listdir("spool") == [entry.name for entry in os.scandir("spool")]
        assert sorted(os.listdir("spool")) == ["a", "b"]  #! assert os.listdir("spool")[0] == "a"
"""
        + ALONE,
        1,
        "folders in reverse order",
    ),
    "a job against a task": (
        counter(
            ["self.total += 1"],
            [
                "job = asyncio.get_running_loop().run_in_executor(None, self.add)",
                "await job  #! pass",
                "self.total += 1",
                "await job",
            ],
        ),
        3,
        "the job add and a task",
    ),
    "a task during a job's sleep": (
        counter(
            ["total = self.total", "time.sleep(2)", "self.total = total + 1"],
            [
                "self.patient_job = job = asyncio.create_task(asyncio.to_thread(self.add))",
                "await job  #! await asyncio.sleep(1)",
                "self.total += 1",
                "await job",
            ],
        ).replace("    def __init__", "    patient = True\n\n    def __init__"),
        3,
        "the job add and a task",
    ),
    "two blocks of one lock": (
        counter(
            [
                "with self.lock:",
                "    total = self.total",
                "with self.lock:",
                "    self.total += 1  #! self.total = total + 1",
            ],
            [TWO_JOBS],
        ),
        3,
        "two jobs add",
    ),
    "an increment after a SELECT": (
        store(READ, f'db.execute("UPDATE t SET n = n + 1 WHERE id = 1")  #! {BLIND}'),
        3,
        "thread-race",
    ),
    "a transaction": (store('db.execute("BEGIN IMMEDIATE")  #! pass', READ, BLIND), 3, "two jobs"),
    "a test of the old value": (
        store(READ, f'db.execute("UPDATE t SET n = ? WHERE n = ?", (n + 1, n))  #! {BLIND}'),
        3,
        "two jobs",
    ),
    "a value that was given": (
        store(
            READ,
            "value = name  #! value = json.dumps([*json.loads(tags), name])",
            'db.execute("UPDATE t SET tags = :tags WHERE id = 1", {"tags": value})',
        ),
        3,
        "two jobs",
    ),
    "rows of their own": (
        store(
            'row = " ab".index(name)  #! row = 1',
            '(n,) = db.execute("SELECT n FROM t WHERE id = ?", (row,)).fetchone()',
            'db.execute("UPDATE t SET n = ? WHERE id = ?", (n + 1, row))',
        ),
        3,
        "two jobs",
    ),
}


def checked(folder, source, is_buggy, *options):
    source = re.sub(r"(?m)^( *)(.*)  #! (.*)", r"\1\3" if is_buggy else r"\1\2", HEAD + source)
    (folder / "m.py").write_text(source, encoding="utf-8")
    (folder / "site-packages").mkdir(exist_ok=True)
    library = "async def receive(reader):\n    return await reader.read(65536)\n"
    (folder / "site-packages" / "streamlib.py").write_text(library, encoding="utf-8")
    done = roamcheck(*options or ["check"], "m.py", cwd=folder)
    return done.returncode, " ".join((done.stdout + done.stderr).split())


@pytest.mark.parametrize("name", MODELS)
def test_the_bug_does_not_pass_but_its_twin_does(tmp_path, name):
    source, expected, reason = MODELS[name]
    code, output = checked(tmp_path, source, False)
    assert code == 0, output
    code, output = checked(tmp_path, source, True)
    assert (code, reason in output) == (expected, True), output
    for trace in tmp_path.glob("roamcheck-traces/*.jsonl"):
        assert roamcheck("replay", trace, "--model=m.py", cwd=tmp_path).returncode == 0


@pytest.mark.parametrize("search", [("check", "--deviations=1"), ("hunt", "--seeds=5")], ids=str)
@pytest.mark.parametrize(
    "name", ["a reply without its newline", "locks in opposite orders", "a job against a task"]
)
def test_the_other_searches_agree(tmp_path, name, search):
    source, expected, reason = MODELS[name]
    code, output = checked(tmp_path, source, False, *search)
    assert code == 0, output
    code, output = checked(tmp_path, source, True, *search)
    assert (code, reason in output) == (expected, True), output


IDLE = {
    "a server": "await (await asyncio.start_server(print, port=1)).serve_forever()",
    "a silenced timer": "await asyncio.sleep(100)",
}


@pytest.mark.parametrize("name", IDLE)
def test_an_idle_program_is_no_hang(tmp_path, name):
    source = "class App(Program):\n    exits_with_main = True\n    horizon = 10\n"
    code, output = checked(
        tmp_path, f"{source}    async def main(self): {IDLE[name]}{ALONE}", False
    )
    assert code == 0, output


def test_a_network_that_never_rests_has_no_hang(tmp_path):
    ticking = "await asyncio.start_server(self.handle, port=80)\n"
    ticking += "        while True: await asyncio.sleep(1)"
    code, output = checked(tmp_path, pair(listen=ticking), False)
    assert (code, "1 holds" in output) == (0, True), output


def test_a_worker_that_waits_for_an_event_may_yet_finish_its_item(tmp_path):
    source = QUEUE.replace("self.queue.task_done()  #! pass", "await asyncio.Event().wait()")
    code, output = checked(tmp_path, source + ALONE, False)
    assert code == 0, output


@pytest.mark.parametrize(("host", "codes"), [("127.0.0.1", ["transport"]), ("0.0.0.0", [])])
def test_datagrams_that_vanish_at_a_socket_on_loopback_are_a_doubt(host, codes):
    class Radio(Program):
        async def main(self):
            self.transport, _ = await asyncio.get_running_loop().create_datagram_endpoint(
                asyncio.DatagramProtocol, local_addr=(host, 7000)
            )
            if self.name == "a":
                self.transport.sendto(b"x", ("b", 7000))

    result = check(Network({"a": Radio(), "b": Radio()}))
    assert ([each.code for each in result.warnings], result.ok) == (codes, not codes)
