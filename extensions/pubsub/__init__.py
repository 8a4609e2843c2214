"""Check a mobile publish/subscribe protocol that a user writes as two classes.

    protocol = pubsub.model(MyBroker, MySubscriber)

The bundled protocols are judged by their routing tables, but a user's protocol may have none. So
this package looks only at the events that subscribers receive. `environment.py` moves the nodes,
publishes events, and decides who must get each event. `judge.py` compares that with what arrives.
Both are ordinary parts of a `Network`.

The network *rests* when no message can be delivered, all failures are noticed, and only periodic
timers run. Suppose that it rests while a subscriber has a subscription (a *filter*), and is
attached in the publisher's tree. From then on, matching events are *owed* to that subscriber.

The guards read this package as the user's code, so they would carry out its lazy imports in every
check. What only some checks need is therefore imported inside functions.
"""

from .network import bundled, bundled_classes, model
from .nodes import Broker, Subscriber, matches

__all__ = ["Broker", "Subscriber", "bundled", "bundled_classes", "matches", "model"]
