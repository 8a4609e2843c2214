"""The stored traces of programs depend on what these do, and not on the runtime's private names."""

import asyncio
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

import roamcheck
from roamcheck.nodes.errors import ReplayMismatch
from support.stored import SAMPLES

MODEL = SAMPLES / "0.4.0" / "tally.py"
RELEASED = MODEL.with_name("tally.is_small.jsonl")
RELEASED_WITH_SOCKET = MODEL.with_name("tally-socket.is_small.jsonl")
EDITED = "the model has changed since this trace was recorded, but it still replays"
RENAMED = (
    *("Socket", "Kernel", "Clock", "Loop", "Settings", "Bounds", "Sizes", "Resolver", "Forgetful"),
    *("Instant", "Disk", "Inode", "Folder", "Detail", "OpenFile", "Session"),
    *("inbox", "_settings", "_overlaps", "finalizers", "first_working", "endpoint"),
)
RECORD_AND_REPLAY = """
import sys, roamcheck
from roamcheck.programs.runtime.loop import LoopRenamed
model, *paths = sys.argv[1:]
system = roamcheck.load(model, params={"holds_socket": True})
roamcheck.check(system, first=True)["is_small"].trace.save("again.jsonl")
print([len(roamcheck.replay(*pair).warnings) for pair in zip(paths[::2], paths[1::2])])
"""


@pytest.fixture(scope="module")
def recorded(tmp_path_factory):
    path = tmp_path_factory.mktemp("recorded") / "trace.jsonl"
    system = roamcheck.load(MODEL, params={"holds_socket": True})
    roamcheck.check(system, first=True)["is_small"].trace.save(path)
    return path


def edited(folder, old="", new=""):
    path = folder / MODEL.name
    path.write_text("# A comment.\n" + MODEL.read_text().replace(old, new))
    return path


def edited_as_released(folder, old="", new=""):
    """Keep the connection open. The samples are from before asyncio closed a dropped writer."""
    (folder / "released").mkdir()
    path = edited(folder / "released", old, new)
    if hasattr(asyncio.StreamWriter, "__del__"):
        path.write_text(path.read_text().replace(".encode())", ".encode()); await reader.read()"))
    return path


def copy_with_other_names(folder):
    """Copy the package, rename private parts of `programs` alone, and give sockets a new field."""
    ignore = shutil.ignore_patterns("__pycache__")
    shutil.copytree(Path(roamcheck.__file__).parent, folder / "roamcheck", ignore=ignore)
    names = re.compile(rf"\b({'|'.join(RENAMED)})\b")
    found = set()
    additions = 0
    for path in [*(folder / "roamcheck" / "programs").rglob("*.py")]:
        text = path.read_text(encoding="utf-8")
        found.update(names.findall(text))
        text, count = re.subn(r"(?m)^( +)(?=self\.inbox(: .*)? = )", r"\1self.added = 1; ", text)
        additions += count
        path.write_text(names.sub(r"\1Renamed", text), encoding="utf-8")
        path.rename(path.with_name(names.sub(r"\1Renamed", path.name)))
    assert found == {*RENAMED}
    assert additions


def test_traces_depend_on_neither_private_names_nor_the_working_folder(tmp_path, recorded):
    copy_with_other_names(tmp_path / "package")
    (working := tmp_path / "working").mkdir(mode=0o710)
    former = edited_as_released(working)
    arguments = MODEL, recorded, edited(working), RELEASED, former, RELEASED_WITH_SOCKET, former
    output = subprocess.check_output(
        [sys.executable, "-c", RECORD_AND_REPLAY, *arguments],
        cwd=working,
        env=os.environ | {"PYTHONPATH": str(tmp_path / "package")},
        text=True,
    )
    assert output == "[1, 1, 2]\n"
    # The steps have the numbers of the outcomes, and the digests.
    again = (working / "again.jsonl").read_text()
    assert again.splitlines()[1:] == recorded.read_text().splitlines()[1:]


def test_other_line_endings_are_no_edit(tmp_path, recorded):
    (tmp_path / MODEL.name).write_text(MODEL.read_text(), newline="\r\n")
    assert not roamcheck.replay(recorded, tmp_path / MODEL.name).warnings


def test_an_added_comment_only_warns(tmp_path, recorded):
    assert roamcheck.replay(recorded, edited(tmp_path)).warnings == (EDITED,)
    assert roamcheck.replay(RELEASED, edited_as_released(tmp_path)).warnings == (EDITED,)


@pytest.mark.parametrize("word", ["global", "file", "local", "message"])
def test_changed_data_is_noticed_wherever_it_is(tmp_path, recorded, word):
    with pytest.raises(ReplayMismatch, match="differs from the recorded one"):
        roamcheck.replay(recorded, edited(tmp_path, f'"{word}', f'"{word}2'))


@pytest.mark.parametrize("trace", [RELEASED, RELEASED_WITH_SOCKET], ids=["plain", "socket"])
def test_a_released_trace_notices_a_changed_attribute(tmp_path, trace):
    with pytest.raises(ReplayMismatch):
        roamcheck.replay(trace, edited_as_released(tmp_path, "[1, 2, 3]", "[1, 2, 4]"))


def test_a_released_trace_says_when_its_states_cannot_be_compared():
    assert (
        "only its steps are compared" in roamcheck.replay(RELEASED_WITH_SOCKET, MODEL).warnings[0]
    )
