"""What a program learns about its process needs no stub, and is the same in every process."""

import subprocess
import sys

import pytest

from support.commands import roamcheck
from support.one_program import OneProgram

LIBRARY = """
import socket
from os import getpid
from time import monotonic

IMPORTER = getpid()

class Derived(socket.socket): pass

def facts(): return getpid(), monotonic()
"""


@pytest.mark.parametrize(
    "condition",
    [
        "socket.gethostname() == socket.getfqdn() == platform.node() == 'subject'",
        "platform.uname().node == os.uname().nodename == 'subject'",
        "os.getpid() == threading.get_ident() > os.getppid()",
        "platform.platform() and platform.python_version() and platform.processor() is not None",
        "metadata.version('pytest') == metadata.distribution('pytest').version",
        "os.environ.get('NO_SUCH_VARIABLE') is os.getenv('NO_SUCH_VARIABLE')",
        "atexit.register(sys.exit, 1) is sys.exit",
    ],
)
def test_a_common_dependency_needs_no_stub(condition, tmp_path):
    body = f"self.result = bool({condition})"
    result = OneProgram(body, "subject.result", "from importlib import metadata").check(tmp_path)
    assert result.ok
    assert not result.warnings


def test_a_module_is_imported_lazily_as_if_at_the_top(tmp_path, monkeypatch):
    (tmp_path / "lazy_library.py").write_text(LIBRARY)
    monkeypatch.syspath_prepend(tmp_path)
    body = """
        library = __import__("_".join(["lazy", "library"]))
        pid, then = library.facts()
        assert pid == os.getpid() and 0 < time.monotonic() - then < 0.001
        assert library.IMPORTER != os.getpid()
        self.result = issubclass(library.Derived, _socket.socket)
    """
    try:
        assert OneProgram(body, "subject.result").check(tmp_path).ok
    finally:
        sys.modules.pop("lazy_library", None)


def test_a_lazy_submodule_is_imported_when_a_task_first_names_it(tmp_path, monkeypatch):
    package = tmp_path / "lazy_package"
    package.mkdir()
    (package / "__init__.py").write_text("lazy import lazy_package.part as _")
    (package / "part.py").write_text("VALUE = 7")
    monkeypatch.syspath_prepend(tmp_path)
    body = "self.result = getattr(lazy_package, 'trap'[::-1]).VALUE"
    try:
        assert OneProgram(body, "subject.result == 7", "import lazy_package").check(tmp_path).ok
    finally:
        sys.modules.pop("lazy_package", None)
        sys.modules.pop("lazy_package.part", None)


def test_a_lazily_imported_function_is_served(tmp_path):
    module = """
        lazy from random import randint
        lazy from socket import gethostname
        lazy from time import monotonic
    """
    body = """
        start = monotonic()
        await asyncio.sleep(50)
        assert monotonic() - start > 40 and gethostname() == "subject"
        self.result = randint(1, 3)
    """
    options = "sometimes=[lambda subject: subject.result == 3],"
    assert OneProgram(body, "bool(subject.result)", module, options=options).check(tmp_path).ok


def test_clearing_the_environment_leaves_the_real_one(tmp_path, monkeypatch):
    monkeypatch.setenv("KEPT", "yes")
    body = "os.environ.clear()\nself.result = not os.environ"
    assert OneProgram(body, "subject.result").check(tmp_path).ok
    assert subprocess.check_output("echo $KEPT", shell=True, text=True) == "yes\n"


def test_a_finalizer_runs_in_its_own_node_only(tmp_path):
    body = """
        self.result = []
        self.kept, dropped = Resource(), Resource()
        weakref.finalize(self.kept, self.result.append, "discarded")
        weakref.finalize(dropped, self.result.append, "dropped")
        await asyncio.sleep(1)
        del dropped
    """
    program = OneProgram(body, "subject.result == ['dropped']", "class Resource: pass")
    result = program.check(tmp_path)
    assert result.ok
    assert not result.warnings


def test_a_detached_finalizer_is_another_state(tmp_path):
    body = """
        self.kept = Resource()
        finalizer = weakref.finalize(self.kept, int)
        self.choose([False, True]) and finalizer.detach()
        await asyncio.sleep(1)
        self.result = finalizer.alive
    """
    assert not OneProgram(body, "subject.result", "class Resource: pass").check(tmp_path).ok


def test_logs_are_shown_once_and_a_trace_with_a_process_id_replays(tmp_path):
    body = """
        self.pid = os.getpid()
        logging.getLogger("app").warning("first")
        await asyncio.sleep(1)
        logging.getLogger("app").error("second")
    """
    path = OneProgram(body, "False", "logging.basicConfig(force=True)").write(tmp_path)
    done = roamcheck("check", path, cwd=tmp_path)
    assert done.returncode == 1
    assert done.stderr.count("WARNING app: first") == done.stderr.count("ERROR app: second") == 1
    (trace,) = tmp_path.glob("roamcheck-traces/*.jsonl")
    replayed = roamcheck("replay", trace, "--model", path, cwd=tmp_path)
    assert "error" not in replayed.stderr


@pytest.mark.parametrize("setup", ["", "logging.basicConfig(level=logging.INFO)"])
@pytest.mark.filterwarnings("default::UserWarning")
def test_logs_and_warnings_are_shown_as_the_program_has_configured(setup, tmp_path):
    body = """
        logging.getLogger("app").info("detail")
        logging.getLogger("app").warning("first")
        await asyncio.sleep(1)
        warnings.warn("second")
        warnings.warn("filtered", ResourceWarning)
    """
    program = OneProgram(body, "False", setup)
    done = roamcheck("check", program.write(tmp_path), cwd=tmp_path)
    assert done.stderr.partition("by step:\n")[2].splitlines() == [
        *["   0  INFO app: detail"] * bool(setup),
        "   0  WARNING app: first",
        f"   1  {program.location('second')}: UserWarning: second",
    ]


def test_logging_does_not_keep_a_periodic_program_from_converging(tmp_path):
    body = "while True:\n    logging.getLogger('app').warning('tick')\n    await asyncio.sleep(1)"
    result = OneProgram(body).check(tmp_path)
    assert result.ok
    assert not result.warnings
