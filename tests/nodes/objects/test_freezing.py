"""Freezing, thawing and printing object graphs."""

import codecs
import dataclasses
import datetime
import enum
import functools
import io
import ipaddress
import itertools
import json
import logging
import operator
import queue
import random
import re
import struct
import threading
import time
import types
import typing
import uuid
import weakref
import zlib
from array import array
from collections import ChainMap, Counter, OrderedDict, defaultdict, deque, namedtuple
from decimal import Decimal
from fractions import Fraction
from pathlib import PurePosixPath

import numpy as np
import pytest

from roamcheck import LATER, Node
from roamcheck.nodes.objects.forms import referenced_names
from roamcheck.nodes.objects.freezing import UnsupportedState, digest, freeze
from roamcheck.nodes.objects.references import References
from roamcheck.nodes.objects.text import format_form, paths
from roamcheck.nodes.objects.thawing import thaw

Pair = namedtuple("Pair", "left right")
Level = enum.IntEnum("Level", "LOW HIGH")
Mode = enum.Flag("Mode", "READ WRITE")
T = typing.TypeVar("T")


class Box[T]:
    def __init__(self, **parts):
        vars(self).update(parts)

    def method(self):
        return self

    def __reduce__(self):
        raise AssertionError("a class's own pickling must not be used")


class Keyed(Box):
    def __hash__(self):
        return hash(self.key)


@dataclasses.dataclass(frozen=True)
class Record:
    value: object = dataclasses.field(compare=False)


@dataclasses.dataclass(slots=True)
class Slotted:
    value: object


class Seconds(float):
    pass


class Day(datetime.date):
    pass


class Failure(ValueError):
    def __init__(self, *, code):
        super().__init__(f"code {code}")
        self.code = code


def caught():
    try:
        raise Failure(code=3) from KeyError("k")
    except Failure as error:
        return error


def after(value, action=next):
    action(value)
    return value


def zeros():
    for _ in [0, 0, 0]:
        yield 0


def copy(value):
    """Thaw with other `References`, as another process would, and compare the forms."""
    sender, receiver = References(), References()
    frozen = freeze(value, sender)
    assert frozen.is_thawable
    assert not sender.local_names & referenced_names(frozen.form)
    thawed = thaw(frozen.form, receiver)
    assert freeze(thawed, receiver) == frozen
    assert " at 0x" not in format_form(frozen.form, receiver) + str(paths(frozen.form, receiver))
    return thawed


def digest_of(value, **options):
    return digest(freeze(value, References(), **options).form)


VALUES = [
    *(None, True, 1, 1.0, 0.0, -0.0, float("nan"), 1j, "1", b"1", "\ud800", Level.LOW, Seconds(1)),
    *((), [], {}, set(), frozenset(), ("bool", 1), (1, 2), Pair(1, 2), {1: 2, 3: 4}, {3: 4, 1: 2}),
    *(deque([1]), deque([1], 2), defaultdict(list), defaultdict(int), Counter("aab"), ChainMap({})),
    after(OrderedDict(a=1, b=2), lambda entries: entries.move_to_end("a")),
    *(bytearray(b"1"), array("h", [1]), range(3), slice(1, 2), Mode(0), Mode.READ | Mode.WRITE),
    *(Decimal("1.0"), Decimal("1.00"), Fraction(1, 2), uuid.UUID(int=1), PurePosixPath("a/b")),
    *(datetime.datetime(2020, 1, 1, tzinfo=datetime.UTC, fold=fold) for fold in (0, 1)),
    *(datetime.timedelta(1), Day(2020, 1, 1), time.gmtime(0), ipaddress.ip_network("10.0.0.0/8")),
    *(Record(1), Record(2), Slotted([]), types.SimpleNamespace(a=1), re.compile("a", re.I)),
    *(caught(), OSError(2, "gone", "file"), StopIteration(1), ExceptionGroup("all", [caught()])),
    *(UnicodeDecodeError("utf-8", b"\xff", 0, 1, "bad"), np.arange(3), np.int8(1), np.float64(1)),
    *(
        {1: 2}.items(),
        OrderedDict(a=1).keys(),
        types.MappingProxyType({1: 2}),
        list[int],
        int | str,
    ),
    *(functools.partial(max, 1, key=abs), operator.itemgetter(1), itertools.count(3)),
]


@pytest.mark.parametrize("value", VALUES, ids=lambda value: type(value).__name__)
def test_value_survives_a_round_trip(value):
    thawed = copy(value)
    assert (type(thawed), repr(thawed), str(thawed)) == (type(value), repr(value), str(value))


def test_different_values_have_different_digests():
    assert len({*map(digest_of, [*VALUES, 10**5000])}) == len(VALUES) + 1


def half_decoded(encoding):
    decoder, data = codecs.getincrementaldecoder(encoding)(), "あ".encode(encoding)
    decoder.decode(data[:1])
    return decoder, lambda decoder: decoder.decode(data[1:])


@pytest.mark.parametrize(
    ("value", "use"),
    [
        (after(iter([1, 2])), list),
        (after(enumerate(zip("abc", range(3), strict=True))), list),
        (after(iter(deque("ab"))), list),
        (after(itertools.count(1)), next),
        (after(itertools.count(0.5, 2)), next),
        (after(itertools.count(2**70)), next),
        (after(itertools.repeat("a", 3)), list),
        (itertools.repeat("a"), next),
        (after(io.BytesIO(b"a\nb")), list),
        (after(io.StringIO("a\nb")), list),
        (random.Random(1), random.Random.random),
        (after(queue.Queue(), lambda items: items.put(1)), queue.Queue.get_nowait),
        (threading.Condition(), lambda lock: lock.acquire(False)),
        (struct.Struct(">H").pack, lambda pack: pack(1)),
        (json.JSONDecoder(parse_float=Decimal), lambda decoder: decoder.decode("[0.1]")),
        (Box[int](a=1), vars),
        (memoryview(b"abcde")[3::-2], bytes),
        (memoryview(b"abcde")[1:].cast("H"), list),
        (caught(), lambda error: (error.code, repr(error.__cause__), error.__suppress_context__)),
        half_decoded("utf-8"),
        half_decoded("shift_jis"),
    ],
)
def test_copy_continues_like_the_original(value, use):
    assert use(copy(value)) == use(value)


def test_code_and_standard_singletons_keep_their_identity():
    values = [Box, Box.method, len, str.upper, re, logging.getLogger("a"), ..., type(None), LATER]
    values += [dataclasses.MISSING, datetime.UTC, random.random.__self__]
    assert [*map(id, copy(values))] == [*map(id, values)]


def test_views_methods_and_closures_follow_the_copy():
    data, table, count = bytearray(b"aaa"), {}, 0

    def add(times):
        nonlocal count
        count += 1
        return times and add(times - 1)

    box = Box(data=data, view=memoryview(data)[1:], put=table.setdefault, keys=table.keys())
    box.add, box.count, box.bound, box.own = add, lambda: count, box.method, vars(box)
    box = copy(box)
    box.view[0] = ord("b")
    box.put(1)
    box.add(2)
    assert (box.data, [*box.keys], box.count(), box.bound()) == (b"aba", [1], 3, box)
    assert box.own is vars(box)
    assert (data, table, count) == (b"aaa", {}, 0)


def test_keys_in_a_cycle_can_be_found():
    key = Keyed(tables=None, key=frozenset({Keyed(key=1)}))
    key.tables = {key}, {key: 1}
    key = copy(key)
    assert all(key in table for table in key.tables)


@pytest.mark.parametrize(
    "link", [Record, lambda n: Box(next=n), lambda n: (1, n), lambda n: frozenset([n])]
)
def test_chain_may_exceed_the_recursion_limit(link):
    chain = functools.reduce(lambda rest, _: link(rest), range(1_500), None)
    assert digest_of(copy(chain), unordered=True) != digest_of(link(chain), unordered=True)


def test_equal_members_of_sets_are_ordered_by_their_aliases():
    boxes = [Box() for _ in range(4)]
    pairs = itertools.permutations(boxes, 2)
    assert len({digest_of([{*boxes}, {(1, a)}, [[b]]]) for a, b in pairs}) == 1


@pytest.mark.parametrize("make", [zeros, lambda: iter(dict.fromkeys("abc"))])
def test_suspended_iteration_is_compared_but_not_thawed(make):
    once = after(make())
    assert digest_of(once) == digest_of(after(make())) != digest_of(after(after(make())))
    frozen = freeze(once, references := References())
    assert not frozen.is_thawable
    with pytest.raises(UnsupportedState, match="cannot be rebuilt"):
        thaw(frozen.form, references)


def test_numpy_view_is_not_thawed_as_a_copy():
    whole = np.zeros(3)
    assert not freeze([whole, whole[1:]], References()).is_thawable
    assert digest_of([whole, whole[1:]]) != digest_of([whole, whole[:2]])


@pytest.mark.parametrize(
    ("value", "reason"),
    [
        (zlib.compressobj(), "a zlib.Compress, whose state cannot be read"),
        (weakref.ref(Box), "cannot be read"),
        (functools.cache(len), "cannot be read"),
        (after(threading.Lock(), lambda lock: lock.acquire()), "still held"),
        (after({Keyed(key=1): 0}, lambda keys: setattr(*keys, "key", 9)), "hash has changed"),
    ],
)
def test_unreadable_state_is_refused_with_its_path(value, reason):
    box = Box(x={"z": [0, Slotted(value)]})
    with pytest.raises(UnsupportedState, match=reason) as refusal:
        freeze(box, References())
    assert refusal.value.path == ".x['z'][1].value"
    assert not freeze(box, References(), lenient=True).is_thawable
    assert not freeze(box, References(), ignore=["value"]).is_thawable


@pytest.mark.parametrize(
    ("first", "second", "is_merged"),
    [
        ({1: [], "a": {}}, {"a": {}, 1: []}, True),
        ({Level.LOW: 1, Level.HIGH: 2}, {Level.HIGH: 2, Level.LOW: 1}, True),
        (Box(a=1, b=2), Box(b=2, a=1), True),
        ([Record(1)] * 2, [Record(1), Record(1)], True),
        ([[]] * 2, [[], []], False),
        (OrderedDict(a=1, b=2), OrderedDict(b=2, a=1), False),
    ],
)
def test_unordered_form_merges_only_variants_that_have_order(first, second, is_merged):
    assert digest_of(first) != digest_of(second)
    assert (digest_of(first, unordered=True) == digest_of(second, unordered=True)) == is_merged
    assert {freeze(value, References()).has_order for value in (first, second)} == {is_merged}


def test_constants_are_referenced_unless_containers_are_copied():
    table, references = {"row": [object()]}, References()
    references.add_constant("TABLE", table)
    form = freeze(row := table["row"], references).form
    assert thaw(form, references) is row
    assert format_form(form, references) == "TABLE['row']"
    copied = thaw(freeze(row, references, copies_containers=True).form, references)
    assert copied == row
    assert copied is not row


def test_frozen_constant_prints_like_its_copy():
    constant, references = Record(Record([1])), References()
    references.add_constant("EMPTY", constant)
    form = freeze(constant, references).form
    assert thaw(form, references) is constant
    assert format_form(form, references) == "Record(value=Record(value=[1]))"


def test_a_node_inside_a_value_is_reported():
    with_node, with_set = freeze([Node()], References()), freeze([{1}], References())
    assert (with_node.holds_node, with_set.holds_node) == (True, False)


def test_paths_list_each_object_once():
    stream = Box(level=Level.LOW, sent=[Pair(1, {2}), Record(Decimal(1))], error=KeyError("\x1b"))
    form = freeze(Box(streams={1: stream}, queue=[stream]), references := References()).form
    assert paths(form, references) == {
        "streams[1]": "Box(…)",
        "streams[1].level": "Level.LOW",
        "streams[1].sent": "[Pair(left=1, right={2}), Record(value=Decimal('1'))]",
        "streams[1].error": r"KeyError('\x1b')",
        "queue[0]": "<self.streams[1]>",
    }


def random_graph(seed):
    rng = random.Random(seed)
    holders = [rng.choice([list, dict, deque, Box])() for _ in range(5)]
    keys = [Keyed(key=number) for number in range(3)]
    parts = [*holders, *keys, 1, True, 1.0, "a", None, Level.LOW]
    for step in range(25):
        part, holder = rng.choice(parts), rng.choice(holders + keys)
        members = rng.sample(keys, 2)
        wrapped = [(part,), Record(part), Slotted(part), KeyError(part), {members[0]: part}]
        parts.append(rng.choice([part, part, *wrapped, {*members}, frozenset(members)]))
        if isinstance(holder, list | deque):
            holder.append(parts[-1])
        else:
            (holder if isinstance(holder, dict) else vars(holder))[f"k{step}"] = parts[-1]
    return holders


def outline(value, seen):
    """Describe the types, values and sharing of a random graph, independently of `freeze`."""
    if isinstance(value, int | float | str | None):
        return repr(value)
    if not isinstance(value, tuple | frozenset):
        if id(value) in seen:
            return seen[id(value)]
        seen[id(value)] = len(seen)
    match value:
        case set() | frozenset():
            parts = sorted((key for key in value if key in value), key=hash)
        case dict():
            parts = [(key, value[key]) for key in value]
        case Box():
            parts = vars(value).items()
        case Record(part) | Slotted(part) | KeyError(args=part):
            parts = [part]
        case _:
            parts = value
    return type(value), [outline(part, seen) for part in parts]


@pytest.mark.parametrize("count", [50, pytest.param(1_000, marks=pytest.mark.slow)])
def test_random_graphs_keep_types_values_and_sharing(count):
    references = References()
    for seed in range(count):
        form = freeze(graph := random_graph(seed), references).form
        thawed = thaw(form, references)
        assert outline(thawed, {}) == outline(graph, {}), seed
        assert freeze(thawed, references).form == form, seed


def test_read_only_array_stays_read_only():
    import numpy as np

    references = References()
    array = np.zeros(2)
    writable = freeze(array, references)
    array.flags.writeable = False
    frozen = freeze(array, references)
    assert frozen.form != writable.form
    assert frozen.is_thawable
    assert not thaw(frozen.form, references).flags.writeable
