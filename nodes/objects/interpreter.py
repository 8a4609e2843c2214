"""Read the positions of generators and iterators from memory, where no Python API shows them.

The checker needs these positions to tell states apart.

A loop over a sequence has no iterator object. Its index is a tagged integer on the frame's stack,
which the garbage collector does not list. Without the index, two rounds of a loop over equal items
would look like one state. The iterators of `itertools` cannot be pickled, which hides their
counters too.

Memory is only read, and only within the object. The assumed layout of a frame is first tested on
known generators. If that test fails, states with generators are rejected.
"""

from __future__ import annotations

import gc
import itertools
from collections.abc import Iterator
from functools import cache
from struct import calcsize, unpack_from
from typing import Any
lazy import ctypes

from roamcheck.nodes.support.inspection import is_a
from roamcheck.nodes.values.identity import distinct

from .forms import UnsupportedState

WORD = calcsize("P")
HEADER = object.__basicsize__  # the bytes before the fields of any object
TAG_BITS = 2
INTEGER_TAG = 0b11  # CPython's Py_INT_TAG; the address of an object never ends in these bits
LOWEST_ADDRESS = 1 << 16  # operating systems leave the memory below it unmapped
HIDDEN_LOOPS = "a generator, whose loops cannot be read in this version of Python"


def read_bytes(value: object, size: int) -> bytes:
    """Return the first `size` bytes of an object."""
    return ctypes.string_at(id(value), size)


def read_words(value: object, size: int) -> list[int]:
    """Return the first `size` bytes of an object, as machine words."""
    return memoryview(read_bytes(value, size - size % WORD)).cast("P").tolist()


def stack_integers(generator: Any) -> list[int]:
    """Return the tagged integers in the frame of an unfinished generator or coroutine."""
    words = read_words(generator, generator.__sizeof__())
    # The variables and the stack follow the fixed fields, of which the last but one is the stack
    # pointer. The words beyond that pointer are left over from earlier instructions.
    start = type(generator).__basicsize__ // WORD
    end = (words[start - 2] - id(generator)) // WORD
    if not start <= end <= len(words):
        raise UnsupportedState(HIDDEN_LOOPS)
    return [word >> TAG_BITS for word in words[start:end] if word & INTEGER_TAG == INTEGER_TAG]


def sample_loops() -> Iterator[Any]:
    """Yield generators that are in the first round of a loop over each kind of sequence."""

    def loop(items: Any) -> Iterator[None]:
        for _ in items:
            yield

    def delegate(items: Any) -> Iterator[Any]:
        yield from items

    for function in (loop, delegate):
        for items in ((0, 0), [0, 0], "aa", b"aa", range(2)):
            generator = function(items)
            next(generator)
            yield generator


def has_iterator(generator: Any) -> bool:
    return any(is_a(part, Iterator) for part in gc.get_referents(generator))


def counts_rounds(generator: Any) -> bool:
    """Advance a generator from `sample_loops`, and return whether its loop index went from 1 to
    2.
    """
    before = stack_integers(generator)
    next(generator)
    return (before, stack_integers(generator)) == ([1], [2])


@cache
def can_read_loops() -> bool:
    return all(has_iterator(generator) or counts_rounds(generator) for generator in sample_loops())


def loop_indices(generator: Any) -> list[int]:
    """Return the positions of an unfinished generator's loops that have no iterator object."""
    if not can_read_loops():
        raise UnsupportedState(HIDDEN_LOOPS)
    return stack_integers(generator)


def read_sealed_iterator(base: type, iterator: object) -> tuple[object, ...]:
    """Return (raw fields, *held objects) for an `itertools` object.

    The raw fields are a tuple of counters and flags. A field that points to a held object becomes
    None.
    """
    parts = gc.get_referents(iterator)
    addresses = set(map(id, parts))
    words = read_words(iterator, base.__basicsize__)[HEADER // WORD :]
    return tuple(None if word in addresses else word for word in words), *parts


def read_pointing_iterator(base: type, iterator: object) -> tuple[object, ...]:
    """Return the fields and held objects of an `itertools` object that also has raw pointers.

    The counters of such a class are small. So any large field is a pointer, as to the module's
    state, and is replaced by a constant.
    """
    fields: Any
    fields, *parts = read_sealed_iterator(base, iterator)
    return tuple(word if word and word < LOWEST_ADDRESS else word == 0 for word in fields), *parts


def read_selections(base: type, iterator: object) -> tuple[object, ...]:
    """Return the state of a `product`, `permutations` or `combinations` iterator.

    Its indices lie outside the object, and cannot be read. But it holds its last result, which
    determines the indices. Raises UnsupportedState if repeated items make them ambiguous.
    """
    content: Any = read_pointing_iterator(base, iterator)
    source = content[2]  # after the fields and the class
    for pool in source if base is itertools.product else [source]:
        if len(distinct(pool)) < len(pool):
            raise UnsupportedState(
                f"an itertools.{base.__name__} of repeated items, whose position cannot be read in"
                " this version of Python"
            )
    return tuple(content)


def read_zip_longest(iterator: object) -> tuple[object, ...]:
    """Return the fill value, then each source iterator, or None if it is exhausted."""
    _, sources, _, fill = gc.get_referents(iterator)  # the others are the class and a spare tuple
    # An exhausted source is a null pointer, on which indexing the tuple would crash.
    alive = {id(source): source for source in gc.get_referents(sources)}
    addresses = read_words(sources, sources.__sizeof__())[tuple.__basicsize__ // WORD :]
    return fill, *map(alive.get, addresses)


def read_tee(tee: object) -> tuple[object, ...]:
    """Return the block of items that a `tee` shares with its siblings, and its position there."""
    _, block = gc.get_referents(tee)  # the first is the class
    # Read only these two fields, since the tee's other bytes are not initialized.
    address, position = unpack_from("Pi", read_bytes(tee, tee.__sizeof__()), HEADER)
    if address != id(block):
        raise UnsupportedState("an itertools.tee, which cannot be read in this version of Python")
    return block, position


def read_group(group: object) -> tuple[object, ...]:
    """Return (is current, parent, key) for a group that `itertools.groupby` has yielded.

    The parent is the `groupby` iterator. A group is current until the parent moves on.
    """
    _, parent, key = gc.get_referents(group)  # the first is the class
    return id(group) in read_words(parent, type(parent).__basicsize__), parent, key


def count_arguments(counter: object) -> tuple[object, ...]:
    """Return the arguments with which `itertools.count` continues like `counter`."""
    _, *numbers = gc.get_referents(counter)  # the first is the class
    if len(numbers) == 2:
        return tuple(numbers)
    # With a step of 1, a small count is a C integer, which only `repr` shows.
    return (int(repr(counter).removeprefix("count(").removesuffix(")")),)


def repeat_arguments(repeater: Any) -> tuple[object, ...]:
    """Return the arguments with which `itertools.repeat` continues like `repeater`."""
    _, item = gc.get_referents(repeater)  # the first is the class
    try:
        return item, repeater.__length_hint__()
    except TypeError:  # it is endless
        return (item,)
