"""`fields_read` lists every attribute that a property can read, or gives up."""

from dataclasses import dataclass
from functools import cached_property, partial, wraps
from itertools import combinations
from typing import NamedTuple

import pytest

from roamcheck.nodes.analysis.field_reads import fields_read, node_reads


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


def term_of(server, offset=0):
    return server.term + offset


def leaders(net):
    return [node for node in net.nodes.values() if node.role == "leader"]


def with_handler(p):
    try:
        return p.log[0]
    except IndexError:
        return p.term


def recursive(p, depth=3):
    return recursive(p, depth - 1) if depth else str(p)


def with_loops(net):
    nodes = list(net.nodes.values())
    for i, a in enumerate(nodes):
        for b in nodes[i + 1 :]:
            if a.term != b.term:
                return f"{a.role} at {i}"
    return True


def previous_iteration(net):
    for i, node in enumerate(net.nodes.values()):
        if i and str(previous):  # noqa: F821
            return False
        previous = node  # noqa: F841
    return True


def captured_before_assignment(net):
    def text():
        return str(node)

    node = net.nodes["a"]
    return text()


def collected(net):
    nodes = []
    nodes.extend(net.nodes.values())
    return nodes[0] == nodes[1]


def matched(p):
    match p:
        case Server(1):
            return False
    return True


def through_an_exception(p):
    try:
        return p.missing
    except AttributeError as error:
        return error.obj.term


def decorated(function):
    return wraps(function)(lambda **nodes: function(**nodes))


@pytest.mark.parametrize(
    ("function", "expected"),
    [
        (lambda p, q: p.term < len(q.log), {"term"}),
        (lambda p, q: q, set()),
        (lambda p: term_of(p) < term_of(offset=len(p.log), server=p), {"term", "log"}),
        (lambda p: isinstance(p, Server) and getattr(p, "role", ""), {"role"}),
        (with_handler, {"log", "term"}),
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
        lambda p, q: str(p if q.log else q),
        lambda p, q: (p or q).term,
        lambda p: any(str(p) for _ in p.log),
        lambda p: p.itself().term,
        lambda p: p.__dict__["term"],
        lambda p: p.length,
        lambda p: locals()["p"].term,
        decorated(lambda p: p.term),
        reassigned,
        recursive,
        matched,
        lambda p: term_of(Server(), p),
        lambda p: term_of(*[p]),
        lambda p: f"{p}",
        lambda p: p[0],
        lambda p: not p,
        lambda p: [x for x in p],  # noqa: C416
        lambda p, q: p is q,
        lambda p, q: getattr(p, q.role),
        lambda p: repr(p.leads),
        lambda p: p.leads.__self__.log,
        through_an_exception,
    ],
)
def test_any_other_use_means_the_whole_node(function):
    assert fields_read(function, "p", Server) is None


@pytest.mark.parametrize(
    ("function", "expected"),
    [
        (lambda net: any(message for *_, message in net.in_flight), set()),
        (lambda net: all(net.nodes[name].term for name in sorted(net.nodes)), {"term"}),
        (lambda net: {k: n.log for k, n in net.nodes.items() if k not in net.down}, {"log"}),
        (lambda net: not leaders(net) or leaders(net)[0].term, {"role", "term"}),
        (
            lambda net: all(a.log == b.log for a, b in combinations(leaders(net), 2)),
            {"role", "log"},
        ),
        (lambda net: max(net.nodes.values(), key=lambda n: n.term).log, {"term", "log"}),
        (lambda net: sum(map(term_of, net.nodes.values())), {"term"}),
        (lambda net: next(n for n in net.nodes.values() if n.log).term, {"log", "term"}),
        (with_loops, {"term", "role"}),
    ],
)
def test_reads_through_net_are_found(function, expected):
    assert node_reads(function, ["net"]).attributes == expected


@pytest.mark.parametrize(
    "function",
    [
        lambda net: str(net),
        lambda net: len(set(net.nodes.values())),
        lambda net: len({net.nodes[name] for name in "ab"}),
        lambda net: {name: net.nodes[name] for name in "ab"} == {},
        lambda net: Server() in net.nodes.values(),
        lambda net: all(net.nodes[name] for name in "ab"),
        lambda net: max(net.nodes.values()).term,
        lambda net: max(net.nodes.values(), key=lambda n: (n.term, n)).term,
        lambda net: max("ab", key=net.nodes.get),
        lambda net: max("ab", key=lambda name: net.nodes[name]),
        lambda net: leaders(net) == [],
        lambda net: leaders(net)[slice(1)].count(Server()),
        lambda net: any((last := n).term for n in net.nodes.values()) and str(last),
        previous_iteration,
        captured_before_assignment,
        collected,
    ],
)
def test_any_other_use_of_net_means_the_whole_state(function):
    assert node_reads(function, ["net"]) is None


def test_named_tuple_has_fields_but_its_methods_read_everything():
    class Pair(NamedTuple):
        left: int
        right: int

    assert fields_read(lambda p: p.left, "p", Pair) == ("left",)
    assert fields_read(lambda p: p.count(1), "p", Pair) is None
