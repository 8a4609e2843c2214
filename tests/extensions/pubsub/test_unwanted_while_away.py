"""`no_unwanted` covers a hand-over, but only if the broker could know of the unsubscription."""

from functools import partial

import pytest

from roamcheck import check, hunt, pubsub


class Storing(pubsub.Broker):
    """Stores the events that match an absent subscriber's last known filters."""

    def start(self):
        self.wants = ()
        self.stored = []

    def on_publish(self, event):
        if pubsub.matches(event, self.wants):
            self.send("s1", event)

    def returned(self, s, event):
        self.stored.append(event)

    def on_message(self, s, filters):
        self.wants = filters
        for event in self.stored:
            self.send(s, event)
        self.stored = []


class Stale(Storing):
    def on_publish(self, event):
        if self.clients:
            super().on_publish(event)
        else:
            self.stored.append(event)


class Subscriber(pubsub.Subscriber):
    def on_attach(self):
        self.send(self.broker, self.filters)

    def on_filters(self):
        if self.broker:
            self.on_attach()

    def on_message(self, event):
        self.deliver(event)


def model(broker, kinds="client-move+unsubscribe", **keywords):
    return pubsub.model(broker, Subscriber, brokers=1, topics="a", kinds=kinds, **keywords)


@pytest.mark.parametrize(
    "run", [check, partial(hunt, examples=400, first=True)], ids=["check", "hunt"]
)
def test_a_hand_over_must_bring_no_event_for_a_dropped_filter(run):
    assert run(model(Stale), properties=["no_unwanted"]).exit_code == 1


def test_by_default_it_is_a_doubt():
    result = check(model(Stale, promises=[]))
    assert result.is_refused


def test_a_filter_that_is_dropped_during_a_move_or_taken_again_does_not_count():
    racing = model(Storing, "client-move+unsubscribe+subscribe", moves=3, overlap=3, events=1)
    assert check(racing, properties=["no_unwanted"]).ok
