"""Helpers for the tests of findings in pinned libraries."""

import os
import re
import subprocess
import sys
from importlib.metadata import distributions
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
SCRIPTS = ROOT / "docs" / "findings" / "scripts"


def pins_in(file):
    return re.findall(r"[\w-]+==[\d.]+", (ROOT / file).read_text(encoding="utf-8"))


INSTALLED_APART = pins_in("tests/libraries.txt")


def mark_library_rows(items):
    """Mark as `library` the rows whose parameter `release` is in tests/libraries.txt."""
    for item in items:
        if hasattr(item, "callspec") and item.callspec.params.get("release") in INSTALLED_APART:
            item.add_marker("library")


def require(release):
    """End the test unless an import would get this release.

    The test fails under `make check-libraries`, and is skipped elsewhere.
    """
    assert release in INSTALLED_APART + pins_in("pyproject.toml"), f"nothing installs {release}"
    name, version = release.split("==")
    first_on_path = next(iter(distributions(name=name)), None)
    if first_on_path and first_on_path.version == version:
        return
    if os.environ.get("ROAMCHECK_LIBRARIES") == "required":
        pytest.fail(f"{release} is not installed")
    pytest.skip(f"needs {release}")


def last_words(script):
    path = SCRIPTS / f"{script}.py"
    assert "roamcheck" not in path.read_text(encoding="utf-8")
    output = subprocess.check_output([sys.executable, path], text=True)
    return [line.split()[-1] for line in output.splitlines()]
