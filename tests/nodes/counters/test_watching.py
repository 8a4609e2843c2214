"""No way to tell a Number from an int, or to look it up, goes unnoticed."""

import collections
import copy
import dataclasses
import enum
import functools
import heapq
import json
import logging
import marshal
import operator
import pickle
import struct
import sys
from datetime import timedelta

import pytest

from roamcheck.nodes.counters.ledger import Ledger, Resolution, counting
from roamcheck.nodes.counters.number import number_at
from roamcheck.nodes.guards.reachability import Scan

LOG = logging.getLogger(__name__)
KIND = type
PROBES = (type,)
SERIALIZE = pickle.dumps  # the name `dumps` would start a watch, which refuses the call by itself
Code = enum.IntEnum("Code", {"NONE": 1000})


@dataclasses.dataclass(frozen=True)
class Id:
    number: int
    origin: str = "a"


@functools.singledispatch
def kind_of(value):
    return "other"


kind_of.register(int, lambda value: "int")


def attempt(function, *arguments):
    try:
        return function(*arguments)
    except Exception:
        return None


def matched(value):
    match value:
        case int(number) | {1000: number}:
            return number


def collapsed(n, m):
    table = {n: 1}
    table.update({1000: 2})
    return table[n]


def ask(function):
    """Call it with n < m, both above 0, and with as much of a watch as it turns out to need."""
    scan = Scan(lambda path: False)
    scan.add("", function)
    ledger = Ledger(Resolution(floor=0))
    while True:
        with counting(ledger):
            numbers = number_at(("", 1, 1)), number_at(("", 2, 2))
            result = ledger.run_scanned(scan, function, *numbers)
        if ledger.needs.watched == ledger.has.watched:
            return ledger, result
        ledger = Ledger(ledger.has._replace(watched=ledger.needs.watched))


UNCERTAIN = [
    lambda n, m: type(n) is int,
    lambda n, m: KIND(n),
    lambda n, m: PROBES[0](n),
    lambda n, m: type(*[n]),
    lambda n, m: [*map(type, [n])],
    lambda n, m: n is m,
    lambda n, m: operator.is_(n, m),
    lambda n, m: id(n),
    lambda n, m: hash(("a", n)) % 2,
    lambda n, m: n.__hash__(),
    lambda n, m: (5).__lt__(n),
    lambda n, m: attempt(json.dumps, [n]),
    lambda n, m: json.dumps(n, default=lambda _: None),
    lambda n, m: attempt(marshal.dumps, n),
    lambda n, m: attempt(timedelta, n),
    lambda n, m: attempt(int.bit_length, n),
    lambda n, m: attempt(operator.mul, n, 2),
    lambda n, m: struct.pack("B", n),
    lambda n, m: pickle.dumps(n),
    lambda n, m: SERIALIZE(n),
    lambda n, m: str(Id(n)),
    lambda n, m: n in range(500, 502),
    lambda n, m: n in {1000},
    lambda n, m: n in frozendict({1000: 1}),
    lambda n, m: n in {1000.0},
    lambda n, m: n + 1 in {m},
    lambda n, m: n in set(map(ord, "xy")),
    lambda n, m: n in {k * 100 for k in range(3)},
    lambda n, m: ("a", n) in {("a", 1000)},
    lambda n, m: Id(1000) in {Id(n)},
    lambda n, m: {n: 1}.get(1000),
    lambda n, m: attempt(lambda: {n: 1}[1000]),
    lambda n, m: attempt(operator.itemgetter(1000), {n: 1}),
    lambda n, m: attempt(Code, n),
    lambda n, m: matched({n: 1}),
    lambda n, m: len({n, 1000}),
    lambda n, m: [*{n: 1, 1000: 2}.values()],
    lambda n, m: [*map(len, [{n, 1000}])],
    lambda n, m: {n} & {1000},
    lambda n, m: {n: 1}.keys() - [1000],
    lambda n, m: [{n}] == [{1000}],
    lambda n, m: {n} in [{1000}],
    lambda n, m: Id(frozenset({n})) == Id(frozenset({1000})),
    lambda n, m: frozenset({n}) in {frozenset({1000})},
    lambda n, m: {n}.isdisjoint(range(500, 600)),
    lambda n, m: {n}.isdisjoint(k * 100 for k in range(3)),
    lambda n, m: {1000}.isdisjoint(k for k in [n]),
    lambda n, m: [*map({1000: 1}.get, [n])],
    lambda n, m: collections.Counter([n, 1000]).most_common(),
    lambda n, m: collections.ChainMap({n: 1}).get(1000),
    collapsed,
]
CERTAIN = [
    lambda n, m: isinstance(n, int) and n.__class__ is int and not hasattr(n, "level"),
    lambda n, m: kind_of(n) == "int" and matched(n) == n,
    lambda n, m: type(Id(n)) is Id and n is not None and n is not Code.NONE,
    lambda n, m: attempt(len, n) is None,
    lambda n, m: len({n, m, n, 0}) == 3,
    lambda n, m: {n: 1000}.get(m, 500) == 500,
    lambda n, m: ("a", n) not in {("a", m), ("b", 1000)},
    lambda n, m: Id(n) not in {Id(m), Id(1000, "b")},
    lambda n, m: {"a": n, 8080: m}[8080] == m,
    lambda n, m: sorted({m, n} - {n}) == [m],
    lambda n, m: {n}.union(k for k in [m]) == {n, m},
    lambda n, m: max(0, n) == heapq.nsmallest(1, {n, m})[0],
    lambda n, m: copy.deepcopy({n: [m]}) == {n: [m]},
    lambda n, m: dataclasses.asdict(dataclasses.replace(Id(n), number=m))["number"] in {m},
]


def test_an_uncertain_answer_is_noticed():
    assert [f.__code__.co_firstlineno for f in UNCERTAIN if ask(f)[0].is_exact] == []


def test_a_certain_answer_is_given():
    for function in CERTAIN:
        ledger, result = ask(function)
        assert (result, ledger.refused, ledger.needs) == (True, {}, ledger.has), function.__code__


def test_texts_for_people_cost_nothing():
    def show(n, m):
        print(n, f"{m:3}", Id(n))
        text = "got " + str(n)
        print(text, file=sys.stderr)
        LOG.warning("%d of %s", n, str(m))

    def fail(n):
        raise ValueError(f"stale: {n}")

    ledger, _ = ask(show)
    with counting(ledger), pytest.raises(ValueError, match="stale"):
        ledger.run(fail, number_at(("", 1, 1)))
    assert ledger.is_exact
    assert not ask(lambda n, m: attempt(fail, n))[0].is_exact


def test_a_cache_keeps_no_number():
    successor = functools.cache(lambda n, step: n + step)
    ask(lambda n, m: successor(n, 1))
    assert successor.cache_info().currsize == 0


def test_code_that_was_watched_before_is_watched_beside_a_profile_hook():
    def probe(n, m):
        return type(n)

    ask(probe)
    sys.setprofile(lambda *event: None)
    try:
        ledger, _ = ask(probe)
    finally:
        sys.setprofile(None)
    assert "calls type()" in next(iter(ledger.refused))
