"""A broker may keep the value that `neighbours` or `clients` had."""

from roamcheck import check, pubsub


class Saving(pubsub.Broker):
    def start(self):
        self.saved = [self.neighbours, self.clients]
        self.copied = [[*self.neighbours], [*self.clients]]

    def on_publish(self, event):
        pass


def is_unchanged(broker: Saving):
    return broker.saved == broker.copied


def test_a_saved_list_does_not_change_with_the_links():
    bounds = {"brokers": 2, "topics": "a", "events": 1, "moves": 1, "kinds": "link-flap"}
    model = pubsub.model(Saving, pubsub.Subscriber, always=[is_unchanged], **bounds)
    check(model, properties=is_unchanged).assert_holds()
