"""Helpers for the tests of findings in pinned libraries."""

import subprocess
import sys
from importlib.metadata import distributions
from pathlib import Path

import pytest

SCRIPTS = Path(__file__).parents[2] / "docs" / "findings" / "scripts"


def require(release):
    name, version = release.split("==")
    if version not in [found.version for found in distributions(name=name)]:
        pytest.skip(f"needs {release}")


def last_words(script):
    path = SCRIPTS / f"{script}.py"
    assert "roamcheck" not in path.read_text(encoding="utf-8")
    output = subprocess.check_output([sys.executable, path], text=True)
    return [line.split()[-1] for line in output.splitlines()]
