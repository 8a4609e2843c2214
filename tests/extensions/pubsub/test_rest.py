"""Nothing is owed before a rest, so a protocol must not pass by keeping the rest away."""

from functools import partial

import pytest

from roamcheck import LATER, Network, Node, check, hunt, pubsub, start


class Broker(pubsub.Broker):
    """Floods events, and gives its log to a subscriber that says hello."""

    def start(self):
        self.log = []
        self.served = []

    def on_publish(self, event):
        self.on_message(None, event)

    def on_message(self, sender, message):
        if message == "hello":
            self.welcome(sender)
        else:
            self.log.append(message)
            self.broadcast([b for b in self.neighbours if b != sender] + self.served, message)

    def welcome(self, s):
        self.served.append(s)
        for event in self.log:
            self.send(s, event)


class Subscriber(pubsub.Subscriber):
    """Has a timer that waits for the first event."""

    def start(self):
        self.has_event = False

    def on_attach(self):
        self.set_timer("first event", 2)
        self.send(self.broker, "hello")

    def timeout(self, name):
        return None if self.has_event else LATER

    def on_message(self, message):
        if message == "again":
            self.send(self.broker, "hello")
        else:
            self.has_event = True
            self.deliver(message)


class Slow(Subscriber):
    """Says hello only when its timer fires, so a rest must wait for that timer."""

    def on_attach(self):
        self.set_timer("first event", 1)
        self.set_timer("hello", 3)

    def timeout(self, name):
        if name != "hello":
            return super().timeout(name)
        return self.send(self.broker, "hello")


class Deaf(Broker):
    """Only the root serves subscribers."""

    def welcome(self, s):
        if not self.parent:
            super().welcome(s)


class Logless(Broker):
    def welcome(self, s):
        self.served.append(s)


class Beating(Broker):
    def start(self):
        super().start()
        self.set_timer("beat", 10)

    def timeout(self, name):
        self.set_timer("beat", 10)


class Spinning(Beating):
    """Except at the root, a subscriber must ask again until an event has come."""

    def welcome(self, s):
        if self.parent and not self.log:
            self.send(s, "again")
        else:
            super().welcome(s)


class Warming(Beating):
    """A subscriber must ask again until the first beat, which needs no event."""

    is_warm = False

    def timeout(self, name):
        self.is_warm = True
        super().timeout(name)

    def welcome(self, s):
        if self.is_warm:
            super().welcome(s)
        else:
            self.send(s, "again")


def model(broker, subscriber=Subscriber, **keywords):
    return pubsub.model(broker, subscriber, brokers=2, moves=0, events=1, topics="a", **keywords)


ENTRANCES = {
    "check": check,
    "reference": partial(check, engine="reference"),
    "scopes": partial(check, nodes=2),
    "hunt": partial(hunt, examples=12, steps=2_000),
}
entrances = pytest.mark.parametrize("run", ENTRANCES.values(), ids=ENTRANCES)
clocks = pytest.mark.parametrize("latency", [None, 1])


@entrances
@clocks
def test_a_deferred_timer_hides_no_loss(run, latency):
    assert run(model(Deaf, latency=latency)).exit_code == 1


@entrances
@clocks
def test_a_correct_protocol_with_a_deferred_timer_is_judged(run, latency):
    assert run(model(Broker, latency=latency)).ok


@entrances
@clocks
def test_a_rest_waits_for_the_other_timers_of_the_node(run, latency):
    assert run(model(Logless, Slow, latency=latency)).ok


@clocks
def test_settle_rests_beside_a_deferred_timer(latency):
    state = start(model(Deaf, latency=latency))
    for move in "attach(s1, b1)", "publish(b2, a)":
        state = state.step(move).settle()
    assert "no_loss" in state.violated


class Waiting(Node):
    def start(self):
        self.set_timer("t", 1)

    def timeout(self, name):
        return LATER


def never(node: Waiting):
    return False


@clocks
def test_a_run_is_quiescent_once_every_timer_is_deferred(latency):
    network = partial(Network, {"a": Waiting()}, terminates=True, latency=latency)
    assert hunt(network(), examples=3, accept="idle-network").exit_code == 0
    assert hunt(network(when_quiescent=[never]), examples=3).exit_code == 1


@entrances
@clocks
def test_a_rest_that_needs_a_publication_is_a_doubt(run, latency):
    result = run(model(Spinning, periodic="beat", latency=latency))
    assert result.is_refused
    assert any(w.code == "never-rests" and "`publish`" in w for w in result.warnings)


@entrances
@pytest.mark.parametrize("broker", [Beating, Warming])
def test_a_rest_that_needs_no_publication_gets_no_warning(run, broker):
    result = run(model(broker, periodic="beat"))
    assert result.ok
    assert not any("`publish`" in warning for warning in result.warnings)
