"""What a rest obliges the brokers to know: no protocol may excuse a loss by forgetting."""

import pytest

from roamcheck import check, load, start
from roamcheck.model.papers import build, rests
from support.cheats import (
    CLINGING,
    FORGETFUL,
    SILENT,
)

REPAIR = "mft-pubsub-r"
AT_B1 = {"s1": {"at": "b1", "filters": ["f2"]}}

SUBSCRIBE = {"do": "subscribe", "subscriber": "s1", "filter": "f2"}
UNSUBSCRIBE = {**SUBSCRIBE, "do": "unsubscribe"}
PUBLISH = {"do": "publish", "event": "e2"}
DETACH = {"do": "detach", "subscriber": "s1"}
ATTACH = {"do": "attach", "subscriber": "s1", "to": "b2"}
CUT = {"do": "link-down", "link": ["b1", "b2"]}
MERGE = {"do": "merge", "broker": "b2", "to": "b1"}
CRASH = {"do": "crash", "broker": "b1", "state": "volatile"}


def scenario(*moves, filters=("f1",), when="any", **tables):
    """Return a scenario with p1 at b1 and s1 at b2, in which the moves happen in this order."""
    listed = [
        {**move, "id": f"m{k}", "after": [f"m{k - 1}"] if k else [], "when": when}
        for k, move in enumerate(moves)
    ]
    return {
        "network": {"leaders": ["b1"], "links": [["b1", "b2"]]},
        "filters": {"f1": {"f1": 1}, "f2": {"f2": 1}},
        "subscribers": {"s1": {"at": "b2", "filters": list(filters)}},
        "publishers": {"p1": {"at": "b1"}},
        "events": {"e2": {"from": "p1", "attributes": {"f2": 1}}},
        "start": {"subscriptions": "settled"},
        "moves": listed,
        **tables,
    }


BOTH = ("f1", "f2")
CHEATS = {
    "waiting moves": (SILENT, "delivered", scenario(SUBSCRIBE, PUBLISH, when="quiescent")),
    "racing moves": (SILENT, "delivered", scenario(SUBSCRIBE, PUBLISH)),
    "free moves": (SILENT, "delivered", scenario(free={"subscribe": 1, "publish": 1})),
    "unsettled": (
        SILENT,
        "delivered",
        scenario(PUBLISH, filters=BOTH, start={"subscriptions": "none"}),
    ),
    "eventually": (SILENT, "eventual-delivery", scenario(SUBSCRIBE, PUBLISH)),
    "joining late": (
        SILENT,
        "delivered",
        scenario(ATTACH, PUBLISH, when="quiescent", subscribers={"s1": {"filters": ["f2"]}}),
    ),
    "partition": (SILENT, "delivered", scenario(SUBSCRIBE, CUT, PUBLISH)),
    "forgetting": (
        FORGETFUL,
        "delivered",
        scenario(CUT, DETACH, MERGE, PUBLISH, ATTACH, subscribers=AT_B1),
    ),
    "gone": (
        CLINGING,
        "no-phantom",
        scenario(UNSUBSCRIBE, PUBLISH, filters=BOTH) | {"accept": "vacuous"},
    ),
}


@pytest.mark.parametrize("case", CHEATS)
def test_a_cheat_fails_where_the_repair_holds(case, engine):
    cheat, name, model = CHEATS[case]
    assert check(model, protocol=cheat, properties=[name], engine=engine)[name].failed
    repaired = check(model, protocol=REPAIR, engine=engine, reduce=False)
    assert repaired.ok
    reference = check(model, protocol=REPAIR, engine="reference").stats
    assert (repaired.stats.states, repaired.stats.transitions) == (
        reference.states,
        reference.transitions,
    )


@pytest.mark.parametrize(("cheat", "name"), [(SILENT, "delivered"), (CLINGING, "no-phantom")])
def test_a_scope_finds_a_cheat(cheat, name):
    result = check(protocol=cheat, brokers=2, concurrent_moves=1, properties=[name], first=True)
    assert result[name].failed


def test_a_free_move_of_start_records_a_rest_but_a_race_does_not():
    first = start(scenario(free={"subscribe": 1, "publish": 1}), protocol=SILENT)
    subscribed = first.step("subscribe(s1, f2)")
    assert "delivered" in subscribed.settle().step("publish(p1, e2)").settle().violated
    assert "delivered" not in subscribed.step("publish(p1, e2)").settle().violated


MATCHING_BOTH = {"e2": {"from": "p1", "attributes": {"f1": 1, "f2": 1}}}
EXCUSED = {
    "never connected": (SILENT, "delivered", scenario(CUT, SUBSCRIBE, PUBLISH)),
    "detached at the rest": (SILENT, "delivered", scenario(DETACH, SUBSCRIBE, PUBLISH, ATTACH)),
    "state lost": (REPAIR, "delivered", scenario(SUBSCRIBE, CRASH, PUBLISH, when="quiescent")),
    "partitioned": (REPAIR, "no-phantom", scenario(CUT, UNSUBSCRIBE, PUBLISH, MERGE, filters=BOTH)),
    "another filter matches": (
        REPAIR,
        "no-phantom",
        scenario(UNSUBSCRIBE, PUBLISH, filters=BOTH, when="quiescent", events=MATCHING_BOTH),
    ),
}


@pytest.mark.parametrize("case", EXCUSED)
def test_no_false_alarm(case):
    protocol, name, model = EXCUSED[case]
    assert not check(model, protocol=protocol, properties=[name])[name].failed


def test_the_debt_ends_with_the_filter():
    state = start(scenario(SUBSCRIBE, PUBLISH, UNSUBSCRIBE, when="quiescent"), protocol=SILENT)
    debts = []
    while state.enabled:
        state = state.step(state.enabled[0]).settle()
        debts.append(state.nodes["s1"].owed_since_rest)
    assert debts == [(), ("e2",), ()]


def record_after(*moves, filters):
    """Return the state of s1 after the moves, each of which is made at a rest."""
    state = start(scenario(*moves, filters=filters, when="quiescent"), protocol=REPAIR)
    while state.enabled:
        state = state.step(state.enabled[0]).settle()
    return state.nodes["s1"]


def test_a_restart_excuses_only_the_broker_that_lost_its_state():
    assert record_after(CRASH, filters=["f1"]).known_since_rest == ()
    elsewhere = {**CRASH, "broker": "b2"}
    assert record_after(elsewhere, filters=["f1"]).known_since_rest == (("f1", "b1"),)


def test_a_filter_that_is_taken_again_is_the_only_one_that_is_no_longer_gone():
    moves = UNSUBSCRIBE, {**UNSUBSCRIBE, "filter": "f1"}, SUBSCRIBE
    assert record_after(*moves, filters=BOTH).gone_since_rest == ("f1",)


def test_a_filter_that_is_taken_again_makes_an_event_welcome():
    first = start(scenario(UNSUBSCRIBE, PUBLISH, SUBSCRIBE, filters=BOTH), protocol=CLINGING)
    rested = first.step(first.enabled[0]).settle()
    on_its_way = rested.step(rested.enabled[0], "deliver(p1, b1)")
    (subscribe,) = (step for step in on_its_way.enabled if step.is_move)
    assert "no-phantom" in on_its_way.settle().violated
    assert "no-phantom" not in on_its_way.step(subscribe).settle().violated


def test_taking_another_filter_makes_no_barred_event_welcome():
    moves = UNSUBSCRIBE, PUBLISH, {**SUBSCRIBE, "filter": "f1"}
    first = start(scenario(*moves, filters=["f2"]), protocol=CLINGING)
    rested = first.step(first.enabled[0]).settle()
    on_its_way = rested.step(rested.enabled[0], "deliver(p1, b1)")
    (subscribe,) = (step for step in on_its_way.enabled if step.is_move)
    assert "no-phantom" in on_its_way.step(subscribe).settle().violated


def test_a_move_that_can_never_happen_is_disabled_at_a_rest_too():
    line = {"leaders": ["b1"], "links": [["b1", "b2"], ["b2", "b3"]]}
    model = scenario(SUBSCRIBE, {**CUT, "link": ["b1", "b3"]}, network=line)
    first = start(model, protocol=REPAIR)
    assert not first.step(first.enabled[0]).settle().enabled


@pytest.mark.parametrize("name", ["client-then-broker", "free-cut-and-merge", "crash-durable"])
def test_recording_every_rest_adds_nothing_where_it_is_skipped(name, monkeypatch):
    assert not rests.learners_at_rest(load(name).new_layout())
    skipped = check(name, reduce=False).stats.states
    record_every_subscriber(monkeypatch)
    assert check(name, reduce=False).stats.states == skipped


@pytest.mark.parametrize("first", [SUBSCRIBE, {**ATTACH, "subscriber": "s3"}])
def test_recording_a_subscriber_with_constant_filters_adds_nothing(first, monkeypatch):
    subscribers = {"s1": {"at": "b2"}, "s2": {"at": "b2", "filters": ["f2"]}}
    if first is not SUBSCRIBE:
        subscribers["s3"] = {"filters": ["f2"]}
    model = scenario(first, CUT, PUBLISH, MERGE, subscribers=subscribers)
    skipped = check(model, reduce=False).stats.states
    record_every_subscriber(monkeypatch)
    assert check(model, reduce=False).stats.states == skipped


def record_every_subscriber(monkeypatch):
    for module in (build, rests):
        monkeypatch.setattr(module, "learners_at_rest", lambda layout: layout.subscriber.values())


def clues(case):
    cheat, name, model = CHEATS[case]
    trace = check(model, protocol=cheat, properties=[name])[name].trace
    return trace, trace.clues


def test_the_first_clue_names_the_step_that_erased_the_filter():
    trace, (first, *_) = clues("forgetting")
    step = trace.steps[first.step - 1]
    before, after = (trace.states[k].nodes["b1"].routing for k in (step.number - 1, step.number))
    assert (len(before), len(after)) == (1, 0)
    assert first.text == "b1 erases filter f2 of s1, although s1 still wants it"


def test_the_first_clue_names_a_filter_that_never_arrived():
    _, (first, *_) = clues("waiting moves")
    assert first.text == "b1 lacks filter f2 of s1, although the network was quiescent just before"
