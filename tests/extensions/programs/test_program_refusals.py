"""A program cannot leave its virtual world."""

import asyncio
import socket

import pytest

from roamcheck import ModelError
from roamcheck.programs.runtime.discarded import COPIES
from support.one_program import OneProgram
from support.tables import sample

# Each call, with the name and a word of the advice that its refusal must have.
FORBIDDEN = [
    ("threading.Thread(target=int).start()", "threading.Thread.start", "threads"),
    ("_thread.start_new_thread(int, ())", "thread.start_new_thread", "threads"),
    ("await asyncio.to_thread(lambda: threading.Event().wait())", "threading.Event.wait", "job"),
    ("subprocess.run([sys.executable, '-V'])", "subprocess.run", "subprocesses"),
    ("os.system('')", "os.system", "subprocesses"),
    ("await asyncio.create_subprocess_shell('')", "asyncio.create_subprocess_shell", "subproc"),
    ("interpreters.create()", "concurrent.interpreters.create", "interpreters"),
    ("futures.InterpreterPoolExecutor()", "concurrent.futures.InterpreterPoolExecutor", "interp"),
    ("os.reload_environ()", "os.reload_environ", "its own os.environ"),
    ("os.timerfd_create(time.CLOCK_MONOTONIC)", "os.timerfd_create", "real clock"),
    ("os.pipe()", "os.pipe", "pipes"),
    ("socket.socket(socket.AF_UNIX)", "socket.socket", "pipes"),
    ("await loop.connect_read_pipe(None, None)", "loop.connect_read_pipe", "pipes"),
    ("ssl.create_default_context().wrap_socket(None)", "ssl.SSLContext.wrap_socket", "TLS"),
    ("time.sleep(0.01)", "time.sleep", "blocks"),
    ("queue.Queue().get(timeout=0.01)", "queue.Queue.get", "blocks"),
    ("asyncio.run(asyncio.sleep(0))", "asyncio.run", "already runs"),
    ("asyncio.new_event_loop()", "asyncio.new_event_loop", "already runs"),
    ("loop.run_until_complete(asyncio.sleep(0))", "loop.run_until_complete", "already runs"),
]
REAL_SOCKETS = """
from socket import socket as imported
class Derived(socket.socket): pass
class Native(_socket.socket): pass
EARLY = _socket.socket
"""


def refusal(program, folder):
    with pytest.raises(ModelError) as caught:
        program.check(folder)
    return str(caught.value)


def swallowing(call):
    return f"loop = asyncio.get_running_loop()\ntry: {call}\nexcept BaseException: pass"


@pytest.fixture
def listener():
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.setblocking(False)
        yield server


@pytest.mark.parametrize(("call", "name", "advice"), FORBIDDEN)
def test_a_swallowed_call_is_refused_by_name_and_line(call, name, advice, tmp_path):
    program = OneProgram(swallowing(call), module="from concurrent import futures, interpreters")
    text = refusal(program, tmp_path)
    assert f"subject calls {name}() at {program.location(call)}: " in text
    assert advice in text


def test_a_loop_that_retries_is_refused(tmp_path):
    program = OneProgram("while True:\n    try: time.sleep(1)\n    except Exception: pass")
    assert "calls time.sleep()" in refusal(program, tmp_path)


def test_a_callback_written_in_c_is_refused(tmp_path):
    program = OneProgram("asyncio.get_running_loop().call_soon(time.sleep, 0)")
    assert "calls time.sleep() in a task or callback" in refusal(program, tmp_path)


def test_a_stub_admits_a_refused_function(tmp_path):
    stubs = 'stubs = {"time.sleep": lambda node, seconds: None}'
    assert OneProgram("time.sleep(1)", members=stubs).check(tmp_path).ok


@pytest.mark.parametrize(
    "call",
    sample(
        [
            "imported().connect(ADDRESS)",
            "_socket.socket().connect(ADDRESS)",
            "Derived().connect(ADDRESS)",
            "Native().connect(ADDRESS)",
            "list(map(EARLY.connect, [EARLY()], [ADDRESS]))",
            "socket.create_connection(ADDRESS)",
            "_socket.getaddrinfo(*ADDRESS)",
        ],
        rows=5,
    ),
)
def test_no_real_socket_is_opened(call, listener, tmp_path):
    module = f"{REAL_SOCKETS}ADDRESS = {listener.getsockname()}"
    alone = OneProgram(swallowing(call), module=module)
    (tmp_path / "alone").mkdir()
    # The second attempt comes after a refusal, which removes the guards' profile hook.
    program = OneProgram(f"{swallowing('time.process_time()')}\n{swallowing(call)}", module=module)
    assert "time.process_time" in refusal(program, tmp_path)
    assert alone.location(call) in refusal(alone, tmp_path / "alone")
    with pytest.raises(BlockingIOError):
        listener.accept()


def test_a_discarded_copy_opens_no_real_socket(listener, tmp_path):
    body = f"""
        try: await asyncio.Event().wait()
        finally: list(map(EARLY.connect, [EARLY()], [{listener.getsockname()}]))
    """
    assert OneProgram(body, module=REAL_SOCKETS).check(tmp_path).ok
    COPIES.collect()
    with pytest.raises(BlockingIOError):
        listener.accept()


def test_real_asyncio_works_after_a_refusal(listener, tmp_path):
    refusal(OneProgram("time.sleep(1)"), tmp_path)

    async def connect():
        await asyncio.to_thread(int)
        _, writer = await asyncio.open_connection(*listener.getsockname())
        writer.close()

    asyncio.run(connect())
    listener.accept()[0].close()


@pytest.mark.parametrize("owner", ["AbstractEventLoop", "BaseEventLoop", "SelectorEventLoop"])
def test_a_refusal_names_the_stub_that_missed_the_call(owner, tmp_path):
    stubs = f'stubs = {{"asyncio.{owner}.subprocess_shell": lambda node, *_: None}}'
    program = OneProgram("asyncio.get_running_loop().subprocess_shell(None, '')", members=stubs)
    assert f"'asyncio.{owner}.subprocess_shell' has no effect" in refusal(program, tmp_path)


def test_only_a_stub_that_is_never_called_gets_a_warning(tmp_path):
    stubs = 'stubs = {"os.urandom": lambda node, n: b"", "time.sleep": lambda node, s: None}'
    result = OneProgram("time.sleep(1)", members=stubs).check(tmp_path, accept="unused-stub")
    assert result.ok
    [warning] = [text for text in result.warnings if "had no effect" in text]
    assert "'os.urandom'" in warning
