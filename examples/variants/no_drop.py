"""The pseudocode, with a property that tells a dropped event from a stored one.

    roamcheck check client-then-broker --protocol examples/variants/no_drop.py

If `delivered` is violated while `no_drop` holds, the event is still stored at a broker.
"""

from roamcheck import variant
from roamcheck.spec.state import Broker, Subscriber, owed_events


def no_drop(s: Subscriber, net):
    """Every event that is owed to the subscriber has arrived, or is in a broker's queue."""
    brokers = [node for node in net.nodes.values() if isinstance(node, Broker)]
    stored = {event for broker in brokers for event in broker.queue(s.me)}
    return all(event in s.received or event in stored for event in owed_events(s))


protocol = variant("mft-pubsub", when_quiescent=[no_drop])
