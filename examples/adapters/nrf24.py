"""RF24Network on a fake chip: each child of the root sends it one message of three fragments.

    pip install --no-deps circuitpython-nrf24l01==2.2.0 typing-extensions
    roamcheck hunt nrf24.py --nodes 3-5 --first

`one_sender` fails. `FrameQueueFrag.enqueue` matches a fragment by its destination and frame id, but
not by its sender. So two messages are spliced if they overlap in time and have the same id, as
they do if both senders have done the same since they booted. How often fragments interleave
between real chips is not known: this one has no timing, no collisions and an unbounded FIFO.

The library counts frames in a class attribute. Each node is a `Program`, to have its own count.
"""

import asyncio

from fake_board import Antenna

# isort: split
from circuitpython_nrf24l01.network import mixins
from circuitpython_nrf24l01.rf24_network import RF24Network, RF24NetworkHeader

from roamcheck import Network, Program

STAR = {"a": ["b", "c"], "b": ["a"], "c": ["a"]}
ROOT = 0
MOST_CHILDREN = 5  # one for each pipe of the chip, besides that for multicasts
ADDRESS_BYTES = 5


class Chip:
    """Stands in for the driver `RF24`. The neighbours take the place of its SPI bus."""

    def __init__(self, neighbours, *pins, **options):
        self.antenna = Antenna(neighbours, self.hear)
        self.interrupt = asyncio.Event()
        self.pipes = {}
        self.fifo = []

    def set_auto_retries(self, delay, count):
        pass

    def open_rx_pipe(self, number, address):
        self.pipes[number] = bytes(address)

    def open_tx_pipe(self, address):
        self.target = bytes(address)

    def send(self, payload, send_only):
        self.antenna.send(self.target + payload)
        return True

    def hear(self, frame):
        if frame[:ADDRESS_BYTES] in self.pipes.values():
            self.fifo.append(bytearray(frame[ADDRESS_BYTES:]))
            self.interrupt.set()

    def read(self):
        return self.fifo.pop(0) if self.fifo else None


mixins.RF24 = Chip


class Mote(Program):
    def __init__(self, address, neighbours, size):
        self.address = address
        self.neighbours = neighbours
        self.size = size
        self.received = []

    async def main(self):
        if self.address is None:
            return
        network = RF24Network(self.neighbours, None, None, self.address)
        chip = network._rf24
        await chip.antenna.open()
        if self.address != ROOT:
            network.send(RF24NetworkHeader(ROOT, 1), str(self.address).encode() * self.size)
        while await chip.interrupt.wait():
            chip.interrupt.clear()
            network.update()
            while network.available():
                self.received.append(bytes(network.read().message))


def one_sender(mote: Mote):
    """All bytes of a received message come from one sender."""
    return all(len(set(message)) == 1 for message in mote.received)


def nrf24(graph=STAR, size=60):
    root = min(graph)
    tree = [root, *graph[root][:MOST_CHILDREN]]
    addresses = {name: address for address, name in enumerate(tree)}
    motes = {name: Mote(addresses.get(name), graph[name], size) for name in graph}
    return Network(motes, graph, always=[one_sender])
