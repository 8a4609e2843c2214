"""The watch for decisions by dates follows calls of `sorted`, and keeps nothing alive."""

import weakref
from contextlib import suppress
from datetime import datetime
from types import SimpleNamespace

import pytest

from roamcheck.programs.runtime.time.decisions import DecisionWatch
from roamcheck.programs.runtime.time.tracing import tracing


class Scope:
    def returns(self):
        self.tasks = set()  # as anyio's `CancelScope.__init__` ends

    def raises(self):
        min([])


def watched(decisions):
    watch = DecisionWatch(SimpleNamespace(date_decision=None))
    watch.note = decisions.append
    return tracing(watch.watch_of, give_up=pytest.fail, has_begun=False)


@pytest.mark.parametrize("method", [Scope.returns, Scope.raises])
def test_a_finished_call_is_freed_at_once(method):
    scope = Scope()
    reference = weakref.ref(scope)
    with watched([]):
        with suppress(ValueError):
            method(scope)
        del scope
        assert reference() is None


def test_a_sort_key_that_sorts_is_still_seen():
    date = datetime(2024, 1, 1)
    decisions = []

    def sort():
        return sorted([1], key=lambda number: (min(number, 2), date))

    with watched(decisions):
        sort()
    assert decisions
