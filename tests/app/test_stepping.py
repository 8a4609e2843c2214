"""States agree with `check`, cannot be changed, and never pass in silence."""

import time
from copy import deepcopy
from dataclasses import dataclass, replace

import pytest

from roamcheck import (
    Inject,
    ModelError,
    Network,
    Node,
    NotAtRest,
    Program,
    UsageError,
    check,
    load,
    pubsub,
    replay,
    start,
    variant,
)
from roamcheck.checker.executions.lazy_graph import LazyGraph
from roamcheck.spec.repaired import mftr_alg2_events as alg2
from roamcheck.spec.state import Broker, Subscriber

CALLS = []
FACES = 3
UNLUCKY = 3


class Thrower(Node):
    def start(self):
        self.send("b", ["x"])
        self.send("b", ["y"])


class Dice(Node):
    def __init__(self):
        self.rolls = []

    def receive(self, sender, message):
        self.rolls.append((message, 1 + self.choose(range(FACES))))


def lucky(b):
    return not b.rolls or b.rolls[-1][1] != UNLUCKY


def dice():
    return Network({"a": Thrower(), "b": Dice()}, order="any", always=[lucky])


@dataclass(frozen=True)
class Echo:
    peer: str
    count: int = 0

    def receive(self, sender, message):
        sends = [(self.peer, message)] if self.count < FACES else []
        return replace(self, count=self.count + 1), sends


def heard(a):
    return a.count > 0


def echoes(**keywords):
    moves = [Inject("a", "x"), Inject("b", "y")]
    return Network(
        {"a": Echo("b"), "b": Echo("a")}, moves=moves, eventually_always=[heard], **keywords
    )


class Stamp(Node):
    def __init__(self):
        self.since = None
        self.is_old = False

    def receive(self, sender, message):
        self.since = time.monotonic()
        self.set_timer("look", 2)

    def timeout(self, name):
        self.is_old = time.monotonic() - self.since > 1


def young(a):
    return not a.is_old


def old(a):
    return a.since is None or a.is_old


def stamp(**keywords):
    keywords = keywords or {"always": [young], "time_limit": 4}
    return Network({"a": Stamp()}, moves=[Inject("a", "go")], latency=1, **keywords)


class Moody(Node):
    def __init__(self, mood):
        self.mood = mood

    def receive(self, sender, message):
        if self.mood == "impure":
            CALLS.append(message)
        if self.mood == "raises" and sender == "a":
            raise KeyError(message)
        self.send("b" if self.name == "a" else "a", message)


def nobody(i, e, rules):
    return [*i.known()][FACES:]


def mute():
    return load(
        "loss-detected",
        protocol=variant("mft-pubsub-r", name="mute", replace={alg2.matched: nobody}),
    )


MODELS = {
    "scenario": lambda: load("loss-detected"),
    "variant": mute,
    "frozen": echoes,
    "class": dice,
    "timed": stamp,
}


def reachable(first):
    seen, queue = {first}, [first]
    for state in queue:
        for after in map(state.step, state.enabled):
            if after not in seen:
                seen.add(after)
                queue.append(after)
    return queue


@pytest.mark.parametrize("kind", MODELS)
def test_a_breadth_first_search_agrees_with_check(kind, tmp_path):
    system = load(MODELS[kind]())
    states = reachable(start(system))
    result = check(system, reduce=False)
    assert len(states) == result.stats.states > 5
    violated = {name for state in states for name in state.violated}
    assert violated == {name for name in result.traces if result[name].required}
    states[-1].trace.save(tmp_path / "last.jsonl")
    assert replay(tmp_path / "last.jsonl", system).length == states[-1].trace.length


def test_labels_in_ascii_links_and_repr():
    first = start("figure-1a", world="ideal")
    cut = first.step("link-down(b3-b1,b3-loses)")
    assert cut == first.step("link-down(b3–b1, b3-loses)")
    assert {*first.links} - {*cut.links} == {("b1", "b3")}
    moved = cut.step("migrate(b3, b2, b3-joins)")
    assert (
        repr(moved) == "<State of figure-1a after step 2, migrate(b3, b2, b3-joins): 1 in flight>"
    )
    with pytest.raises(UsageError, match=r"enabled steps: .*link-down"):
        first.step("deliver(b1, b2)")
    with pytest.raises(UsageError, match="call settle"):
        moved.assert_holds("routing-converged")
    moved.settle().assert_holds("routing-converged", "no_exception")


def test_a_partition_removes_its_links():
    first = start(echoes(partitions=1))
    assert first.links == (("a", "b"),)
    assert () in [first.step(each).links for each in first.enabled if each.action == "partition"]


def test_each_outcome_has_a_label_and_no_state_can_be_changed():
    first = start(dice)
    assert len({first.step(str(label)) for label in first.enabled}) == 6
    first.nodes["b"].rolls.append("mine")
    first.in_flight[0][2].append("mine")
    first.enabled[0].message.append("mine")
    assert "mine" not in repr([first.nodes, first.in_flight, first.settle().nodes])
    assert deepcopy(first) == first


def test_a_violation_on_the_way_is_remembered():
    first = start(dice)
    healed = next(s for s in map(first.step, first.enabled) if s.violated).settle()
    assert lucky(healed.nodes["b"])
    with pytest.raises(AssertionError, match="lucky is violated") as failure:
        healed.assert_holds()
    assert [trace.length for trace in failure.value.roamcheck_traces] == [1]


@pytest.mark.parametrize(
    ("name", "keywords"),
    [
        ("old", {"eventually_always": [old], "converges_within": 1}),
        ("old", {"sometimes": [old]}),
        ("young leads to old", {"leads_to": [(young, old)]}),
        ("terminates", {"terminates": True}),
    ],
)
def test_a_property_that_needs_check_never_passes(name, keywords):
    end = start(stamp(**keywords)).step("tell(a, go)").settle()
    assert end.trace.time == 2
    with pytest.raises(UsageError, match=f"{name} is not judged by single steps"):
        end.assert_holds(name)


@pytest.mark.parametrize(
    ("kind", "name"),
    [
        ("class", "FACES"),
        ("class", "UNLUCKY"),
        ("frozen", "FACES"),
        ("variant", "FACES"),
        ("scenario", "matched"),
    ],
)
def test_a_patched_global_is_refused_even_for_a_known_step(kind, name, monkeypatch):
    first = start(MODELS[kind]())
    label = first.enabled[0]
    first.assert_holds()
    with monkeypatch.context() as patch:
        patch.setitem(vars(alg2) if kind == "scenario" else globals(), name, 1)
        for use in (first.assert_holds, first.settle, lambda: first.step(label)):
            with pytest.raises(UsageError, match=f"{name} was patched"):
                use()
    assert first.step(label).settle().at_rest


@pytest.mark.parametrize(
    ("mood", "error", "text"),
    [
        ("echoes", AssertionError, "schedule repeats"),
        ("raises", AssertionError, "KeyError"),
        ("impure", ModelError, "CALLS"),
    ],
)
def test_what_goes_wrong_is_raised(mood, error, text):
    network = Network(
        {"a": Moody(mood), "b": Moody(mood)}, moves=[Inject("a", "go")], terminates=True
    )
    with pytest.raises(error, match=text):
        start(network).step("tell(a, go)").settle()


def test_a_search_can_be_repeated_after_a_late_rebuild(monkeypatch):
    monkeypatch.setattr(
        "roamcheck.app.stepping.Session.warm_up",
        lambda _, model, layout: (LazyGraph(model), layout),
    )
    first = start(stamp)
    with pytest.raises(UsageError, match="repeat the search"):
        reachable(first)
    assert len(reachable(first)) == check(stamp, reduce=False).stats.states


class Postmark(Node):
    def receive(self, sender, message):
        self.send("b", time.monotonic())


class Notepad(Node):
    def receive(self, sender, message):
        self.stamp = message


def test_a_reading_that_decides_nothing_has_a_value():
    nodes = {"a": Postmark(), "b": Notepad()}
    network = Network(nodes, moves=[Inject("a", "go")], latency=1, terminates=True)
    assert start(network).step("tell(a, go)").settle().nodes["b"].stamp > 0


class Notebook(Node):
    def __init__(self):
        self.seen = {}

    def receive(self, sender, message):
        self.seen[message[0]] = sender


def test_a_dict_keeps_the_order_of_the_way():
    network = Network({"a": Thrower(), "b": Notebook()}, order="any", terminates=True)
    ends = [state for state in reachable(start(network)) if state.at_rest]
    assert sorted("".join(end.nodes["b"].seen) for end in ends) == ["xy", "yx"]


class Idle(Program):
    async def main(self):
        pass


def test_bad_input_is_refused():
    first = start(echoes)
    for text, call in {
        "start cannot take a Program": lambda: start(Network({"a": Idle()}, terminates=True)),
        "one initial state": lambda: start(echoes, initial=1),
        "not tuple": lambda: first.step(first.enabled),
        "limit must be": lambda: first.settle(-1),
        "which has: heard": lambda: first.assert_holds("herd"),
        "until the run ends": lambda: first.assert_holds(heard),
    }.items():
        with pytest.raises(UsageError, match=text):
            call()


class Deaf(pubsub.Broker):
    def on_publish(self, event):
        pass


def test_settle_takes_the_move_after_which_events_are_owed():
    model = pubsub.model(Deaf, pubsub.Subscriber, brokers=2, moves=1, topics="a", events=1)
    attached = start(model()).step("attach(s1, b1)").settle()
    assert "no_loss" in attached.step("publish(b1, a)").settle().violated
    (rest,) = (label for label in attached.enabled if label.action == "rest")
    by_hand = attached.step(rest)
    assert by_hand == attached
    assert len(by_hand.trace.steps) == len(attached.trace.steps)


# Neither the names nor the variant's classes say which nodes are brokers.
TWO_TREES = {
    "network": {"leaders": ["sun", "pole"], "links": [("sun", "sky")]},
    "filters": {"f": {"heat": 1}},
    "subscribers": {"bob": {"at": "sky", "filters": ["f"]}},
    "publishers": {"bea": {"at": "sun"}},
    "events": {"e1": {"from": "bea", "attributes": {"heat": 1}}},
    "start": {"subscriptions": "settled"},
    "free": {"publish": 1, "link-failures": 1},
}


@dataclass(frozen=True)
class Relay(Broker):
    count: int = 0


@dataclass(frozen=True)
class Reader(Subscriber):
    count: int = 0


@pytest.mark.parametrize("has_own_classes", [False, True])
def test_a_scenario_has_brokers_subscribers_and_a_graph(has_own_classes):
    own = variant("mft-pubsub", broker=Relay, subscriber=Reader)
    first = start(TWO_TREES, protocol=own if has_own_classes else "mft-pubsub-r")
    assert first.brokers == {name: first.nodes[name] for name in ("sun", "sky", "pole")}
    assert first.subscribers == {"bob": first.nodes["bob"]}
    assert dict(first.graph.degree) == {"sun": 1, "sky": 1, "pole": 0}
    first.graph.clear()
    cut = first.step(next(step for step in first.enabled if step.action == "link-down"))
    assert (len(first.graph.edges), len(cut.graph.edges), len(cut.graph)) == (1, 0, 3)


def test_the_graph_of_a_pubsub_model_has_only_brokers():
    first = start(pubsub.bundled("mft-pubsub-r"))
    assert sorted(first.brokers) == sorted(first.graph) == ["b1", "b2", "b3"]
    assert len(first.graph.edges) == 2
    assert [*first.subscribers] == ["s1"]


def test_the_graph_of_an_overlay_without_clients_has_its_brokers():
    assert [*start("forgetful-broker").graph.edges] == [("b1", "b2"), ("b2", "b3"), ("b3", "b4")]


def test_the_graph_of_another_network_has_all_nodes():
    first = start(dice)
    assert first.brokers == first.subscribers == {}
    assert [*first.graph.edges] == [("a", "b")]


def test_a_seed_chooses_the_schedule_of_settle():
    first = start(dice)
    ends = [first.settle(seed=seed) for seed in range(20)]
    assert all(end.at_rest for end in ends)
    assert ends == [first.settle(seed=seed) for seed in range(20)]
    assert {end.nodes["b"].rolls[0][0][0] for end in ends} == {"x", "y"}
    with pytest.raises(UsageError, match="seed must be an integer"):
        first.settle(seed="1")


class Mirror(Node):
    def start(self):
        self.send("b" if self.name == "a" else "a", 0)

    def receive(self, sender, message):
        self.send(sender, message)


class Faulty(Mirror):
    def receive(self, sender, message):
        raise KeyError(message)


@pytest.mark.parametrize("seed", [None, 0])
def test_a_network_that_never_rests_is_told_from_one_that_raises(seed):
    with pytest.raises(NotAtRest):
        start(Network({"a": Mirror(), "b": Mirror()})).settle(limit=20, seed=seed)
    with pytest.raises(AssertionError) as raised:
        start(Network({"a": Mirror(), "b": Faulty()})).settle(limit=20, seed=seed)
    assert not isinstance(raised.value, NotAtRest)


def test_a_dict_is_a_scenario_whose_traces_replay(roamcheck, tmp_path):
    roamcheck(TWO_TREES, protocol="mft-pubsub-r").holds("no-duplicate")
    end = start(TWO_TREES).step("publish(bea, e1)").settle()
    end.trace.save(tmp_path / "run.jsonl")
    assert len(replay(tmp_path / "run.jsonl").steps) == len(end.trace.steps)


@pytest.mark.parametrize(
    ("change", "message"),
    [({"fre": {}}, "fre"), ({"free": {"publish": {1}}}, "set"), ({"protocol": "mft"}, "mft")],
)
def test_a_wrong_dict_is_refused(change, message):
    with pytest.raises(UsageError, match=message):
        load(TWO_TREES | change)
