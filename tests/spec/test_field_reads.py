"""`fields_read` lists every attribute that a property can read, or gives up."""

from dataclasses import dataclass
from functools import cached_property, partial, wraps
from typing import NamedTuple

import pytest

from roamcheck.spec.field_reads import fields_read


@dataclass(frozen=True)
class Server:
    term: int = 0
    role: str = ""
    log: tuple = ()

    @property
    def is_leader(self):
        return self.role == "leader"

    def leads(self, term):
        return self.is_leader and self.term == term

    def itself(self):
        return self

    @cached_property
    def length(self):
        return len(self.log)


def reassigned(p, q):
    p = q
    return p.term


def decorated(function):
    return wraps(function)(lambda **nodes: function(**nodes))


@pytest.mark.parametrize(
    ("function", "expected"),
    [
        (lambda p, q: p.term < len(q.log), {"term"}),
        (lambda p, q: q, set()),
        (lambda p: all(entry <= p.term for entry in p.log), {"term", "log"}),
        (lambda p: p.leads(1), {"leads", "is_leader", "role", "term"}),
        (partial(lambda p, limit: p.term < limit, limit=3), {"term"}),
    ],
)
def test_direct_reads_are_found(function, expected):
    assert set(fields_read(function, "p", Server)) == expected


@pytest.mark.parametrize(
    "function",
    [
        lambda p, q: p == q,
        lambda p, q: (p if q.log else q).term,
        lambda p, q: (p or q).term,
        lambda p: any(str(p) for _ in p.log),
        lambda p: p.itself().term,
        lambda p: p.__dict__["term"],
        lambda p: p.length,
        lambda p: locals()["p"].term,
        decorated(lambda p: p.term),
        reassigned,
    ],
)
def test_any_other_use_means_the_whole_node(function):
    assert fields_read(function, "p", Server) is None


def test_named_tuple_has_fields_but_its_methods_read_everything():
    class Pair(NamedTuple):
        left: int
        right: int

    assert fields_read(lambda p: p.left, "p", Pair) == ("left",)
    assert fields_read(lambda p: p.count(1), "p", Pair) is None
