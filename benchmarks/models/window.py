"""Go-back-N over a lossy link.

A large window gives many channel contents per node state. With `size=1` and many items, the state
graph is deep and narrow.
"""

from dataclasses import dataclass, replace

from roamcheck import ALL, Network


@dataclass(frozen=True)
class Sender:
    size: int
    items: int
    base: int = 0  # the first unacknowledged item
    next: int = 0  # the first unsent item

    def timers(self):
        can_send = self.next < min(self.base + self.size, self.items)
        retransmission = {"receiver": 1} if self.base < self.next else {}
        return ({"send": 0.01} if can_send else {}) | retransmission

    def timeout(self, timer):
        if timer == "send":
            return replace(self, next=self.next + 1), [("receiver", self.next)]
        return self, [("receiver", item) for item in range(self.base, self.next)]

    def receive(self, _, expected):
        return replace(self, base=max(self.base, expected))


@dataclass(frozen=True)
class Receiver:
    expected: int = 0

    def receive(self, sender, item):
        expected = self.expected + 1 if item == self.expected else self.expected
        return Receiver(expected), [(sender, expected)]


def in_window(sender, receiver):
    return sender.base <= receiver.expected <= sender.next


def window(size=3, items=8):
    nodes = {"sender": Sender(size, items), "receiver": Receiver()}
    return Network(nodes, losses=ALL, early_timeouts=0, always=[in_window])
