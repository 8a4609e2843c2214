"""What lies around a model: its data files, C code, mapped files, and Python's settings."""

import ctypes
import mmap
import os
import shutil
import subprocess
import sys
from pathlib import Path

import numpy as np
import pytest

from roamcheck import Inject, ModelError, Network, Node, check
from roamcheck.nodes import module_roles as roles
from support.commands import roamcheck

MODEL = """import json, os
from roamcheck import Network, Node

def limit():
    with open(os.path.join(os.path.dirname(__file__), "li" + "mit.json")) as file:
        return json.load(file)

LIMIT = {at_import}

class Counter(Node):
    n = 0

    def start(self):
        self.send("a", 0)

    def receive(self, sender, message):
        if self.n < 3 or self.n < {in_handler}:
            self.n += 1
            self.send("a", 0)

def model():
    return Network({{"a": Counter()}}, harmless={harmless})
"""


@pytest.mark.parametrize("is_read_late", [False, True])
def test_a_search_is_not_resumed_after_a_data_file_has_changed(tmp_path, is_read_late):
    places = ("0", "limit()", ["open"]) if is_read_late else ("limit()", "LIMIT", [])
    text = MODEL.format(**dict(zip(("at_import", "in_handler", "harmless"), places, strict=True)))
    (first := tmp_path / "first").mkdir()
    (first / "m.py").write_text(text)
    (first / "limit.json").write_text("20")
    line = "check", "m.py", "--checkpoint", "saved", "--resume"
    assert roamcheck(*line, "--max-states", 10, cwd=first).returncode == 3
    moved = shutil.copytree(first, tmp_path / "moved")
    assert roamcheck(*line, cwd=moved).returncode == 0
    (first / "limit.json").write_text("5")
    done = roamcheck(*line, cwd=first)
    assert (done.returncode, "limit.json" in done.stderr) == (2, True)


def test_the_hash_of_our_sources_covers_pubsub():
    assert "roamcheck.pubsub" in roles.VERDICT_PACKAGES


def running(action, **keywords):
    class Runner(Node):
        def receive(self, sender, message):
            action()

    return check(Network({"a": Runner()}, moves=[Inject("a", 0)], **keywords))


@pytest.mark.skipif(sys.platform == "win32", reason="needs libc")
def test_a_call_through_ctypes_is_stopped_unless_it_is_harmless(tmp_path):
    make_folder, path = ctypes.CDLL(None).mkdir, os.fsencode(tmp_path / "new")
    with pytest.raises(ModelError, match=r"calls ctypes\.call_function"):
        running(lambda: make_folder(path, 0o700))
    assert not os.path.exists(path)
    assert running(lambda: make_folder(path, 0o700), harmless=["ctypes.call_function"]).ok
    assert os.path.exists(path)


def test_ctypes_may_fill_and_cast_a_buffer():
    def pack():
        buffer = ctypes.create_string_buffer(4)
        ctypes.memmove(buffer, b"ab", 2)
        assert ctypes.string_at(ctypes.cast(buffer, ctypes.c_char_p)) == b"ab"

    assert running(pack).ok


@pytest.mark.parametrize(
    "view_of", [memoryview, lambda mapping: np.frombuffer(mapping, np.uint8)[:2]]
)
@pytest.mark.parametrize("access", [mmap.ACCESS_WRITE, mmap.ACCESS_READ, mmap.ACCESS_COPY])
def test_a_writable_view_of_a_file_is_refused_before_the_first_step(tmp_path, view_of, access):
    (path := tmp_path / "data").write_bytes(b"data")
    with path.open("r+b") as file:
        view = view_of(mmap.mmap(file.fileno(), 0, access=access))
    if access == mmap.ACCESS_WRITE:
        with pytest.raises(ModelError, match="writable view"):
            running(lambda: view.__setitem__(0, 0))
    else:
        assert running(lambda: view[0]).ok
    assert path.read_bytes() == b"data"


@pytest.mark.parametrize(
    "line", ["sweep figure-1a --master none --out s.d", "check examples/brokers/checked.py"]
)
def test_lazy_imports_for_all_modules_change_no_verdict(line, tmp_path):
    (tmp_path / "examples").symlink_to(Path(__file__).parents[2] / "examples")
    command = [sys.executable, "-X", "lazy_imports=all", "-m", "roamcheck", *line.split()]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
