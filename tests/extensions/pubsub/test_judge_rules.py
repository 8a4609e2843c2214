"""Each rule of the oracle, on a short history that needs it."""

import pytest

from roamcheck import Harness
from roamcheck.pubsub import judge as rules
from roamcheck.pubsub.nodes import READY

E1, E2 = "e1:ab@b1", "e2:ab@b1"
MOVED = ("moved", ("s1", "s2"))
OWED = ("published", E1, (("s2", ("a", "b")),), ())
DUE = ("published", E1, (), ("s2",))
UNWANTED = ("published", E1, (), (), "s2")
RESTED = ("rested",)
AWAY = ("moved", ("s1",))
FIRST = ("published", E1, (), ())
SECOND = ("published", E2, (), ())
PROPERTIES = "no_loss", "no_duplicate", "no_phantom", "no_unwanted", "in_order", "service_resumes"


def gets(event, subscriber="s2"):
    return "noted", (subscriber, event)


def keeps(*filters, subscriber="s2"):
    return "filters", subscriber, filters


HISTORIES = {
    "delivered": ([OWED, gets(E1)], None),
    "lost": ([OWED], "no_loss"),
    "lost in a move": ([OWED, ("moved", ()), MOVED], "no_loss"),
    "another event arrives": ([OWED, SECOND, gets(E2)], "no_loss"),
    "another subscriber gets it": ([OWED, gets(E1, "s1")], "no_loss"),
    "a filter is added": ([OWED, keeps("a", "b", "c")], "no_loss"),
    "one filter is dropped": ([OWED, keeps("b")], "no_loss"),
    "both are dropped in turn": ([OWED, keeps("b"), keeps("a")], None),
    "another subscriber drops both": ([OWED, keeps(subscriber="s1")], "no_loss"),
    "twice": ([OWED, SECOND, gets(E1), gets(E2), gets(E1)], "no_duplicate"),
    "never published": ([gets(E1)], "no_phantom"),
    "never asked for": ([("published", "e1:c@b1", (), ()), gets("e1:c@b1")], "no_phantom"),
    "overtaken": ([OWED, SECOND, gets(E2), gets(E1)], "in_order"),
    "unwanted": ([keeps(), UNWANTED, keeps("c"), gets(E1)], "no_unwanted"),
    "wanted again": ([keeps(), UNWANTED, keeps("a"), gets(E1)], None),
    "unwanted while away": ([keeps(), RESTED, AWAY, FIRST, gets(E1)], "no_unwanted"),
    "dropped without a rest": ([keeps(), AWAY, FIRST, gets(E1)], None),
    "dropped while away": ([AWAY, keeps(), RESTED, FIRST, gets(E1)], None),
    "one was dropped in time": ([keeps("a"), RESTED, keeps(), FIRST, gets(E1)], None),
    "taken again in between": ([keeps(), RESTED, keeps("a"), keeps(), FIRST, gets(E1)], None),
    "due": ([DUE, SECOND, gets(E2), gets(E1, "s1")], "service_resumes"),
    "due until a move": ([DUE, MOVED], None),
    "never ready": ([("leaving", "s1"), ("leaving", "s2"), gets(READY)], "service_resumes"),
}


@pytest.mark.parametrize(("history", "expected"), HISTORIES.values(), ids=HISTORIES)
def test_a_history_violates_only_its_property(history, expected):
    judge = Harness(rules.RoamingJudge(("s1", "s2"), "a")).node
    for message in MOVED, keeps("a", "b"), *history:
        if message[0] == "noted":
            judge.noted(message[1])
        else:
            judge.receive(None, message)
    # `HoldsBut` is no violation.
    violated = [name for name in PROPERTIES if type(getattr(rules, name)(judge)) is str]
    assert violated == ([expected] if expected else [])
