"""An unedited output is replaced wherever it has been copied, and nothing else ever is."""

import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

from roamcheck.checker.support.storage.files import FileError
from roamcheck.checker.support.storage.generated import write_generated, write_numbered


def test_a_copy_with_other_times_and_line_endings_is_still_an_output(tmp_path):
    write_generated(tmp_path / "a" / "t.csv", "1\n")
    copy = shutil.copytree(tmp_path / "a", tmp_path / "b", copy_function=shutil.copyfile)
    for path in copy.iterdir():
        path.write_bytes(path.read_bytes().replace(b"\n", b"\r\n"))
    write_generated(copy / "t.csv", "2\n")
    assert not (copy / "previous-1").exists()
    (copy / "t.csv").write_text("edited\n")
    write_generated(copy / "t.csv", "3\n")
    assert (copy / "previous-1" / "t.csv").read_text() == "edited\n"


def test_a_read_only_output_stays(tmp_path):
    write_generated(path := tmp_path / "t.csv", "1\n")
    path.chmod(0o444)
    write_generated(path, "1\n")
    with pytest.raises(FileError, match="read-only"):
        write_generated(path, "2\n")
    assert path.read_text() == "1\n"


def test_a_link_stays_and_is_followed_only_to_an_output(tmp_path):
    link, target = tmp_path / "t.csv", tmp_path / "paper.csv"
    link.symlink_to(target.name)
    for text in ("1\n", "2\n"):
        write_generated(link, text)
        assert target.read_text() == text
    target.write_text("edited\n")
    with pytest.raises(FileError, match="links to"):
        write_generated(link, "3\n")
    assert (link.is_symlink(), target.read_text()) == (True, "edited\n")


def test_concurrent_writers_take_different_numbers(tmp_path):
    texts = [*map(str, range(20))]
    with ThreadPoolExecutor(8) as pool:
        paths = pool.map(lambda text: write_numbered(tmp_path / "s.toml", text), texts)
    assert [path.read_text() for path in paths] == texts


def test_a_kill_blocks_no_name(tmp_path):
    script = """import os, pathlib
from roamcheck.checker.support.storage.generated import choosing_names
with choosing_names(pathlib.Path()):
    os._exit(9)
"""
    assert subprocess.run([sys.executable, "-c", script], cwd=tmp_path).returncode == 9
    assert write_numbered(tmp_path / "s.toml", "text").name == "s.toml"
