"""A phone roams between two access points. The radio loses frames, and the wires do not.

The old access point hands its undelivered packets to the new one, where later packets from the
gateway may already be waiting. So the phone must put them in order: `--set resequence=false` fails.
Only the radio has retransmissions, so `--losses 1`, which applies to every link, fails too.
"""

from dataclasses import dataclass

from roamcheck import Inject, Network, Node, Walk


@dataclass(frozen=True)
class Packet:
    number: int


@dataclass(frozen=True)
class Ack:
    number: int


@dataclass(frozen=True)
class Join:
    previous: str
    epoch: int  # counts the phone's moves, so that late news of an earlier one is ignored


@dataclass(frozen=True)
class Moved:
    """The phone is now with the sender."""

    epoch: int


class Gateway(Node):
    def __init__(self):
        self.route = "ap1"
        self.epoch = 0
        self.count = 0

    def receive(self, sender, message):
        if message == "data":
            self.send(self.route, Packet(self.count))
            self.count += 1
        elif message.epoch > self.epoch:
            self.route = sender
            self.epoch = message.epoch


class AccessPoint(Node):
    def __init__(self, has_phone):
        self.has_phone = has_phone
        self.successor = None
        self.epoch = 0
        self.queue = []  # the first packet is repeated until the phone acknowledges it

    def receive(self, sender, message):
        match message:
            case Packet() if self.successor:
                self.send(self.successor, message)
            case Packet():
                self.queue.append(message)
                if len(self.queue) == 1:
                    self.transmit()
            case Ack(number) if self.queue[:1] == [Packet(number)]:
                del self.queue[0]
                self.transmit()
            case Join(previous, epoch):
                self.send("phone", "welcome")
                if epoch > self.epoch:
                    self.take_over(previous, epoch)
            case Moved(epoch) if epoch > self.epoch:
                self.hand_over(sender, epoch)

    def take_over(self, previous, epoch):
        self.epoch = epoch
        self.has_phone = True
        self.successor = None
        self.broadcast([previous, "gateway"], Moved(epoch))
        self.transmit()

    def hand_over(self, successor, epoch):
        self.epoch = epoch
        self.successor = successor
        self.link_down("phone")
        for packet in self.queue:
            self.send(successor, packet)
        self.queue = []

    def transmit(self):
        if self.has_phone and self.queue:
            self.send("phone", self.queue[0])
            self.set_timer("phone")
        else:
            self.cancel_timer("phone")

    def timeout(self, name):
        self.transmit()

    def link_down(self, other):
        self.has_phone = False
        self.cancel_timer("phone")


class Phone(Node):
    def __init__(self, resequence):
        self.resequence = resequence
        self.previous = None
        self.epoch = 0
        self.waiting = set()
        self.played = []

    def opened(self, other, instead_of):
        self.previous = instead_of
        self.epoch += 1
        self.timeout(other)

    def timeout(self, access_point):
        self.send(access_point, Join(self.previous, self.epoch))
        self.set_timer(access_point)

    def link_down(self, other):
        self.cancel_timer(other)

    def receive(self, sender, message):
        if message == "welcome":
            self.cancel_timer(sender)
            return
        self.send(sender, Ack(message.number))
        if message.number not in self.played:
            self.waiting.add(message.number)
        for number in sorted(self.waiting):
            if number == len(self.played) or not self.resequence:
                self.waiting.remove(number)
                self.played.append(number)


def in_order(phone):
    assert phone.played == sorted(phone.played), f"the phone played {phone.played}"


def all_played(phone, gateway):
    return len(phone.played) == gateway.count


def roaming(packets=2, walks=1, drops=1, resequence=True):
    nodes = {
        "gateway": Gateway(),
        "ap1": AccessPoint(has_phone=True),
        "ap2": AccessPoint(has_phone=False),
        "phone": Phone(resequence),
    }
    there_and_back = [Walk("phone", "ap1", "ap2"), Walk("phone", "ap2", "ap1")]
    return Network(
        nodes,
        links=[("gateway", "ap1"), ("gateway", "ap2"), ("ap1", "ap2"), ("ap1", "phone")],
        moves=[[Inject("gateway", "data")] * packets, (there_and_back * walks)[:walks]],
        losses={"phone": drops},
        early_timeouts=1,
        always=[in_order],
        eventually_always=[all_played],
    )
