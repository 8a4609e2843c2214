"""A stub of a standard function also applies where a library imported it by name."""

import sys
import time
from types import ModuleType

import pytest

from roamcheck import Network, Node, check

GENERAL, SPECIFIC = ("time.monotonic", lambda node: 1), ("clock_library.now", lambda node: 2)


@pytest.mark.parametrize(
    ("entries", "expected"), [([GENERAL], 1), ([GENERAL, SPECIFIC], 2), ([SPECIFIC, GENERAL], 2)]
)
def test_library_alias_gets_the_most_specific_stub_and_is_restored(entries, expected, monkeypatch):
    library = ModuleType("clock_library")
    library.now = time.monotonic
    monkeypatch.setitem(sys.modules, library.__name__, library)

    class Reader(Node):
        stubs = dict(entries)  # noqa: RUF012

        def __init__(self):
            self.time = library.now()

    def reads_stub(reader):
        return reader.time == expected

    check(Network({"reader": Reader()}, always=[reads_stub])).assert_holds()
    assert library.now is time.monotonic
