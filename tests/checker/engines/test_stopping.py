"""`first` stops at a witness only when no required property is left."""

from contextlib import nullcontext
from dataclasses import dataclass
from functools import partial

import pytest

import roamcheck
from roamcheck.checker.distributed_search import engine as spark
from support.local_cluster import PicklingCluster
from support.tables import sample


@dataclass(frozen=True)
class Counter:
    n: int = 0

    def timers(self):
        return {"count": 1} if self.n >= 0 else {}

    def timeout(self, _):
        assert self.n < 8
        yield Counter(self.n + 1)
        yield Counter(-1)


def one(counter):
    return counter.n == 1


def three(counter):
    return counter.n == 3


def below_five(counter):
    return counter.n < 5


def positive(counter):
    return counter.n > 0


@pytest.fixture(
    params=[
        {"engine": "reference"},
        {},
        {"debug": True},
        {"engine": "spark"},
    ],
    ids=["reference", "memoized", "compiled", "spark"],
)
def check_first(request, monkeypatch):
    monkeypatch.setattr(spark, "open_cluster", lambda _: nullcontext(PicklingCluster(2)))
    network = roamcheck.Network(
        {"counter": Counter()},
        sometimes=[one, three],
        always=[below_five],
        eventually_always=[positive],
    )
    return partial(roamcheck.check, network, first=True, **request.param)


@pytest.mark.parametrize(
    ("names", "depth"),
    sample([("one", 1), ("one three", 3), ("one below_five", 5), ("one no_exception", 8)], rows=11),
)
def test_search_ends_when_the_outcome_is_decided(check_first, names, depth):
    result = check_first(properties=names.split())
    assert (set(result.traces), result.stats.depth) == (set(names.split()), depth)


def test_witness_does_not_suppress_the_liveness_check_at_a_limit(check_first):
    check_first(properties=["one", "positive"], max_depth=4).assert_violated("positive")
