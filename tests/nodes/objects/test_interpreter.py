"""State that Python hides, and classes that it generates."""

import gc
import itertools
from dataclasses import dataclass

import pytest

from roamcheck.nodes.guards.reachability import Scan
from roamcheck.nodes.objects import interpreter
from roamcheck.nodes.objects.freezing import UnsupportedState, digest, freeze
from roamcheck.nodes.objects.references import References
from support.class_nodes import Program, is_violated


def loop(items):
    for _ in items:
        yield


def delegate(items):
    yield from items


class Pause:
    def __await__(self):
        yield


async def wait(items):
    for _ in items:
        await Pause()


# Every item is the same, so only the position tells two rounds apart.
ITERATORS = {
    "tuple": lambda: loop((0, 0, 0)),
    "list": lambda: loop([0, 0, 0]),
    "str": lambda: loop("aaa"),
    "bytes": lambda: loop(b"aaa"),
    "yield from": lambda: delegate((0, 0, 0)),
    "expression": lambda: (0 for _ in "aaa" for _ in "a"),
    "count": itertools.count,
    "repeat": lambda: itertools.repeat(0, 3),
    "cycle": lambda: itertools.cycle((0, 0, 0)),
    "chain": lambda: itertools.chain((0, 0, 0)),
    "islice": lambda: itertools.islice(itertools.repeat(0), 3),
    "zip_longest": lambda: itertools.zip_longest("aaa", ""),
    "accumulate": lambda: itertools.accumulate((0, 0, 0)),
    "groupby": lambda: itertools.groupby("aba"),
    "tee": lambda: itertools.tee("aaa")[0],
    "product": lambda: itertools.product("ab", "cd"),
    "permutations": lambda: itertools.permutations("abc"),
    "combinations": lambda: itertools.combinations("abc", 2),
    "with replacement": lambda: itertools.combinations_with_replacement("ab", 2),
}


def digest_after(make, steps, advance=next):
    value = make()
    for _ in range(steps):
        advance(value)
    return digest(freeze(value, References()).form)


def scanned(value):
    scan = Scan(lambda _: False)
    scan.add("value", value)
    return scan


def changes(scan):
    return [change for watch in scan.watches for change in watch.changes()]


@pytest.mark.parametrize("make", ITERATORS.values(), ids=ITERATORS)
def test_position_is_part_of_the_state(make):
    assert digest_after(make, 1) == digest_after(make, 1) != digest_after(make, 2)


def test_position_in_a_group_is_part_of_the_state():
    def make():
        return next(itertools.groupby("aaa"))[1]

    assert digest_after(make, 1) == digest_after(make, 1) != digest_after(make, 2)


def test_positions_in_a_product_of_repeated_items_are_never_merged():
    def make():
        return itertools.product("aaa")

    with pytest.raises(UnsupportedState, match="product of repeated items"):
        digest_after(make, 1)


def test_position_of_a_coroutine_is_part_of_the_state():
    first, second = (digest_after(lambda: wait("aaa"), n, lambda c: c.send(None)) for n in (1, 2))
    assert first != second


@pytest.mark.parametrize("make", ITERATORS.values(), ids=ITERATORS)
def test_advancing_a_shared_iterator_is_a_change(make):
    next(iterator := make())
    scan = scanned(iterator)
    assert not changes(scan)
    next(iterator)
    assert changes(scan)


def test_generator_is_refused_if_its_loops_cannot_be_read(monkeypatch):
    monkeypatch.setattr(interpreter, "has_iterator", lambda _: False)
    monkeypatch.setattr(interpreter, "stack_integers", lambda _: [])
    monkeypatch.setattr(interpreter, "can_read_loops", interpreter.can_read_loops.__wrapped__)
    with pytest.raises(UnsupportedState, match="loops cannot be read"):
        digest_after(ITERATORS["tuple"], 1)


def test_collecting_the_class_that_slots_replaced_is_no_change():
    gc.collect()

    @dataclass(frozen=True, slots=True)
    class Ping:
        number: int

    scan = scanned(Ping)
    gc.collect()
    assert not changes(scan)


def test_node_may_use_a_class_with_type_parameters(tmp_path):
    module = "import dataclasses\n@dataclasses.dataclass(frozen=True)\nclass Box[T]:\n    body: T"
    receive = "self.x = Box(m), Box[str](m)"
    program = Program("self.x = ()", receive, module=module, invariant="not node.x")
    assert is_violated(program.check(tmp_path))
