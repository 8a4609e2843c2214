"""An aggregate or a text of a set is taken to be free of order only where it is."""

import logging
from collections import defaultdict
from dataclasses import dataclass, field, replace
from typing import Any

import pytest

import roamcheck
from roamcheck import Network, Node, Tell

LOG = logging.getLogger(__name__)


@dataclass(order=True, frozen=True)
class Offer:
    ballot: int
    value: str = field(compare=False)


OFFERS = {"x": Offer(1, "commit"), "y": Offer(1, "abort"), "z": Offer(0, "none")}
WEIGHTS = {"x": 0.1, "y": 0.2, "z": 0.3}
ONES = {"x": 1, "y": True, "z": 0}
PAIRS = {"x": (0, 0), "y": (1, None), "z": (1, 2)}
PARTIAL = {"x": True}


def or_error(compute):
    def guarded(members):
        try:
            return compute(members)
        except (KeyError, TypeError):
            return "error"

    return guarded


def first_key_added(members):
    seen = defaultdict(int)
    sum(seen[member] for member in members)
    return next(iter(seen))


def logged(members):
    LOG.debug(f"members: {members}")
    return all(member in members and member != "a" for member in members)


def check(compute, is_frozen=False, members="xyz"):
    class Live(Node):
        def __init__(self):
            self.members = set(members)
            self.result = None

        def receive(self, sender, message):
            self.result = repr(compute(self.members))

    @dataclass(frozen=True)
    class Frozen:
        members: frozenset
        result: Any = None

        def receive(self, sender, message):
            return replace(self, result=repr(compute(self.members)))

    def agree(a, b):
        return None in (a.result, b.result) or a.result == b.result

    nodes = {name: Frozen(frozenset(members)) if is_frozen else Live() for name in "ab"}
    return roamcheck.check(Network(nodes, moves=[Tell("a", 0), Tell("b", 0)], always=[agree]))


@pytest.mark.parametrize("is_frozen", [False, True])
@pytest.mark.parametrize(
    "compute",
    [
        lambda s: max(OFFERS[p] for p in s).value,
        lambda s: sorted([OFFERS[p] for p in s])[-1].value,
        lambda s: max(ONES[p] for p in s),
        lambda s: max({ONES[p] for p in s}),
        lambda s: sum(1e308 if p != "z" else -1e308 for p in s),
        or_error(lambda s: any(PARTIAL[p] for p in s)),
        or_error(lambda s: min(PAIRS[p] for p in s)),
        first_key_added,
        str,
        lambda s: f"{s}",
        lambda s: repr([s]),
    ],
)
def test_result_that_depends_on_the_order_is_explored(compute, is_frozen):
    assert check(compute, is_frozen)["agree"].trace.length == 2


@pytest.mark.parametrize(
    "compute",
    [
        lambda s: sorted(s),
        lambda s: max(WEIGHTS.get(p, 0.0) for p in s),
        lambda s: sum(OFFERS[p].ballot for p in s if p in OFFERS),
        lambda s: len({(p, 1) for p in s}),
        lambda s: max((p, LOG) for p in s)[0],
        logged,
    ],
)
def test_order_free_use_of_a_large_set_tries_no_orders(compute):
    result = check(compute, members="uvwxyz")
    assert result["agree"].trace is None
    assert not result.warnings


@pytest.mark.parametrize(
    ("compute", "warning"),
    [
        (lambda s: hash("key") % 64, "hash() is used"),
        (lambda s: sorted("ab", key=hash), "hash() is used"),
        (lambda s: f"{set('ab')}", "only one of its orders"),
        (lambda s: str([set("ab")]), "only one of its orders"),
        (lambda s: max(OFFERS[p] for p in set("xy")), "only one of its orders"),
    ],
)
def test_dependence_on_the_hash_seed_gets_a_warning(compute, warning):
    assert warning in " ".join(check(compute).warnings)


def test_aggregate_over_attributes_of_the_node_tries_no_orders():
    class Leader(Node):
        def __init__(self):
            self.peers = set("abcdef")
            self.matched = dict.fromkeys("abcdef", 1)

        def receive(self, sender, message):
            self.votes = sum(self.matched[p] >= message for p in self.peers if p != self.name)

    assert not roamcheck.check(Network({"a": Leader()}, moves=[Tell("a", 1)])).warnings
