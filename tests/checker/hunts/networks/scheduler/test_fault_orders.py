"""Bugs that `check` finds at once, but that need an order of faults which a driver may neglect.

`test_reach.py` compares histories. Most of these hunts also shrink and confirm their failures.
"""

from itertools import islice

import pytest

from roamcheck import IN_RANGE, LinkDown, Network, Node, hunt, pubsub
from roamcheck.checker.families.networks.system import hunt_of
from roamcheck.checker.hunts.networks.scheduler.fast_hunter import FastHunter

FIRST = "n00"
EXAMPLES = 3_000  # a hunt stops at its first failure, so a margin for other seeds costs nothing


class Peer(Node):
    is_well = True

    def __init__(self, peer):
        self.peer = peer
        self.count = 0


def is_well(node: Peer):
    return node.is_well


def model_of(kind, claim="always", others=None, **keywords):
    def model(graph):
        nodes = {name: (others or kind)(min(near)) for name, near in graph.items()}
        nodes[FIRST] = kind(min(graph[FIRST]))
        return Network(nodes, graph, **{claim: [is_well]}, **keywords)

    return model


def counterexample(model, name="is_well", nodes=2, examples=EXAMPLES):
    """Return the actions of the trace by which a hunt refutes a property."""
    result = hunt(model, properties=[name], nodes=nodes, examples=examples, first=True)
    assert result[name].failed
    assert not result.disagreements
    return [step.action for step in result.findings[0].trace.steps]


class Rebooting(Peer):
    """Its epoch has one bit, so the third start uses one again."""

    durable = ("count",)

    def start(self):
        self.count += 1
        self.is_well = self.count < 3


@pytest.mark.parametrize("latency", [None, 0.1])
def test_a_restart_leaves_room_for_the_second_crash(latency):
    assert counterexample(model_of(Rebooting, crashes=2, latency=latency)).count("crash") == 2


class Replica(Peer):
    """After a restart it asks for the data, and gives them up if no answer comes in a second."""

    durable = ("count",)

    def start(self):
        self.count += 1
        if self.count > 1:
            self.send(self.peer, "ask")
            self.set_timer("silence", 1)

    def receive(self, sender, message):
        self.cancel_timer("silence")
        if message == "ask":
            self.send(sender, "data")

    def timeout(self, name):
        self.is_well = False


def test_time_passes_between_the_last_restarts():
    model = model_of(Replica, crashes=2, latency=0.5, synchronous=[(FIRST, "n01")])
    actions = counterexample(model)
    assert (actions.count("crash"), actions.count("restart")) == (2, 1)


class Asking(Peer):
    """It takes any reply for the answer to its latest request."""

    durable = ("count",)

    def start(self):
        self.count += 1
        self.send(self.peer, ("request", self.count))

    def receive(self, sender, message):
        kind, boot = message
        if kind == "request":
            self.send(sender, ("reply", boot))
        else:
            self.is_well = boot == self.count


def test_a_message_outlives_the_last_crash():
    # A hunt also searches the compiled model of small graphs, which would hide a driver's hole.
    assert "restart" in counterexample(model_of(Asking, crashes=1), nodes=7)


class Retrying(Peer):
    """It reports a failure after three timeouts, though its order may still be carried out."""

    def start(self):
        self.send(self.peer, "order")
        self.set_timer("retry", 1)

    def timeout(self, name):
        self.count += 1
        self.is_well = self.count < 3
        self.start()

    def receive(self, sender, message):
        self.cancel_timer("retry")


class Server(Peer):
    def receive(self, sender, message):
        self.send(sender, "done")


def test_a_lone_timer_fires_three_times_before_a_reply():
    assert counterexample(model_of(Retrying, others=Server), nodes=7).count("timeout") == 3


class Sampling(Peer):
    """It trusts that a failed link is reported before nine samples are unacknowledged."""

    def start(self):
        if self.name == FIRST:
            self.set_timer("sample", 1)

    def timeout(self, name):
        self.count += 1
        self.is_well = self.count < 9
        self.send(self.peer, "sample")
        self.start()

    def receive(self, sender, message):
        if message == "sample":
            self.send(sender, "ack")
        else:
            self.count -= 1

    def link_down(self, other):
        self.cancel_timer("sample")


def test_a_disconnect_goes_unnoticed_for_many_periods():
    model = model_of(Sampling, may=[LinkDown], at_most=2, latency=0.1)
    assert counterexample(model).count("timeout") >= 9


class Downloading(Peer):
    """It has no image between the last of 40 blocks and the signature."""

    def start(self):
        if self.name == FIRST:
            self.send(self.peer, 1)

    def receive(self, sender, block):
        if self.name != FIRST:
            self.send(sender, block)
            return
        self.is_well = block != 40
        if block <= 40:
            self.send(sender, block + 1)


def test_a_fault_comes_late_in_a_run_without_timers():
    model = model_of(Downloading, "when_quiescent", may=[LinkDown], at_most=1, latency=(0.01, 0.02))
    assert counterexample(model).count("deliver") >= 80


class Reassembling(Peer):
    """It counts fragments instead of marking them."""

    def start(self):
        self.parts = []
        if self.name == FIRST:
            for number in range(3):
                self.send(self.peer, number)

    def receive(self, sender, number):
        self.parts.append(number)
        self.is_well = self.parts not in ([0, 0, 2], [1, 1, 2])


def test_a_loss_and_a_duplicate_share_a_burst():
    model = model_of(Reassembling, losses=1, duplicates=1, latency=(0.01, 0.02))
    assert {"lose", "deliver again later"} <= {*counterexample(model, nodes=7)}


class Leasing(Peer):
    """It asks a peer only once when it finds it again, amid a great many beacons."""

    def start(self):
        self.has_expired = False
        self.timeout("beacon")

    def timeout(self, name):
        if name == "beacon":
            self.send(IN_RANGE, ("alive",))
            self.set_timer("beacon", 3)
        else:
            self.has_expired = True
            self.is_well = False

    def receive(self, sender, message):
        if message == ("ask",):
            self.send(sender, ("endpoints",))
        elif message == ("endpoints",):
            self.is_well = True
        elif self.name == FIRST and sender == self.peer:
            self.set_timer("lease", 10)
            if self.has_expired:
                self.has_expired = False
                self.send(sender, ("ask",))


def test_the_only_loss_is_kept_for_a_rare_message():
    model = model_of(Leasing, "eventually_always", partitions=1, losses=1, latency=0.1)
    assert "lose" in counterexample(model, nodes=4, examples=600)


class Flooding(pubsub.Broker):
    """Events cross the radio twice, so only the loss of the subscription does harm."""

    def start(self):
        self.known = set()

    def on_publish(self, event):
        self.on_message(None, event)

    def on_message(self, sender, message):
        if message == "subscribe":
            self.known.add(sender)
            return
        for receiver in [b for b in self.neighbours if b != sender] + 2 * sorted(self.known):
            self.send(receiver, message)


class Subscriber(pubsub.Subscriber):
    def start(self):
        self.seen = set()

    def on_attach(self):
        self.send(self.broker, "subscribe")

    def on_message(self, event):
        if event not in self.seen:
            self.seen.add(event)
            self.deliver(event)


def test_the_first_subscription_is_lost_on_a_clock():
    model = pubsub.model(Flooding, Subscriber, latency=0.1, moves=0, topics="a", radio_losses=1)
    assert "lose" in counterexample(model, "no_loss")


class Gateway(Flooding):
    """It replays all events to a new session, which the end of an old connection then deletes."""

    def start(self):
        super().start()
        self.log = []

    def on_message(self, sender, message):
        super().on_message(sender, message)
        if message == "subscribe":
            for event in self.log:
                self.send(sender, event)
        else:
            self.log.append(message)

    def on_link_down(self, other):
        self.known.discard(other)


def test_a_session_is_often_taken_over():
    model = pubsub.model(Gateway, Subscriber, kinds="reconnect", topics="a")
    sizes = range(2, 4)
    settings = hunt_of(model, sizes, ["no_loss"], "a hunt")
    system = settings.system(settings.sample(2))
    hunter = FastHunter(settings, system)
    with system.imports():
        failing = (seed for seed in range(500) if hunter.run(seed, sizes).failures)
        # About 19 are expected, and 3 if no pause aims at a takeover.
        assert len([*islice(failing, 8)]) == 8
