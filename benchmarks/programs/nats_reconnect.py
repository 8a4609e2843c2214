"""nats-py subscribes while its connection can break. It must end up connected and subscribed."""

import asyncio
from contextlib import suppress

import nats

from roamcheck import Network, Program


class Server(Program):
    overlaps = 0

    def __init__(self):
        self.subscribers = []

    async def main(self):
        await asyncio.start_server(self.serve, port=4222)

    async def serve(self, reader, writer):
        writer.write(b'INFO {"max_payload":1024}\r\n')
        with suppress(ConnectionError):
            while line := await reader.readline():
                if line.startswith(b"PING"):
                    writer.write(b"PONG\r\n")
                elif line.startswith(b"SUB"):
                    # After an end of file, nats-py can repeat a SUB. The real server ignores that.
                    subscription = writer, line.split()[-1]
                    if subscription not in self.subscribers:
                        self.subscribers.append(subscription)
        self.subscribers = [each for each in self.subscribers if each[0] is not writer]
        writer.close()


async def ignore_error(error):
    pass


class Client(Program):
    horizon = 10  # excludes the pings, which are counted
    patient = True
    exits_with_main = False  # an application goes on running after it has subscribed

    def __init__(self, overlaps):
        self.overlaps = overlaps

    async def main(self):
        self.nats = await nats.connect("nats://server:4222", error_cb=ignore_error)
        await self.nats.subscribe("news")


def subscribed_once(server):
    return len(server.subscribers) == 1


def nats_reconnect(disconnects=1, overlaps=0):
    nodes = {"client": Client(overlaps), "server": Server()}
    return Network(
        nodes,
        transport="tcp",
        disconnects=disconnects,
        early_timeouts=0,
        eventually_always=[subscribed_once],
    )
