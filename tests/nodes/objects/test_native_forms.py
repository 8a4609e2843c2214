"""The native freezer, thawer and encoder give the same results and errors as the Python code."""

import dataclasses
import datetime
import enum
import pickle
import sys
import threading
from collections import Counter, OrderedDict, defaultdict, deque, namedtuple
from fractions import Fraction
from random import Random

import pytest

from roamcheck import Node, native
from roamcheck.nodes.objects import thawing, traversal
from roamcheck.nodes.objects.forms import TUPLE, UnsupportedState, form_bytes
from roamcheck.nodes.objects.freezing import freeze
from roamcheck.nodes.objects.references import References
from roamcheck.nodes.objects.traversal import FreezeOptions, Freezer
from roamcheck.nodes.values import identity
from roamcheck.nodes.values.sets import CHOICE_SETS

pytestmark = pytest.mark.skipif(not native.is_built(), reason="needs the extension")

Pair = namedtuple("Pair", "left right")
Level = enum.IntEnum("Level", "LOW HIGH")
Mode = enum.Flag("Mode", "READ WRITE")
FINDINGS = ("is_thawable", "needs_trial", "has_order", "holds_node", "unreadable")
OPTIONS = [
    FreezeOptions(),
    FreezeOptions(unordered=True),
    FreezeOptions(ignore=("a",)),
    FreezeOptions(unordered=True, ignore=("b",)),
    FreezeOptions(copies_containers=True, copies_frozen=True),
]


class Box:
    pass


class Server(Node):
    pass


class Slotted:
    __slots__ = ("a", "b")


class Mixed(Slotted):
    pass


class Stack(list):
    def __iter__(self):
        return iter(())  # hides the content


class Table(dict):
    def items(self):
        return iter(())  # hides the content


class Row(tuple):
    pass


class Moody(deque):
    @property
    def maxlen(self):
        raise ValueError("unreadable")


@dataclasses.dataclass(frozen=True)
class Entry:
    b: object
    a: object


@dataclasses.dataclass(frozen=True, slots=True)
class Ballot:
    b: object
    a: object


CONSTANTS = ([1], Entry(1, 2), object())
SCALARS = (None, True, False, 0, 1, -7, 1 << 70, "", "a", "é", b"a", 0.0, -0.0, 1.5, float("inf"))
RARE = (Level.LOW, Mode.READ | Mode.WRITE, Box, len, Fraction(1, 3), datetime.date.min, 1j)
NAMES = ("a", "b", "c") * 8 + (".a", "_attrs_cached_hash", 1)


class Graphs:
    """Draws object graphs with sharing and cycles."""

    def __init__(self, seed):
        self.random = Random(seed)
        self.shared = [*CONSTANTS]
        self.boxes = [Box(), Box()]

    def several(self, draw, depth):
        return [draw(depth - 1) for _ in range(self.random.randrange(4))]

    def key(self, depth):
        choose = self.random.choice
        if depth <= 0 or self.random.random() < 0.5:
            return choose(choose([SCALARS, SCALARS, "abc", range(12), RARE, self.boxes]))
        kind = choose([tuple, tuple, tuple, frozenset, Row, Pair, Entry, Ballot])
        if kind in (Pair, Entry, Ballot):
            return kind(self.key(depth - 1), self.key(depth - 1))
        return kind(self.several(self.key, depth))

    def value(self, depth):
        draws = [self.key, self.known, self.sequence, self.mapping, self.instance, self.record]
        draw = self.random.choice([*draws * 4, self.unusual]) if depth > 0 else self.key
        return draw(depth)

    def share(self, value):
        self.shared.append(value)
        return value

    def known(self, _):
        return self.random.choice(self.shared)

    def sequence(self, depth):
        items = self.share(self.random.choice([[], [], Stack(), deque(), deque(maxlen=2), set()]))
        if type(items) is set:
            items.update(self.several(self.key, depth))
        else:
            items.extend(self.several(self.value, depth))
        return items

    def mapping(self, depth):
        empty = [{}, {}, Table(), Counter(), defaultdict(list), OrderedDict()]
        table = self.share(self.random.choice(empty))
        for key in self.several(self.key, depth):
            table[key] = self.value(depth - 1)
        return table

    def instance(self, depth):
        kind = self.random.choice([Box, Box, Server, Slotted, Mixed, Stack, ValueError])
        instance = self.share(kind.__new__(kind))
        for part in self.several(self.value, depth):
            if isinstance(instance, Slotted):
                setattr(instance, self.random.choice("abc" if kind is Mixed else "ab"), part)
            else:
                vars(instance)[self.random.choice(NAMES)] = part
        if kind is Box and self.random.random() < 0.2:
            self.share(vars(instance))
        return instance

    def record(self, depth):
        kind = self.random.choice([Pair, Entry, Ballot, lambda *parts: parts])
        return self.share(kind(self.value(depth - 1), self.value(depth - 1)))

    def unusual(self, depth):
        part = nested = self.value(depth - 1)
        for _ in range(20):
            nested = self.random.choice([(nested,), Pair(nested, 0), Entry(nested, 0)])
        return self.random.choice([nested, nested, lambda: part, Moody(), (n for n in [1])])


def new_references():
    references = References()
    references.add_constant("CONSTANTS", CONSTANTS)
    return references


def frozen(kind, value, references, options):
    freezer = kind(references, options)
    form = freezer.run(value)
    return form_bytes(form), freezer.shared_dicts(), [getattr(freezer, name) for name in FINDINGS]


def thawed(kind, form, references, sets):
    """Return the form and the classes of a copy, or the error."""
    try:
        copy = kind(form, references, sets).run()
    except UnsupportedState as error:
        return str(error)
    freezer = Freezer(references, FreezeOptions())
    return form_bytes(freezer.run(copy)), Counter(type(entry[0]) for entry in freezer.objects)


@pytest.mark.parametrize("seed", range(4))
def test_random_graphs_freeze_and_thaw_as_in_python(seed):
    references, python_references = new_references(), new_references()
    for number in range(60):
        value = Graphs(f"{seed} {number}").value(4)
        for options in OPTIONS:
            expected = frozen(Freezer, value, python_references, options)
            assert frozen(traversal.NativeFreezer, value, references, options) == expected
        form = freeze(value, references, lenient=True).form
        for sets in ({}, CHOICE_SETS):
            expected = thawed(thawing.Thawer, form, references, sets)
            assert thawed(thawing.NativeThawer, form, references, sets) == expected


def uncached(value, references, **options):
    references.by_image.clear()
    return freeze(value, references, lenient=True, **options)


@pytest.mark.parametrize("copies", [False, True])
def test_values_with_one_image_have_one_form(copies):
    references, expected = new_references(), new_references()
    hits = 0
    for number in range(1500):  # small graphs, so that many are alike
        value = Graphs(number % 500).value(1 + number % 2)
        known = [*references.by_image.values()]
        found = freeze(value, references, lenient=True, copies_containers=copies)
        assert found == uncached(value, expected, copies_containers=copies)
        hits += any(found is each for each in known)
    assert hits > 300


def test_an_image_tells_apart_what_a_form_does():
    row, box, twin, slotted = [], Box(), Box(), Slotted()
    twin.__dict__ = vars(box)
    slotted.b = 1
    values = [
        *([row, row], [[], []], [[[]]], [box, twin], [box, Box()], [box, vars(box)], [box, {}]),
        *(0, False, 0.0, -0.0, "", b"", (), None, 1 << 64, "\x01\x01", "\u0101", Level.LOW, 1),
        *({1: 2, 3: 4}, {3: 4, 1: 2}, {1: {}, 2: 3}, {1: {2: 3}}, {1}, frozenset({1})),
        *(deque([1]), deque([1], 2), defaultdict(list), defaultdict(set), Slotted(), slotted),
        *(Pair(1, 2), (1, 2), [1, 2], Stack([1, 2]), Stack([2]), "x" * 40_000, "x" * 40_001),
    ]
    references = References()
    expected = [uncached(value, references) for value in values]
    assert len({each.form for each in expected}) == len(values)
    for _ in range(2):
        assert [freeze(value, references) for value in values] == expected


def test_an_image_does_not_hide_a_changed_key():
    references = References()
    key = Entry(1, 2)
    stale = {key: 0}
    vars(key)["a"] = 3
    for _ in range(2):
        freeze({Entry(3, 2): 0}, references)
    with pytest.raises(UnsupportedState):
        freeze(stale, references)


def encodings(values):
    identity.clear_cache()
    texts = [identity.identity(value) for value in values]
    identity.clear_cache()
    return texts, [identity.encode_tuple((value, 10)) for value in values]


def test_random_values_are_encoded_and_compared_as_in_python(monkeypatch):
    def draw(seed):
        graphs = Graphs(seed)
        return graphs.key(5) if seed % 2 else graphs.record(1)

    extended, incomplete = Entry(1, 2), Entry(1, 2)
    vars(extended)["c"] = 3
    del vars(incomplete)["a"]
    unusual = [(extended,), (incomplete,), (1 << 20_000,), (float("nan"),), (Entry(1, 2),)]
    deep = None
    for _ in range(60):
        deep = Entry(0, (deep,))
    unusual += [deep, Entry((1, [2]), 3), frozenset({Entry(1, 2), Entry(0, 3)})]
    values = [*map(draw, range(400)), *unusual]
    others = [*map(draw, range(400)), *reversed(unusual)]
    pairs = [*zip(values, others, strict=True), *zip(values, others[1:], strict=False)]
    native_results = encodings(values), [identity.is_copy(*pair) for pair in pairs]
    monkeypatch.setattr(identity, "_quick", None)
    for name in ("identity", "node_identity", "encode_tuple"):
        monkeypatch.setattr(identity, name, getattr(identity, f"_{name}"))
    assert native_results == (encodings(values), [identity.is_copy(*pair) for pair in pairs])


# The larger count overflows the cache.
@pytest.mark.parametrize("count", [900, 45_000])
def test_cached_encodings_belong_to_their_values_and_are_forgotten(count):
    entries = [Entry(number, 0) for number in range(count)]
    identity.clear_cache()
    texts = [*map(identity.identity, entries)]
    assert len(set(texts)) == count
    assert [*map(identity.identity, entries[-900:])] == texts[-900:]
    for entry in entries:
        vars(entry)["a"] = 1
    identity.clear_cache()
    assert set(texts).isdisjoint(map(identity.identity, reversed(entries)))


def test_the_native_encoder_can_be_pickled():
    assert pickle.loads(pickle.dumps(identity.identity)) == identity.identity


def test_common_values_need_no_python_method(monkeypatch):
    node = Server.__new__(Server)
    log = [Entry(1, "a"), Ballot(1.5, True), Pair((1, None), frozenset("ab")), Level.LOW]
    vars(node).update(log=log, alias=log, votes={(1, "a"), 2}, counts=Counter("aab"))
    vars(node).update(waiting=defaultdict(list, a=[deque([1], 3)]))
    references = References()
    form = freeze(node, references).form  # names the classes
    references.by_image.clear()
    for name in ("term", "record", "attributes"):
        monkeypatch.delattr(Freezer, name)
    for name in ("value", "fill", "complete"):
        monkeypatch.delattr(thawing.Thawer, name)
    assert freeze(thawing.thaw(form, references), references).form == form


@pytest.mark.parametrize("wrap", [lambda x: [x], lambda x: (x,), lambda x: Entry(x, 0)])
def test_deep_values_fit_a_small_stack(wrap):
    value = None
    for _ in range(3000):
        value = wrap(value)
    references = References()
    forms = []

    def round_trip():
        forms.append(freeze(value, references).form)
        forms.append(freeze(thawing.thaw(forms[0], references), references).form)

    previous = threading.stack_size(1 << 19)
    try:
        thread = threading.Thread(target=round_trip)
        thread.start()
    finally:
        threading.stack_size(previous)
    thread.join()
    assert forms[0] == forms[1]


def test_a_form_that_is_nested_too_deeply_is_refused():
    term = None
    for _ in range(2 * sys.getrecursionlimit()):
        term = TUPLE, (term,)
    with pytest.raises(UnsupportedState, match="RecursionError"):
        thawing.thaw((term,), References())
