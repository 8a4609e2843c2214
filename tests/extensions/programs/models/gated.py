"""A server that collects one byte from each of two clients, and faulty variants of it."""

import asyncio
import time

from roamcheck import Network, Program


class Server(Program):
    overlaps = 0

    def __init__(self, beats=False):
        self.beats = beats
        self.received = []
        self.rounds = 0

    async def main(self):
        await asyncio.start_server(self.serve, port=80)
        while self.beats:  # the states never repeat
            await asyncio.sleep(60)
            self.rounds += 1

    async def serve(self, reader, writer):
        self.received.append(await reader.read(1))
        if self.received == [b"b", b"a"]:
            self.on_reversed()
        writer.close()

    def on_reversed(self):
        pass


class Timing(Server):
    def on_reversed(self):
        self.cost = getattr(time, "_".join(["process", "time"]))()


class Raising(Server):
    def on_reversed(self):
        raise ValueError("out of order")


class Unstartable(Server):
    async def main(self):
        raise ValueError("no configuration")


class Client(Program):
    overlaps = 0

    def __init__(self, byte, wait):
        self.byte = byte
        self.wait = wait

    async def main(self):
        await asyncio.sleep(self.wait)
        _, writer = await asyncio.open_connection("server", 80)
        writer.write(self.byte)
        writer.close()


def in_order(server):
    return server.received != [b"b", b"a"]


def is_reversed(server):
    return server.received == [b"b", b"a"]


def has_one(server):
    return len(server.received) == 1


def has_both(server):
    return len(server.received) == 2


def has_three(server):
    return len(server.received) == 3


def at_most_two(server):
    return len(server.received) <= 2


def network(server=None, **properties):
    nodes = {"server": server or Server(), "a": Client(b"a", 0.1), "b": Client(b"b", 0.2)}
    return Network(nodes, transport="tcp", **properties)


def collector(beats=False):
    return network(Server(beats), always=[in_order, at_most_two])
