"""Imports from Spark's relative entries of `sys.path`, while a workspace changes the folder."""

import inspect
import pkgutil
import shutil
import sys
from importlib import import_module
from importlib.resources import files
from pathlib import Path
from subprocess import check_output
from zipfile import ZipFile

import pytest

from roamcheck.checker.cluster.bundle import Bundle
from roamcheck.checker.cluster.workspace import open_workspace

FILES = ("parcel/__init__.py", "parcel/early.py", "parcel/late/__init__.py", "parcel/late/deep.py")
SOURCE = "VALUE = 1\n"


@pytest.mark.parametrize("entry", ["./shipped.zip", "shipped.zip", "shipped"])
def test_relative_entry_of_the_path_is_still_found(entry, tmp_path, monkeypatch, request):
    monkeypatch.chdir(tmp_path)
    Path("shipped/parcel/late").mkdir(parents=True)
    for file in (*FILES, "parcel_extra.py", "parcel/data.txt"):
        Path("shipped", file).write_text(SOURCE)
    shutil.make_archive("shipped", "zip", "shipped")
    monkeypatch.setattr(sys, "path", [entry, *sys.path])
    request.addfinalizer(
        lambda: [sys.modules.pop(name) for name in [*sys.modules] if name.startswith("parcel")]
    )
    early = import_module("parcel.early")
    bundle = Bundle({}, frozenset(), {}, frozenset(), "/project", "digest", "another driver")

    for _ in range(2):
        with open_workspace(bundle).activate():
            assert Path.cwd().name == "project"
            assert import_module("parcel.late.deep").VALUE == 1
            assert import_module("parcel_extra").VALUE == 1
            assert inspect.getsource(early) == SOURCE
            assert files("parcel").joinpath("data.txt").read_text() == SOURCE
            assert pkgutil.get_data("parcel", "data.txt") == SOURCE.encode()
        assert sys.path.count(str(Path(entry).resolve())) == 1
        sys.path.insert(1, entry)  # as Spark does for each task


def test_own_frames_are_hidden_if_the_wheel_has_a_relative_path(tmp_path):
    package = files("roamcheck")
    with ZipFile(tmp_path / "wheel.zip", "w") as wheel:
        for file in package.rglob("*.py"):
            wheel.write(file, file.relative_to(package.parent))
    script = """
import pathlib, sys
sys.path.insert(0, "./wheel.zip")
from roamcheck.checker.cluster.workspace import make_import_paths_absolute
from roamcheck.checker.verdicts.failures import is_shown
make_import_paths_absolute()
from roamcheck.checker.cluster.actions import task_slots
for function in (is_shown, task_slots):
    file = function.__code__.co_filename
    print("wheel.zip" in file, is_shown(pathlib.Path(file)))
"""
    printed = check_output([sys.executable, "-c", script], cwd=tmp_path, text=True)
    assert printed.split() == ["True", "False"] * 2
