"""A stored trace knows a program's state in a way that is alike in every process."""

import sys

import pytest

from roamcheck import Network, Program, check, replay
from roamcheck.checker.counterexamples.traces.stored import network_format
from roamcheck.checker.stored.digests import unsorted_portable_digest

LIBRARY = """
class Early(Exception): pass
class Late(Exception): pass
ERRORS = [Early, Late]

class Retry:
    def __init__(self):
        self.errors = tuple(ERRORS)
"""


@pytest.fixture
def retrying(tmp_path, monkeypatch):
    folder = tmp_path / "site-packages"
    folder.mkdir()
    (folder / "retrying.py").write_text(LIBRARY)
    monkeypatch.syspath_prepend(folder)
    yield __import__("retrying")
    del sys.modules["retrying"]


class Client(Program):
    def __init__(self):
        from retrying import Retry

        self.retry = Retry()

    async def main(self):
        pass


def network():
    return Network({"client": Client()}, always=[lambda client: False])


def stored_trace(folder):
    (trace,) = check(network()).traces.values()
    trace.save(folder / "trace.jsonl")
    return folder / "trace.jsonl"


def test_a_library_may_order_classes_by_their_addresses(retrying, tmp_path):
    path = stored_trace(tmp_path)
    retrying.ERRORS.reverse()
    assert replay(path, network()).violation


def test_the_digests_of_earlier_releases_keep_that_order(retrying, tmp_path, monkeypatch):
    retrying.ERRORS.reverse()
    current = stored_trace(tmp_path).read_text()
    with monkeypatch.context() as patch:
        patch.setattr(
            network_format, "portable_digest", lambda state, **_: unsorted_portable_digest(state)
        )
        path = stored_trace(tmp_path)
    assert path.read_text() != current
    assert replay(path, network()).violation
