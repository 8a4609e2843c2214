"""Pairs of nodes each transfer a file over a lossy channel, with stop-and-wait retransmission.

The receiver acknowledges every chunk. With `attempts=0` a sender never gives up, so the state graph
has cycles.
"""

from roamcheck import ALL, Network, Node


class Sender(Node):
    def __init__(self, peer, chunks, attempts):
        self.peer = peer
        self.left = chunks
        self.attempts = attempts
        self.tried = 0

    def start(self):
        self.transmit()

    def transmit(self):
        self.tried += bool(self.attempts)
        self.send(self.peer, "chunk")
        self.set_timer(self.peer, 1)

    def timeout(self, name):
        if not self.attempts or self.tried < self.attempts:
            self.transmit()

    def receive(self, sender, message):
        self.cancel_timer(self.peer)
        self.left -= 1
        self.tried = 0
        if self.left:
            self.transmit()


class Receiver(Node):
    def receive(self, sender, message):
        self.send(sender, "acknowledged")


def transfers(pairs=1, chunks=16, attempts=3):
    senders = {f"s{i}": Sender(f"r{i}", chunks, attempts) for i in range(pairs)}
    receivers = {f"r{i}": Receiver() for i in range(pairs)}

    def transferred(net):
        return not any(net.nodes[name].left for name in senders)

    return Network(
        senders | receivers, losses=ALL, early_timeouts=0, eventually_always=[transferred]
    )
