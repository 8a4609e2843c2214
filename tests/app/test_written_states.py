"""A `State` is a value, which can be written, searched from, and taken from a trace."""

import json
import pickle
from dataclasses import dataclass, replace
from enum import Enum
from random import Random
from typing import NamedTuple

import pytest

import roamcheck
from roamcheck import (
    Inject,
    Network,
    Node,
    Program,
    UsageError,
    check,
    load,
    replay,
    start,
    variant,
)
from roamcheck.spec.messages import LOST, Ack, Bquery, Entry, Frame, Pub, PubFor
from roamcheck.spec.repaired.mftr_alg2_events import on_pub_of_publisher
from roamcheck.spec.repaired.state import ArrowBroker
from roamcheck.spec.rules import Reaction
from roamcheck.spec.state import Line

REPAIR = {"protocol": "mft-pubsub-r"}
QUEUED = {"assumptions": {"client-links": "queued"}}
FRAMED = {**REPAIR, "reading": {"acknowledged-links": "on"}}
ROAM = {
    "name": "roam",
    "network": {"leaders": ["b1"], "links": [["b1", "b2"]]},
    "filters": {"f": {"t": 1}},
    "subscribers": {"s1": {"at": "b2", "filters": ["f"]}},
    "publishers": {"p1": {"at": "b1"}},
    "events": {"e1": {"from": "p1", "attributes": {"t": 1}}},
    "free": {"publish": 1, "client-moves": 1},
}
STILL = ROAM | {"free": {"publish": 1}}


def corrupt(scenario=ROAM, **options):
    state = start(scenario, **REPAIR | options)
    return state.replace(b1=state.nodes["b1"].rerouted("s1", LOST))


def statuses(result):
    return {name: result[name].status for name in result}


# ---- values --------------------------------------------------------------------------------------


def test_states_of_different_starts_compare_hash_and_pickle_by_value():
    one, other = (start(ROAM, **REPAIR).step("detach(s1)") for _ in range(2))
    assert len({one, other}) == 1
    assert pickle.loads(pickle.dumps(one)) == one != start(ROAM, **REPAIR)
    assert pickle.loads(pickle.dumps(corrupt().step("detach(s1)"))) == corrupt().step("detach(s1)")


def test_a_field_that_digests_omit_tells_states_apart():
    state = start(ROAM, **REPAIR)
    assert state.replace(s1=replace(state.nodes["s1"], last_filter_change=1)) != state


def test_writing_the_old_node_back_gives_the_old_state():
    state = start(ROAM, **REPAIR)
    assert corrupt() != state == corrupt().replace(b1=state.nodes["b1"])


def test_a_handler_takes_the_states_rules():
    state = start(ROAM, **REPAIR)
    _, sends = on_pub_of_publisher(state.nodes["b1"], "p1", Pub("e1"), state.rules)
    assert [send.to for send in sends] == ["b2"]


def test_a_move_is_taken_by_its_id_and_is_not_missed_afterwards():
    moves = [{"id": "send", "do": "publish", "event": "e1"}]
    state = start(ROAM | {"moves": moves, "free": {}}, **REPAIR).step("send")
    assert state.nodes["p1"].published == ("e1",)
    assert check(state).exit_code == 0


def changed(name, **fields):
    return lambda nodes: {name: replace(nodes[name], **fields)}


def sending(*item):
    return lambda _: {"in_flight": [item]}


@pytest.mark.parametrize(
    ("write", "message"),
    [
        (lambda nodes: {"b9": nodes["b1"]}, "not b9"),
        (lambda nodes: {"b1": nodes["s1"]}, "must be of class ArrowBroker"),
        (lambda nodes: {"b1": nodes["b2"]}, "b1.me cannot be written"),
        (changed("b1", neighbours=()), "take a move"),
        (changed("s1", attached=False), "take a move"),
        (changed("b1", routing=[]), "b1.routing cannot be"),
        (changed("b1", routing=(("f", "b2", "s1"),)), "b1.routing cannot be"),
        (changed("b1", routing=(Entry("g", "b2", "s1"), Entry("f", "b2", "s1"))), "sorted"),
        (changed("s1", sent=-1), "s1.sent cannot be"),
        (changed("s1", owed=("e9",)), "s1.owed cannot be"),
        (lambda _: {"in_flight": None}, "lists .sender"),
        (sending("b1", "b2"), "lists .sender"),
        (sending("b1", "b9", Pub("e1")), "no link"),
        (sending("b1", "s1", Pub("e1")), "no link"),
        (sending("b1", "b2", "hello"), "cannot be 'hello'"),
        (sending("b1", "b2", PubFor("e1", ["s1"])), "cannot be PubFor"),
        (sending("b1", "b2", Bquery("s1", 1, 1)), "no handler"),
        (sending("b1", "b2", Ack(1)), "no handler"),
    ],
)
def test_a_bad_value_is_refused(write, message):
    state = start(ROAM, **REPAIR, **QUEUED)
    with pytest.raises(UsageError, match=message):
        state.replace(**write(state.nodes))


# ---- searching from a state ----------------------------------------------------------------------


def test_a_counterexample_shows_what_was_written_and_replays(tmp_path):
    assert check(start(ROAM, **REPAIR)).ok
    result = check(corrupt())
    trace = result["eventual-delivery"].trace
    assert trace.states[0] == corrupt()
    assert "b1.directions: {s1: b2} → {s1: (lost)}" in trace.text()
    assert "given state" in str(result)
    trace.save(path := tmp_path / "t.jsonl")
    assert json.loads(path.read_text("utf-8").splitlines()[0])["format"] == "roamcheck-trace/6"
    assert replay(path).states == replay(path, corrupt()).states == trace.states
    with pytest.raises(UsageError, match="starts from a given state"):
        replay(path, load(ROAM, **REPAIR), steps_only=True)


@pytest.mark.parametrize(
    "value",
    [1.5, [], {"os.system": {"command": "true"}}, {"ArrowBroker": {"me": "b1"}}, {"Line": {}}],
)
def test_a_stored_start_builds_only_the_models_own_records(value, tmp_path):
    header = json.loads(corrupt().trace.dumps())
    (path := tmp_path / "t.jsonl").write_text(json.dumps(header | {"start": {"b1": value}}))
    with pytest.raises(UsageError, match="does not fit the model, in b1"):
        replay(path)


def test_the_fixture_does_not_confuse_a_state_with_its_scenario(roamcheck):
    roamcheck(start(ROAM, **REPAIR)).holds()
    roamcheck(corrupt()).violated("eventual-delivery")


def test_other_functions_start_from_the_state_or_refuse(tmp_path):
    state = corrupt(STILL)
    assert not roamcheck.hunt(state, properties="delivered", examples=5).ok
    assert roamcheck.probability(state, 0.1, properties="delivered")["delivered"].min > 0.8
    assert roamcheck.simulate(state, runs=2, properties="delivered").exit_code == 1
    with pytest.raises(UsageError, match="cannot start from a given state"):
        roamcheck.validate(tmp_path, state)
    with pytest.raises(UsageError, match="losses=0"):
        roamcheck.probability(corrupt(losses=1))
    with pytest.raises(UsageError):
        roamcheck.prove(state)


def test_an_erased_route_or_a_written_filter_still_owes_the_event():
    state = start(STILL, **REPAIR)
    erased = state.replace(b1=state.nodes["b1"].without_entries("s1"))
    assert check(erased)["delivered"].failed
    other = {"filters": {"f": {"t": 1}, "g": {"t": 2}}}
    other["subscribers"] = {"s1": {"at": "b2", "filters": ["g"]}}
    state = start(STILL | other, **REPAIR)
    wishing = state.replace(s1=replace(state.nodes["s1"], wants=("f", "g")))
    assert check(wishing)["delivered"].failed


def test_frames_are_retransmitted_although_none_was_lost():
    sent = start(STILL, **FRAMED).step("publish(p1, e1)")
    assert [type(message) for *_, message in sent.in_flight] == [Frame]
    assert check(sent.replace(in_flight=())).ok
    first = start(STILL, **FRAMED)
    ahead = first.replace(b1=first.nodes["b1"].with_line("b2", Line(first=5)))
    assert check(ahead)["eventual-quiescence"].failed
    with pytest.raises(UsageError, match="no acknowledged link"):
        first.replace(b1=first.nodes["b1"].with_line("s1", Line(unacknowledged=(Pub("e1"),))))


def test_an_event_that_arrives_before_it_is_published_is_a_phantom():
    state = start(STILL, **REPAIR).replace(in_flight=[("b1", "b2", PubFor("e1", ("s1",)))])
    assert check(state, properties="no-phantom")["no-phantom"].failed


def drawn_state(seed):
    """Walk a few steps, overwrite a next hop, and add a message that was seen on another walk."""
    random = Random(seed)
    options = [REPAIR, FRAMED, {"protocol": "mft-pubsub"}, {"protocol": "phoenix"}]
    chain = {"network": {"leaders": ["b1"], "links": [["b1", "b2"], ["b2", "b3"]]}}
    first = start(ROAM | chain, world=random.choice(["real", "ideal"]), **options[seed % 4])
    seen = [Pub("e1")]
    for length in (12, 3):
        state = first
        for _ in range(length):
            state = state.step(random.choice(state.enabled)) if state.enabled else state
            seen += [message for _, to, message in state.in_flight if to in state.brokers]
    u, v = random.sample(random.choice(state.links), 2)
    broker = state.nodes[u].rerouted("s1", random.choice(["b1", "b2", "b3", "s1"]))
    return state.replace(**{u: broker}, in_flight=[*state.in_flight, (u, v, random.choice(seen))])


@pytest.mark.parametrize("seed", range(8))
def test_a_written_state_has_the_verdicts_of_the_reference_explorer(seed):
    state = drawn_state(seed)
    expected = check(state, engine="reference", max_states=3_000)
    result = check(state, debug=True, max_states=3_000)  # `debug` validates the footprints
    assert statuses(result) == statuses(expected)
    assert all(trace.text() for trace in result.traces.values())


class Mood(Enum):
    CALM = 1
    WARY = 2


class Memo(NamedTuple):
    mood: Mood
    peers: frozenset[str]


@dataclass(frozen=True)
class Moody(ArrowBroker):
    memo: Memo | None = None


@dataclass(frozen=True)
class Forget:
    subscriber: str


def on_forget(i, z, m, rules):
    return Reaction(i.rerouted(m.subscriber, LOST), ())


def test_a_variants_own_fields_and_messages_can_be_written(tmp_path):
    own = variant("mft-pubsub-r", broker=Moody, handlers={Forget: on_forget})
    first = start(STILL, protocol=own)
    b1 = replace(first.nodes["b1"], memo=Memo(Mood.WARY, frozenset({"b2", "s1"})))
    state = first.replace(b1=b1, in_flight=[("b2", "b1", Forget("s1"))])
    assert state.nodes["b1"] == b1
    check(state)["delivered"].trace.save(tmp_path / "t.jsonl")
    assert replay(tmp_path / "t.jsonl", protocol=own).states[0] == state
    with pytest.raises(UsageError, match=r"b1\.memo holds a list"):
        first.replace(b1=replace(b1, memo=[]))


# ---- the states of a trace -----------------------------------------------------------------------


def test_a_traces_state_is_continued_with_all_properties():
    options = {"losses": 1, **REPAIR}
    unsettled = ROAM | {"start": {"subscriptions": "none"}}
    trace = check(load(unsettled, **options), properties="routing-converged").traces.popitem()[1]
    assert isinstance(trace.states[1], roamcheck.State)
    assert trace.states[1].step(*trace.steps[1:]) == trace.states[-1]
    assert start(unsettled, **options).step(*trace.steps) == trace.states[-1]
    assert "delivered" in check(trace.states[1])


class Thrower(Node):
    def start(self):
        self.send("b", "y")
        self.send("b", "x")


class Notebook(Node):
    def __init__(self):
        self.rolls = {}

    def receive(self, sender, message):
        self.rolls[message] = self.choose(range(4))


def lucky(b):
    return b.rolls.get("x") != 1 or b.rolls.get("y") != 2


def notebook():
    return Network({"a": Thrower(), "b": Notebook()}, always=[lucky])


class Sleeper(Node):
    def __init__(self):
        self.is_awake = False

    def receive(self, sender, message):
        self.set_timer("nap", 0.25)
        self.set_timer("sleep", 26)

    def timeout(self, name):
        self.is_awake = name == "sleep"


def asleep(a):
    return not a.is_awake


def sleeper():
    return Network({"a": Sleeper()}, moves=[Inject("a", "go")], latency=1, always=[asleep])


@pytest.mark.parametrize(("model", "name"), [(notebook, "lucky"), (sleeper, "asleep")])
def test_a_networks_state_from_a_trace_equals_the_one_reached_by_hand(model, name):
    """A check merges the orders of a dict, or rounds durations, and `start` does neither."""
    trace = check(model)[name].trace
    assert trace.vectors[-1] != start(model).step(*trace.steps).trace.vectors[-1]
    by_hand = start(model).step(*trace.steps)
    assert by_hand.violated == (name,)
    assert len({by_hand, trace.states[-1], pickle.loads(pickle.dumps(trace.states[-1]))}) == 1
    assert trace.states[0] == start(model) != by_hand


def test_a_network_refuses_to_be_written():
    state = start(notebook)
    for use in (state.replace, lambda: check(state), lambda: roamcheck.hunt(state)):
        with pytest.raises(UsageError, match="only a scenario"):
            use()
    with pytest.raises(UsageError, match="scenario take rules"):
        _ = state.rules


class Failing(Program):
    async def main(self):
        self.is_done = True


def busy(a):
    return not getattr(a, "is_done", False)


def test_a_programs_states_compare_but_do_not_continue():
    trace = check(Network({"a": Failing()}, always=[busy]))["busy"].trace
    assert trace.states == trace.states
    assert len({*trace.states}) == len(trace.states)
    with pytest.raises(UsageError, match="cannot take a Program"):
        trace.states[0].settle()
