"""A warning about a program points at something that its user can act on."""

import sys

import pytest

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


def test_ordinary_library_code_gets_no_warning(library, tmp_path):
    assert not warnings_of("installed.text(1), installed.close_all(), installed.slot(1)", tmp_path)


@pytest.mark.parametrize(
    ("body", "start"),
    [
        (
            "installed.table(1)",
            "changes to the results of functools.cache at site-packages/installed.py:7",
        ),
        ("installed.shard(1)", "hash() is used at site-packages/installed.py:14"),
        ("self.result = [*{1, 2}]", "a set may be iterated at subject.py:10"),
    ],
)
def test_a_real_gap_is_located(body, start, library, tmp_path):
    (warning,) = warnings_of(body, tmp_path)
    assert warning.startswith(start)
