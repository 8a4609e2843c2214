"""Programs that note when things happen, on a clock that they share."""

import asyncio
import time

from roamcheck import Network, Node, Program


class Sleeper(Program, asyncio.DatagramProtocol):
    """Has a timer for each of `alarms`, and greets `peer` at the start."""

    overlaps = 0

    def __init__(self, alarms=(), peer=None, reads=True, **settings):
        vars(self).update(settings)
        self.alarms = alarms
        self.peer = peer
        self.reads = reads
        self.log = []

    def record(self, event):
        self.log.append((event, round(time.time() % 3600, 3)) if self.reads else event)

    def datagram_received(self, data, address):
        self.record("message")

    def set_alarms(self):
        for seconds in self.alarms:
            asyncio.get_running_loop().call_later(seconds, self.record, seconds)

    async def main(self):
        loop = asyncio.get_running_loop()
        transport, _ = await loop.create_datagram_endpoint(lambda: self, local_addr=("0.0.0.0", 7))
        self.record("start")
        self.set_alarms()
        if self.peer:
            transport.sendto(b"hello", (self.peer, 7))


class Bell(Node):
    def start(self):
        self.set_timer("late", 3)
        self.set_timer("soon", 1)

    def timeout(self, name):
        self.rung = name


class Poller(Program):
    overlaps = 0
    polls = 0

    async def main(self):
        while True:
            await asyncio.sleep(0.250488)
            self.polls += 1


def polls_little(a):
    return a.polls < 3


def polling(latency=0.0):
    nodes = {"a": Poller(), "b": Sleeper()}
    return Network(nodes, latency=latency or None, always=[polls_little])


def reads_late(a, b):
    return a.polls < 4 or time.time() > b.polls


def late_reader():
    return Network({"a": Poller(), "b": Poller()}, always=[polls_little, reads_late])
