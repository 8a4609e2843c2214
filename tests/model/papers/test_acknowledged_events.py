"""An event is owed once its publisher has the broker's acknowledgement."""

from types import SimpleNamespace

import pytest

from roamcheck import check, hunt, start, variant
from roamcheck.spec.properties import delivered
from roamcheck.spec.repaired import frames, mftr_alg3_filters
from roamcheck.spec.rules import Reaction
from support.cheats import acknowledges_late, discards, discards_the_second, receiving, skips_gaps

FRAMED = {"reading": {"acknowledged-links": "on"}}
FIRST = {"do": "publish", "event": "e1"}
SECOND = {"do": "publish", "event": "e2"}
SUBSCRIBE = {"do": "subscribe", "subscriber": "s1", "filter": "f1"}
UNSUBSCRIBE = {**SUBSCRIBE, "do": "unsubscribe"}


def scenario(*moves, source="p1", filters=("f1",), **tables):
    """Return a scenario with one broker, in which the moves happen in this order."""
    listed = [
        {**move, "id": f"m{k}", "after": [f"m{k - 1}"] if k else []} for k, move in enumerate(moves)
    ]
    return {
        "network": {"brokers": ["b1"], "leaders": ["b1"]},
        "filters": {"f1": {"f1": 1}},
        "subscribers": {"s1": {"at": "b1", "filters": list(filters)}, "s2": {"at": "b1"}},
        "publishers": {"p1": {"at": "b1"}},
        "events": {e: {"from": source, "attributes": {"f1": 1}} for e in ("e1", "e2")},
        "accept": "unused-entry:e2",  # some tests publish only e1
        "start": {"subscriptions": "settled"},
        "moves": listed,
        **tables,
    }


@pytest.mark.parametrize("source", ["p1", "s2"])
def test_a_discarded_event_is_missed(source, engine):
    model = scenario(FIRST, source=source)
    assert check(model, protocol=receiving(discards), engine=engine, **FRAMED)["delivered"].failed
    assert check(model, protocol="mft-pubsub-r", engine=engine, **FRAMED).ok


def test_the_debt_begins_with_the_acknowledgement():
    state = start(scenario(FIRST), protocol=receiving(discards), **FRAMED)
    state = state.step("publish(p1, e1, m0)").step("deliver(p1, b1)")
    assert state.nodes["s1"].owed_since_rest == ()
    assert state.step("deliver(b1, p1)").nodes["s1"].owed_since_rest == ("e1",)


def test_a_subscriber_is_not_owed_its_own_acknowledged_event():
    result = check(scenario(FIRST, source="s1"), protocol=receiving(discards), **FRAMED)
    assert not result["delivered"].failed


def test_an_acknowledged_event_that_never_reached_the_broker_is_missed():
    model = scenario(FIRST, SECOND, free={"losses": 1}, assume={"radio": "silent"})
    assert check(model, protocol=receiving(skips_gaps), **FRAMED)["delivered"].failed
    assert check(model, protocol="mft-pubsub-r", **FRAMED).ok


@pytest.mark.parametrize(("change", "filters"), [(SUBSCRIBE, ()), (UNSUBSCRIBE, ("f1",))])
def test_a_late_acknowledgement_does_not_judge_an_event_by_newer_filters(change, filters):
    model = scenario(FIRST, change, SECOND, filters=filters)
    assert check(model, protocol=receiving(acknowledges_late), **FRAMED).ok


def test_a_handled_event_is_named_first_as_in_stored_traces():
    def discards_the_first(line, frame):
        return (discards if frame.number == 1 else frames.receive)(line, frame)

    def ignores_filters(i, s, m, rules):
        return Reaction(i)

    changes = {frames.receive: discards_the_first}
    changes[mftr_alg3_filters.on_change_of_subscriber] = ignores_filters
    model = scenario(SUBSCRIBE, FIRST, SECOND, filters=())
    state = start(model, protocol=variant("mft-pubsub-r", replace=changes), **FRAMED)
    for move in ("subscribe(s1, f1, m0)", "publish(p1, e1, m1)", "publish(p1, e2, m2)"):
        state = state.step(move).settle()
    s1 = state.nodes["s1"]
    assert s1.owed_since_rest == ("e1", "e2")
    view = SimpleNamespace(brokers=state.brokers, component=lambda b: (b,))
    assert dict(delivered(view, s1).values)["event"] == "e2"


@pytest.mark.parametrize("receive", [discards, discards_the_second])
def test_a_scope_finds_a_discarded_event(receive):
    options = {"brokers": 1, "concurrent_moves": 1, "properties": ["delivered"], **FRAMED}
    assert check(protocol=receiving(receive), **options)["delivered"].failed


def test_a_hunt_finds_a_discarded_event():
    options = {"brokers": 3, "examples": 5, "properties": ["delivered"], **FRAMED}
    assert hunt(protocol=receiving(discards), **options)["delivered"].failed
