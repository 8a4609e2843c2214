"""The compiled scans behave as their plain Python does, also on what only a user would store."""

import runpy
from bisect import bisect
from collections import Counter
from inspect import isfunction
from pathlib import Path
from types import SimpleNamespace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from roamcheck import native
from roamcheck.checker.papers.families.suspects import Bits
from roamcheck.checker.verdicts.failures import user_frames
from roamcheck.native import scans
from roamcheck.spec.messages import Entry, Timestamp

PLAIN = runpy.run_path(str(Path(native.__file__).with_name("scans.py")))
FUNCTIONS = [
    name
    for name, value in PLAIN.items()
    if isfunction(value) and value.__code__.co_filename.endswith("scans.py")
]
NAN = float("nan")
HUGE = [2**31, 2**63 - 1, 2**63, 2**64, -(2**63) - 1, 10**40]


class Name(str):
    """A name that ignores case."""

    __hash__ = str.__hash__

    def __eq__(self, other):
        return self.lower() == str(other).lower()


class Table(tuple):
    pass


class Touchy:
    def __eq__(self, other):
        raise ZeroDivisionError


VALUES = ["s1", "s2", "", "ş\U0001f600", Name("S1"), b"s1", None, True, 0, 1, 1.0, -1, NAN, *HUGE]
VALUES += [float("inf"), ("s1",), frozenset(), ["s1"], Touchy()]
TABLES = [
    *((), [], None, "s1", 5, (None,), ((),), (("s1",),), ("s1", "s2"), (("f1", "b1", "s1"),)),
    {("s1", 1): 0},
    Table([("s1", "b1"), ("s2", "b2")]),
    [["s2", "b1"], ["s1", "b2"], ["s1", "b3"]],
    (SimpleNamespace(filter="f1", next_hop="b1", subscriber="s1"),),
    *(((value, value),) for value in VALUES),
    *((("s1", Timestamp(value, 1)),) for value in VALUES),
    *((Entry(value, value, value), Entry("f1", "b1", "s1")) for value in VALUES),
    tuple((value, "b1") for value in sorted(HUGE)),
    # With these, a mask has far more bits than any C integer.
    tuple((f"s{k:03}", Timestamp(k % 3, 1)) for k in range(300)),
    tuple(Entry(f"f{k % 2}", f"b{k % 3}", f"s{k // 2}") for k in range(300)),
]


def outcome(function, *arguments):
    try:
        return repr(function(*arguments))
    except Exception as error:
        return type(error)


def further_arguments(name, table):
    if "mask" in name:
        return [(Bits(),), ({"s1": 1 << 200},)]
    if name == "gained":
        shorter = [table[1:], table[20:], table[::-1]] if isinstance(table, tuple) else []
        return [(old,) for old in (table, *shorter, *TABLES[:14])]
    return [(value, "default") if name == "value_of" else (value,) for value in VALUES]


def test_the_scans_are_built_from_these_sources():
    """Plain Python takes the place of a failed or stale build, so this test is what notices it."""
    assert scans.__name__ == native.COMPILED_SCANS


@pytest.mark.parametrize("name", FUNCTIONS)
def test_compiled_and_plain_agree(name):
    results = set()
    for table in TABLES:
        for arguments in further_arguments(name, table):
            expected = outcome(PLAIN[name], table, *arguments)
            assert outcome(getattr(scans, name), table, *arguments) == expected, (table, arguments)
            results.add(expected)
    assert sum(isinstance(result, str) for result in results) > 2
    assert TypeError in results


@given(st.lists(st.integers()), st.integers())
def test_position_is_that_of_bisect_even_in_an_unsorted_table(keys, key):
    table = tuple((each, None) for each in keys)
    for wanted in (key, *keys):
        assert scans.position(table, wanted) == bisect(table, (wanted,))


@given(st.lists(st.integers(0, 20)), st.lists(st.integers(0, 20)))
def test_gained_misses_no_new_or_repeated_row(table, old):
    assert Counter(scans.gained(table, old)) >= Counter(table) - Counter(old)


def test_gained_leaves_out_the_rows_around_a_change():
    assert scans.gained((1, 9, 4, 5, 8), (1, 2, 3, 4, 5)) == [9, 8]


def test_an_error_in_a_scan_is_blamed_on_its_caller():
    with pytest.raises(TypeError) as raised:
        scans.value_of((("s1", 1),), 5, None)
    (line,) = user_frames(raised.value)
    assert "test_scans.py" in line
