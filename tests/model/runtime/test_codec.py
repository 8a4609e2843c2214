"""What nodes of one's own say goes over a wire and comes back the same."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum
from math import inf
from typing import Any, NamedTuple

import pytest

from roamcheck.model.runtime.codec import MessageCodec
from roamcheck.model.runtime.definitions import definitions
from roamcheck.spec.errors import (
    ModelError,
)


class Colour(Enum):
    RED = 1


class Pair(NamedTuple):
    a: Any
    b: Any


@dataclass(frozen=True)
class Ping:
    n: int
    to: frozenset[str] = frozenset()


WORDS = MessageCodec([Colour, Pair, Ping])


@pytest.mark.parametrize(
    "value",
    ["news", None, True, 0.5, inf, (), ("put", (1, None)), Colour.RED,
     Ping(3, frozenset({"a", "b"})), Pair(Colour.RED, (Ping(1),))],
)  # fmt: skip
def test_it_comes_back_the_same(value: Any) -> None:
    assert WORDS.decode(WORDS.encode(value)) == value


def test_the_types_of_a_module_are_known() -> None:
    assert {Colour, Pair, Ping} <= {*definitions([Ping(1)])}


@pytest.mark.parametrize("value", [object(), lambda: 0, MessageCodec])
def test_what_cannot_be_sent_is_told(value: Any) -> None:
    with pytest.raises(ModelError, match="cannot be sent"):
        WORDS.encode(value)


@pytest.mark.parametrize(
    "data", [{}, {"kind": "Pong"}, {"kind": "Ping"}, {"kind": "Colour", "name": "GREY"}]
)
def test_what_nobody_says_is_refused(data: Any) -> None:
    with pytest.raises(ValueError, match=r"kind|has"):
        WORDS.decode(data)
