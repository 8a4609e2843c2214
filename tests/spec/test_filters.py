"""Filter parsing, matching, equality and satisfiability."""

from itertools import product

import pytest
from hypothesis import given
from hypothesis import strategies as st

from roamcheck.nodes.support.quoting import show
from roamcheck.spec.filters import (
    OPERATORS,
    Attributes,
    Constraint,
    Filter,
    FilterError,
    describe,
    filter_table,
    matches,
    parse_attributes,
    parse_filter,
    satisfiable,
)

EVENT: Attributes = parse_attributes({"topic": "t6", "value": 31, "ratio": 0.5, "urgent": True})


@pytest.mark.parametrize(
    ("table", "met", "missed"),
    [
        (
            "eq",
            ({"topic": "t6"}, {"value": 31}, {"value": 31.0}, {"urgent": True}),
            ({"topic": "t7"}, {"urgent": 1}, {"value": "31"}, {"gone": 1}),
        ),
        (
            "ne",
            ({"value": {"ne": 30}}, {"value": {"ne": "31"}}, {"urgent": {"ne": 1}}),
            ({"value": {"ne": 31.0}}, {"gone": {"ne": 1}}),
        ),
        (
            "lt",
            ({"value": {"lt": 31.5}}, {"topic": {"lt": "t7"}}),
            ({"value": {"lt": 31}}, {"value": {"lt": "x"}}, {"gone": {"lt": 1}}),
        ),
        (
            "le",
            ({"value": {"le": 31}}, {"topic": {"le": "t6"}}),
            ({"value": {"le": 30}}, {"urgent": {"le": 1}}, {"gone": {"le": 1}}),
        ),
        (
            "gt",
            ({"value": {"gt": 30}}, {"ratio": {"gt": 0}}),
            ({"value": {"gt": 31}}, {"topic": {"gt": 0}}, {"urgent": {"gt": 0}}),
        ),
        (
            "ge",
            ({"value": {"ge": 31}}, {"topic": {"ge": ""}}),
            ({"value": {"ge": 32}}, {"gone": {"ge": 0}}),
        ),
        (
            "in",
            ({"value": {"in": ["x", 31]}}, {"urgent": {"in": [True]}}),
            ({"value": {"in": []}}, {"urgent": {"in": [1]}}, {"gone": {"in": [1]}}),
        ),
        (
            "prefix",
            ({"topic": {"prefix": "t"}}, {"topic": {"prefix": ""}}),
            ({"topic": {"prefix": "t66"}}, {"value": {"prefix": ""}}),
        ),
        (
            "exists",
            ({"value": {"exists": True}}, {"gone": {"exists": False}}),
            ({"value": {"exists": False}}, {"gone": {"exists": True}}),
        ),
        (
            "conjunction",
            ({}, {"topic": "t6", "value": {"ge": 30, "lt": 40}}),
            ({"topic": "t6", "value": {"ge": 30, "lt": 31}},),
        ),
    ],
)
def test_each_filter_operator_accepts_and_rejects_the_expected_events(
    table: str, met: tuple[object, ...], missed: tuple[object, ...]
) -> None:
    assert [matches(parse_filter(f), EVENT) for f in met] == [True] * len(met), table
    assert [matches(parse_filter(f), EVENT) for f in missed] == [False] * len(missed), table


def test_filter_equality_ignores_order_and_repetition() -> None:
    first, second = (
        parse_filter({"a": {"ge": 1, "in": [2.0, "x", 2]}, "b": 1}),
        parse_filter({"b": 1.0, "a": {"in": ["x", 2], "ge": 1}}),
    )
    assert first == second
    assert hash(first) == hash(second)
    assert Filter((*first.constraints, *first.constraints)) == first


def test_filters_distinguish_true_from_1() -> None:
    assert parse_filter({"a": True}) != parse_filter({"a": 1})
    assert parse_filter({"a": {"in": [True]}}) != parse_filter({"a": {"in": [1]}})
    assert len(Constraint("a", "in", (True, 1, 1.0)).value) == 2  # type: ignore[arg-type]


def test_describe_formats_event_filters_as_text() -> None:
    assert (
        describe(parse_filter({"value": {"ge": 30}, "topic": "t6"})) == "topic = t6 and value >= 30"
    )
    assert (
        describe(parse_filter({"a": {"in": ["x", 1, "true", True]}, "b": {"exists": False}}))
        == 'a in [true, 1, "true", x] and b is not there'
    )
    assert describe(parse_filter({"a": "two words\x1b"})) == 'a = "two words\\u001b"'
    assert describe(Filter()) == "anything"


@pytest.mark.parametrize(
    ("table", "message"),
    [
        (
            3,
            (
                '3: not a table; a filter is a table of attributes, such as { topic = "t6", value ='
                " { ge = 30 } }"
            ),
        ),
        (
            {"a b": 1},
            (
                "\"a b\" = 1: not an attribute name; a name is 1 to 64 letters, digits, '_', '.' or"
                " '-', the first a letter or a digit"
            ),
        ),
        (
            {"a": None},
            (
                "a = null: not a value; a value is a string, a 64-bit integer, a finite float, true"
                " or false"
            ),
        ),
        (
            {"a": 2**63},
            (
                f"a = {2**63}: not a value; a value is a string, a 64-bit integer, a finite float,"
                " true or false"
            ),
        ),
        (
            {"a": float("nan")},
            (
                "a = nan: not a value; a value is a string, a 64-bit integer, a finite float, true"
                " or false"
            ),
        ),
        (
            {"a": "\ud800"},
            (
                'a = "\\ud800": not a value; a value is a string, a 64-bit integer, a finite float,'
                " true or false"
            ),
        ),
        (
            {"a": {}},
            (
                "a = {}: expected an operator; operators are eq, ne, lt, le, gt, ge, in, prefix,"
                " exists"
            ),
        ),
        (
            {"a": {"like": 1}},
            (
                "a.like = 1: no such operator; operators are eq, ne, lt, le, gt, ge, in, prefix,"
                " exists"
            ),
        ),
        ({"a": {"in": 1}}, "a.in = 1: not a list; in takes a list of values"),
        (
            {"a": {"in": [[]]}},
            (
                "a.in = []: not a value; a value is a string, a 64-bit integer, a finite float,"
                " true or false"
            ),
        ),
        ({"a": {"prefix": 1}}, "a.prefix = 1: of the wrong type for prefix; prefix takes a string"),
        (
            {"a": {"exists": 1}},
            "a.exists = 1: of the wrong type for exists; exists takes true or false",
        ),
        (
            {"a": {"lt": True}},
            "a.lt = true: of the wrong type for lt; only numbers and strings can be ordered",
        ),
    ],
)
def test_invalid_filter_error_gives_location_and_hint(table: object, message: str) -> None:
    with pytest.raises(FilterError) as caught:
        parse_filter(table)
    assert str(caught.value) == message


def test_event_attributes_are_sorted_and_validated() -> None:
    assert parse_attributes({"b": 2.0, "a": "x"}) == (("a", "x"), ("b", 2))
    with pytest.raises(FilterError, match=r"^a = \[1\]: not a value"):
        parse_attributes({"a": [1]})


def test_displayed_filter_values_are_truncated_and_escaped() -> None:
    assert (
        show('a"\n\x1b\x7f\u2028' + "x" * 100) == '"a\\"\\n\\u001b\\x7f\\u2028' + "x" * 54 + '..."'
    )
    assert (
        show([1, ["x"], {}, True, 10**100, 1.5, 7])
        == "[1, [...], a table, true, a huge integer, 1.5, ...]"
    )


@pytest.mark.parametrize(
    ("constraints", "expected"),
    [
        ({"gt": 1, "lt": 2}, True),
        ({"gt": 1, "lt": 1}, False),
        ({"ge": 1, "le": 1}, True),
        ({"ge": 1, "le": 1, "ne": 1}, False),
        ({"gt": 1, "lt": 2, "ne": 1.5}, True),
        ({"eq": 1, "in": [1, 2]}, True),
        ({"eq": 1, "in": [2]}, False),
        ({"eq": True, "in": [1]}, False),
        ({"in": []}, False),
        ({"in": ["a", "b"], "gt": "a"}, True),
        ({"in": ["a", "b"], "gt": "b"}, False),
        ({"gt": 1, "lt": "a"}, False),
        ({"gt": 1, "prefix": "a"}, False),
        ({"ne": "a"}, True),
        ({"prefix": "ab", "lt": "ab"}, False),
        ({"prefix": "ab", "le": "ab"}, True),
        ({"prefix": "ab", "le": "ab", "ne": "ab"}, False),
        ({"prefix": "ab", "gt": "ab"}, True),
        ({"prefix": "ab", "ge": "ac"}, False),
        ({"lt": ""}, False),
        ({"le": ""}, True),
        ({"gt": "a", "lt": "a\0"}, True),  # no string lies between: the price of a dense order
        ({"gt": 2**60, "lt": 2**60 + 1}, True),  # nor a float
        ({"exists": False}, True),
        ({"exists": False, "ne": 1}, False),
        ({"exists": True, "eq": 1}, True),
    ],
)
def test_filter_satisfiability_is_correct_in_boundary_cases(
    constraints: dict[str, object], expected: bool
) -> None:
    f = parse_filter({"a": constraints})
    assert satisfiable(f) is expected
    assert satisfiable(parse_filter({"a": constraints, "b": 1})) is expected
    assert not satisfiable(Filter((*f.constraints, *parse_filter({"b": {"in": []}}).constraints)))


def test_filter_satisfiability_is_decided_per_attribute() -> None:
    assert satisfiable(parse_filter({"a": {"lt": 1}, "b": {"gt": 1}}))
    assert not satisfiable(
        Filter(
            parse_filter({"a": {"exists": False}}).constraints
            + parse_filter({"a": {"exists": True}}).constraints
        )
    )


# Brute force over a finite domain that has a value below, between and above the constants.

NUMBERS = st.integers(0, 3)
STRINGS = st.text("bc", max_size=2)
ORDERED = st.builds(
    Constraint, st.just("a"), st.sampled_from(["=", "!=", "<", "<=", ">", ">="]), NUMBERS | STRINGS
)
CONSTRAINTS = (
    ORDERED
    | st.builds(Constraint, st.just("a"), st.sampled_from(["=", "!="]), st.booleans())
    | st.builds(
        Constraint,
        st.just("a"),
        st.just("in"),
        st.lists(NUMBERS | STRINGS | st.booleans(), max_size=4).map(tuple),
    )
    | st.builds(Constraint, st.just("a"), st.just("prefix"), STRINGS)
    | st.builds(Constraint, st.just("a"), st.just("exists"), st.booleans())
)
FILTERS = st.lists(ORDERED | CONSTRAINTS, max_size=4).map(
    lambda constraints: Filter(tuple(constraints))
)
ALL_EVENTS: list[Attributes] = [
    (),
    *((("a", value),) for value in (True, False)),
    *((("a", half / 2),) for half in range(-2, 9)),
    *(
        (("a", "".join(letters)),)
        for length in range(4)
        for letters in product("abcd", repeat=length)
    ),
]


@given(FILTERS)
def test_filter_satisfiability_agrees_with_brute_force(f: Filter) -> None:
    assert satisfiable(f) is any(matches(f, attributes) for attributes in ALL_EVENTS)


def operator_table(f: Filter) -> dict[str, object]:
    """Return a table with the last constraint of each operator."""
    keys = {sign: key for key, sign in OPERATORS.items()}
    return {
        keys[c.operator]: list(c.value) if isinstance(c.value, tuple) else c.value
        for c in f.constraints
    }


@given(st.dictionaries(st.sampled_from("abc"), FILTERS.map(operator_table), max_size=3))
def test_event_filter_round_trips_through_a_toml_table(
    tables: dict[str, dict[str, object]],
) -> None:
    f = parse_filter({name: table for name, table in tables.items() if table})
    assert parse_filter(filter_table(f)) == f


def test_filter_with_a_repeated_operator_cannot_become_a_toml_table() -> None:
    with pytest.raises(ValueError, match="a has two constraints !=; a table can hold only one"):
        filter_table(Filter((Constraint("a", "!=", 1), Constraint("a", "!=", 2))))


def test_an_attribute_needs_a_name_also_outside_a_file():
    with pytest.raises(FilterError, match="not an attribute name"):
        Constraint("two words", "=", 1)
    with pytest.raises(FilterError, match="not an attribute name"):
        parse_attributes({1: 1})
