"""`search` on live objects: it finds what `check` finds, and reports only what replays."""

import socket
from pathlib import Path

import pytest
from hypothesis.database import DirectoryBasedExampleDatabase

from roamcheck import LATER, Network, Node, check
from roamcheck.checker.core.live import known_states, networks
from roamcheck.checker.core.live.observer import Observer
from roamcheck.checker.hunts.sampling import live_runs
from roamcheck.checker.hunts.sampling import search as sampling
from roamcheck.checker.stored.old_examples import SEED_BYTES, STORED_DIGEST, WEIGHT_BITS
from roamcheck.checker.support.options import STRATEGIES
from roamcheck.nodes.errors import ModelError
from support.commands import press_ctrl_c
from support.sampling import search
from support.tables import sample

SEEN = []


class Sender(Node):
    def __init__(self):
        self.count = 0

    def actions(self):
        return ["send"] if self.count < 3 else []

    def act(self, action):
        self.count += 1
        self.send("b", [self.count])


class Receiver(Node):
    def __init__(self):
        self.got = []

    def receive(self, sender, message):
        self.got += message


class Resequencer(Receiver):
    def receive(self, sender, message):
        if message != [len(self.got) + 1]:
            return LATER
        self.got += message


class Fragile(Receiver):
    def receive(self, sender, message):
        self.got.append(1 // self.choose([3, 3 - message[0]]))


class Noting(Receiver):
    def receive(self, sender, message):
        self.got += message
        self.note("b", 0)

    def noted(self, word):
        self.got.append(word)


class Spinner(Receiver):
    def timers(self):
        return ["spin"] if len(self.got) == 2 else []

    def timeout(self, name):
        self.got.reverse()


class Idler(Spinner):
    def timeout(self, name):
        pass


def in_order(b):
    return b.got == sorted(set(b.got))


def is_complete(a, b):
    return len(b.got) == a.count


def has_started(b):
    return bool(b.got)


def has_all(b):
    return len(b.got) == 3


def is_not_two(b):
    assert len(b.got) != 2


def has_short_queue(net):
    return len(net.in_flight) < 3


def network(receiver=Receiver, **keywords):
    return Network({"a": Sender(), "b": receiver()}, **keywords)


CASES = {
    "fifo": network(always=[in_order], sometimes=[has_all], when_quiescent=[is_complete]),
    "unordered": network(order="any", always=[in_order]),
    "deferred": network(Resequencer, order="any", always=[in_order], sometimes=[has_all]),
    "blocked": network(Resequencer, losses=1, when_quiescent=[is_complete]),
    "duplicate": network(duplicates=1, always=[in_order]),
    "crash": network(crashes=1, when_quiescent=[is_complete]),
    "partition": network(partitions=1, eventually_always=[is_complete]),
    "disconnect": network(disconnects=1, when_quiescent=[is_complete]),
    "leads-to": network(leads_to=[(has_started, has_all)]),
    "assert": network(always=[is_not_two]),
    "net": network(always=[has_short_queue]),
    "constraint": network(constraint=lambda b: len(b.got) < 2, always=[is_not_two]),
    "exception": network(Fragile),
    "note": network(Noting, always=[in_order]),
    "cycle": network(Spinner, terminates=True),
}


@pytest.fixture
def no_spot_checks(monkeypatch):
    monkeypatch.setattr(live_runs, "SPOT_CHECKS", ())


@pytest.mark.usefixtures("no_spot_checks")
@pytest.mark.parametrize("case", CASES)
def test_it_finds_what_an_exhaustive_search_finds(case):
    result = search(CASES[case], strategy="random", examples=60, compare=0)
    assert result.stats.live_examples == result.stats.examples or case == "exception"
    assert result.stats.live_examples
    assert not result.disagreements
    assert result.traces.keys() == check(CASES[case], audit=0).traces.keys()


@pytest.mark.parametrize("case", CASES)
def test_every_live_run_is_a_run_of_the_model(case, monkeypatch):
    monkeypatch.setattr(live_runs, "SPOT_CHECKS", range(100))
    monkeypatch.setattr(live_runs.PlainRuns, "is_wasteful", lambda self: False)
    stats = search(CASES[case], strategy="swarm", examples=15, compare=0).stats
    assert stats.live_examples == stats.examples


def test_a_spot_check_follows_only_the_beginning_of_a_long_run(monkeypatch):
    monkeypatch.setattr(live_runs, "MAX_SPOT_CHECK_STEPS", 1)
    stats = search(network(always=[in_order]), strategy="random", examples=1).stats
    assert stats.transitions == 6
    assert stats.states < 6  # only a followed step adds a state to the graph


def test_a_state_whose_steps_change_nothing_is_quiescent():
    def is_even(b):
        return len(b.got) != 2

    result = search(network(Idler, when_quiescent=[is_even]), strategy="random", examples=60)
    assert "is_even" in result.traces


@pytest.mark.parametrize("strategy", STRATEGIES)
def test_a_seed_gives_the_same_runs(strategy):
    def extent(seed):
        model = network(losses=2, always=[in_order])
        return search(model, strategy=strategy, examples=20, seed=seed).stats.extent()

    assert extent(1) == extent(1)
    assert extent(1).endswith("on live objects")


@pytest.mark.parametrize("stored_on_graph", [False, True])
def test_a_stored_example_is_tried_first(stored_on_graph, tmp_path, monkeypatch):
    def found_in(seed):
        result = search(CASES["net"], database=tmp_path, seed=seed, compare=0)
        return result["has_short_queue"].discovery.example

    with monkeypatch.context() as patch:
        if stored_on_graph:
            patch.setattr(sampling, "live_runs", lambda *_: None)
        found_in(0)
    assert [found_in(seed) for seed in (1, 2, 3)] == [1, 1, 1]


class Connector(Receiver):
    def receive(self, sender, message):
        if message == [3]:
            socket.socketpair()


class Leaker(Receiver):
    def receive(self, sender, message):
        SEEN.append(message)
        self.got = [2, 1] if len(SEEN) > 5 else []


@pytest.mark.usefixtures("no_spot_checks")
@pytest.mark.parametrize(("receiver", "reason"), [(Connector, "socket"), (Leaker, "SEEN")])
def test_an_impure_handler_is_refused(receiver, reason):
    with pytest.raises(ModelError, match=reason):
        search(network(receiver, always=[in_order]), strategy="random", examples=20)


class Picker(Receiver):
    def receive(self, sender, message):
        self.got = [*{sender, self.name}]


def test_the_orders_of_a_set_are_left_to_the_graph():
    assert not search(network(Picker), strategy="random", examples=3).stats.live_examples


@pytest.mark.usefixtures("no_spot_checks")
def test_a_property_that_changes_its_argument_raises_no_alarm():
    def is_short(b):
        b.got.append(0)
        return len(b.got) < 5

    result = search(network(always=[is_short]), strategy="random", examples=20)
    assert not result.traces
    assert not result.disagreements


def test_a_failure_that_does_not_replay_is_a_disagreement(monkeypatch):
    monkeypatch.setattr(Observer, "visit", lambda *_: ["in_order"])
    result = search(network(always=[in_order]), strategy="random", examples=5)
    assert not result.traces
    assert "fails on live objects, but does not replay" in result.disagreements[0]
    assert result.exit_code == 4


class Typist(Sender):
    def act(self, action):
        self.count += 1
        self.send("b", (self.choose([1, True]),) if self.count == 1 else (self.count > 2,))


class Counter(Receiver):
    def __init__(self):
        self.got = []
        self.numbers = (n for n in range(9))

    def receive(self, sender, message):
        self.got.append(next(self.numbers))


class Sleeper(Receiver):
    def receive(self, sender, message):
        self.set_timer(self.choose(["a", "nap"]))

    def timeout(self, name):
        self.got.append(name)


class Reporter(Sender):
    def act(self, action):
        self.count += 1
        self.note("b", self.count)


class Gambler(Sender):
    def act(self, action):
        self.count += 1
        self.note("b", self.choose([1, True]))


class Monitor(Node):
    def __init__(self):
        self.got = []

    def noted(self, word):
        self.got.append(word)


MORE_CASES = {
    "monitor": Network({"a": Reporter(), "b": Monitor(), "c": Reporter()}, crashes={"a": 1}),
    "equal notes": Network({"a": Gambler(), "b": Monitor()}),
    "equal messages": Network({"a": Typist(), "b": Receiver()}),
    "generator": network(Counter, always=[in_order], crashes=1),
    "timers": network(Sleeper, crashes=1),
}


def sampled_runs(model, monkeypatch):
    """Return the steps of each run, and the attributes of node b after each step."""
    runs = []
    walk = live_runs.LiveRuns.walk

    def record(self, *arguments):
        run = walk(self, *arguments)
        runs.append([(step, repr(state[1].node.restore().got)) for step, state in run.taken])
        return run

    with monkeypatch.context() as patch:
        patch.setattr(live_runs.LiveRuns, "walk", record)
        patch.setattr(live_runs.PlainRuns, "is_wasteful", lambda self: False)
        search(model, strategy="swarm", examples=25, compare=0)
    return runs


@pytest.mark.usefixtures("no_spot_checks")
@pytest.mark.parametrize("case", sample(CASES | MORE_CASES, rows=10))
def test_known_states_do_not_change_the_runs(case, monkeypatch):
    model = (CASES | MORE_CASES)[case]
    runs = sampled_runs(model, monkeypatch)
    assert any(runs)
    for limit in (0, 4):
        monkeypatch.setattr(known_states, "MAX_KNOWN_STATES", limit)
        assert sampled_runs(model, monkeypatch) == runs


@pytest.mark.usefixtures("no_spot_checks")
def test_a_handler_is_called_once_for_each_state_and_message(monkeypatch):
    calls = []
    state_of = known_states.KnownObjects.state_of
    monkeypatch.setattr(
        known_states.KnownObjects, "state_of", lambda *both: calls.append(1) or state_of(*both)
    )
    stats = search(network(always=[in_order]), strategy="random", examples=50).stats
    assert stats.transitions == 50 * 6
    assert len(calls) == 2 + 6  # the constructors, and the steps of one run


@pytest.mark.usefixtures("no_spot_checks")
def test_a_step_without_a_shortcut_is_computed_once(monkeypatch):
    fired = []
    fire = networks.fire
    monkeypatch.setattr(networks, "fire", lambda *all: fired.append(1) or fire(*all))
    model = Network({"a": Reporter(), "b": Monitor()}, always=[in_order])
    stats = search(model, strategy="random", examples=50).stats
    assert (stats.live_examples, stats.transitions) == (50, 50 * 3)
    assert len(fired) == 3


@pytest.mark.parametrize("strategy", STRATEGIES)
def test_ctrl_c_ends_the_live_runs_and_keeps_their_findings(strategy, monkeypatch):
    count = live_runs.LiveRuns.count

    def interrupt_once(self, length):
        count(self, length)
        if self.sampler.run_count == 30:
            press_ctrl_c()

    monkeypatch.setattr(live_runs.LiveRuns, "count", interrupt_once)
    result = search(network(always=[in_order, is_not_two]), strategy=strategy)
    assert result.stats.interrupted
    assert result.stats.live_examples == result.stats.examples == 30
    assert [*result.traces] == ["is_not_two"]


def test_an_old_run_on_live_objects_is_kept_only_if_it_fails(tmp_path):
    search(CASES["unordered"], database=tmp_path, examples=50, compare=0)
    (folder,) = filter(Path.is_dir, tmp_path.iterdir())
    files = DirectoryBasedExampleDatabase(folder / "live" / "round-1")
    runs = [bytes(WEIGHT_BITS) + seed.to_bytes(SEED_BYTES) for seed in range(20)]
    for run in (b"\0", *runs):
        files.save(STORED_DIGEST, run)
    result = search(CASES["unordered"], database=tmp_path, examples=50, compare=0)
    passed = result["in_order"].discovery.example - 1
    assert sorted(files.fetch(STORED_DIGEST)) == runs[passed:]


def test_a_stored_run_that_no_longer_fails_is_deleted(tmp_path):
    model = CASES["unordered"]
    search(model, database=tmp_path, examples=50, compare=0)
    (file,) = [path for path in tmp_path.glob("*/runs/*/*") if b"steps" in path.read_bytes()]
    search(model, database=tmp_path, examples=1, steps=1, compare=0)
    assert file.exists()  # it was too long to try
    files = DirectoryBasedExampleDatabase(file.parent.parent)
    failing = file.read_bytes()
    files.delete(b"in_order", failing)
    for stale in (b'{"initial": 0, "steps": ["gone"]}', b'{"initial": 9, "steps": []}', b"\xff"):
        files.save(b"in_order", stale)
    search(model, database=tmp_path, examples=50, compare=0)
    assert [*files.fetch(b"in_order")] == [failing]


def test_properties_of_pairs_of_nodes_keep_the_runs_on_live_objects():
    def never_far_apart(one: Sender, other: Sender):
        return abs(one.count - other.count) <= 3

    class Sink(Node):
        def receive(self, sender, message):
            pass

    pair = Network({"a": Sender(), "c": Sender(), "b": Sink()}, always=[never_far_apart])
    stats = search(pair, strategy="random", examples=40).stats
    assert stats.live_examples == stats.examples == 40
