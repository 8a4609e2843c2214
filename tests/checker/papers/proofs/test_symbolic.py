"""Symbolic execution visits each feasible path once and agrees with concrete execution."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from roamcheck.checker.papers.proofs.symbolic import (
    Infeasible,
    Lazy,
    Oracle,
    SymbolicInt,
    Undecided,
    concrete,
    paths,
)
from roamcheck.spec.messages import Bmig, Stamped, Timestamp, fresher
from support.profiles import examples

NAMES = ("x", "y", "z")
OPERATORS = {
    "<": lambda a, b: a < b,
    "<=": lambda a, b: a <= b,
    ">": lambda a, b: a > b,
    ">=": lambda a, b: a >= b,
    "=": lambda a, b: a == b,
    "!=": lambda a, b: a != b,
}
TERMS = st.tuples(st.sampled_from(NAMES), st.sampled_from(NAMES), st.integers(-2, 2))
TESTS = st.tuples(st.sampled_from(sorted(OPERATORS)), TERMS, TERMS | st.integers(-3, 3))


def term(values, spec):
    if isinstance(spec, int):
        return spec
    first, second, constant = spec
    return values[first] + constant if constant % 2 else values[first] - values[second] + constant


def program(values, tests):
    """Run a sequence of comparisons and return their outcomes, which identify the path."""
    outcomes = []
    for operator, left, right in tests:
        outcome = OPERATORS[operator](term(values, left), term(values, right))
        outcomes.append(outcome)
        if outcome and len(outcomes) % 2:
            values = {**values, "x": values["x"] + 1}
    return tuple(outcomes)


@given(
    st.lists(TESTS, min_size=1, max_size=5), st.lists(st.integers(-4, 4), min_size=3, max_size=3)
)
@examples(60)
def test_each_concrete_execution_matches_exactly_one_symbolic_path(tests, numbers):
    oracle = Oracle()
    symbols = {name: oracle.symbol(name) for name in NAMES}
    seen = []
    for outcomes in paths(lambda _: program(symbols, tests), oracle):
        solution = {**dict.fromkeys(NAMES, 0), **oracle.solution()}
        # A solution of the path condition must take that path.
        assert program(solution, tests) == outcomes
        seen.append(outcomes)
    assert len(set(seen)) == len(seen)
    assert program(dict(zip(NAMES, numbers, strict=True)), tests) in seen


def test_symbolic_execution_prunes_infeasible_integer_paths():
    oracle = Oracle()
    x, y = oracle.symbol("x"), oracle.symbol("y")
    # nothing lies between x and x + 1
    assert list(paths(lambda _: (x < y, y < x + 1), oracle)) == [
        (True, False),
        (False, True),
    ]


def test_assumptions_prune_symbolic_execution_paths():
    oracle = Oracle()
    x = oracle.symbol("x")

    def run(oracle):
        oracle.assume_at_most(1, x)
        return x > 0, x == 1

    assert list(paths(run, oracle)) == [(True, True), (True, False)]

    def contradictory(oracle):
        oracle.assume_at_most(x, 0)
        oracle.assume_at_most(1, x)
        return True

    assert list(paths(contradictory, Oracle())) == []
    with pytest.raises(Infeasible):
        Oracle().assume(False)


def test_spec_function_runs_on_symbolic_integers():
    oracle = Oracle()
    first, second = (Timestamp(oracle.symbol(f"{n}.t"), oracle.symbol(f"{n}.h")) for n in "ab")
    seen = {}
    for outcome in paths(lambda _: fresher(first, second), oracle):
        a, b = concrete((first, second), oracle.solution())
        assert fresher(a, b) is outcome
        seen.setdefault(outcome, 0)
        seen[outcome] += 1
    assert seen == {True: 2, False: 2}


def test_symbolic_execution_does_not_branch_on_an_unread_lazy_value():
    oracle = Oracle()

    def run(is_read):
        def body(oracle):
            numbers = Lazy(oracle, [(1,), (1, 2), ()])
            return len(numbers) if is_read else id(numbers) > 0

        return body

    assert list(paths(run(True), oracle)) == [1, 2, 0]
    assert list(paths(run(False), Oracle())) == [True]


def test_lazy_symbolic_value_is_consistent_across_reads():
    oracle = Oracle()

    def body(oracle):
        numbers = Lazy(oracle, [(1,), (2,)])
        return (
            1 in numbers,
            tuple(numbers),
            numbers[0],
            numbers[:1],
            numbers == (2,),
            hash(numbers) == hash((1,)),
        )

    assert list(paths(body, oracle)) == [
        (True, (1,), 1, (1,), False, True),
        (False, (2,), 2, (2,), True, False),
    ]


def test_concretization_replaces_symbolic_values_inside_messages():
    oracle = Oracle()
    message = Bmig(
        (Stamped("s1", oracle.symbol("t"), 2 * 1),), Lazy(oracle, [()]), oracle.symbol("h") + 1
    )
    assert concrete(message, {"t": 4, "h": 0}) == Bmig((Stamped("s1", 4, 2),), (), 1)
    assert str(oracle.symbol("t") - 1) == "t + -1"
    assert isinstance(3 - oracle.symbol("t"), SymbolicInt)


def test_symbolic_execution_raises_undecided_after_its_deadline():
    with pytest.raises(Undecided, match="out of time"):
        list(paths(lambda oracle: oracle.choose(2), Oracle(deadline=0.0)))


def test_symbolic_execution_detects_an_impure_function():
    sizes = iter([2, 3, 4])
    with pytest.raises(Undecided, match="not pure"):
        list(paths(lambda oracle: oracle.choose(next(sizes)), Oracle()))
