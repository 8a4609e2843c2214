"""Code whose `is` is redirected does all else as before."""

from contextlib import suppress
from types import FunctionType

import pytest

from roamcheck.nodes.analysis.is_operator import redirect_is


class Equality:
    def __contains__(self, operands):
        return operands[0] == operands[1]


def redirected(function):
    return FunctionType(redirect_is(function.__code__, Equality()), function.__globals__)


def tangled(items, wanted):
    def others():
        yield from (item for item in items if item is not wanted)

    found = []
    for index, item in enumerate(items):
        try:
            with suppress(KeyError):
                while item is wanted and len(found) < 2:
                    found.append(1 // index)
        except ZeroDivisionError:
            found.append(item is (wanted if index else None))
        finally:
            found.append(item is None)
    return found, [*others()]


def test_loops_handlers_and_nested_code_are_kept():
    wanted = [1]
    expected = tangled([wanted, [2], wanted], wanted)
    assert tangled([[1], [2], [1]], wanted) != expected
    assert redirected(tangled)([[1], [2], [1]], wanted) == expected


def test_long_jumps_and_line_numbers_are_kept():
    lines = [f"        total += {1000 + n} * (item is wanted)" for n in range(260)]
    head = ["def long(items, wanted, total):", "    for item in items:"]
    namespace = {}
    exec("\n".join([*head, *lines, "    raise ValueError(total)"]), namespace)
    with pytest.raises(ValueError, match=str(sum(range(1000, 1260)))) as caught:
        redirected(namespace["long"])([[1], [2]], [1], 0)
    assert caught.tb.tb_next.tb_lineno == 263


def test_code_that_compares_only_with_literals_is_left_alone():
    code = (lambda value: value is True).__code__
    assert redirect_is(code, Equality()) is code
