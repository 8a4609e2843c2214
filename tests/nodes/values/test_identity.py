"""Values that Python calls equal stay distinct in every engine, cache and digest."""

import asyncio
import json
import re
from collections import OrderedDict, defaultdict, namedtuple
from contextlib import closing
from dataclasses import InitVar, dataclass, field, make_dataclass, replace
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum, IntEnum, IntFlag, StrEnum
from fractions import Fraction
from functools import cache, cached_property, partial
from ipaddress import ip_address, ip_network
from pathlib import PurePosixPath
from types import MappingProxyType
from typing import Any
from uuid import UUID

import pytest
from hypothesis import given
from hypothesis import strategies as st

import roamcheck
from roamcheck import ALL, Change, Inject, Network, Note
from roamcheck.checker.counterexamples.traces.stored import network_format
from roamcheck.checker.distributed_search.codec import ValueCodec
from roamcheck.checker.stored import network_reader
from roamcheck.checker.stored.digests import former_canonical
from roamcheck.nodes.errors import ModelError, ReplayMismatch
from roamcheck.nodes.values.identity import (
    attributes,
    canonical,
    clear_cache,
    identity,
)
from support.tables import sample

Commit, Abort = namedtuple("Commit", "txn"), namedtuple("Abort", "txn")
Level, Word, Bits = IntEnum("Level", "LOW"), StrEnum("Word", "a"), IntFlag("Bits", "X")


@dataclass(frozen=True)
class Hidden:
    value: Any = field(compare=False, repr=False)


@dataclass(frozen=True)
class Undeclared:
    value: InitVar[int]

    def __post_init__(self, value):
        object.__setattr__(self, "stored", value)


class AlwaysEqual:
    def __init__(self, value):
        self.value = value

    def __eq__(self, other):
        return True

    def __hash__(self):
        return 0


class Price(Decimal):
    def __new__(cls, amount, currency=None):
        price = super().__new__(cls, amount)
        if currency:
            price.currency = currency
        return price


class Rounded(Decimal):
    def __reduce__(self):
        return Rounded, (round(self),)


class Code(Enum):
    OK = 0

    @classmethod
    def _missing_(cls, value):
        member = object.__new__(cls)
        member._name_ = "UNKNOWN"
        member._value_ = value
        return member


class Timeout(Exception):
    def __eq__(self, other):
        return type(other) is Timeout

    def __hash__(self):
        return 0


@dataclass(frozen=True, init=False)
class Deadline(date):
    pass


class Unlisted(list):
    def __iter__(self):
        return iter(())


class Sorted(dict):
    def __iter__(self):
        return iter(sorted(self.keys()))

    def values(self):
        return map(self.get, self)


PAIRS = {
    "fold": (datetime(2020, 1, 1), datetime(2020, 1, 1, fold=1)),
    "fold of a time": (time(1), time(1, fold=1)),
    "attribute of a decimal": (Price(1, "EUR"), Price(1, "USD")),
    "own pickling": (Rounded("1.1"), Rounded("1.2")),
    "missing members": (Code(1), Code(2)),
    "arguments of an exception": (Timeout(1), Timeout(2)),
    "dataclass with a library base": (Deadline(2020, 1, 1), Deadline(2020, 1, 2)),
    "own iteration": (Hidden(Unlisted([1])), Hidden(Unlisted([2]))),
    "own order": (Hidden(Sorted(a=1, b=2)), Hidden(Sorted(b=2, a=1))),
    "proxied factory": tuple(Hidden(MappingProxyType(defaultdict(f))) for f in (int, list)),
    "named tuples": (Commit(1), Abort(1)),
    "tuple": ((1,), Commit(1)),
    "bool": (1, True),
    "float": (1, 1.0),
    "signed zero": (0.0, -0.0),
    "text": (1, "1"),
    "int enum": (1, Level.LOW),
    "str enum": ("a", Word.a),
    "unnamed flags": (Bits(2), Bits(4)),
    "compare=False": (Hidden(1), Hidden(2)),
    "hidden dict": (Hidden({"a": [1]}), Hidden({"a": [True]})),
    "undeclared attribute": (Undeclared(1), Undeclared(2)),
    "custom eq": (AlwaysEqual(1), AlwaysEqual(2)),
    "classes": (Hidden, Undeclared),
    "namesakes": tuple(make_dataclass("Twin", ["x"], frozen=True)(1) for _ in range(2)),
    "lambdas": (lambda: 1, lambda: 2),
    "builtins": (min, max),
    "partials": (partial(min, 1), partial(min, True)),
    "sentinels": (object(), object()),
    "decimals": (Decimal("1.0"), Decimal("1.00")),
    "fraction": (Fraction(1), 1),
    "ranges": (range(0), range(1, 1)),
}
ENGINES = [{"engine": "reference"}, {}, {"debug": True}]  # the last is compiled from the start


@dataclass(frozen=True)
class Keeper:
    value: Any = None

    def receive(self, sender, message):
        return Keeper(message)

    def noted(self, word):
        return Keeper(word)


@dataclass(frozen=True)
class Sender:
    options: tuple

    def receive(self, sender, message):
        for sends in self.options:
            yield self, sends


def network(route, first, second):
    """Return a network in which either value reaches the keeper by this route."""

    def sending(*options, **keywords):
        nodes = {"a": Sender(options), "keeper": Keeper()}
        return Network(nodes, moves=[Inject("a", "go")], **keywords)

    def switch(environment):
        return Change(environment=(second,))

    def report(environment):
        return Change(tells=[("keeper", environment[0])])

    both, alone = (("keeper", first), ("keeper", second)), {"keeper": Keeper()}
    net = {
        "initial": Network([{"keeper": Keeper(first)}, {"keeper": Keeper(second)}]),
        "fifo": sending(both[:1], both[1:]),
        "lossy": sending(both, losses=1),
        "unordered": sending(both, order="any"),
        "duplicated": sending(both, order="any", duplicates=ALL),
        "note": sending((Note("keeper", first),), (Note("keeper", second),)),
        "move": Network(alone, may=[Inject(*send) for send in both]),
        "environment": Network(alone, moves=[switch, report], environment=(first,)),
    }[route]

    def has_first(keeper):
        return identity(keeper.value) == identity(first)

    def has_second(keeper):
        return identity(keeper.value) == identity(second)

    return replace(net, sometimes=[has_first, has_second])


@cache
def stats_of_strings(route):
    return roamcheck.check(network(route, "x", "y")).stats


def assert_like_distinct_strings(route, pair):
    control = stats_of_strings(route)
    for options in ENGINES:
        result = roamcheck.check(network(route, *pair), **options)
        assert result.exit_code == 0
        assert result.stats.states == control.states
        assert result.stats.transitions == control.transitions


@pytest.mark.parametrize("name", sample(PAIRS, rows=7))
def test_equal_values_such_as_1_and_true_give_distinct_states(name):
    assert_like_distinct_strings("unordered", PAIRS[name])


@pytest.mark.parametrize("name", ["named tuples", "compare=False"])
@pytest.mark.parametrize(
    "route",
    sample(["initial", "fifo", "lossy", "duplicated", "note", "move", "environment"], rows=7),
)
def test_equal_but_distinguishable_values_stay_distinct_however_they_reach_a_node(route, name):
    assert_like_distinct_strings(route, PAIRS[name])


VALUES = st.recursive(
    st.sampled_from([0, 1, True, 1.0, None, "", "1", "',", "\0", b"1", Level.LOW]),
    lambda parts: st.lists(parts, max_size=2).map(tuple) | parts.map(Commit) | parts.map(Abort),
    max_leaves=4,
)


@given(st.lists(VALUES, max_size=8))
def test_canonical_state_encoding_is_injective(values):
    assert len({*map(canonical, values)}) == len({*map(repr, values)})


@pytest.mark.parametrize(
    "build",
    [
        lambda n: date(2000, 1, n),
        timedelta,
        Fraction,
        ip_address,
        ip_network,
        lambda n: UUID(int=n),
        lambda n: PurePosixPath(str(n)),
        lambda n: re.compile(str(n)),
        lambda n: OrderedDict(a=n),
        lambda n: 10**5000 * n,
        lambda n: frozenset({8, 0, n}),
    ],
)
def test_standard_library_values_in_states_are_compared_by_content(build):
    assert identity(build(1)) == identity(build(1)) != identity(build(2))


def test_cached_property_does_not_affect_state_identity():
    @dataclass(frozen=True)
    class Square:
        side: int

        @cached_property
        def area(self):
            return self.side**2

    square = Square(2)
    before = identity(square)
    assert square.area == 4
    clear_cache()
    assert identity(square) == before


def test_self_referential_values_in_states_are_compared_by_structure():
    first, second = [], []
    first.append(first)
    second.append(second)
    assert identity(first) == identity(second) != identity([[]])


def test_node_without_eq_is_compared_by_fields():
    @dataclass(frozen=True, eq=False)
    class Switch:
        on: bool = False

        def receive(self, sender, message):
            return Switch(not self.on)

    net = Network({"a": Switch()}, may=[Inject("a", "flip")])
    assert [roamcheck.check(net, **options).stats.states for options in ENGINES] == [2, 2, 2]


def test_spark_serialization_rejects_a_value_that_would_not_round_trip():
    codec = ValueCodec()
    assert vars(codec.deserialize(codec.serialize(Undeclared(1)))) == vars(Undeclared(1))
    with pytest.raises(ModelError, match="cannot be sent to Spark"):
        codec.serialize(Undeclared(object()))


def stays_empty(keeper):
    return keeper.value is None


def delivering(message):
    return replace(network("fifo", message, message), sometimes=(), always=[stays_empty])


def test_trace_digests_distinguish_value_types_and_legacy_traces_still_replay(tmp_path):
    path = tmp_path / "trace.jsonl"
    roamcheck.check(delivering(Commit(1)))["stays_empty"].trace.save(path)
    assert roamcheck.replay(path, delivering(Commit(1))).length == 2
    with pytest.raises(ReplayMismatch):
        roamcheck.replay(path, delivering(Abort(1)))

    header, *steps = map(json.loads, path.read_text().splitlines())
    del header["exact_digests"]
    path.write_text("".join(json.dumps(line) + "\n" for line in [header, *steps]))
    assert roamcheck.replay(path, delivering(Commit(1))).length == 2

    # Earlier releases wrote the first of two equal values for both.
    header["digest"] = network_format.state_digest(((0,), (0,)))
    recording = network_reader.loads("\n".join(map(json.dumps, [header, *steps])), "old")
    assert recording.has_state(0, ((0,), (False,)))


def test_trace_shows_a_change_between_equal_values_of_different_types():
    def never_aborts(keeper):
        return type(keeper.value) is not Abort

    net = Network({"keeper": Keeper(Commit(1))}, moves=[Inject("keeper", Abort(1))])
    trace = roamcheck.check(replace(net, always=[never_aborts]))["never_aborts"].trace
    assert "value Commit(txn=1) → Abort(txn=1)" in str(trace)


def test_hidden_state_changes_no_other_encoding():
    before, after = PAIRS["fold"]
    assert canonical(before) == former_canonical(before) == former_canonical(after)
    assert canonical(Price(1)) == former_canonical(Price(1, Price(2, "EUR")))


def test_attribute_that_a_decimal_gains_is_noticed():
    price = Price(1)
    before = identity(price)
    price.currency = "EUR"
    assert identity(price) != before


@pytest.mark.parametrize("options", ENGINES)
def test_constant_nodes_without_eq_are_told_apart(options):
    @dataclass(frozen=True, eq=False)
    class Phase:
        is_done: bool = False

        def receive(self, sender, message):
            return Phase(True) if self == busy else busy

    busy = Phase()

    def never_busy(a):
        return a != busy

    def never_done(a):
        return not a.is_done

    net = Network({"a": Phase()}, may=[Inject("a", "go")], always=[never_busy, never_done])
    result = roamcheck.check(net, **options)
    assert result["never_busy"].trace is not None
    assert result["never_done"].trace is not None


def test_the_attributes_of_a_c_object_without_a_dict_are_read():
    with closing(asyncio.new_event_loop()) as loop:
        future = loop.create_future()
        future.owner = "a"
        assert attributes(future) == {"owner": "a"}
