"""A warning about a program points at something that its user can act on."""

import sys

import pytest

from support.commands import roamcheck
from support.one_program import OneProgram

LIBRARY = """
from functools import cache

@cache
def text(key): return key, str(key)

@cache
def table(key): return [key]

def close_all(): return [*{1, 2}]

def slot(key): return hash(key) & 7

def shard(key): return hash(key) % 3
"""


@pytest.fixture
def library(tmp_path, monkeypatch):
    folder = tmp_path / "site-packages"
    folder.mkdir()
    (folder / "installed.py").write_text(LIBRARY)
    monkeypatch.syspath_prepend(folder)
    yield
    sys.modules.pop("installed", None)


def warnings_of(body, folder):
    return OneProgram(body, module="import installed").check(folder).warnings


@pytest.mark.parametrize("options", [(), ("--deviations", "1")])
@pytest.mark.parametrize(("function", "is_assumed"), [("table", True), ("text", False)])
def test_a_cache_of_mutable_results_is_an_assumption(
    function, is_assumed, options, library, tmp_path
):
    path = OneProgram(f"installed.{function}(1)", module="import installed").write(tmp_path)
    done = roamcheck("check", path, "--strict", *options, cwd=tmp_path)
    assert done.returncode == 0, done.stderr
    assert ("changes a result that installed keeps" in done.stdout) == is_assumed


def test_ordinary_library_code_gets_no_warning(library, tmp_path):
    assert not warnings_of("installed.text(1), installed.close_all(), installed.slot(1)", tmp_path)


@pytest.mark.parametrize(
    ("body", "start"),
    [
        ("installed.shard(1)", "hash() is used at site-packages/installed.py:14"),
        ("x = len([*set('abcdef')])", "a set is iterated at subject.py:10"),
    ],
)
def test_a_real_gap_is_located(body, start, library, tmp_path):
    (warning,) = warnings_of(body, tmp_path)
    assert warning.startswith(start)
