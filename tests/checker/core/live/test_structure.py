"""The audit's own comparison of object graphs."""

from collections import OrderedDict, deque
from datetime import date
from random import Random
from types import SimpleNamespace

import pytest

from roamcheck.checker.core.live.structure import Comparison


class Box:
    __slots__ = ("__dict__", "slot")

    def __init__(self, slot, **attributes):
        self.slot = slot
        vars(self).update(attributes)

    def __eq__(self, other):
        return True

    __hash__ = object.__hash__


def closure(value):
    return lambda: value


def advanced(steps):
    generator = (number for number in range(5))
    for _ in range(steps):
        next(generator)
    return generator


def cyclic(value):
    box = Box(value)
    box.members = {Box(box)}
    return box


BUILDERS = [
    lambda n: (1, True)[n],
    lambda n: (0.0, -0.0)[n],
    lambda n: [float("nan"), n],
    lambda n: {(1,), ((2,), (True, 2))[n]},
    lambda n: {Box(0), Box(n)},
    lambda n: {Box(0): n},
    lambda n: OrderedDict.fromkeys(("ab", "ba")[n]),
    lambda n: deque([1], maxlen=n + 1),
    lambda n: Box(0, attribute=n),
    lambda n: SimpleNamespace(box=Box(n)),
    lambda n: date(2000, 1, n + 1),
    lambda n: bytearray([n]),
    lambda n: ([[], []], [[]] * 2)[n],
    Box,
    Random,
    closure,
    advanced,
    cyclic,
]


@pytest.mark.parametrize("build", BUILDERS)
@pytest.mark.parametrize("has_order", [True, False])
def test_copies_agree_and_other_values_differ(build, has_order):
    assert Comparison(has_order=has_order).difference("x", build(1), build(1)) is None
    assert Comparison(has_order=has_order).difference("x", build(0), build(1)) is not None


def test_dict_order_and_ignored_attributes_can_be_overlooked():
    first = Box({"a": 1, "b": 2}, cache=1)
    second = Box({"b": 2, "a": 1}, cache=2)
    assert Comparison(["cache"], has_order=False).difference("x", first, second) is None
    assert Comparison(["cache"]).difference("x", first, second) is not None
    assert Comparison(has_order=False).difference("x", first, second) == ("x.cache", "1", "2")
