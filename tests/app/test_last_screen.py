"""After a failure, the closing block keeps the cause and what is violated, and little else."""

import pytest

from roamcheck import Inject, Network, Node, check, simulate
from roamcheck.checker.counterexamples.wording.closing import (
    SCREEN_ROWS,
    closing_lines,
    closing_text,
    height,
)
from roamcheck.checker.support.facts import Fact
from roamcheck.checker.verdicts.ending import Ending, Word
from support.endings import closing, flat


class Sender(Node):
    def start(self):
        self.send("sink", "x")


class Sink(Node):
    def __init__(self):
        self.count = 0

    def receive(self, sender, message):
        self.count += 1


def once(sink):
    return sink.count <= 1


def never(sink):
    return sink.count == 0


def few(sink):
    return sink.count <= 5


def network(*always):
    nodes = {"source": Sender(), "sink": Sink()}
    return Network(nodes, always=always, losses=1, duplicates=1, disconnects=1)


def test_a_failure_shows_only_the_faults_of_its_trace():
    result = check(network(once))
    assert closing(repr(result)).text.endswith("relies on at most 1 duplicate")
    assert "lost message" not in repr(result)
    assert "at most 1 lost message" in flat(closing_text(result.ending(), is_verbose=True))
    assert "at most 1 disconnect" in result.to_json()["fault_model"]


def test_a_property_that_holds_beside_a_failure_keeps_its_assumptions():
    text = repr(check(network(once, few)))
    assert "at most 1 lost message" in flat(text.partition("FAILED")[0])
    assert "lost message" not in closing(text).text


@pytest.mark.parametrize("run", [check, simulate])
def test_the_block_lists_the_violated_properties(run):
    def also_never(sink):
        return not sink.count

    assert "violated never, also_never" in closing(repr(run(network(never, also_never)))).text


def test_a_crowded_block_keeps_the_violated_properties_and_has_no_pointer(monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")
    facts = [Fact("violated", "rate\n" * 30), Fact("assumes", "premise")]
    lines = closing_lines(Ending(Word.FAILED, "m", facts=facts, violated=["p", "q"]))
    assert lines[-2:] == ["FAILED  m", "  violated   p, q"]
    assert height(lines) > SCREEN_ROWS


class Visitor(Node):
    def __init__(self):
        self.has_rung = False

    def actions(self):
        return [] if self.has_rung else ["ring"]

    def act(self, action):
        self.has_rung = True
        self.send("sink", "x")


def reached(sink):
    return sink.count > 0


@pytest.mark.parametrize(
    ("nodes", "options", "named"),
    [
        ({"visitor": Visitor()}, {}, "ring"),
        ({}, {"may": [Inject("sink", "knock")], "at_most": 1}, "knock"),
        ({}, {"crashes": 1}, None),
    ],
)
def test_an_idle_end_names_the_optional_step_but_no_fault(nodes, options, named):
    result = check(Network({"sink": Sink(), **nodes}, eventually_always=[reached], **options))
    hint = closing(repr(result)).text.partition(" note ")[2]
    assert named in hint and "need not happen" in hint if named else not hint


class Gate(Sink):
    """Counts a knock once it is unlocked. Nothing reads its lamp."""

    def __init__(self):
        self.count = 0
        self.is_open = self.is_lit = False

    def receive(self, sender, message):
        self.is_lit ^= message == "toggle"
        self.is_open |= message == "unlock"
        self.count += self.is_open and message == "knock"


class Porter(Node):
    def receive(self, sender, message):
        self.send("sink", message)


@pytest.mark.parametrize("node", ["sink", "porter"])
@pytest.mark.parametrize(
    ("inputs", "is_named"),
    [(["toggle"], False), (["toggle", "knock"], False), (["toggle", "unlock", "knock"], True)],
)
def test_an_idle_end_names_only_a_step_that_can_affect_the_property(node, inputs, is_named):
    may = [Inject(node, each) for each in inputs]
    nodes = {"sink": Gate(), "porter": Porter()}
    result = check(Network(nodes, may=may, at_most=3, eventually_always=[reached]))
    hint = closing(repr(result)).text.partition(" note ")[2]
    assert "unlock" in hint if is_named else not hint


def test_no_optional_step_is_named_if_its_effect_is_out_of_sight(monkeypatch):
    network = Network({"sink": Sink(), "visitor": Visitor()}, eventually_always=[reached])
    assert "need not happen" in closing(repr(check(network))).text
    monkeypatch.setattr("roamcheck.checker.counterexamples.traces.optional_steps.MAX_LOOKAHEAD", 0)
    assert "need not happen" not in closing(repr(check(network))).text


class Retrier(Node):
    def start(self):
        self.set_timer("retry")

    def timeout(self, name):
        pass


class Prober(Retrier):
    def start(self):
        self.set_timer("sink")


class Computer(Retrier):
    def start(self):
        self.set_timer("".join(["si", "nk"]))


class Lister(Node):
    def timers(self):
        return {"retry": 1} if self else {}

    def timeout(self, name):
        pass


class Aliased(Retrier):
    def peers(self):
        return {"sink": 1}

    timers = peers


@pytest.mark.parametrize(
    ("kind", "is_stated"),
    [(Retrier, False), (Lister, False), (Prober, True), (Computer, True), (Aliased, True)],
)
def test_a_pass_mentions_timers_named_after_neighbours_only_if_it_may_have_one(kind, is_stated):
    result = check(Network({"node": kind(), "sink": Sink()}))
    assert ("named after a neighbour" in closing(repr(result)).text) == is_stated
