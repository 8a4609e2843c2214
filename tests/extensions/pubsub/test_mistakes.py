"""A mistake in the use of `roamcheck.pubsub` is named, and does not look like a lost event."""

import pytest

from roamcheck import LATER, RoamcheckError, check, hunt, pubsub
from support.commands import roamcheck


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


def test_a_map_with_an_island_is_refused_with_its_file_and_two_nodes(tmp_path):
    (tmp_path / "map.txt").write_text("hall kitchen\nkitchen porch\nshed barn\n")
    with pytest.raises(RoamcheckError, match=r"map\.txt: .* from 'barn' to 'hall'"):
        hunt(pubsub.bundled("mft-pubsub-r"), graph=tmp_path / "map.txt")


@pytest.mark.parametrize("command", ["check", "hunt", "sweep"])
def test_a_protocol_beside_a_model_is_refused_with_the_way_to_choose_one(command, tmp_path):
    model = tmp_path / "model.py"
    model.write_text('from roamcheck import pubsub\nprotocol = pubsub.bundled("phoenix")\n')
    out = ["--out", tmp_path / "out"] if command == "sweep" else []
    assert "pubsub.bundled" in roamcheck(command, model, "--protocol", "phoenix", *out).stderr
