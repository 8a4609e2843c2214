"""The monitor looks only at what a step has changed, yet it notices each way to break a property.

The bundled protocols never break most of these rules, so no comparison of their runs can show that
the monitor would notice. Here a step is forged instead, and changes a single node or channel.
"""

from dataclasses import replace
from functools import cache

import pytest

from roamcheck.checker.papers.families.hunt import make_hunt
from roamcheck.checker.papers.families.monitor import AT_REST, Checks, Monitor
from roamcheck.checker.papers.families.runs import Placement, Setup
from roamcheck.checker.papers.hunts.hunter import Hunter
from roamcheck.spec.messages import Entry, Pub, Timestamp
from roamcheck.spec.properties import PROPERTIES

SETUP = Setup({"b1": None, "b2": "b1"}, {"s1": Placement("b1", ("f1",))}, {"p1": "b2"})
ROUTE = Entry("f1", "b1", "s1")  # that of b2
# The property, the node, and its new fields after each step. Only the last step is a violation.
NODE_STEPS = [
    ("well-formed", "b2", [{"routing": (Entry("unknown", "b1", "s1"),)}]),
    ("well-formed", "b2", [{"routing": (ROUTE, ROUTE)}]),
    ("well-formed", "b2", [{"timestamps": (("unknown", Timestamp(1, 1)),)}]),
    ("well-formed", "b2", [{"queues": (("unknown", ("e1",)),)}]),
    ("well-formed", "b2", [{"queues": (("s1", (e,)),)} for e in ("e1", "unknown")]),
    ("one-next-hop", "b2", [{"routing": (ROUTE, Entry("f2", "s1", "s1"))}]),
    ("timestamp-bound", "b2", [{"timestamps": (("s1", Timestamp(9, 2)),)}]),
    ("timestamp-bound", "b2", [{"timestamps": (("s1", Timestamp(1, 0)),)}]),
    ("timestamp-bound", "s1", [{"sent": 0}]),
    ("no-phantom", "s1", [{"received": ("e4",)}]),
    ("no-phantom", "s1", [{"received": ("e1",)}, {"asked": ()}]),
    ("no-duplicate", "s1", [{"received": ("e1",)}, {"received": ("e1", "e1")}]),
    ("publisher-order", "s1", [{"received": ("e2",)}, {"received": ("e2", "e1")}]),
    ("no-replay", "s1", [{"unwanted": ("e1",)}, {"received": ("e1",)}]),
    ("no-replay", "s1", [{"received": ("e1",)}, {"unwanted": ("e1",)}]),
    ("delivered", "s1", [{"owed": ("e1", "e2"), "received": ("e1",)}]),
    ("eventual-delivery", "s1", [{"owed": ("e1",)}]),
    ("no-stranded-event", "b2", [{"queues": (("s1", ("e1",)),)}]),
    ("no-routing-loop", "b1", [{"routing": (Entry("f1", "b2", "s1"),)}]),
    ("routing-converged", "b2", [{"routing": ()}]),
    ("routing-converged", "s1", [{"wants": ()}]),
    ("hop-count-exact", "b2", [{"timestamps": (("s1", Timestamp(1, 3)),)}]),
]
MESSAGES = [("well-formed", Pub("unknown")), ("same-matching", Pub("e1", matched=("s2",)))]


@cache
def hunter():
    return Hunter(make_hunt(brokers=range(2, 3), protocol="mft-pubsub"))


def monitor_of(name):
    monitor = Monitor(Checks(hunter().layout, [name]), SETUP, hunter().start(SETUP).slots)
    forge_step(monitor, "p1", {"published": ("e1", "e2")})
    return monitor


def forge_step(monitor, node, fields):
    monitor.slots[node] = hunter().layout.wrap_node(node, replace(monitor.value(node), **fields))
    monitor.after_step([node], [], [])
    if monitor.names.issubset(AT_REST):
        monitor.at_rest()


@pytest.mark.parametrize(("name", "node", "steps"), NODE_STEPS)
def test_a_change_of_one_node_is_judged(name, node, steps):
    monitor = monitor_of(name)
    for fields in steps:
        assert not monitor.failures
        forge_step(monitor, node, fields)
    assert [*monitor.failures] == [name]


@pytest.mark.parametrize(("name", "message"), MESSAGES)
def test_a_sent_message_is_judged(name, message):
    monitor = monitor_of(name)
    monitor.slots["b2", "b1"] = (message,)
    monitor.after_step(["b2"], [("b2", "b1")], [message])
    assert [*monitor.failures] == [name]


def test_each_shared_property_of_states_has_a_row():
    shared = {name for name, info in PROPERTIES.items() if not info.only}
    assert {name for name, *_ in NODE_STEPS + MESSAGES} == shared - {"eventual-quiescence"}
