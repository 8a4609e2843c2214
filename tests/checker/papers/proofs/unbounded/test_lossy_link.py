"""The lemma about a lossy link, its tie to the real nodes, and the comparison under loss."""

import inspect
import textwrap

import pytest
import z3

from roamcheck.checker.papers.proofs.unbounded import abstraction, lossy_link, scenarios
from roamcheck.checker.papers.proofs.unbounded.link_check import check_links
from roamcheck.checker.papers.proofs.unbounded.obligations import Obligation, decide
from roamcheck.checker.papers.proofs.unbounded.refinement_check import (
    RefinementCheck,
    RefinementSearch,
    check_refinement,
)
from roamcheck.checker.papers.proofs.unbounded.step_check import single_step_layout
from roamcheck.nodes.analysis.bytecode import nested_code
from roamcheck.spec.pubsub import BrokerNode, Client, Party, SubscriberNode
from roamcheck.spec.readings import PRINTED
from roamcheck.spec.repaired import frames
from roamcheck.spec.repaired.state import ArrowBroker
from roamcheck.spec.state import Line, with_received

LAYERED = PRINTED.with_values({"acknowledged-links": "on"})


@pytest.fixture
def edit(monkeypatch):
    """Return a function that replaces text in the source of one function."""

    def replace(function, old, new):
        source = textwrap.dedent(inspect.getsource(function))
        assert source.count(old) == 1
        # Inside a class, a method that calls `super()` keeps its closure.
        source = "class Holder:\n" + textwrap.indent(source.replace(old, new), "    ")
        holder = compile(source, "<fault>", "exec", dont_inherit=True).co_consts[0]
        (code,) = (each for each in nested_code(holder) if each.co_name == function.__name__)
        monkeypatch.setattr(function, "__code__", code)

    return replace


def refuted():
    return [claim.name for claim in lossy_link.lossy_link() if decide(claim) != z3.unsat]


def test_the_lemma_holds_and_each_of_its_premises_can_be_met():
    assert refuted() == []
    for claim in lossy_link.lossy_link():
        assert decide(Obligation("", claim.premises, z3.BoolVal(False))) == z3.sat, claim.name


@pytest.mark.parametrize(
    ("function", "old", "new", "claim"),
    [
        (lossy_link.receive_frame, "n != s", "n < s", "receive frame acts as a queue"),
        (lossy_link.receive_frame, "s, ack=s.expected", "s", "a round trip helps"),
        (lossy_link.receive_ack, "first, n)", "first, n + 1)", "receive ack preserves"),
        (lossy_link.receive_ack, "max(s.first, n)", "n", "receive ack adds no work"),
        (lossy_link.time_out, "s.first, s.end", "s.end - 1, s.end", "a round trip helps"),
        (lossy_link.has_timer, "<", "<=", "an idle link is silent"),
        (lossy_link.send, "s.end, s.end + 1", "s.end, s.end + 2", "send preserves"),
    ],
)
def test_a_faulty_link_has_no_lemma(function, old, new, claim, edit):
    edit(function, old, new)
    assert any(name.startswith(claim) for name in refuted())


def test_a_frame_of_an_earlier_link_breaks_the_invariant():
    assert lossy_link.invariant(lossy_link.Link())
    assert not lossy_link.invariant(lossy_link.Link(top_frame=1))
    assert not lossy_link.invariant(lossy_link.Link(top_ack=2))


# ---- the real link layer -------------------------------------------------------------------------


def check_nodes():
    return check_links(single_step_layout(LAYERED, None, None))


def test_the_real_nodes_take_the_steps_of_the_lemma():
    result = check_nodes()
    assert result.passed
    assert result.paths > 1000


KEEPS = "(*line.unacknowledged, m)"
FAULTS = {
    "accepts a gap": (frames.receive, "number != line", "number < line"),
    "accepts a far frame": (frames.receive, "frame.number !=", "min(frame.number, 999) !="),
    "acknowledges a gap": (frames.receive, "expected), None", "expected + 1), None"),
    "caps the window": (frames.send, KEEPS, f"{KEEPS}[-1024:]"),
    "keeps equal messages once": (frames.send, KEEPS, f"tuple(dict.fromkeys({KEEPS}))"),
    "trusts an old ACK": (frames.apply_ack, "max(0, ack.number - line.first)", "1"),
    "covers few frames": (frames.apply_ack, "[count:]", "[min(count, 8):]"),
    "stops the timer": (frames.apply_ack, "line.due and bool(rest)", "False"),
    "repeats few frames": (
        Line.frames,
        "(self.unacknowledged)",
        "(self.unacknowledged[-8:])",
    ),
    "has no timer": (Party.timers, "self.line(z).unacknowledged", "self.line(z).due"),
    "returns few": (BrokerNode.link_down, ").unacknowledged", ").unacknowledged[:8]"),
    "client keeps its line": (Client.hung_up, "replace(own, link_end=FRESH)", "own"),
    "broker keeps its line": (ArrowBroker.unlinked, "without_line(self.lines, z)", "self.lines"),
    "remembers few events": (with_received, "(*s.link_seen, e)", "(*s.link_seen, e)[-1024:]"),
}


@pytest.mark.parametrize("fault", FAULTS.values(), ids=FAULTS)
def test_a_faulty_link_layer_is_shown(fault, edit):
    edit(*fault)
    assert check_nodes().mismatch.lines()


def test_frame_numbers_that_wrap_around_do_not_pass(edit):
    edit(frames.receive, "line.expected + 1", "line.expected % 256 + 1")
    assert "`mod`" in check_nodes().unfinished


# ---- scenarios with a loss -----------------------------------------------------------------------


def compare(name):
    chosen = [scenario for scenario in scenarios.quick_scenarios() if scenario.name == name]
    return check_refinement(LAYERED, scenarios=chosen)


def test_each_lossy_scenario_exists():
    assert sorted(each.name for each in scenarios.lossy_scenarios()) == sorted(scenarios.LOSSY)


def test_the_handlers_follow_the_abstract_protocol_while_frames_are_lost(monkeypatch):
    actions = set()
    map_step = RefinementSearch.map_step

    def recording(search, index, *states):
        actions.add(search.model.steps[index].action)
        return map_step(search, index, *states)

    monkeypatch.setattr(RefinementSearch, "map_step", recording)
    result = compare("overlap-queue")
    assert (result.mismatch, result.divergence, result.lossy) == (None, None, 1)
    assert {"lose", "timeout"} <= actions
    assert result.unfinished.startswith("no scenario with a loss takes")


def test_an_acknowledged_link_does_not_refine_a_reliable_one(monkeypatch):
    monkeypatch.setattr(abstraction.View, "doubts", lambda *_: [])
    mismatch = compare("overlap-queue").mismatch
    assert (mismatch.kind, mismatch.radio) == ("step", "silent")


def test_a_subscriber_that_forgets_its_events_when_it_moves_is_shown(edit):
    edit(SubscriberNode.link_down, "detach(self.own)", "detach(replace(self.own, link_seen=()))")
    lifetime = next(each for each in scenarios.lossy_scenarios() if each.name == "lifetime")
    check = RefinementCheck(None, None, lambda text: None)
    check.run([[*scenarios.configurations(lifetime, LAYERED, None)]])
    assert "will discard further copies of e1: false" in check.result.mismatch.differences[0]
