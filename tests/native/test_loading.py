"""The extension is built. A missing, damaged or stale one is explained, and never used."""

import shutil
import subprocess
import sys
from importlib.machinery import EXTENSION_SUFFIXES
from pathlib import Path

import pytest

from roamcheck import native
from roamcheck.checker.support.storage import sources
from roamcheck.nodes import module_roles as roles

REPORT = """
import sys
sys.path.insert(0, sys.argv[1])
from roamcheck import native
try:
    from roamcheck.native import extension
except ImportError:
    extension = None
assert native.is_built() == (extension is not None)
print(native.why_missing())
"""
SCANS = """
import sys
sys.path.insert(0, sys.argv[1])
from roamcheck.native.scans import value_of
print(value_of.__module__.rpartition(".")[2], value_of((("s1", 7),), "s1", None))
"""


@pytest.fixture
def copy(tmp_path):
    """The folder of a copy of the package, in an otherwise empty installation of roamcheck."""
    parent = tmp_path / "site" / "roamcheck"
    shutil.copytree(Path(native.__file__).resolve().parent, parent / "native")
    (parent / "__init__.py").touch()
    return parent / "native"


def output_of(code, site):
    command = [sys.executable, "-I", "-S", "-c", code, str(site)]
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout.strip()


def why_missing(site):
    return output_of(REPORT, site)


def test_the_extension_is_built_from_these_sources():
    """A failed build does not fail the installation, so this test is what notices it."""
    assert native.why_missing() is None


def test_python_files_do_not_make_the_build_stale(copy):
    (copy / "added.py").touch()
    assert why_missing(copy.parents[1]) == "None"


@pytest.mark.parametrize("source", ["extension.pyx", "added.pxi", "folder/added.h"])
def test_a_stale_build_is_not_used(copy, source):
    (copy / source).parent.mkdir(exist_ok=True)
    with (copy / source).open("a") as file:
        file.write("\n")
    assert "older than its sources; run make install" in why_missing(copy.parents[1])


def test_a_missing_build_names_the_fix(copy):
    for library in copy.glob("*.so"):
        library.unlink()
    assert "install Python's headers and a C compiler" in why_missing(copy.parents[1])


def test_a_damaged_build_names_the_error(copy):
    for library in copy.glob("*.so"):
        library.write_bytes(b"damaged")
    assert "cannot be loaded" in why_missing(copy.parents[1])


def test_the_extension_is_loaded_from_a_zip_file(copy, tmp_path):
    archive = shutil.make_archive(str(tmp_path / "wheel"), "zip", copy.parents[1])
    assert why_missing(archive) == "None"


def test_a_zip_file_for_another_python_is_explained(copy, tmp_path):
    for library in copy.glob("*.so"):
        library.rename(copy / f"{library.name.split('.')[0]}.cpython-30-other.so")
    archive = shutil.make_archive(str(tmp_path / "wheel"), "zip", copy.parents[1])
    assert "none for this Python and platform" in why_missing(archive)


@pytest.mark.parametrize("source", ["extension.pyx", "folder/added.pxi", "folder/added.h"])
def test_the_version_of_checkpoints_and_executors_covers_the_sources(copy, source):
    before = sorted(sources.source_files(copy, "native"))
    (copy / source).parent.mkdir(exist_ok=True)
    (copy / source).write_text("changed")
    assert sorted(sources.source_files(copy, "native")) != before
    assert native.__name__ in roles.VERDICT_PACKAGES


@pytest.mark.parametrize("is_zipped", [False, True], ids=["folder", "zip file"])
@pytest.mark.parametrize("fault", [None, "scans.py", "compiled_scans.pyx", "missing", "damaged"])
def test_only_a_current_build_replaces_the_plain_scans(copy, tmp_path, fault, is_zipped):
    (library,) = copy.glob(f"compiled_scans{EXTENSION_SUFFIXES[0]}")
    if fault == "missing":
        library.unlink()
    elif fault == "damaged":
        library.write_bytes(b"damaged")
    elif fault is not None:
        with (copy / fault).open("a") as file:
            file.write("\n")
    site = copy.parents[1]
    if is_zipped:
        site = shutil.make_archive(str(tmp_path / "wheel"), "zip", site)
    assert output_of(SCANS, site) == ("scans 7" if fault else "compiled_scans 7")
    assert why_missing(site) == "None"
