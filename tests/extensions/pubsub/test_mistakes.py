"""A mistake in the use of `roamcheck.pubsub` is named, and does not look like a lost event."""

import pytest

from roamcheck import LATER, RoamcheckError, check, pubsub


class Misspelt(pubsub.Broker):
    def on_mesage(self, sender, message):
        pass


class WithoutSender(pubsub.Broker):
    def on_message(self, message):
        pass


class PlainNode(pubsub.Broker):
    def receive(self, sender, message):
        pass


class OwnInit(pubsub.Broker):
    def __init__(self):
        pass


class Clashing(pubsub.Broker):
    def start(self):
        self.subscribers = {}


class Deferring(pubsub.Broker):
    def on_publish(self, event):
        return LATER


class Dialling(pubsub.Broker):
    def on_publish(self, event):
        self.direct("b1", event)


class Climbing(pubsub.Broker):
    def on_publish(self, event):
        self.send(self.parent, event)


class WithHelper(pubsub.Broker):
    def on_message(self, sender, message):
        self.on_migrated()

    def on_migrated(self):
        pass


@pytest.mark.parametrize(
    ("broker", "keywords", "words"),
    [
        (pubsub.Subscriber, {}, "expected a subclass of pubsub.Broker"),
        (Misspelt, {}, "did you mean on_message"),
        (WithoutSender, {}, "self, sender, message"),
        (PlainNode, {}, "write on_message"),
        (OwnInit, {}, "def start"),
        (Clashing, {}, "another name"),
        (Deferring, {}, "cannot return LATER"),
        (Dialling, {}, "direct=True"),
        (Climbing, {}, "a root has no parent"),
        (pubsub.Broker, {"crashes": 1}, "crash-volatile"),
        (pubsub.Broker, {"periodc": []}, "use periodic="),
        (pubsub.Broker, {"kinds": "walk"}, "unknown 'walk'"),
        (pubsub.Broker, {"events": 0}, "at least 1"),
        (pubsub.Broker, {"topics": "b"}, "no subscriber could want"),
        (pubsub.Broker, {"graph": {"x": [], "y": []}}, "must be connected"),
        (pubsub.Broker, {"graph": {"s1": []}}, "reserved"),
    ],
)
def test_a_mistake_is_refused(broker, keywords, words):
    with pytest.raises(RoamcheckError, match=words):
        check(pubsub.model(broker, pubsub.Subscriber, brokers=1, **keywords))


def test_a_helper_may_be_named_like_a_hook():
    assert "b1" in pubsub.model(WithHelper, pubsub.Subscriber)().nodes
