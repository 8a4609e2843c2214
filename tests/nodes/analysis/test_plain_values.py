"""An aggregate over a set is evaluated ahead exactly as Python will evaluate it."""

import ast
import sys

import pytest

from roamcheck.nodes.analysis.plain_values import Evaluator
from roamcheck.nodes.analysis.set_usage import usage_in
from roamcheck.nodes.analysis.usage import Usage


@pytest.mark.parametrize("target", ["a, b", "*a, b", "a, *b", "a, *b, c", "*a,"])
def test_a_target_is_bound_as_python_binds_it(target):
    (statement,) = ast.parse(f"{target} = value").body
    for value in (tuple(range(size)) for size in range(5)):
        evaluator = Evaluator(sys._getframe())
        expected = {}
        try:
            exec(ast.unparse(statement), {"value": value}, expected)
        except ValueError:
            with pytest.raises(ValueError, match="zip"):
                evaluator.bind(statement.targets[0], value)
        else:
            evaluator.bind(statement.targets[0], value)
            assert {name: evaluator.lookup(name) for name in expected} == expected


class Classified(tuple):
    """Stands for a set, and notes how its caller uses it."""

    def __iter__(self):
        self.usage = usage_in(sys._getframe(1), self[:], is_property=False)
        return super().__iter__()


@pytest.mark.parametrize(("last", "usage"), [(1, Usage.FREE), (0.1, Usage.UNKNOWN)])
def test_a_sum_over_starred_members_needs_other_orders_only_if_it_rounds(last, usage):
    members = Classified([("a", 0, 2), ("b", 0, last)])
    total = sum(match for *_, match in members)
    assert (total, members.usage) == (2 + last, usage)
