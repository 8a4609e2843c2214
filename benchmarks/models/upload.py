"""An asyncio client uploads a file over UDP, a chunk at a time, and repeats a chunk on a timeout.

Its histories are long, so most of the time goes into restoring the programs.
"""

import asyncio

from roamcheck import Network, Program

PORT = 7000


class Inbox(asyncio.DatagramProtocol):
    def __init__(self):
        self.queue = asyncio.Queue()

    def datagram_received(self, data, address):
        self.queue.put_nowait((data, address))


class Server(Program):
    overlaps = 0

    def __init__(self):
        self.chunks = []

    async def main(self):
        loop = asyncio.get_running_loop()
        transport, inbox = await loop.create_datagram_endpoint(Inbox, ("0.0.0.0", PORT))
        while True:
            data, address = await inbox.queue.get()
            if int(data) == len(self.chunks):
                self.chunks.append(int(data))
            transport.sendto(data, address)


class Client(Program):
    overlaps = 0

    def __init__(self, chunks):
        self.chunks = chunks
        self.sent = 0

    async def main(self):
        loop = asyncio.get_running_loop()
        transport, inbox = await loop.create_datagram_endpoint(Inbox, ("0.0.0.0", PORT))
        while self.sent < self.chunks:
            transport.sendto(b"%d" % self.sent, ("server", PORT))
            try:
                async with asyncio.timeout(1):
                    while int((await inbox.queue.get())[0]) != self.sent:
                        pass
            except TimeoutError:
                continue
            self.sent += 1


def acknowledged_is_stored(client, server):
    return client.sent <= len(server.chunks)


def upload(chunks=8):
    nodes = {"client": Client(chunks), "server": Server()}
    return Network(nodes, capacity=2, always=[acknowledged_is_stored])
