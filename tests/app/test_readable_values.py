"""How traces show values, shared objects, choices and the node for which a property fails."""

import re
import time
from dataclasses import dataclass, field
from enum import Enum

import pytest

from roamcheck import Inject, Network, Node, check
from roamcheck.app.pages.builder import verdict_sentence
from roamcheck.app.pages.network_presenter import change_lines
from roamcheck.checker.counterexamples.presenter import export
from roamcheck.checker.counterexamples.traces.conclusion import conclusion, violation_line
from roamcheck.checker.counterexamples.wording import readable


def without_lines(text):
    return re.sub(r" \(at [^()]+:\d+\)", "", text)


class Status(Enum):
    READY = 1


@dataclass
class Lease:
    job_id: str
    secret: int = field(default=0, repr=False)


@dataclass(frozen=True)
class Ready:
    status: Status


class Model:
    """Stores what a pydantic model stores."""

    def __init__(self, seq):
        self.seq = seq
        self.__pydantic_fields_set__ = {"seq"}
        self.__pydantic_extra__ = {"more": 2}


class Box:
    def __init__(self, item=1):
        self.item = item


class Own(Box):
    def __repr__(self):
        return "<own\x1b>"


class Raising(Box):
    def __repr__(self):
        raise SystemExit


class Endless(Box):
    def __repr__(self):
        while True:
            pass


class Addressed(Box):
    def __repr__(self):
        return f"box {id(self)}"


class Keeper(Node):
    def __init__(self):
        self.last = None

    def receive(self, sender, message):
        self.last = message


def empty(a):
    return a.last is None


def counterexample(network):
    (result,) = [each for each in check(network).properties.values() if each.failed]
    return result.trace


def keeping(message, prop=empty):
    return counterexample(Network({"a": Keeper()}, moves=[Inject("a", message)], always=[prop]))


@pytest.mark.parametrize(
    ("message", "text"),
    [
        (Lease("j0"), "Lease(job_id='j0')"),
        (Ready(Status.READY), "Ready(status=Status.READY)"),
        (Model(1), "Model(seq=1, more=2)"),
        ([Own()], r"[<own\x1b>]"),
        (Raising(), "Raising(item=1)"),
        (Endless(), "Endless(item=1)"),
        (Addressed(), "Addressed(item=1)"),
    ],
    ids=range(7),
)
def test_value_is_shown_as_its_author_would(message, text, monkeypatch):
    if isinstance(message, Endless):
        monkeypatch.setattr(readable, "MAX_REPR_SECONDS", 0.01)
    trace = keeping(message)
    assert [line.strip() for line in without_lines(repr(trace)).splitlines()] == [
        f"1  a receives input {text}",
        f"a: last: None → {text}",
        "empty is violated: it is false for a",
        f"a = Keeper(last={text})",
    ]
    assert change_lines(trace.steps[0], trace.system.presenter) == [f"a: last: None → {text}"]


def test_a_pause_changes_no_text(monkeypatch):
    def paused(value):
        time.sleep(0.1)
        return repr(value)

    monkeypatch.setattr(readable, "MAX_REPR_SECONDS", 0.05)
    monkeypatch.setattr(readable, "SLOW_CLASSES", set())
    monkeypatch.setattr(readable, "repr", paused, raising=False)
    assert [readable.readable_repr(Own()) for _ in range(2)] == [r"<own\x1b>"] * 2
    monkeypatch.setattr(readable, "MAX_REPR_SECONDS", -1)
    assert readable.readable_repr((2, 2, "a", "a")) == "(2, 2, 'a', 'a')"


def test_stored_texts_keep_their_wording():
    trace = keeping(Box())
    assert trace.violation.values == (("a", "Keeper(last=Box(…), last.item=1)"),)
    changes = export.step_records(trace)[0]["changes"]
    assert [change["what"] for change in changes] == ["last None → Box(…)", "+ last.item = 1"]


def test_message_of_several_lines_keeps_its_layout():
    def table(a):
        return a.last is None or "no order fits\nput  1\nget  <2>"

    trace = keeping(1, table)
    assert conclusion(trace)[:3] == [
        "   table is violated: no order fits",
        "        put  1",
        "        get  <2>",
    ]
    assert violation_line(trace) == "no order fits …"
    assert verdict_sentence(trace) == "table is violated: no order fits"
    assert "get  &lt;2&gt;" in trace._repr_html_()


class Owner(Node):
    def __init__(self):
        self.current = Box()
        self.boxes = {1: self.current}
        self.hidden = Own()
        self.last = None

    def receive(self, sender, message):
        self.current.item = 5
        self.current = self.boxes[2] = Box(self.choose([7, 8]))
        self.hidden.item = 2
        self.last = self.current.item == 8 or None


def test_shared_objects_hidden_attributes_and_choices():
    trace = counterexample(Network({"a": Owner()}, moves=[Inject("a", 0)], always=[empty]))
    assert [without_lines(str(change)) for change in trace.steps[0].displayed_changes] == [
        "a: chooses 8 among 7, 8",
        "a: current: <self.boxes[1]> → <self.boxes[2]>",
        "a: boxes[1].item: 1 → 5",
        "a: + boxes[2] = Box(item=8)",
        "a: hidden.item: 1 → 2",
        "a: last: None → True",
    ]


class Sender(Node):
    def receive(self, sender, message):
        self.send("a", self.choose([None, "x"]))


class Failing(Node):
    def receive(self, sender, message):
        assert self.choose([1, 2]) == 1


@pytest.mark.parametrize(("kind", "line"), [(Sender, "'x' among None, 'x'"), (Failing, "2 among")])
def test_choice_that_only_sends_or_raises_is_named(kind, line):
    network = Network({"a": Keeper(), "b": kind()}, moves=[Inject("b", 0)], always=[empty])
    assert f"b: chooses {line}" in repr(counterexample(network))


def test_leads_to_names_its_node():
    def waits(node: Keeper):
        return node.last is None

    def served(node: Keeper):
        return node.last is not None

    class Starter(Node):
        def start(self):
            self.send("alice", 1)

    nodes = {"s": Starter(), "alice": Keeper(), "bob": Keeper()}
    assert "never reached for bob" in repr(
        counterexample(Network(nodes, leads_to=[(waits, served)]))
    )


def test_wide_value_gets_a_line_for_each_item():
    long = "x, " * 20
    assert [*readable.fold(f"a = A(b='{long}', c=[1, 2])")] == [
        "a = A(",
        f"  b='{long}',",
        "  c=[1, 2]",
        ")",
    ]


def test_frozen_node_whose_repr_raises_still_gets_its_counterexample():
    @dataclass(frozen=True)
    class Frozen:
        last: int | None = None

        def receive(self, sender, message):
            return Frozen(message)

        def __repr__(self):
            raise ValueError

    trace = counterexample(Network({"a": Frozen()}, moves=[Inject("a", 1)], always=[empty]))
    assert conclusion(trace)[1].strip() == "a = Frozen(last=1)"
