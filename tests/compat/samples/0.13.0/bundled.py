"""The papers' nodes as Python networks, of which release 0.13.0 has stored traces."""

from roamcheck import pubsub


def learns_filters_together(net):
    """In 0.13.0, a broker could have the newest version of the filters, and yet lack one."""
    s = net.nodes["s1"].own
    b = net.nodes[s.broker].own if s.attached else None
    return not (b and b.number("s1") == s.sent and 1 < len(b.filters("s1")) < len(s.wants))


phoenix = pubsub.bundled("phoenix", brokers=2)
repair = pubsub.bundled("mft-pubsub-r", brokers=2, promises=["in_order"])
filters = pubsub.bundled(
    "mft-pubsub-r",
    brokers=2,
    topics="a",
    kinds=["client-move", "subscribe"],
    moves=3,
    overlap=3,
    filters=3,
    events=1,
    always=[learns_filters_together],
)
