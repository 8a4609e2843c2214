"""Fixtures of the tests of the manual."""

import pytest

from support.manual import ROOT


@pytest.fixture
def folder(tmp_path):
    """Return a working directory that contains `traces/` and `examples/`."""
    for name in ("traces", "examples"):
        (tmp_path / name).symlink_to(ROOT / name)
    return tmp_path
