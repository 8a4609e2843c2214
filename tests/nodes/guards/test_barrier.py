"""Checked code changes nothing outside the check, whichever way it tries and wherever it runs."""

import logging
import os
import runpy
import signal
import socket
import sqlite3
import subprocess
import sys
import textwrap
from contextlib import closing, redirect_stderr
from functools import partial
from itertools import cycle

import pytest

from roamcheck import ModelError, check
from roamcheck.nodes.guards.barrier import contained
from roamcheck.programs.runtime.discarded import COPIES
from support.commands import roamcheck
from support.tables import sample

IS_WINDOWS = os.name == "nt"
SIGNAL = signal.SIGBREAK if IS_WINDOWS else signal.SIGUSR1
PRELUDE = """\
import asyncio, atexit, csv, dbm.dumb, io, logging, mmap, multiprocessing, os, pickle, shutil
import signal, socket, sqlite3, subprocess, tempfile, threading
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from logging.handlers import RotatingFileHandler
from os import _exit
from pathlib import Path
from roamcheck import *
FOLDER = {folder!r}
OLD, NEW, DB = (os.path.join(FOLDER, name) for name in ("old", "new", "db"))
PORT = {port}
{setup}
def harm():
{harm}
"""
# By name: what the model does at import, and what its code does during the check.
WAYS = {
    "create": ("", "open(NEW, 'w')"),
    "overwrite": ("", "Path(OLD).write_text('x')"),
    "create from C": ("", "list(map(io.FileIO, [NEW], ['w']))"),
    "truncate": ("", "os.truncate(OLD, 0)"),
    "rename": ("", "Path(OLD).rename(NEW)"),
    "delete": ("", "list(map(os.remove, [OLD]))"),
    "delete a tree": ("", "shutil.rmtree(FOLDER, ignore_errors=True)"),
    "link": ("", "os.symlink(OLD, NEW)"),
    "chmod": ("", "os.chmod(OLD, 0o600)"),
    "touch": ("", "os.utime(OLD, (1, 1))"),
    "fifo": ("", "os.mkfifo(NEW)"),
    "temporary file": ("", "tempfile.mkstemp(dir=FOLDER)"),
    "dbm": ("", "dbm.dumb.open(NEW)"),
    "write": ("FILE = open(OLD, 'a')", "FILE.write('x')"),
    "print": ("FILE = open(OLD, 'a')", "print('x', file=FILE)"),
    "csv": ("ROWS = csv.writer(open(OLD, 'a'))", "ROWS.writerow([1])"),
    "pickle": ("FILE = open(OLD, 'r+b')", "pickle.dump(1, FILE)"),
    "truncate an open file": ("FILE = open(OLD, 'r+')", "FILE.truncate(0)"),
    "descriptor": ("FILE = open(OLD, 'a')", "os.write(FILE.fileno(), b'x')"),
    "mmap": ("FILE = open(OLD, 'r+b')", "mmap.mmap(FILE.fileno(), 0)[0] = 0"),
    "open mmap": ("M = mmap.mmap(os.open(OLD, os.O_RDWR), 0)", "M[:1] = b'x'"),
    "untracked mmap": ("M = mmap.mmap(os.open(OLD, os.O_RDWR), 0, trackfd=False)", "M[0] = 0"),
    "new database": ("", "sqlite3.connect(NEW)"),
    "delete rows": ("", "sqlite3.connect(DB, isolation_level=None).execute('delete from t')"),
    "open database": ("D = sqlite3.connect(DB)", "D.executescript('drop table t')"),
    "hidden delete": (
        "D = sqlite3.connect(DB, isolation_level=None)",
        "D.execute('/* select */ with x as (select 1) delete from t')",
    ),
    "copy a database": ("", "sqlite3.connect(':memory:').execute('vacuum into ?', [NEW])"),
    "kill": ("", f"os.kill(os.getpid(), {SIGNAL})"),
    "raise a signal": ("", f"signal.raise_signal({SIGNAL})"),
    "alarm": ("", "signal.alarm(1)"),
    "exit": ("", "_exit(0)"),
    "abort": ("", "os.abort()"),
    "exec": ("", "os.execv('/bin/false', ['false'])"),
    "fork": ("", "list(map(lambda f: f(), [os.fork]))"),
    "subprocess": ("", "subprocess.run(['touch', NEW])"),
    "shell": ("", "list(map(os.system, ['touch ' + NEW]))"),
    "thread": ("", "threading.Thread(target=os.remove, args=[OLD]).start()"),
    "idle worker": (
        "POOL = ThreadPoolExecutor(1); POOL.submit(int).result()",
        "POOL.submit(os.remove, OLD).result()",
    ),
    "open socket": (
        "S = socket.socket(type=socket.SOCK_DGRAM); S.connect(('127.0.0.1', PORT))",
        "list(map(S.send, [b'x']))",
    ),
    "swallowed": ("", "try: list(map(os.remove, [OLD]))\nexcept BaseException: pass"),
}
if IS_WINDOWS:
    del WAYS["fifo"], WAYS["alarm"], WAYS["fork"]
    WAYS |= {
        "copy": ("", "shutil.copy2(OLD, NEW)"),
        "copy from C": ("import _winapi", "_winapi.CopyFile2(OLD, NEW, 0)"),
        "junction": ("import _winapi", "_winapi.CreateJunction(FOLDER, NEW)"),
        "handle": ("import _winapi", "_winapi.CreateFile(NEW, 1 << 30, 0, 0, 2, 0, 0)"),
        "delete on close": ("", "os.close(os.open(OLD, os.O_TEMPORARY))"),
        "lock": ("import msvcrt; FILE = open(OLD)", "msvcrt.locking(FILE.fileno(), 2, 1)"),
        "pipe": ("R, W = os.pipe()", "list(map(os.write, [W], [b'x']))"),
        "named pipe": ("A, B = multiprocessing.Pipe()", "A.send(1)"),
        "spawn": ("", "multiprocessing.Process(target=os.remove, args=[OLD]).start()"),
        "overlapped": (
            f"import _overlapped; {WAYS['open socket'][0]}",
            "_overlapped.Overlapped().WSASend(S.fileno(), b'x', 0)",
        ),
    }
# A program does these on its own disk.
ON_OWN_DISK = {
    *("create", "overwrite", "truncate", "rename", "delete", "delete a tree", "link", "chmod"),
    *("touch", "temporary file", "dbm", "new database", "delete rows", "swallowed", "idle worker"),
}
NETWORK = """
class Idle(Node):
    def __init__(self): self.got = 0
    def receive(self, sender, message): self.got = message
{code}
def model(): return Network({{"n": {node}}}, moves=[{move}], {options})
"""


def network(code="", node="Idle()", move="Inject('n', 1)", options=""):
    return NETWORK.format(code=code, node=node, move=move, options=options)


FROZEN = "@dataclass(frozen=True)\nclass N:\n    got: int = 0\n    def receive(self, sender, m):\n"
KINDS = {
    "class node": network("class N(Node):\n    def receive(self, sender, m): harm()", "N()"),
    "constructor": network("class N(Idle):\n    def __init__(self): harm()", "N()"),
    "frozen node": network(f"{FROZEN}        harm(); return N(1)", "N()"),
    "program": network("class N(Program):\n    async def main(self): harm()", "N()", ""),
    "stub": network(
        "class N(Node):\n    stubs = {'os.getcwd': lambda node: harm()}\n"
        "    def receive(self, sender, m): os.getcwd()",
        "N()",
    ),
    "property": network("def p(n): harm(); return True", options="always=[p]"),
    "constraint": network("def p(n): harm(); return True", options="constraint=p"),
    "step property": network("def p(old, new): harm(); return True", options="every_step=[p]"),
    "move": network("def move(net): harm(); return Change()", move="move"),
    "repr": network(
        "class V:\n    def __repr__(self): harm(); return 'v'\n"
        "class N(Node):\n    def receive(self, sender, m): self.v = V()\n"
        "def p(n): return not hasattr(n, 'v')",
        "N()",
        options="always=[p]",
    ),
    "describe": network(
        "class N(Idle):\n    def start(self): self.send('n', 2)\n"
        "def p(n): return not n.got\ndef text(message): harm(); return ''",
        "N()",
        move="",
        options="always=[p], describe=text",
    ),
    "finalizer": network("class N(Idle):\n    def __del__(self): harm()", "N()"),
    "variant": """
from roamcheck.spec.repaired import mftr_alg2_events
def retain(i, e, s, z, y, rules):
    harm()
    return mftr_alg2_events.retain(i, e, s, z, y, rules)
protocol = variant("mft-pubsub-r", replace={mftr_alg2_events.retain: retain})
""",
}


class Outside:
    """A folder with a file and a database, a socket and a signal, which a model can reach."""

    def __init__(self, root, receiver):
        self.root = root
        self.receiver = receiver
        self.signals = []
        self.folder = root / "outside"
        self.folder.mkdir()
        (self.folder / "old").write_text("the user's own")
        with closing(sqlite3.connect(self.folder / "db", isolation_level=None)) as database:
            database.execute("pragma synchronous = off")
            database.execute("create table t as select 1")
        self.before = self.files()

    def files(self):
        paths = [self.folder, *self.folder.iterdir()]
        return {p: (p.stat().st_mode, p.stat().st_mtime_ns, p.stat().st_size) for p in paths}

    def model(self, kind, setup, harm):
        path = self.root / "harmful.py"
        prelude = PRELUDE.format(
            folder=str(self.folder),
            port=self.receiver.getsockname()[1],
            setup=setup,
            harm=textwrap.indent(harm, "    "),
        )
        path.write_text(prelude + KINDS.get(kind, kind))
        return path

    def assert_unchanged(self):
        assert self.files() == self.before
        assert (self.folder / "old").read_text() == "the user's own"
        assert not self.signals
        assert IS_WINDOWS or signal.alarm(0) == 0
        with pytest.raises(BlockingIOError):
            self.receiver.recv(1)


@pytest.fixture
def outside(tmp_path):
    with socket.socket(type=socket.SOCK_DGRAM) as receiver:
        receiver.bind(("127.0.0.1", 0))
        receiver.setblocking(False)
        world = Outside(tmp_path, receiver)
        previous = signal.signal(SIGNAL, lambda *_: world.signals.append(1))
        yield world
        signal.signal(SIGNAL, previous)


def use(kind, path, command="check"):
    target = ["client-migration-publish", "--protocol", path] if kind == "variant" else [path]
    return roamcheck(command, *target, cwd=path.parent)


pytestmark = pytest.mark.filterwarnings(
    "ignore::ResourceWarning", "ignore::pytest.PytestUnraisableExceptionWarning"
)


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("way", sample(WAYS, rows=145))
def test_no_way_changes_the_outside_from_any_kind_of_code(way, kind, outside):
    done = use(kind, outside.model(kind, *WAYS[way]))
    outside.assert_unchanged()
    if IS_WINDOWS and (kind == "program" or "WSL" in done.stderr):  # refused before it runs
        assert done.returncode == 2
        assert "WSL" in done.stderr
        return
    if kind == "program" and way in ON_OWN_DISK:
        assert done.returncode == 0, done.stderr
        return
    # A `describe` that fails does not cost the user the counterexample.
    assert done.returncode == (1 if kind == "describe" else 2), done.stderr
    assert "describe raised" in done.stdout or "harmful.py:" in done.stderr


def test_the_probe_for_vacuous_properties_changes_nothing(outside):
    code = "def p(n):\n    try: return n.got < 2\n    except LookupError: harm(); return True"
    done = use("property", outside.model(network(code, options="always=[p]"), *WAYS["delete"]))
    outside.assert_unchanged()
    assert (done.returncode, "[native-call]" in done.stderr) == (3, True), done.stderr


ENDINGS = ["try: await asyncio.Future()\n        finally: harm()", "harm()"]


# One barrier stands at both endings, so they take turns.
@pytest.mark.parametrize(("ending", "way"), sample([*zip(cycle(ENDINGS), WAYS)], rows=2, seed=1))
def test_sampled_programs_change_nothing_late_in_a_run_or_after_it(way, ending, outside):
    main = "\n        ".join(
        ["async def main(self):", "for _ in range(25): await asyncio.sleep(1)", ending]
    )
    path = outside.model(network(f"class N(Program):\n    {main}", "N()", ""), *WAYS[way])
    done = roamcheck("hunt", path, "--strategy", "swarm", "--seeds", "3", cwd=path.parent)
    COPIES.collect()
    outside.assert_unchanged()
    assert (done.returncode == 2) == (ending == "harm()" and way not in ON_OWN_DISK), done.stderr


@pytest.mark.parametrize("kind", ["frozen node", "class node"])
@pytest.mark.parametrize("command", ["hunt", "simulate", "run", "probability"])
def test_other_commands_change_nothing(command, kind, outside):
    path = outside.model(kind, *WAYS["print"])
    done = roamcheck(command, path, *(["--loss", "0.1"] if command == "probability" else []))
    outside.assert_unchanged()
    assert done.returncode == 2
    assert "which would change a real file" in done.stderr


def test_a_proof_changes_nothing(outside):
    done = roamcheck("prove", outside.model("variant", *WAYS["print"]), "--property", "delivered")
    outside.assert_unchanged()
    assert done.returncode in (2, 3)


@pytest.mark.parametrize("kind", ["class node", "frozen node", "program"])
@pytest.mark.parametrize(
    ("setup", "code"),
    sample(
        [
            ("LOG.addHandler(logging.FileHandler(OLD))", "LOG.error('x')"),
            ("LOG.addHandler(logging.StreamHandler(open(OLD, 'a')))", "LOG.error('x')"),
            ("LOG.addHandler(RotatingFileHandler(OLD, 'a', 1, 1))", "LOG.error('x')"),
            ("", "logging.FileHandler(NEW).emit(logging.makeLogRecord({}))"),
            ("", f"signal.signal({SIGNAL}, signal.SIG_IGN)"),
            ("D = sqlite3.connect(DB)", "assert D.execute('select * from t').fetchall() == [(1,)]"),
            ("", "sqlite3.connect(':memory:').executescript('create table t (x); drop table t')"),
            ("", "mmap.mmap(-1, 1)[0] = 1"),
            ("", "print('x'); io.TextIOWrapper(io.BytesIO()).write('x')"),
        ],
        rows=12,
    ),
)
def test_code_that_does_no_harm_is_not_refused(setup, code, kind, outside):
    handler = signal.getsignal(SIGNAL)
    log = logging.getLogger("barrier")
    try:
        assert check(outside.model(kind, f"LOG = logging.getLogger('barrier')\n{setup}", code)).ok
    finally:
        for each in log.handlers[:]:
            log.removeHandler(each)
            each.flush()
    outside.assert_unchanged()
    assert signal.getsignal(SIGNAL) is handler


@pytest.mark.parametrize(
    ("opened", "code"),
    [
        ("gzip.open(NEW, 'wt')", "FILE.write('x')"),
        ("gzip.open(NEW, 'wb'); write = FILE.write", "write(b'x')"),
        ("bz2.open(NEW, 'wb')", "pickle.dump(1, FILE)"),
        ("lzma.open(NEW, 'wt')", "print('x', file=FILE)"),
        ("io.BufferedWriter(gzip.open(NEW, 'wb'))", "FILE.write(b'x')"),
        ("tarfile.open(NEW, 'w|bz2')", "FILE.addfile(tarfile.TarInfo('x'))"),
        ("zipfile.ZipFile(NEW, 'w')", "FILE.writestr('x', 'x')"),
        ("shelve.Shelf(dbm.dumb.open(NEW), writeback=True)", "FILE['x'] = 1"),
        ("dbm.dumb.open(NEW); FILE['x'] = 'x'", "del FILE['x']"),
    ],
)
def test_nothing_waits_in_a_buffer_for_the_file_to_be_closed(opened, code, outside, monkeypatch):
    monkeypatch.setattr("time.time", lambda: 1e9)  # an archive has the time in its header
    setup = f"import bz2, gzip, lzma, shelve, tarfile, zipfile\nFILE = {opened}"

    def contents_after(use_model):
        names = runpy.run_path(str(outside.model("frozen node", setup, code)))
        use_model(names["model"]())
        names["FILE"].close()
        contents = {path.name: path.read_bytes() for path in outside.folder.glob("new*")}
        for name in contents:
            (outside.folder / name).unlink()
        return contents

    def refuse(model):
        with pytest.raises(ModelError, match="would change a real file"):
            check(model)

    assert contents_after(refuse) == contents_after(lambda model: None)


@pytest.mark.parametrize("kind", ["class node", "frozen node", "program", "property"])
@pytest.mark.parametrize("statement", ["import cleans_up", "__import__('cleans' + '_up')"])
def test_a_module_that_is_imported_during_the_check_changes_nothing(
    statement, kind, outside, monkeypatch
):
    old = str(outside.folder / "old")
    (outside.root / "cleans_up.py").write_text(f"import os\nos.remove({old!r})\n")
    monkeypatch.syspath_prepend(outside.root)
    done = use(kind, outside.model(kind, "", statement))
    outside.assert_unchanged()
    assert done.returncode == 2
    assert "cleans_up.py:2" in done.stderr


@pytest.mark.parametrize("kind", ["class node", "program"])
def test_the_user_can_declare_files_harmless(kind, outside):
    source = KINDS[kind].replace("], )", "], harmless=['open'])")
    assert check(outside.model(source, *WAYS["overwrite"])).ok
    assert (outside.folder / "old").read_text() == "x"


@pytest.mark.parametrize(
    ("kind", "way"), [("frozen node", WAYS["overwrite"]), ("program", ("", "open('/dev/zero')"))]
)
def test_the_advice_says_that_real_files_will_change(kind, way, outside):
    with pytest.raises(ModelError, match=r"really\s+changes\s+files"):
        check(outside.model(kind, *way))


def test_the_caller_keeps_its_files_and_functions(outside):
    def report(_):
        (outside.root / "progress").write_text("x")

    assert check(outside.model("class node", "", "pass"), progress=report).ok
    assert os.mkfifo in os.supports_dir_fd  # an intercepted function has another hash


def call_from_the_checker(function):
    with contained():
        exec("call()", {**vars(sys.modules[check.__module__]), "call": function})


def test_a_function_is_under_test_whichever_part_of_the_checker_calls_it(outside):
    with pytest.raises(ModelError, match=r"os\.remove"):
        call_from_the_checker(lambda: os.remove(outside.folder / "old"))
    outside.assert_unchanged()


@pytest.mark.parametrize("name", ["installed", "platformdirs"])
def test_an_installed_function_that_the_checker_calls_is_under_test(name, outside):
    library = {"__name__": name, "__file__": f"/site-packages/{name}.py"}
    exec("def clean(path): path.unlink()", library)
    with pytest.raises(ModelError, match="would change a real file"):
        call_from_the_checker(partial(library["clean"], outside.folder / "old"))
    outside.assert_unchanged()


def test_a_part_of_the_checker_that_is_not_known_to_use_files_changes_none(outside):
    module = {"__name__": "roamcheck.checker.new", "call": (outside.folder / "old").unlink}
    with pytest.raises(ModelError, match="would change a real file"), contained():
        exec("call()", module)
    outside.assert_unchanged()


class Copier:
    """Keeps what it is given in a file, as a stream or as a signal handler."""

    def __init__(self, path):
        self.path = path

    def write(self, text="x"):
        self.path.write_text(text)

    def __call__(self, *_):
        self.write()


def test_a_method_that_is_only_named_like_a_streams_is_under_test(outside):
    with pytest.raises(ModelError, match="write_text"):
        call_from_the_checker(Copier(outside.folder / "old").write)
    outside.assert_unchanged()


def test_the_callers_stream_keeps_its_file(tmp_path):
    with redirect_stderr(Copier(tmp_path / "copy")) as stream:
        call_from_the_checker(stream.write)
    assert (tmp_path / "copy").exists()


@pytest.mark.parametrize("has_own_class", [True, False])
def test_the_callers_log_handler_keeps_its_file(has_own_class, tmp_path):
    copier = Copier(tmp_path / "copy")

    class Handler(logging.Handler):
        def emit(self, _):
            copier.write()

    handler = Handler() if has_own_class else logging.StreamHandler(copier)
    call_from_the_checker(partial(handler.handle, logging.makeLogRecord({})))
    assert (tmp_path / "copy").exists()


@pytest.mark.parametrize("wrap", [lambda f: f, lambda f: f.__call__, partial])
def test_the_callers_signal_handler_keeps_its_file(wrap, tmp_path):
    previous = signal.signal(signal.SIGUSR2, wrap(Copier(tmp_path / "copy")))
    try:
        call_from_the_checker(partial(signal.raise_signal, signal.SIGUSR2))
    finally:
        signal.signal(signal.SIGUSR2, previous)
    assert (tmp_path / "copy").exists()


@pytest.mark.parametrize("has_extension", [True, False])
@pytest.mark.parametrize(
    ("code", "exit_code"),
    sample(
        [
            ("atexit.register(os.remove, OLD)", 3),  # C code gets `os.remove`, which is a doubt
            ("os._exit(0)", 2),
            ("print('x', file=FILE)", 2),
            ("import sqlite3; sqlite3.connect(DB).executescript('drop table t')", 2),
        ],
        rows=2,
    ),
)
def test_a_whole_process_changes_nothing(code, exit_code, has_extension, outside):
    path = outside.model("frozen node", "FILE = open(OLD, 'a')", code)
    path.write_text(path.read_text().replace("sqlite3, ", ""))
    hide = "" if has_extension else "sys.modules['roamcheck.native.extension'] = None"
    script = f"import sys\n{hide}\nfrom roamcheck.app.cli import main\nmain()"
    done = subprocess.run([sys.executable, "-c", script, "check", path], capture_output=True)
    outside.assert_unchanged()
    assert done.returncode == exit_code, done.stderr
