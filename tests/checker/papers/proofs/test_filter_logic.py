"""The filter decision procedure, validated against `spec.filters` and brute-force matching."""

from __future__ import annotations

import itertools

import pytest
from hypothesis import given
from hypothesis import strategies as st

from roamcheck.checker.papers.proofs.filter_logic import (
    covers,
    find_event,
    number_between,
    prefix_upper_bound,
    relations,
    satisfiable,
)
from roamcheck.spec.filters import Constraint, Filter, matches, parse_filter
from roamcheck.spec.filters import satisfiable as by_samples
from support.profiles import examples


def overlaps(left, right):
    return find_event((left, right), (), "values") is not None


def equivalent(left, right):
    return covers(left, right) and covers(right, left)


def f(**table):
    return parse_filter(table)


# EVENTS has a value in every non-empty gap between these constants, and each one's successor.
NUMBERS = st.sampled_from([0, 1, 1.5, 2])
STRINGS = st.text("ab", max_size=2)
ORDERED = st.builds(
    Constraint,
    st.sampled_from("xy"),
    st.sampled_from(["=", "!=", "<", "<=", ">", ">="]),
    NUMBERS | STRINGS,
)
OTHERS = (
    st.builds(Constraint, st.sampled_from("xy"), st.sampled_from(["=", "!="]), st.booleans())
    | st.builds(
        Constraint,
        st.sampled_from("xy"),
        st.just("in"),
        st.lists(NUMBERS | STRINGS | st.booleans(), max_size=3).map(tuple),
    )
    | st.builds(Constraint, st.sampled_from("xy"), st.just("prefix"), STRINGS)
    | st.builds(Constraint, st.sampled_from("xy"), st.just("exists"), st.booleans())
)
FILTERS = st.lists(ORDERED | OTHERS, max_size=4).map(lambda constraints: Filter(tuple(constraints)))
TEXTS = [
    "".join(letters) for length in range(4) for letters in itertools.product("\0abc", repeat=length)
]
VALUES = [True, False, *(quarter / 4 for quarter in range(-4, 13)), *TEXTS]


def on_x(original):
    return Filter(tuple(Constraint("x", c.operator, c.value) for c in original.constraints))


EVENTS = [(), *((("x", value),) for value in VALUES)]


@given(FILTERS)
@examples(150)
def test_z3_filter_satisfiability_over_a_dense_order_matches_the_python_implementation(left):
    assert satisfiable(left, "dense") is by_samples(left)


@given(FILTERS.map(on_x))
@examples(100)
def test_subscription_filter_satisfiability_is_decided_exactly(left):
    assert satisfiable(left) is any(matches(left, attributes) for attributes in EVENTS)


@given(FILTERS.map(on_x), FILTERS.map(on_x))
@examples(200)
def test_subscription_filter_covering_overlap_and_equivalence_are_decided_exactly(left, right):
    left_matches = [matches(left, attributes) for attributes in EVENTS]
    right_matches = [matches(right, attributes) for attributes in EVENTS]
    assert covers(left, right) is all(
        m or not t for m, t in zip(left_matches, right_matches, strict=True)
    )
    assert overlaps(left, right) is any(
        m and t for m, t in zip(left_matches, right_matches, strict=True)
    )
    assert equivalent(left, right) is (left_matches == right_matches)


@given(FILTERS, FILTERS)
@examples(150)
def test_witness_event_matches_only_the_requested_filter(left, right):
    witness = find_event((left,), (right,))
    if witness is None:
        assert covers(right, left)
    else:
        assert matches(left, witness)
        assert not matches(right, witness)
    # The dense order over-approximates the real values.
    assert by_samples(Filter((*left.constraints, *right.constraints))) or not overlaps(left, right)


@pytest.mark.parametrize(
    ("wide", "narrow"),
    [
        (f(), f(x=1)),
        (f(x={"ge": 30}), f(x={"gt": 30})),
        (f(x={"ge": 30}), f(x={"in": [30, 31.5]}, y="z")),
        (f(x={"prefix": "lab"}), f(x={"ge": "lab-1", "lt": "lac"})),
        (f(x={"prefix": ""}), f(x={"gt": ""})),
        (f(x={"exists": True}), f(x={"ne": 1})),
        (f(x={"ne": "1"}), f(x=1)),
    ],
)
def test_wider_filter_strictly_covers_narrower_filter(wide, narrow):
    assert covers(wide, narrow)
    assert not covers(narrow, wide)
    assert overlaps(wide, narrow)
    assert not equivalent(wide, narrow)


def test_syntactically_different_filters_can_be_equivalent():
    assert equivalent(f(x={"prefix": "a"}), f(x={"ge": "a", "lt": "b"}))
    assert equivalent(f(x={"ge": "a", "le": "a"}), f(x="a"))
    assert equivalent(f(x={"in": []}), f(y={"lt": 1, "gt": 1}))
    assert not equivalent(f(x={"exists": False}), f())


def test_filter_between_adjacent_values_is_satisfiable_only_in_a_dense_order():
    for gap in ({"gt": "a", "lt": "a\0"}, {"gt": 2**60, "lt": 2**60 + 1}):
        assert by_samples(f(x=gap))
        assert satisfiable(f(x=gap), "dense")
        assert not satisfiable(f(x=gap))
    assert satisfiable(f(x={"gt": 2.0**63}))  # floats extend beyond 64-bit integers
    assert not satisfiable(f(x={"gt": 1.7976931348623157e308}))
    assert number_between(None, None) is not None


def test_subscription_filters_distinguish_boolean_true_from_number_one():
    assert not overlaps(f(x=True), f(x=1))
    assert not overlaps(f(x={"ge": 0}), f(x={"in": [True, "1"]}))


def test_string_prefix_upper_bound_handles_surrogates_and_last_code_point():
    assert prefix_upper_bound("ab") == "ac"
    assert prefix_upper_bound("a\U0010ffff") == "b"
    assert prefix_upper_bound("\ud7ff") == "\ue000"
    assert prefix_upper_bound("\U0010ffff") is None
    assert prefix_upper_bound("") is None


def test_filter_relations_list_each_pair_once_with_a_witness_event():
    warm, same = f(v={"ge": 20}), f(v={"ge": 20, "gt": 19})
    results = list(
        relations(
            {
                "hot": f(v={"ge": 30}),
                "warm": warm,
                "same": same,
                "cold": f(v={"lt": 0}),
                "none": f(v={"in": []}),
            }
        )
    )
    triples = {(r.left, r.kind, r.right) for r in results}
    assert triples == {
        ("none", "unsatisfiable", ""),
        ("warm", "covers", "hot"),
        ("same", "covers", "hot"),
        ("same", "equivalent", "warm"),
        ("cold", "disjoint", "hot"),
        ("cold", "disjoint", "warm"),
        ("cold", "disjoint", "same"),
    }
    assert all(r.witness is not None for r in results if r.kind == "covers")
