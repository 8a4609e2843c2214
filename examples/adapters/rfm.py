"""Adafruit's reliable datagrams on a fake chip: each neighbour of the base sends it two readings.

    pip install --no-deps adafruit-circuitpython-rfm==1.1.0
    roamcheck hunt rfm.py --nodes 2 --steps 150 --first

`acknowledged_is_received` fails. A sender that reboots numbers its messages from 1 again. If the
base last saw that number, and the first attempt is lost, it takes the retry for a duplicate: it
acknowledges the message and drops it. This may be a limit of the design, since the header that the
library shares with RadioHead does not tell one boot from the next.
"""

from fake_board import Antenna

# isort: split
from adafruit_rfm.rfm_common import RFMSPI

from roamcheck import Network, Program

PAIR = {"a": ["b"], "b": ["a"]}
BASE = 0


class Chip(RFMSPI):
    """Stands in for the subclasses that drive an RFM69 or RFM9x. It holds one packet."""

    max_packet_length = 252
    rssi = snr = 0
    enable_crc = False

    def __init__(self, address, neighbours):
        super().__init__(None, None)
        self.node = address
        self.destination = BASE
        self.timeout_poll = 0.05  # each poll is a step, and the default is one a millisecond
        self.antenna = Antenna(neighbours, self.hear)
        self.is_listening = False
        self.incoming = None

    def idle(self):
        self.is_listening = False

    def listen(self):
        self.is_listening = True

    def fill_fifo(self, packet):
        self.outgoing = packet

    def transmit(self):
        self.antenna.send(self.outgoing)

    def packet_sent(self):
        return True

    def hear(self, packet):
        if self.is_listening:
            self.incoming = packet

    def payload_ready(self):
        return self.incoming is not None

    def read_fifo(self):
        return bytearray(self.incoming)

    def clear_interrupt(self):
        self.incoming = None


class Mote(Program):
    durable = ("readings", "acknowledged")

    def __init__(self, address, neighbours, readings):
        self.address = address
        self.neighbours = neighbours
        self.readings = readings
        self.acknowledged = []
        self.received = []

    async def main(self):
        chip = Chip(self.address, self.neighbours)
        await chip.antenna.open()
        while self.address == BASE:
            if packet := await chip.asyncio_receive_with_ack():
                self.received.append(packet.decode())
        while self.readings:
            reading = self.readings.pop(0)
            if await chip.asyncio_send_with_ack(reading.encode()):
                self.acknowledged.append(reading)


def acknowledged_is_received(net):
    """The base's application has every reading that was acknowledged."""
    received = net.nodes[min(net.nodes)].received
    return all(each in received for mote in net.nodes.values() for each in mote.acknowledged)


def rfm(graph=PAIR, crashes=1, losses=2):
    senders = graph[min(graph)]
    motes = {
        name: Mote(address, graph[name], [f"{name}:1", f"{name}:2"] if name in senders else [])
        for address, name in enumerate(sorted(graph))
    }
    return Network(
        motes,
        graph,
        losses=losses,
        crashes=dict.fromkeys(senders, crashes),
        always=[acknowledged_is_received],
    )
