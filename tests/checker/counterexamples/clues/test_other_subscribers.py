"""A copy that is stored for one subscriber does not explain why another misses the event."""

from dataclasses import dataclass
from types import SimpleNamespace

import pytest

from roamcheck import check, variant
from roamcheck.checker.counterexamples.clues.fates import containers_with
from roamcheck.checker.counterexamples.clues.investigation import Affected
from roamcheck.spec.repaired import mftr_alg2_events
from roamcheck.spec.rules import Reaction

SCENARIO = """
format = "roamcheck-scenario/1"
name = "two-away"
network = { brokers = ["b1"], leaders = ["b1"], links = [] }
filters = { f1 = { f1 = 1 } }
subscribers = { s1 = { at = "b1", filters = ["f1"] }, s2 = { at = "b1", filters = ["f1"] } }
publishers = { p1 = { at = "b1" } }
events = { e1 = { from = "p1", attributes = { f1 = 1 } } }
start = { subscriptions = "settled" }
moves = [
  { id = "m1", do = "detach", subscriber = "s1" },
  { id = "m2", do = "publish", after = ["m1"], when = "quiescent", event = "e1" },
]
"""


def route_first(i, e, S, z, rules):
    return Reaction(i.enqueued(e, "s1"), ())


def test_the_clue_names_the_subscriber_that_has_the_copy(tmp_path):
    path = tmp_path / "two.toml"
    path.write_text(SCENARIO)
    protocol = variant("mft-pubsub-r", replace={mftr_alg2_events.route: route_first})
    trace = check(str(path), protocol=protocol, properties=["delivered"])["delivered"].trace
    [fate] = (clue.text for clue in trace.clues if clue.kind == "fate")
    assert fate == "b1 gets the event from p1, and stores it only under the name of s1"


@dataclass
class Session:
    client: str
    queue: list


@pytest.mark.parametrize("owner", ["s1", "s2"])
@pytest.mark.parametrize(
    "store",
    [
        lambda s: {"s1": ["e0"], "s2": ["e0"]} | {s: ["e1"]},
        lambda s: {(s, "topic"): ["e1"]},
        lambda s: {"e1": {s}},
        lambda s: (("s1", ("e1",)), (s, ("e1",))),
        lambda s: [("s1", "e0"), (s, "e1")],
        lambda s: [("e1", ("s1", s))],
        lambda s: [Session(s, ["e1"])],
    ],
)
def test_only_a_copy_for_the_subscriber_counts(store, owner):
    case = SimpleNamespace(affected=Affected("s2", "e1", True), other_subscribers={"s1"})
    node = SimpleNamespace(last="s1", store=store(owner))
    assert bool([*containers_with(case, node)]) == (owner == "s2")
