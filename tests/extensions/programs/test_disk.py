"""A program has a disk of its own, which acts like a real one and changes no real file."""

import random
import runpy
import shutil
import sqlite3
import textwrap
from contextlib import closing
from pathlib import Path

import pytest

from roamcheck import ModelError, check
from support.commands import roamcheck
from support.one_program import OneProgram
from support.tables import sample

MODELS = Path(__file__).parent / "models"
IMPORTS = """
import csv, dbm, fcntl, glob, gzip, io, json, pickle, shelve, shutil, sqlite3, tarfile, tempfile
import zipfile
from os import replace
from pathlib import Path
"""


@pytest.fixture(autouse=True)
def real_folder(tmp_path, monkeypatch):
    """The working folder has some real files, which must be the same afterwards."""
    folder = tmp_path / "real"
    (folder / "d").mkdir(parents=True)
    (folder / "a").write_text("real a\n")
    (folder / "d" / "a").write_text("real d/a\n")
    (folder / "link").symlink_to("d")
    with closing(sqlite3.connect(folder / "db", isolation_level=None)) as database:
        database.execute("pragma synchronous = off")
        database.execute("create table t as select 1 as x")
    monkeypatch.chdir(folder)
    before = contents(folder)
    yield folder
    assert contents(folder) == before


def contents(folder):
    return {path: path.is_file() and path.read_bytes() for path in folder.rglob("*")}


def program(body, expected="True", **parts):
    module = IMPORTS + textwrap.dedent(parts.pop("module", ""))
    return OneProgram(body, expected, module, **parts)


def report(subject, folder, *options):
    done = roamcheck("check", subject.write(folder), "--traces", folder / "traces", *options)
    return done.returncode, " ".join((done.stdout + done.stderr).split())


# ---- against the real file system ----------------------------------------------------------------

RUNNER = """
def run():
    results, c = [], dict(f=open(os.devnull, "wb"), g=open(os.devnull, "wb"))
    c["f"].close(), c["g"].close()
    for step in [STEPS]:
        try:
            results.append(repr(step()))
        except (OSError, ValueError) as error:
            results.append(f"{type(error).__name__} {getattr(error, 'errno', '')}")
    return results
"""
PATHS = ("a", "b", "d", "d/a", "d/b", "e", "e/a", "link", "link/a", "d/../b")
FILE_STEPS = (
    *("c.update(f=open({p}, {mode}))", "c.update(g=open({p}, {mode}, 0))", "{f}.close()"),
    *("{f}.write(b'xyz'), {f}.flush()", "{f}.seek(2), {f}.read(3)", "{f}.truncate(4)"),
    *("Path({p}).read_text()", "Path({p}).write_text('é\\n')", "Path({p}).touch()"),
    *("os.mkdir({p})", "os.rmdir({p})", "os.remove({p})", "replace({p}, {q})"),
    *("os.symlink({p}, {q})", "os.link({p}, {q}, follow_symlinks=False)", "os.readlink({p})"),
    *("os.truncate({p}, 2)", "sorted(os.listdir({p}))", "os.path.samefile({p}, {q})"),
    *("os.path.isfile({p}) and (os.stat({p}).st_size, os.stat({p}).st_nlink)", "os.makedirs({p})"),
    *("shutil.copy({p}, {q})", "shutil.rmtree({p}, True)", "sorted(glob.glob('*/*'))"),
)


def file_steps(draw):
    for _ in range(60):
        paths = {name: repr(draw.choice(PATHS)) for name in "pq"}
        mode = repr(draw.choice(["rb", "wb", "ab", "xb", "r+b", "w+b", "a+b"]))
        yield draw.choice(FILE_STEPS).format(
            f=draw.choice(["c['f']", "c['g']"]), mode=mode, **paths
        )
    yield "c['f'].close(), c['g'].close()"


@pytest.mark.filterwarnings("ignore::ResourceWarning")
@pytest.mark.parametrize("seed", sample(range(2), rows=1, seed=2))
def test_random_operations_have_the_results_of_real_ones(seed, real_folder, tmp_path, monkeypatch):
    steps = [*file_steps(random.Random(seed))]
    runner = RUNNER.replace("STEPS", ", ".join(f"lambda: ({step})" for step in steps))
    with monkeypatch.context() as patch:
        patch.chdir(shutil.copytree(real_folder, tmp_path / "copy", symlinks=True))
        expected = runpy.run_path(program("pass", module=runner).write(tmp_path))["run"]()
    body = f"""
        for number, (step, own, real) in enumerate(zip({steps}, run(), {expected})):
            assert own == real, (number, step, own, real)
    """
    code, text = report(program(body, module=runner), tmp_path)
    assert code == 0, text


# ---- the standard library ------------------------------------------------------------------------

USES = {
    "append to a real file": """
        print("more", file=open("a", "a"))
        assert open("a").readlines() == ["real a\\n", "more\\n"]
    """,
    "formats": """
        with open("x", "w", newline="") as text, open("y", "wb") as binary:
            csv.writer(text).writerow([1, 2])
            pickle.dump({1: 2}, binary)
            assert isinstance(text, io.TextIOWrapper) and isinstance(binary, io.BufferedWriter)
            await asyncio.sleep(1)
        assert [*csv.reader(open("x"))] == [["1", "2"]] and pickle.load(open("y", "rb")) == {1: 2}
    """,
    "archives": """
        with gzip.GzipFile("x.gz", "w", mtime=0) as file, zipfile.ZipFile("x.zip", "w") as archive:
            file.write(b"text")
            archive.writestr(zipfile.ZipInfo("name"), "text")
        with tarfile.open("x.tar", "w|") as archive:
            archive.addfile(tarfile.TarInfo("name"))
        assert gzip.open("x.gz").read() == zipfile.ZipFile("x.zip").read("name") == b"text"
    """,
    "trees": """
        shutil.move(shutil.copytree("d", "e/f"), "g")
        shutil.rmtree("d")
        assert [str(path) for path in Path("g").rglob("*")] == ["g/a"]
        assert [names for _, _, names in os.walk("g")] == [["a"]] and not os.path.exists("link")
    """,
    "temporary files": """
        with tempfile.TemporaryDirectory() as folder, tempfile.TemporaryFile() as unnamed:
            with tempfile.NamedTemporaryFile("w", dir=folder, delete=False) as file:
                json.dump(1, file)
                await asyncio.sleep(1)
            replace(file.name, "x")
            os.fsync(descriptor := os.open(".", os.O_RDONLY))
            os.close(descriptor)
        assert Path("x").read_text() == "1" and not os.path.exists(folder)
    """,
    "shelve": """
        with shelve.open("shelf") as shelf:
            shelf.update(x=[1], y=2)
            await asyncio.sleep(1)
            del shelf["y"]
        self.shelf = shelve.open("shelf", writeback=True)
        assert dict(self.shelf) == {"x": [1]}
    """,
    "flock": """
        with open("a") as first, open("a") as second:
            fcntl.flock(first, fcntl.LOCK_EX)
            try:
                fcntl.flock(second, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                first.close()
                return fcntl.flock(second, fcntl.LOCK_EX)
        assert False
    """,
    "working folder": """
        os.chdir("link")
        assert Path("a").resolve().parent.name == "d" and open("a").read() == "real d/a\\n"
    """,
    "jobs": """
        await asyncio.to_thread(os.rename, "a", "b")
        assert await asyncio.to_thread(Path("b").read_text) == "real a\\n"
    """,
    "time of a write": """
        Path("x").touch()
        await asyncio.sleep(5)
        Path("y").touch()
        assert os.path.getmtime("y") - os.path.getmtime("x") == 5
    """,
    "sqlite": """
        self.db = sqlite3.connect(Path("db"), factory=Own)
        self.db.row_factory = sqlite3.Row
        with self.db:
            self.db.executemany("insert into t values (?)", [(2,), (3,)])
        for row in self.db.execute("select x from t"):
            await asyncio.sleep(1)
        shutil.copy("db", "copy")
        copy = sqlite3.connect("file:copy?mode=ro", uri=True)
        assert copy.execute("select sum(x) from t").fetchone() == (row["x"] * 2,)
    """,
}


@pytest.mark.parametrize("use", sample(USES, rows=4))
def test_the_standard_library_works_on_it(use, tmp_path):
    subject = program(USES[use], module="class Own(sqlite3.Connection): pass")
    code, text = report(subject, tmp_path, "--strict")
    assert code == 0, text
    assert "by its history" not in text


def test_sql_reads_the_clock_of_the_program(tmp_path):
    body = """
        db = sqlite3.connect("new")
        db.execute("create table t (at default current_timestamp)")
        await asyncio.sleep(60)
        self.result = db.execute("insert into t default values returning at, date()").fetchone()
    """
    # Its timer may be late.
    expected = "('2024-01-01 12:01:00', '2024-01-01') <= subject.result < ('2024-01-02',)"
    assert program(body, expected).check(tmp_path).ok


# ---- crashes and states --------------------------------------------------------------------------


@pytest.mark.parametrize("model", ["saved_counter", "transfer"])
@pytest.mark.parametrize("is_atomic", [False, True])
def test_a_crash_exposes_a_change_that_is_not_atomic(model, is_atomic):
    network = runpy.run_path(str(MODELS / "disks.py"))[model](is_atomic)
    assert check(network).ok == is_atomic


@pytest.mark.parametrize("flush", ["", "file.flush()"])
def test_a_crash_loses_what_is_still_in_a_buffer(flush, tmp_path):
    body = f"""
        if os.path.exists("x"):
            assert Path("x").read_text() == {"data" if flush else ""!r}
        with open("x", "w") as file:
            file.write("data")
            {flush}
            await asyncio.Event().wait()
    """
    assert program(body, options="crashes=1, atomic_handlers=True").check(tmp_path).ok


def test_an_exit_writes_what_is_still_in_a_buffer(tmp_path):
    body = """
        assert not os.path.exists("x") or Path("x").read_text() == "data"
        self.file = open("x", "w")
        self.file.write("data")
    """
    subject = program(
        body, members="exits_with_main = True", options="crashes=1, atomic_handlers=True"
    )
    assert subject.check(tmp_path).ok


@pytest.mark.parametrize(
    "step",
    [
        "Path('x.tmp').write_text('x'); replace('x.tmp', 'x'); os.path.exists('x')",
        "file.seek(0); file.write('x'); file.flush()",
        "os.close(tempfile.mkstemp(dir='d')[0]); [*map(os.remove, glob.glob('d/tmp*'))]",
        "db.execute('update t set x = 1 - x'); await asyncio.sleep(1); db.commit()",
        "sqlite3.connect('db').executescript('insert into t select 5; delete from t where x = 5')",
    ],
)
def test_a_program_that_writes_for_ever_returns_to_a_state(step, tmp_path):
    body = f"""
        file, db = open("a", "r+"), sqlite3.connect("db")
        while True:
            {step}
            await asyncio.sleep(1)
    """
    code, text = report(program(body), tmp_path, "--strict", "--max-states", "20")
    assert code == 0, text


@pytest.mark.parametrize(
    ("change", "read"),
    [
        ("Path('a').write_text(VALUE)", "Path('a').read_text()"),
        ("file.write(VALUE)", "(file.seek(0), file.read(1))[1]"),
        (
            "db.execute('update t set x = ?', [VALUE])",
            "db.execute('select x from t').fetchone()[0]",
        ),
        (
            "db.execute('create temp table v as select ' + VALUE)",
            "[*db.execute('select * from v')][0][0]",
        ),
    ],
)
@pytest.mark.parametrize("bad", ["1", "2"])
def test_states_that_differ_only_on_the_disk_are_kept_apart(change, read, bad, tmp_path):
    body = f"""
        file, db = open("a", "r+"), sqlite3.connect("db")
        {change.replace("VALUE", "self.choose('12')")}
        await asyncio.sleep(1)
        self.result = str({read})
    """
    assert not program(body, f"subject.result != {bad!r}").check(tmp_path).ok


# ---- verdicts and refusals -----------------------------------------------------------------------


@pytest.mark.parametrize(
    ("mode", "crashes", "is_stated"), [("r", 1, False), ("w", 1, True), ("w", 0, False)]
)
def test_only_a_write_and_a_crash_need_the_assumption(mode, crashes, is_stated, tmp_path):
    code, text = report(program(f"open('a', {mode!r})", options=f"crashes={crashes}"), tmp_path)
    assert (code, "loses no flushed data" in text) == (0, is_stated)


@pytest.mark.parametrize(
    "call",
    ["io.FileIO('db')", "sqlite3.Connection('db')", "mmap.mmap(file.fileno(), 0, access=1)"],
)
def test_c_code_that_would_miss_the_disk_is_refused(call, tmp_path):
    with pytest.raises(ModelError, match="cannot see the program's own disk"):
        program(f"file = open('db', 'w+'); {call}", module="import mmap").check(tmp_path)


def test_a_log_is_no_part_of_the_state(tmp_path):
    body = """
        log = logging.Logger("own")
        log.addHandler(logging.StreamHandler(open("x", "w")))
        log.error("lost")
        logging.FileHandler("y").emit(logging.makeLogRecord({}))
        self.result = os.path.getsize("x"), os.path.exists("y")
    """
    assert program(body, "subject.result == (0, False)").check(tmp_path).ok


@pytest.mark.parametrize(
    "condition",
    [
        "os.path.exists('a')",
        "Path('a').read_text()",
        "subject.file.read() or True",
        "sqlite3.connect('db').execute('select * from t').fetchall() != []",
    ],
)
def test_a_property_cannot_take_the_real_files_for_those_of_a_program(condition, tmp_path):
    body = """
        self.file = open("a")
        await asyncio.sleep(1)
        os.remove("a")
        sqlite3.connect("db").executescript("delete from t")
    """
    with pytest.raises(ModelError, match="a property cannot read the disk"):
        program(body, condition).check(tmp_path)


def test_a_property_can_query_the_connection_of_a_program(tmp_path):
    body = """
        self.db = sqlite3.connect("db")
        await asyncio.sleep(1)
        sqlite3.connect("db").executescript("update t set x = 2")
    """
    expected = "subject.db.execute('select x from t').fetchall() == [(2,)]"
    assert program(body, expected).check(tmp_path).ok


def test_a_trace_shows_what_a_step_does_to_files(tmp_path):
    body = """
        for change in (lambda: Path("a").write_text("1"), lambda: os.rename("a", "b")):
            await asyncio.sleep(1)
            change()
        await asyncio.sleep(1)
        os.remove("b")
        await asyncio.sleep(1)
        assert False
    """
    result = OneProgram(body, module="from pathlib import Path").check(tmp_path)
    text = str(result["no_exception"].trace)
    assert all(line in text for line in ("a now holds b'1'", "renames a to b", "deletes b"))


def test_rarely_used_calls_act_like_real_ones(tmp_path):
    body = """
        fd = os.open("x", os.O_RDWR | os.O_CREAT, 0o600)
        twin = os.dup(fd)
        assert os.writev(twin, [b"ab", b"c"]) == os.lseek(fd, 0, os.SEEK_CUR) == 3
        assert fcntl.fcntl(fd, fcntl.F_GETFL) & os.O_ACCMODE == os.O_RDWR
        os.lseek(fd, 1, os.SEEK_SET)
        assert os.readinto(fd, buffer := bytearray(3)) == 2 and buffer == b"bc\\0"
        os.link("x", "y")
        os.chown("y", -1, -1)
        status = os.stat("y")
        assert status == os.fstat(fd) and (len(status), status[3], status[6]) == (10, 2, 3)
        assert status.st_blocks > 0
        assert os.access("x", os.W_OK) and not os.access("x", os.X_OK)
        assert not os.access("missing", os.F_OK) and os.readlink("link") == "d"
        (entry,) = [entry for entry in os.scandir() if entry.name == "x"]
        assert entry.is_file() and entry.inode() == status.st_ino
        self.result = Path(entry).read_text()
    """
    assert program(body, "subject.result == 'abc'").check(tmp_path).ok
