"""Reasons for disabled steps, warnings about likely modelling mistakes, and lambda labels."""

from dataclasses import dataclass

import pytest

from roamcheck import LATER, Crash, Inject, LinkDown, LinkUp, Network, Open, Restart, check, replay
from roamcheck.model.compiler.network_compiler import NetworkCompiler
from roamcheck.model.interface import fire


@dataclass(frozen=True)
class Peer:
    sends: tuple = ()
    timer: str = ""

    def start(self):
        return self, self.sends

    def receive(self, sender, message):
        return LATER if message == "later" else None

    def link_up(self, other):
        return self

    def timers(self):
        return {self.timer: 1} if self.timer else {}

    def timeout(self, name):
        return LATER if name == "later" else Peer()


IDLE, WAITING = Peer(), Peer((("b", "x"),), "b")


def pair(a=IDLE, **keywords):
    return Network({"a": a, "b": IDLE}, **keywords)


def refuse(a):
    return "no room"


@pytest.mark.parametrize(
    ("network", "steps", "guard"),
    [
        (pair(), ["deliver(a, b)"], "a message from a to b is in flight"),
        (pair(order="any"), ["deliver(a, b)"], "a message from a to b is in flight"),
        (pair(losses=1), ["lose(a, b)"], "a message from a to b is in flight"),
        (pair(WAITING, losses=1), ["lose(a, b)"] * 2, "the `losses` budget is not used up"),
        (pair(Peer((("b", "later"),))), ["deliver(a, b)"], "b.receive does not return LATER"),
        (pair(), ["timeout(a)"], "a has an active timer"),
        (pair(Peer(timer="later")), ["timeout(a)"], "a.timeout does not return LATER"),
        (pair(WAITING), ["timeout(a)"], "no message is in flight between a and b"),
        (pair(moves=[Restart("a")]), ["restart(a)"], "a has crashed"),
        (pair(may=[Crash("a")]), ["crash(a)"] * 2, "a is running"),
        (pair(moves=[Inject("a", "later")]), ["tell(a, later)"], "a.receive does not return LATER"),
        (pair(moves=[LinkUp("a", "b")]), ["walk(a, b)"], "a is not linked to b"),
        (pair(may=[LinkDown("a", "b")]), ["walk(a, b)"] * 2, "a is linked to b"),
        (pair(moves=[Crash("a")]), ["crash(a)"] * 2, "the move has not happened yet"),
        (
            pair(moves=[LinkDown("a", "b"), LinkDown("b", "a")]),
            ["walk(a, b)", "walk(b, a)"],
            "b has detected that its link to a is down",
        ),
        (pair(may=[refuse]), ["refuse()"], "the move returns a Change (it returns 'no room')"),
    ],
)
def test_disabled_step_states_its_unmet_condition(network, steps, guard):
    model = NetworkCompiler(network).model()
    (result,) = model.initial_states
    for label in steps:
        result = fire(model, next(step for step in model.steps if str(step) == label), result)
    assert result.guard == guard


@pytest.mark.parametrize(
    ("network", "warns"),
    [
        (pair(links=[], moves=[LinkUp("a", "b")]), True),
        (pair(Peer((Open("b"),)), links=[]), True),
        (pair(links=[], moves=[LinkUp("a", "b"), LinkUp("b", "a")]), False),
        (pair(), False),
    ],
)
def test_link_up_handler_on_a_node_that_only_opens_links_is_reported(network, warns):
    assert any("a.link_up was never called" in text for text in check(network).warnings) == warns


@pytest.mark.parametrize("keywords", [{}, {"early_timeouts": 0}])
def test_timer_whose_early_timeout_changes_no_verdict_gets_no_warning(keywords):
    assert not check(pair(WAITING, terminates=True, **keywords)).warnings


def test_lambda_property_is_shown_with_its_location_and_keeps_its_stored_name(tmp_path):
    always = [lambda a: True, lambda a: False]
    result = check(pair(always=always, losses=1))
    assert f"<lambda> (2) at test_diagnostics.py:{always[1].__code__.co_firstlineno}" in str(result)
    assert "<lambda> (2)" in result.to_json()["properties"]
    result["<lambda> (2)"].trace.save(tmp_path / "trace.jsonl")
    trace = replay(tmp_path / "trace.jsonl", pair(always=always, losses=1, early_timeouts=0))
    assert trace.property == "<lambda> (2)"
