"""A check spares the C threads of its host, and gives each library its own functions back."""

import os
import platform
import shutil
import subprocess
import sys
import textwrap
from importlib.util import find_spec

import pytest

from support.tables import sample

pytestmark = [
    pytest.mark.needs("cc"),
    pytest.mark.skipif(platform.libc_ver()[0] != "glibc", reason="needs glibc"),
]

# Its thread polls, so handing it work calls nothing that could be intercepted.
CLIENT = """
#include <netinet/in.h>
#include <pthread.h>
#include <unistd.h>
static volatile int port, job, result;
int dial(int to) {
    struct sockaddr_in address = {AF_INET, htons(to), {htonl(INADDR_LOOPBACK)}};
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    result = connect(fd, (void *)&address, sizeof address) == 0;
    close(fd);
    return result;
}
static void *once(void *_) { dial(port); return 0; }
int in_new_thread(void) {
    pthread_t thread;
    pthread_create(&thread, 0, once, 0);
    pthread_join(thread, 0);
    return result;
}
static void *serve(void *_) {
    for (;; usleep(500)) if (job) { job == 1 ? dial(port) : in_new_thread(); job = 0; }
}
void begin(int to) { pthread_t thread; port = to; pthread_create(&thread, 0, serve, 0); }
static int ask(int kind) { for (job = kind; job;) usleep(500); return result; }
int in_old_thread(void) { return ask(1); }
int in_its_child(void) { return ask(2); }
"""
WRAPPER = """
#define _GNU_SOURCE
#include <dlfcn.h>
static int count, (*next)(int, void *, int);
int wrapped(void) { return count; }
int connect(int fd, void *to, int size) {
    if (!next) next = dlsym(RTLD_NEXT, "connect");
    count++;
    return next(fd, to, size);
}
"""
FRONT = "int in_old_thread(void); int forward(void) { return in_old_thread(); }"
PRELUDE = """
import contextlib, ctypes, select, socket, sys
from roamcheck import ModelError, Network, Node, check
from roamcheck.nodes.guards import barrier, linkage, native_sockets, native_threads
server = socket.create_server(("127.0.0.1", 0))
PORT = server.getsockname()[1]
LIB = ctypes.CDLL("./client.so")
LIB.begin(PORT)
def is_dialled():
    return bool(select.select([server], [], [], 0)[0])
class App(Node):
    def start(self):
        step()
    def receive(self, sender, message):
        pass
def outcome(*harmless):
    try:
        harmless = [*harmless, "ctypes.call_function"]
        return str(check(Network({"app": App()}, harmless=harmless)).warnings)
    except ModelError as error:
        return str(error)
"""


@pytest.fixture(scope="module")
def run(tmp_path_factory):
    folder = tmp_path_factory.mktemp("host")
    for name, source in {"client": CLIENT, "wrapper": WRAPPER, "front": FRONT}.items():
        needs = ["-xnone", "./client.so"] if name == "front" else []
        command = ["cc", "-shared", "-fPIC", "-pthread", "-o", f"{name}.so", "-xc", "-", *needs]
        subprocess.run(command, cwd=folder, input=source, text=True, check=True)
    shutil.copy(folder / "client.so", folder / "late.so")

    def run(script, first="", **variables):
        (folder / "host.py").write_text(first + PRELUDE + textwrap.dedent(script))
        command = [sys.executable, "host.py"]
        subprocess.run(command, cwd=folder, env=os.environ | variables, timeout=40, check=True)

    return run


def test_the_hosts_threads_work_during_and_after_a_check(run):
    run("""
        def step():
            LIB.in_old_thread()
        App.stubs = {"__main__.step": lambda node: None}
        for _ in range(2):
            assert LIB.in_old_thread() and LIB.in_its_child()
            with barrier.contained(model=Network({"app": App()})):
                assert "thread" not in outcome()
                assert LIB.in_old_thread() and LIB.in_its_child()
    """)


@pytest.mark.parametrize(
    ("held", "call", "retry"),
    sample(
        [
            ("LIB", "HELD.in_old_thread()", "in_old_thread"),
            ("[LIB.in_old_thread]", "HELD[0]()", "in_old_thread"),
            ("ctypes.CDLL('./front.so').forward", "HELD()", "in_old_thread"),
            ("LIB", "HELD.in_its_child()", "in_its_child"),
            ("LIB", "HELD.in_new_thread()", "in_old_thread"),
        ],
        rows=2,
    ),
)
def test_a_thread_that_works_for_the_model_never_dials(run, held, call, retry):
    run(f"""
        HELD = {held}
        def step():
            {call}
        for _ in range(2):
            assert "a thread of client.so calls connect()" in (text := outcome("HELD")), text
        with barrier.contained():  # a later check is not to blame
            LIB.{retry}()
        LIB.{retry}()
        assert not is_dialled()
        assert LIB.dial(PORT)
    """)


def test_a_preloaded_wrapper_sees_each_call(run):
    script = """
        def dial():
            socket.create_connection(server.getsockname()).close()
            assert LIB.in_old_thread() and ctypes.CDLL("./late.so").dial(PORT)
        with barrier.contained():
            dial()
        dial()
        assert ctypes.CDLL(None).wrapped() == 6
    """
    run(script, LD_PRELOAD="./wrapper.so")


def test_a_check_that_ends_early_restores_everything(run):
    run("""
        def slots():
            found = (linkage.slots(each, native_sockets.NAMES) for each in linkage.shared_objects())
            return {at: linkage.read_pointer(at) for each in found for _, at in each}
        def step():
            LIB.dial(PORT)
        before = slots()
        mark = native_threads.own_mark()
        with contextlib.suppress(KeyboardInterrupt), barrier.contained(), barrier.contained():
            ctypes.CDLL("./late.so")
            raise KeyboardInterrupt
        assert barrier.native_sockets().callers.keys().isdisjoint(slots().values())
        sys.settrace(tracer := lambda *_: None)
        assert "would use a real socket" in outcome("LIB")
        assert sys.gettrace() is tracer
        assert before.items() <= slots().items()
        assert native_threads.own_mark() == mark
    """)


def test_a_library_that_is_opened_between_checks_is_stopped(run):
    first = "from roamcheck.nodes.guards.barrier import contained\nwith contained(): pass"
    script = """
        DIAL = LIB.dial
        def step():
            DIAL(PORT)
        assert "would use a real socket" in outcome("DIAL")
        assert not is_dialled()
    """
    run(script, first)


@pytest.mark.skipif(find_spec("pynng") is None, reason="pynng is not installed")
def test_a_fixture_of_pynng_survives_a_model_that_stubs_it(run):
    run("""
        import pynng
        def step():
            pynng.Push0()
        App.stubs = {"pynng.Push0": lambda node: None}
        server.settimeout(20)
        with pynng.Push0() as push, barrier.contained(model=Network({"app": App()})):
            push.dial(f"tcp://127.0.0.1:{PORT}", block=False)
            assert server.accept()[0].recv(1)
    """)


def test_the_thread_of_a_forked_worker_is_no_c_thread():
    script = """
        import os
        from roamcheck.nodes.guards.barrier import running_threads
        from roamcheck.nodes.guards.native_threads import python_threads
        if (child := os.fork()) == 0:
            os._exit(len(running_threads() - python_threads()))
        raise SystemExit(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
    """
    assert subprocess.call([sys.executable, "-c", textwrap.dedent(script)]) == 0
