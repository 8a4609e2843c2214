"""A counterexample names the element and the part that make its property false."""

import asyncio
import sys
import time
from dataclasses import dataclass, replace
from functools import partial
from itertools import combinations

import pytest

from roamcheck import Network, Node, Program, check, replay
from roamcheck.checker.counterexamples.traces.conclusion import reason_lines

LIMIT = 1
SEEN = []


class Counter(Node):
    def __init__(self):
        self.count = 0
        self.log = []

    def receive(self, sender, message):
        self.count += message

    @property
    def is_sane(self):
        return self.count >= 0 and self.count <= LIMIT

    def fits(self, limit):
        return self.count >= 0 and self.count <= limit


@dataclass(frozen=True)
class Frozen:
    count: int = 0

    def receive(self, sender, message):
        return replace(self, count=self.count + message), ()


class Sender(Node):
    def start(self):
        self.send("b", 2)


def counters(net):
    return [net.nodes["a"], net.nodes["b"]]


def explanation(prop, kind=Counter, keyword="always"):
    result = check(Network({"s": Sender(), "a": kind(), "b": kind()}, **{keyword: [prop]}))
    [trace] = result.traces.values()
    lines = reason_lines(trace)
    assert all(line in str(trace) for line in lines)
    return " ".join(" ".join(lines).split())


def is_small(node):
    return node.count >= 0 and node.count <= LIMIT


def asserted(net):
    assert all(is_small(n) for n in counters(net)), "too large"


def looping(net):
    for n in counters(net):  # noqa: SIM110
        if n.count > 1:
            return False
    return True


def assigned(net):
    is_fine = all(n.count < 2 for n in counters(net))
    return len(net.nodes) == 3 and is_fine


def on_iterator(net):
    pairs = combinations(counters(net), 2)
    return all(x.count == y.count for x, y in pairs)


def bounded(net, limit):
    return all(n.count <= limit for n in counters(net))


def closure(limit):
    return lambda b: b.count >= 0 and b.count <= limit


SAME_LINE = [lambda b: b.count < 9 and b.count < 8, lambda b: b.count < 7 and b.count < 1]
FORMS = [
    (
        lambda net: all(n.count >= 0 and n.count < 2 for n in counters(net)),
        "n.count < 2 is false",
        "for n = b, with n.count = 2",
    ),
    (lambda net: not any(n.count == 2 for n in counters(net)), "n.count == 2 is true", "for n = b"),
    (
        lambda net: all(all(n.count < k for k in (5, 2)) for n in counters(net)),
        "n.count < k",
        "for n = b, k = 2",
    ),
    (
        lambda net: all(map(is_small, counters(net))),
        "node.count <= LIMIT",
        "node = b, with node.count = 2, LIMIT = 1",
    ),
    (lambda b: is_small(b), "node.count <= LIMIT", "for node = b"),
    (lambda b: 0 <= b.count < 2, "b.count < 2", "with b.count = 2"),
    (lambda a, b: a.count > 5 or all([a.count < 1, b.count < 1]), "b.count < 1", "b.count = 2"),
    (asserted, "node.count <= LIMIT", "for n = b"),
    (looping, "n.count > 1 is true", "for n = b"),
    (assigned, "n.count < 2", "for n = b"),
    (on_iterator, "x.count == y.count", "for x = a, y = b, with x.count = 0, y.count = 2"),
    (partial(bounded, limit=1), "n.count <= limit", "limit = 1"),
    (closure(1), "b.count <= limit", "limit = 1"),
    (SAME_LINE[1], "b.count < 1", "b.count = 2"),
]


@pytest.mark.parametrize("kind", [Counter, Frozen])
@pytest.mark.parametrize(("prop", "part", "values"), FORMS)
def test_the_part_and_its_values_are_named(prop, part, values, kind):
    text = explanation(prop, kind)
    assert text.startswith(f"because {part}")
    assert text.count("because") == 1
    assert values in text


@pytest.mark.parametrize("prop", [lambda b: b.is_sane, lambda b: b.fits(1)])
def test_a_method_of_a_node_is_taken_apart(prop):
    assert "for self = b, with self.count = 2" in explanation(prop)


def rises_slowly(before, after):
    return after.count >= before.count and after.count <= before.count + 1


@pytest.mark.parametrize(
    ("keyword", "prop", "expected"),
    [
        ("when_quiescent", looping, "for n = b"),
        ("eventually_always", looping, "for n = b"),
        ("leads_to", (lambda b: b.count == 2, looping), "for n = b"),
        ("every_step", rises_slowly, "after.count = 2, before.count + 1 = 1"),
    ],
)
def test_each_kind_of_property_is_explained(keyword, prop, expected):
    if keyword == "every_step":
        prop.__annotations__ = {"before": Counter, "after": Counter}
    assert expected in explanation(prop, keyword=keyword)


def test_a_cycle_is_explained_in_a_state_where_the_property_is_false():
    class Blinker(Node):
        def __init__(self):
            self.count = 0

        def start(self):
            self.set_timer("blink", 1)

        def timeout(self, name):
            self.count = 2 - self.count
            self.set_timer("blink", 1)

    [trace] = check(Network({"b": Blinker()}, eventually_always=[closure(1)])).traces.values()
    assert trace.loop_start is not None
    assert "b.count = 2" in reason_lines(trace)[-1]


class Worker(Program):
    def __init__(self):
        self.count = 0

    async def main(self):
        self.began = time.monotonic()
        await asyncio.sleep(1)
        if self.name == "b":
            self.count = 2
            SEEN.append("x")


@pytest.mark.parametrize(
    ("prop", "expected"),
    [
        (looping, "for n = b, with n.count = 2"),
        (lambda b: b.count >= 0 and len(SEEN) == 0, "len(SEEN) = 1"),
        (lambda b: b.count >= 0 and time.monotonic() - b.began < 0.5, "b.began < 0.5 is false"),
    ],
)
def test_a_property_of_programs_sees_their_globals_and_clocks(prop, expected):
    [trace] = check(Network({"a": Worker(), "b": Worker()}, always=[prop])).traces.values()
    assert expected in " ".join(reason_lines(trace))


def tells_copies_apart(b):
    is_copy = sys._getframe().f_code.co_name != "tells_copies_apart"
    return b.count >= 0 and (b.count == 0 or is_copy)


def raises_in_a_copy(b):
    is_real = sys._getframe().f_code.co_name == "raises_in_a_copy"
    return 1 / is_real > 0 and b.count == 0


@pytest.mark.parametrize(
    "prop",
    [
        lambda b: b.count < 2,
        eval("lambda b: b.count >= 0 and b.count < 2"),
        tells_copies_apart,
        raises_in_a_copy,
    ],
)
def test_nothing_is_said_unless_one_part_is_known_to_be_at_fault(prop):
    assert explanation(prop) == ""


def test_only_a_new_key_of_the_json_has_the_explanation(tmp_path):
    network = Network({"s": Sender(), "a": Counter(), "b": Counter()}, always=[looping])
    prop = check(network)["looping"]
    assert prop.to_json()["breach"] == {"conjunct": "looping", "values": {}}
    assert "for n = b" in prop.to_json()["explanation"]
    prop.trace.save(tmp_path / "trace.jsonl")
    assert "because" not in (tmp_path / "trace.jsonl").read_text()
    assert "for n = b" in str(replay(tmp_path / "trace.jsonl", network))
