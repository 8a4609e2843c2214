"""TLS's close, the sets of `asyncio.wait`, threads' values and listeners behave as real ones do."""

import asyncio
import runpy
import textwrap

import pytest

from roamcheck import check, replay
from roamcheck.nodes.guards.purity import Guards
from roamcheck.programs import wait_orders
from support.tables import sample

TEMPLATE = """
import asyncio, ssl, threading
from concurrent.futures import ThreadPoolExecutor
from roamcheck import Network, Program
{module}

async def run(host):
{body}

class Subject(Program):
    overlaps = 0
    result = None
    async def main(self):
        self.result = await run("other")

class Other(Program):
    overlaps = 0
    async def main(self):
        if "other" in globals():
            await other(self, "other", 443)

def expected(subject):
    return subject.result in {results!r}

def seen(result):
    def reached(subject):
        return subject.result == result
    reached.__name__ = f"reaches_{{result}}"
    return reached

def network():
    return Network(
        {{"other": Other(), "subject": Subject()}}, transport="tcp", eventually_always=[expected],
        sometimes=[*map(seen, {results!r})],
    )
"""


def written(folder, module, body, results):
    path = folder / "model.py"
    body = textwrap.indent(textwrap.dedent(body), "    ")
    path.write_text(TEMPLATE.format(module=module, body=body, results=results))
    return path


def assert_exactly(path, **options):
    result = check(path, **options)
    assert result.ok, result
    assert not result.warnings, result
    return result


# ---- closing TLS ---------------------------------------------------------------------------------

TLS = """
PORT = 443

def context(protocol):  # with these ciphers, a real handshake needs no certificate
    made = ssl.SSLContext(protocol)
    made.check_hostname = False
    made.verify_mode = ssl.CERT_NONE
    made.maximum_version = ssl.TLSVersion.TLSv1_2
    made.set_ciphers("aNULL:@SECLEVEL=0")
    return made

async def other(node, host, port):
    async def serve(reader, writer):
        node.writer = writer
        await reader.readline()
        {serve}
    node.server = await asyncio.start_server(serve, host, port, ssl={context})
"""
CLOSE = """
    own = context(ssl.PROTOCOL_TLS_CLIENT)
    reader, writer = await asyncio.open_connection(host, PORT, ssl=own)
    writer.write(b"hello\\n")
    {before}
    writer.close()
    try:
        await writer.wait_closed()
    except OSError as error:
        return type(error).__name__
    return "closed"
"""
REPLY = "writer.write(b'hi\\n')"
READ = "await reader.readline()"
# What the server does after the greeting, what the client does before it closes, and the results.
CLOSES = {
    "quiet": (REPLY, READ, ["closed"]),
    "both close": (f"{REPLY}; writer.close()", READ, ["closed"]),
    "late data": (
        REPLY,
        "writer.transport.pause_reading(); await asyncio.sleep(0.2)",
        ["SSLError"],
    ),
    "paused peer": (f"writer.transport.pause_reading(); {REPLY}", READ, ["TimeoutError"]),
}


def closing(folder, case, context="context(ssl.PROTOCOL_TLS_SERVER)", results=None):
    serve, before, real = CLOSES[case]
    module = TLS.format(serve=serve, context=context)
    return written(folder, module, CLOSE.format(before=before), results or real)


@pytest.mark.parametrize("case", CLOSES)
def test_a_close_of_tls_ends_as_a_real_one(case, tmp_path):
    assert_exactly(closing(tmp_path, case))


@pytest.mark.filterwarnings("ignore::ResourceWarning")
@pytest.mark.parametrize("case", CLOSES)
def test_those_are_the_results_on_loopback(case, tmp_path, monkeypatch):
    monkeypatch.setattr(asyncio.constants, "SSL_SHUTDOWN_TIMEOUT", 1)
    model = runpy.run_path(str(closing(tmp_path, case)))["run"].__globals__

    async def run():
        node = asyncio.Event()  # any object that takes attributes
        await model["other"](node, "127.0.0.1", 0)
        model["PORT"] = node.server.sockets[0].getsockname()[1]
        try:
            return await model["run"]("127.0.0.1")
        finally:
            node.server.close()

    assert [asyncio.run(run())] == CLOSES[case][2]


def test_a_plain_server_answers_the_close_however_late(tmp_path):
    assert_exactly(closing(tmp_path, "quiet", context=None), deviations=1)


@pytest.mark.parametrize(
    ("before", "results"),
    [
        pytest.param("await stream.receive()", ["closed"], marks=pytest.mark.slow),
        ("", ["SSLError"]),
    ],
)
def test_anyio_waits_for_the_peer_too(before, results, tmp_path):
    pytest.importorskip("anyio")
    body = f"""
        stream = await anyio.connect_tcp(host, PORT, tls=True)
        await stream.send(b"hello\\n")
        {before}
        try:
            await stream.aclose()
        except ssl.SSLError:
            return "SSLError"
        return "closed"
    """
    module = "import anyio\n" + TLS.format(serve=REPLY, context=None)
    assert_exactly(written(tmp_path, module, body, results))


def test_an_unwrap_without_a_close_is_warned_of(tmp_path):
    body = """
        tls = ssl.create_default_context().wrap_bio(ssl.MemoryBIO(), ssl.MemoryBIO(), False, host)
        tls.unwrap()
        return "done"
    """
    (warning,) = check(written(tmp_path, "", body, ["done"])).warnings
    assert "unwrap() at model.py" in warning


# ---- asyncio.wait --------------------------------------------------------------------------------

WAIT = """
async def waited(words, seconds=0, **options):
    tasks = [asyncio.create_task(asyncio.sleep(seconds, word)) for word in words]
    return tasks, *await asyncio.wait(tasks, **options)

def text(tasks):
    return "".join(task.result() for task in tasks)
"""
AB = "tasks, done, _ = await waited('ab')\n"
ABC = "tasks, done, _ = await waited('abc')\n"
ORDERS = {
    "pop": (AB + "return done.pop().result()", ["a", "b"]),
    "loop": (ABC + "return text(done)", ["abc", "acb", "bac", "bca", "cab", "cba"]),
    "unpacking": (AB + "first, _ = done\nreturn first.result()", ["a", "b"]),
    "difference": (ABC + "return text(done.difference(tasks[:1]))", ["bc", "cb"]),
    "one order": (AB + "return text([*done, *done, done.pop()])", ["ababa", "babab"]),
    "many": ("_, done, _ = await waited('abcde')\nreturn text(done)[0]", [*"abcde"]),
    "changed size": (
        AB + "try:\n for t in done: done.remove(t)\nexcept RuntimeError:\n return 'raised'",
        ["raised"],
    ),
}


@pytest.mark.parametrize("deviations", [None, 1])
@pytest.mark.parametrize("case", sample(ORDERS, rows=3))
def test_each_order_of_a_wait_is_tried(case, deviations, tmp_path):
    assert_exactly(written(tmp_path, WAIT, *ORDERS[case]), deviations=deviations)


def test_a_use_that_shows_no_order_makes_no_choice(tmp_path):
    start = "tasks, done, pending = await waited('abc', 2, timeout=1)\n"
    uses = """\
assert tasks[0] not in done and len(pending) == 3
for task in {0}:
    task.cancel()
await asyncio.gather(*{0}, return_exceptions=True)
return "done"
"""
    paths = (
        written(tmp_path, WAIT, start + uses.format(s), ["done"]) for s in ("tasks", "pending")
    )
    of_list, of_set = (assert_exactly(path).stats.states for path in paths)
    assert of_set == of_list


def test_too_many_orders_in_a_step_are_warned_of(tmp_path):
    body = "for _ in 'ab':\n    text((await waited('abcd'))[1])\nreturn 'done'"
    (warning,) = check(written(tmp_path, WAIT, body, ["done"])).warnings
    assert "too many choices" in warning


def test_a_trace_replays_with_the_stand_ins_that_it_was_made_with(tmp_path, monkeypatch):
    body = AB + "order = text(done)\nawait asyncio.sleep(1)\nreturn order"
    path = written(tmp_path, WAIT, body, ["ba"])
    new = check(path).properties["expected"].trace
    with monkeypatch.context() as patch:  # as up to release 0.5
        patch.setattr(wait_orders, "is_faithful", lambda: False)
        patch.setattr(Guards, "explores_built_sets", False)
        old = check(path).properties["expected"].trace.dumps()
    for text in old.replace('"built_sets": "explored", ', ""), new.dumps():
        (tmp_path / "trace.jsonl").write_text(text)
        assert ("set order" in str(replay(tmp_path / "trace.jsonl", path))) == (
            "built_sets" in text
        )


# ---- threading.local -----------------------------------------------------------------------------

LOCALS = """
class Counter(threading.local):
    def __init__(self, start, *, step):
        self.count = start
        self.step = step
    def next(self):
        self.count += self.step
        return str(self.count)
    def __getitem__(self, name):
        return getattr(self, name)

PLAIN = threading.local()
COUNTER = Counter(1, step=2)

def swap(value):
    old = vars(PLAIN).get("value", "-")
    PLAIN.value = value
    return old

def job(function, *arguments, pool=None):
    return asyncio.get_running_loop().run_in_executor(pool, function, *arguments)
"""
THREADS = {
    "loop and job": ("return swap('a') + await job(swap, 'b') + swap('c')", ["--a"]),
    "two jobs": ("return await job(swap, 'a') + await job(swap, 'b')", ["-a", "--"]),
    "one worker": (
        "p = ThreadPoolExecutor(1)\n"
        "return await job(swap, 'a', pool=p) + await job(swap, 0, pool=p)",
        ["-a"],
    ),
    "two pools": (
        "return await job(swap, 'a', pool=ThreadPoolExecutor(1)) + await job(swap, 'b')",
        ["--"],
    ),
    "initializer": (
        "p = ThreadPoolExecutor(2, '', swap, 'i')\n"
        "return await job(swap, 'a', pool=p) + await job(swap, 'b', pool=p)",
        ["ia", "ii"],
    ),
    "subclass": ("return COUNTER.next() + await job(COUNTER.next) + COUNTER.next()", ["335"]),
    "made in a job": (
        "own = await job(lambda: (c := Counter(0, step=1), c.next())[0])\nreturn own.next()",
        ["1"],
    ),
    "identity": (
        "return str(threading.get_ident() == await job(lambda: threading.get_ident()))",
        ["False"],
    ),
}


@pytest.mark.parametrize("deviations", [None, 1])
@pytest.mark.parametrize("case", sample(THREADS, rows=3))
def test_a_job_has_the_values_of_its_thread(case, deviations, tmp_path):
    path = written(tmp_path, LOCALS, *THREADS[case])
    assert_exactly(path, deviations=deviations)
    assert asyncio.run(runpy.run_path(str(path))["run"]("")) in THREADS[case][1]


@pytest.mark.parametrize(
    ("url", "result"),
    [pytest.param("sqlite://", "0", marks=pytest.mark.slow), ("sqlite:///app.db", "1")],
)
def test_only_an_engine_in_memory_has_a_database_for_each_thread(url, result, tmp_path):
    pytest.importorskip("sqlalchemy")
    body = f"""
        engine = sqlalchemy.create_engine({url!r})
        with engine.begin() as connection:
            connection.exec_driver_sql("create table t (x)")
        tables = await asyncio.to_thread(lambda: sqlalchemy.inspect(engine).get_table_names())
        return str(len(tables))
    """
    assert_exactly(written(tmp_path, "import sqlalchemy", body, [result]))


# ---- listeners of SQLAlchemy ---------------------------------------------------------------------

LISTENERS = """
from sqlalchemy import Column, Engine, Integer, create_engine, event, orm
from sqlalchemy.pool import Pool

class Row(orm.declarative_base()):
    __tablename__ = "rows"
    id = Column(Integer, primary_key=True)

Factory = orm.sessionmaker()
CALLS = []

def note(*_, **__):
    CALLS.append(1)

async def use():
    await asyncio.sleep(1)
    engine = create_engine("sqlite://")
    Row.metadata.create_all(engine)
    with Factory(bind=engine) as session:
        session.add(Row(id=1))
        session.commit()
    return str(len(CALLS))

async def other(*_):
    {other}
"""
ENGINE = "event.listen(Engine, 'connect', note)"
LISTENS = {
    "engine": ENGINE,
    "pool": "event.listens_for(Pool, 'connect')(note)",
    "mapped class": "event.listen(Row, 'before_insert', note)",
    "attribute": "event.listen(Row.id, 'set', note)",
    "table": "event.listen(Row.__table__, 'after_create', note)",
    "sessions": "event.listen(Factory, 'after_commit', note)",
}
OWN_LISTENERS = {
    **{name: (f"{line}\nreturn await use()", ["1"]) for name, line in LISTENS.items()},
    "twice": (f"{ENGINE}\n{ENGINE}\nreturn await use()", ["2"]),
    "once": (f"{ENGINE[:-1]}, once=True)\nawait use()\nreturn await use()", ["1"]),
    "removed": (
        f"{ENGINE}\nawait use()\n{ENGINE.replace('listen', 'remove')}\nreturn await use()",
        ["1"],
    ),
}


@pytest.mark.parametrize("case", sample(OWN_LISTENERS, rows=1, seed=2))
def test_a_listener_hears_only_its_own_program(case, tmp_path):
    pytest.importorskip("sqlalchemy")
    module = LISTENERS.format(other=LISTENS.get(case, ENGINE))
    assert_exactly(written(tmp_path, module, *OWN_LISTENERS[case]))


def test_a_listener_of_another_program_is_not_called_by_deviations(tmp_path):
    pytest.importorskip("sqlalchemy")
    path = written(tmp_path, LISTENERS.format(other=ENGINE), "return await use()", ["0"])
    assert_exactly(path, deviations=1)
