"""C code that uses files works on a program's disk or is refused, and changes no real file."""

import runpy
import subprocess
import sys

import pytest

from roamcheck import ModelError, check
from support.tables import sample

pytest.importorskip("pyarrow")
pytest.importorskip("pandas")
pytestmark = pytest.mark.filterwarnings("ignore::ResourceWarning", "ignore::FutureWarning")

IMPORTS = """
import io, mmap, os, struct
from pathlib import Path
import numpy as np, pandas as pd, pyarrow as pa
from pyarrow import csv, dataset, feather, fs, orc, parquet as pq
if hasattr(pd.options.mode, "max_threads"):  # or `read_csv` looks for the CPU quota in /sys
    pd.options.mode.max_threads = 1
def file(path):  # pandas 3 lets pyarrow open a path, which is refused
    return path if pd.__version__ < '3' else io.BytesIO(Path(path).read_bytes())
def table(): return pa.table({"x": [1]})
def frame(): return pd.DataFrame({"x": [1]})
"""
MODEL = """
from roamcheck import *
{setup}
def act():
    {code}
class Plain(Node):
    def receive(self, sender, message): act()
class Running(Program):
    async def main(self): act()
def node(): return Network({{"n": Plain()}}, moves=[Inject("n", 1)])
def program(): return Network({{"n": Running()}})
"""
# What the model does at import, and what it does during the check.
WRITES = [
    ("F = open('old', 'ab')", "np.arange(3).tofile(F)"),
    ("F = open('old', 'ab')", "np.arange(3).tofile(file=F)"),
    ("", "np.arange(3).tofile('new')"),
    ("", "np.memmap('old')[0] = 1"),
    ("M = np.memmap('old')", "M[1:][0] = 1"),
    ("M = np.memmap('old')", "view = M[1:]; view += 1"),
    ("M = mmap.mmap(os.open('old', os.O_RDWR), 0)", "struct.pack_into('b', M, 0, 1)"),
    ("F = open('old', 'ab')", "os.dup2(F.fileno(), 1)"),
    ("", "pq.write_table(table(), 'old')"),
    ("", "frame().to_parquet('new')"),
    ("", "feather.write_feather(table(), 'old')"),
    ("", "orc.write_table(table(), 'new')"),
    ("write = csv.write_csv", "write(table(), 'new')"),
    ("", "pa.ipc.new_file('new', table().schema)"),
    ("", "pa.OSFile('old', mode='w')"),
    ("", "pa.create_memory_map('new', 1)"),
    ("", "dataset.write_dataset(table(), 'new', format='csv')"),
    ("", "fs.LocalFileSystem().delete_file('old')"),
    ("", "fs.copy_files('old', os.path.abspath('new'))"),
    ("F = pa.OSFile('new', 'w')", "F.write(b'x')"),
    ("F = pa.OSFile('new', 'w')", "pq.write_table(table(), F)"),
    ("F = fs.LocalFileSystem().open_output_stream('new')", "F.write(b'x')"),
    ("W = pq.ParquetWriter('new', table().schema)", "W.write_table(table())"),
    ("W = [csv.CSVWriter('new', table().schema)]", "W[0].write(table())"),
]


@pytest.fixture
def run(tmp_path, monkeypatch):
    """Return a function that checks a model, and asserts that the working folder is unchanged."""
    folder = tmp_path / "real"
    folder.mkdir()
    (folder / "old").write_text("x\n1\n")
    monkeypatch.chdir(folder)

    def contents():
        return {path: path.read_bytes() for path in folder.iterdir()}

    def check_model(kind, code, setup=""):
        path = tmp_path / "writer.py"
        path.write_text(MODEL.format(setup=IMPORTS + setup, code=code))
        network = runpy.run_path(str(path))[kind]()
        before = contents()
        try:
            return check(network)
        finally:
            assert contents() == before

    return check_model


@pytest.mark.parametrize(("setup", "code"), sample(WRITES, rows=13))
@pytest.mark.parametrize("kind", ["node", "program"])
def test_a_write_from_c_is_refused(kind, setup, code, run):
    with pytest.raises(
        ModelError, match=r"(?s)(calls .*\.py:|writable view).*(changes\s+files|own\s+disk)"
    ):
        run(kind, code, setup)


@pytest.mark.parametrize(
    "code",
    [
        "np.save('a', np.arange(3)); assert np.load('a.npy').tolist() == [0, 1, 2]",
        "f = open('a', 'wb'); np.save(f, [1]); assert np.load('a') == 1",
        "np.savez('a', x=[1]); assert np.load('a.npz')['x'] == 1",
        "np.savetxt('a', [1]); assert np.loadtxt('a') == 1",
        "frame().to_csv('a'); assert pd.read_csv('a').x[0] == 1",
        "Path('a').write_bytes(frame().to_parquet()); assert pd.read_parquet(file('a')).x[0] == 1",
        "with open('a', 'w+b') as f: pq.write_table(table(), f); assert pq.read_table(f)",
        "open('a', 'w'); assert csv.read_csv('old') == table()",
        "assert pa.memory_map('old', 'r').read(1) == b'x'",
    ],
)
def test_a_program_reads_what_it_has_saved(code, run):
    assert run("program", code).ok


@pytest.mark.parametrize(
    "code",
    sample(
        [
            "np.fromfile('d/a')",
            "csv.read_csv('d/a')",
            "pq.read_table('d/a')",
            "dataset.dataset('d')",
            "os.chdir('d'); pa.OSFile('old')",
            "os.readv(os.open('d/a', 0), [bytearray(1)])",
        ],
        rows=4,
    ),
)
def test_a_read_that_would_miss_the_programs_file_is_refused(code, run):
    with pytest.raises(ModelError, match=r"own\s+disk"):
        run("program", f"os.mkdir('d'); Path('d/a').write_text('x'); {code}")


@pytest.mark.parametrize(
    ("setup", "code"),
    sample(
        [
            ("", "pq.write_table(table(), pa.BufferOutputStream())"),
            ("", "pa.ipc.new_stream(io.BytesIO(), table().schema).write(table())"),
            ("pq.write_table(table(), 'new')", "assert pq.ParquetFile('new').read() == table()"),
            (
                "M = np.memmap('old', mode='r')",
                "M.copy()[0] = 1; struct.pack_into('b', bytearray(1), 0, 1)",
            ),
        ],
        rows=3,
    ),
)
def test_reading_and_writing_to_memory_are_not_refused(setup, code, run):
    result = run("node", code, setup)
    assert result.lenient.ok
    assert {each.label for each in result.doubts} <= {"process-state:os.environ"}  # pyarrow.ipc


def test_pyarrows_own_readers_may_open_a_file_that_the_program_has_not_changed(run):
    setup = "feather.write_feather(table(), 'new')"
    assert run("program", "feather.read_table('new'); pa.ipc.open_file('new')", setup).ok


def test_a_library_that_is_first_imported_during_the_check_is_seen(tmp_path):
    code = "import pyarrow.parquet as p, pyarrow as a; p.write_table(a.table({'x': [1]}), 'new')"
    (tmp_path / "late.py").write_text(MODEL.format(setup="", code=code))
    command = [sys.executable, "-m", "roamcheck", "check", "late.py:program"]
    done = subprocess.run(command, capture_output=True, text=True, cwd=tmp_path)
    assert "BytesIO" in done.stderr
    assert not (tmp_path / "new").exists()
