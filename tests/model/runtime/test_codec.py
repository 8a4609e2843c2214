"""Messages of user-defined nodes survive a round trip through JSON."""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum
from math import inf
from typing import Any, NamedTuple

import pytest

from roamcheck.model.runtime.codec import MessageCodec
from roamcheck.model.runtime.definitions import definitions
from roamcheck.model.runtime.object_codec import ObjectCodec
from roamcheck.nodes.errors import ModelError


class Colour(Enum):
    RED = 1


class Pair(NamedTuple):
    a: Any
    b: Any


@dataclass(frozen=True)
class Ping:
    n: int
    to: frozenset[str] = frozenset()


CODEC = MessageCodec([Colour, Pair, Ping])


@pytest.mark.parametrize(
    "value",
    ["news", None, True, 0.5, inf, (), ("put", (1, None)), Colour.RED,
     Ping(3, frozenset({"a", "b"})), Pair(Colour.RED, (Ping(1),))],
)  # fmt: skip
def test_message_decoding_inverts_encoding(value: Any) -> None:
    assert CODEC.decode(CODEC.encode(value)) == value


def test_message_codec_knows_the_types_defined_in_a_nodes_module() -> None:
    assert {Colour, Pair, Ping} <= {*definitions([Ping(1)])}


@pytest.mark.parametrize("value", [object(), lambda: 0, MessageCodec])
def test_message_encoding_rejects_values_that_cannot_be_decoded(value: Any) -> None:
    with pytest.raises(ModelError, match="cannot be sent"):
        CODEC.encode(value)


@pytest.mark.parametrize(
    "data", [{}, {"kind": "Pong"}, {"kind": "Ping"}, {"kind": "Colour", "name": "GREY"}]
)
def test_decode_rejects_unknown_types_and_fields(data: Any) -> None:
    with pytest.raises(ValueError, match=r"kind|has"):
        CODEC.decode(data)


@dataclass
class Box:
    item: Any


@pytest.mark.parametrize(
    ("data", "problem"),
    [
        ({"$same": 1}, "no earlier object"),
        ({"kind": "Box"}, "the field item is missing"),
        ({"kind": "Box", "item": 1, "__dict__": {}}, "__dict__ cannot be set"),
    ],
)
def test_a_damaged_mutable_message_is_refused(data: Any, problem: str) -> None:
    with pytest.raises(ValueError, match=problem):
        ObjectCodec([Box]).decode(data)


def test_a_mutable_message_needs_a_class_that_the_receiver_knows() -> None:
    with pytest.raises(ModelError, match="Box cannot be sent"):
        ObjectCodec([]).encode(Box(1))
