"""Handlers that mutate state, never finish yielding or are never called are refused by name."""

import time
from dataclasses import dataclass, field, make_dataclass
from functools import cached_property
from itertools import repeat
from threading import Event

import pytest

import roamcheck
from roamcheck import Inject, Network
from roamcheck.nodes.errors import ModelError


@dataclass(frozen=True)
class Message:
    hops: int = 0


def check(fields=(), **members):
    fields = [("n", int, 0), ("log", list, field(default_factory=list, compare=False)), *fields]
    members = {"receive": lambda self, sender, message: None, **members}
    kind = make_dataclass("Node", fields, namespace=members, frozen=True)
    return roamcheck.check(Network({"a": kind()}, moves=[Inject("a", Message())]))


@pytest.mark.parametrize(
    ("receive", "what"),
    [
        (lambda self, _, m: self.log.append(m), "its node"),
        (lambda self, _, m: object.__setattr__(self, "n", True), "its node"),
        (lambda self, _, m: vars(self).update(extra=1), "its node"),
        (lambda self, _, m: object.__setattr__(m, "hops", 1), "its input"),
    ],
)
def test_handler_that_mutates_state_raises_model_error(receive, what):
    with pytest.raises(ModelError, match=rf"a\.receive\(.* mutates .*{what}"):
        check(receive=receive)


def test_handler_that_changes_a_standard_object_in_a_field_gets_a_warning():
    event = Event()
    fields = [("event", Event)]
    kind = make_dataclass("Node", fields, namespace={"receive": set_event}, frozen=True)
    (warning,) = roamcheck.check(Network({"a": kind(event)}, moves=[Inject("a", 0)])).warnings
    assert "changes during the check" in warning


def set_event(self, sender, message):
    self.event.set()


def test_describe_is_exempt():
    described = []

    def describe(message):
        described.append(time.time())
        return "a message"

    kind = make_dataclass("Node", [], namespace={"receive": lambda s, _, m: 1 / 0}, frozen=True)
    result = roamcheck.check(Network({"a": kind()}, moves=[Inject("a", 0)], describe=describe))
    assert isinstance(result.failure.error, ZeroDivisionError)
    assert not result.warnings


def test_non_dataclass_node_that_mutates_itself_raises_model_error():
    class Sink:
        def __init__(self):
            self.got = []

        def receive(self, sender, message):
            self.got.append(message)

    with pytest.raises(ModelError, match="mutates its node"):
        roamcheck.check(Network({"a": Sink()}, moves=[Inject("a", "x")]))


@pytest.mark.parametrize(
    ("receive", "what"),
    [
        (lambda self, *_: (node for node in repeat(self)), "alternatives"),
        (lambda self, *_: (self, repeat(("a", 1))), "sends"),
    ],
)
def test_handler_that_yields_forever_raises_model_error(receive, what):
    with pytest.raises(ModelError, match=rf"a\.receive\(.* yields more than 10,000 {what}"):
        check(receive=receive)


def expire(self, name):
    return None


@pytest.mark.parametrize(
    ("members", "message"),
    [
        ({"timers": property(lambda _: {}), "timeout": expire}, "timers is a property"),
        ({"timers": cached_property(lambda _: {}), "timeout": expire}, "timers is a property"),
        ({"timers": {"lease": 1}, "timeout": expire}, "timers is a class attribute"),
        ({"fields": [("timers", tuple, ())], "timeout": expire}, "timers is a field"),
        ({"fields": [("start", object, field(default_factory=lambda: min))]}, "start is a field"),
        ({"start": property(lambda self: (self, []))}, "start is a property"),
        ({"link_up": property(expire)}, "link_up is a property"),
        ({"timeout": expire}, "no timer is set"),
        ({"on_start": expire}, "did you mean start"),
    ],
)
def test_misdeclared_handler_that_would_never_run_raises_model_error(members, message):
    with pytest.raises(ModelError, match=message):
        check(**members)


def test_node_data_field_may_have_the_name_of_a_handler():
    result = check([("sent", int, 0), ("timeout", float, 1.5)], arrived=property(lambda _: True))
    assert result.stats.states == 2
