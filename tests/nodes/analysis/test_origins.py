"""A library is recognized by its installer's record, also outside site-packages."""

import os

import pytest

from roamcheck.nodes.analysis.origins import Origin, origin_of

EMPTY_FILE = "sha256=47DEQpj8HBSa-_TImW-5JCeuQeRkm5NMpJWZG3hSuFU,0"
INSTALLED = {"single": "single.py", "lib": "lib/__init__.py", "lib.part": "lib/part.py"}


@pytest.fixture
def target(tmp_path):
    """A folder as `pip install --target` leaves it."""
    (tmp_path / "lib").mkdir()
    for path in INSTALLED.values():
        (tmp_path / path).touch()
    (tmp_path / "lib-1.dist-info").mkdir()
    rows = [f"{path},{EMPTY_FILE}\n" for path in INSTALLED.values()]
    (tmp_path / "lib-1.dist-info/RECORD").write_text("".join(rows) + "lib-1.dist-info/RECORD,,\n")
    (tmp_path / "damaged-1.dist-info").mkdir()
    (tmp_path / "damaged-1.dist-info/RECORD").write_bytes(b"\xff")
    return tmp_path


def origin(name, file):
    return origin_of({"__name__": name, "__file__": str(file)})


@pytest.mark.parametrize("name", INSTALLED)
def test_a_recorded_file_is_a_library(target, name):
    assert origin(name, target / INSTALLED[name]) is Origin.LIBRARY


@pytest.mark.parametrize("name", ["model", "lib.added"])
def test_a_file_beside_a_library_is_the_users(target, name):
    file = target / f"{name.replace('.', '/')}.py"
    file.touch()
    assert origin(name, file) is Origin.USER


def test_an_edited_library_is_the_users(target):
    file = target / "single.py"
    assert origin("single", file) is Origin.LIBRARY
    file.write_text("COUNT = 0\n")
    os.utime(file, (1, 1))
    assert origin("single", file) is Origin.USER
