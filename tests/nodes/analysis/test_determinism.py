"""A handler is spared its second run only if its code has no source of nondeterminism."""

import random
from dataclasses import dataclass, field, replace
from itertools import count
from time import monotonic_ns
from typing import NamedTuple

import pytest

from roamcheck import LATER, ModelError, Open
from roamcheck.nodes.guards.mutation import REPEATED_CALLS, MutationGuard
from roamcheck.nodes.interface import NodeState

IDS, RNG = count(), random.Random(0)


class Ping(NamedTuple):
    n: int


@dataclass(frozen=True)
class Stamped:
    time: int = field(default_factory=monotonic_ns)


def imported_clock():
    import time

    return time.monotonic_ns()


def node_that_stores(source):
    @dataclass(frozen=True)
    class Node:
        value: object = None

        def receive(self, sender, is_last):
            return replace(self, value=source() if is_last else 0)

    return Node()


def test_ordinary_code_is_cleared():
    node = node_that_stores(lambda: (Ping(max(1, 2)), Open("b"), LATER))
    assert MutationGuard(node, ()).shared.is_deterministic


@pytest.mark.parametrize(
    "source",
    [
        lambda: random.random(),
        lambda: RNG.random(),
        lambda: next(IDS),
        lambda: object(),
        lambda: lambda: 0,
        monotonic_ns,
        imported_clock,
        Stamped,
    ],
)
def test_nondeterminism_is_detected_after_many_calls(source):
    state = NodeState(node_that_stores(source), frozenset("a"))
    for _ in range(REPEATED_CALLS + 1):
        state.react("a", "receive", None, False)
    with pytest.raises(ModelError, match=r"not deterministic|different object"):
        state.react("a", "receive", None, True)
