"""A mule shuttles between a sensor and a sink, which never meet, and carries one reading.

Any contact may end before a message arrives. Strong fairness says that not all of them do.
"""

from roamcheck import Network, Node, Walk


class Carrier(Node):
    def __init__(self, has_reading=False):
        self.has_reading = has_reading

    def link_up(self, other):
        if self.has_reading:
            self.send(other, "reading")

    def opened(self, other, instead_of):
        self.link_up(other)

    def receive(self, sender, message):
        self.has_reading = True


class ThriftyCarrier(Carrier):
    """The bug: it frees its buffer as soon as it has sent the reading."""

    def link_up(self, other):
        super().link_up(other)
        self.has_reading = False


def arrives(sink):
    return sink.has_reading


def data_mule(thrifty=False):
    sensor = ThriftyCarrier if thrifty else Carrier
    return Network(
        {"sensor": sensor(has_reading=True), "mule": Carrier(), "sink": Carrier()},
        links=[("mule", "sink")],
        may=[
            Walk("mule", leaves="sink", joins="sensor"),
            Walk("mule", leaves="sensor", joins="sink"),
        ],
        transport="link",
        eventually_always=[arrives],
        strongly_fair=["walk", "deliver"],
    )
