"""Small networks of programs, which together use all that a live run must support."""

import asyncio
import os
import random
import time
from dataclasses import dataclass, replace

from roamcheck import Network, Node, Program

HEARD = []  # each program has its own


class Store(Program, asyncio.DatagramProtocol):
    """Counts pings in a global and in a file, and answers them."""

    def __init__(self, **settings):
        vars(self).update(settings)
        self.count = 0

    async def main(self):
        loop = asyncio.get_running_loop()
        self.transport, _ = await loop.create_datagram_endpoint(lambda: self, ("0.0.0.0", 1))
        self.count = os.path.getsize("pings") if os.path.exists("pings") else 0

    def datagram_received(self, data, address):
        HEARD.append(data)
        with open("pings", "ab") as file:
            file.write(b".")
        self.count += 1
        self.heard = len(HEARD)
        self.transport.sendto(data, address)


class Pinger(Program, asyncio.DatagramProtocol):
    def __init__(self, pings=2, watcher=None, **settings):
        vars(self).update(settings)
        self.pings, self.watcher, self.count = pings, watcher, 0

    async def main(self):
        loop = asyncio.get_running_loop()
        transport, _ = await loop.create_datagram_endpoint(lambda: self, remote_addr=("store", 1))
        for _ in range(self.pings):
            self.sent_at = time.monotonic()
            transport.sendto(random.choice([b"a", b"b"]))
            await asyncio.sleep(2)

    def datagram_received(self, data, address):
        self.count += 1
        self.was_slow = time.monotonic() - self.sent_at > 1
        if self.watcher:
            self.note(self.watcher, data)


class Echo(Program):
    async def main(self):
        await asyncio.start_server(self.serve, port=1)

    async def serve(self, reader, writer):
        try:
            line = await reader.readline()
            writer.write(await asyncio.to_thread(line.upper))
        except OSError:
            pass
        writer.close()


class Caller(Program):
    def __init__(self, calls=2):
        self.calls, self.replies = calls, []

    async def main(self):
        await asyncio.gather(*(self.call() for _ in range(self.calls)))

    async def call(self):
        try:
            async with asyncio.timeout(3):
                reader, writer = await asyncio.open_connection("echo", 1)
                try:
                    writer.write(b"hello\n")
                    self.replies.append(await reader.readline())
                finally:
                    writer.close()
        except OSError:
            pass


class Notebook(Node):
    def __init__(self):
        self.words = []

    def noted(self, word):
        self.words.append(word)


@dataclass(frozen=True)
class Monitor:
    count: int = 0

    def sent(self, sender, to, message):
        return replace(self, count=self.count + 1)


def grows(before: Store, after: Store):
    return after.count >= before.count


def few(store):
    return store.count < 2


def pings(others=(), pinger=(), store=(), **options):
    nodes = {"store": Store(**dict(store)), "pinger": Pinger(**dict(pinger)), **dict(others)}
    return Network(nodes, **options)


def calls(**options):
    return Network({"echo": Echo(), "caller": Caller()}, transport="tcp", **options)


NETWORKS = {
    "crash": lambda: pings(crashes=1),
    "tcp": lambda: calls(),
    "tcp faults": lambda: calls(crashes=1, disconnects=1, partitions=1),
    "tcp latency": lambda: calls(latency=(1, 2), crashes=1),
    "losses": lambda: pings(losses=1, duplicates=1, partitions=1),
    "unordered": lambda: pings(order="any"),
    "tick": lambda: pings(pinger={"tick": 1}),
    "latency": lambda: pings(latency=(0, 2)),
    "patient": lambda: pings(pinger={"patient": True}, early_timeouts=1),
    "notes": lambda: pings({"book": Notebook()}, pinger={"watcher": "book"}),
    "monitor": lambda: pings({"monitor": Monitor()}),
    "every_step": lambda: pings(every_step=[grows]),
    "constraint": lambda: pings(constraint=few),
}
