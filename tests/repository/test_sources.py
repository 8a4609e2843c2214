"""The tools that walk the source see all of it, and fail if a folder is empty or missing."""

import re
import shutil
import subprocess
import sys
from importlib.resources import files
from pathlib import Path

import mutation
import pytest

from roamcheck.checker.support.storage import sources as hashed
from support.sources import FOLDERS, ROOT, files_in, source_files

# `roamcheck` is a folder inside `app`, and the examples are only read as text.
PACKAGES = sorted(FOLDERS.keys() - {"roamcheck", "examples"})


def output_of(*command, **options):
    return subprocess.check_output(command, cwd=ROOT, text=True, **options)


def test_each_folder_of_python_code_is_in_a_package():
    folders = {path.parent for path in files_in(ROOT, "*/__init__.py")}
    folders |= {path.parent for path in files_in(ROOT / "extensions", "*/*.py")}
    assert folders - {ROOT / "examples"} == {FOLDERS[name] for name in PACKAGES}


@pytest.mark.parametrize("package", PACKAGES)
def test_the_installation_has_each_file_for_mypy_and_the_hashes_to_read(package):
    installed = hashed.source_files(files(f"roamcheck.{package}"), package)
    assert {name for name, _ in installed if name.endswith(".py")} == {
        name for name, _ in source_files(package) if not name.startswith("app/_parent/")
    }


def test_ruff_reads_each_file():
    read = output_of(sys.executable, "-m", "ruff", "check", "--show-files").splitlines()
    assert {path for _, path in source_files(*PACKAGES)} <= {*map(Path, read)}


def test_the_installation_is_repeated_for_a_new_file_of_any_package():
    folders = re.search(r"packages=\((.*)\)", (ROOT / ".ci/install").read_text("utf-8"))[1]
    assert {FOLDERS[name].relative_to(ROOT).parts[0] for name in PACKAGES} == {*folders.split()}


def test_the_table_of_mutation_names_real_files_and_tests():
    for targets, tests in mutation.TARGETS.items():
        paths = [*mutation.expand(targets), *(f"tests/{path}" for path in mutation.expand(tests))]
        assert [path for path in paths if not (ROOT / path).exists()] == []


@pytest.mark.parametrize("file", ["checker/hooks.py", "extensions/pubsub/judge.py"])
def test_mutation_finds_the_module_of_a_file(file):
    assert mutation.source_of(file) == (ROOT / file).read_text(encoding="utf-8")


@pytest.mark.parametrize("name", [".", "missing"])
def test_the_walker_fails_without_files(name, tmp_path):
    with pytest.raises(AssertionError, match="has no"):
        files_in(tmp_path / name, "**/*.py")


@pytest.mark.parametrize("is_missing", [False, True], ids=["empty", "missing"])
def test_the_build_fails_if_a_package_has_no_sources(is_missing, tmp_path):
    command = [sys.executable, "-c", "import setup; setup.packages()"]
    for name in "setup.py", "pyproject.toml":
        shutil.copy(ROOT / name, tmp_path)
    for folder in FOLDERS.values():
        copy = tmp_path / folder.relative_to(ROOT)
        copy.mkdir(parents=True, exist_ok=True)
        (copy / "__init__.py").touch()
    subprocess.run(command, cwd=tmp_path, capture_output=True, check=True)

    (tmp_path / "extensions/server/__init__.py").unlink()
    if is_missing:
        (tmp_path / "extensions/server").rmdir()
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True)
    assert done.returncode != 0
    assert "extensions/server has no sources" in done.stderr
