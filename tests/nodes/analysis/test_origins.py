"""A library is recognized by its installer's record, also outside site-packages."""

import http.server
import os
from unittest.mock import Mock

import pytest

from roamcheck.model.classes.calls import NodeFailure, place_of
from roamcheck.nodes.analysis.origins import Origin, origin_of, short_path
from roamcheck.server import event_loop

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


def test_only_the_users_files_are_named_without_a_folder(target, monkeypatch):
    monkeypatch.syspath_prepend(target)
    names = {
        target / "part.py": "part.py",
        target / "lib/added.py": "added.py",
        target / "lib/part.py": "lib/part.py",
        target / "single.py": f"{target.name}/single.py",
        "/env/site-packages/websockets/asyncio/server.py": "websockets/asyncio/server.py",
        "/env/dist-packages/server.py": "dist-packages/server.py",
        "/src/my-packages/server.py": "server.py",
        http.server.__file__: "http/server.py",
        event_loop.__file__: "roamcheck/server/event_loop.py",
    }
    assert {path: short_path(str(path)) for path in names} == names


def test_a_failure_is_shown_with_its_package_and_stored_as_before():
    with pytest.raises(KeyError) as caught:
        exec(compile("{}[0]", "/env/site-packages/lib/server.py", "exec"), {"__name__": "lib"})
    assert place_of(caught.value) == "KeyError at lib/server.py:1"
    assert NodeFailure.place.func(Mock(error=caught.value)) == "KeyError at server.py:1"
