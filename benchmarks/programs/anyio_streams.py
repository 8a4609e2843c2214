"""anyio passes bytes from a socket through a memory stream, whose reader can time out.

No byte may be lost. `native=true` times out with `asyncio.timeout` instead of a cancel scope.
"""

import asyncio
from contextlib import suppress

import anyio

from roamcheck import Network, Program


class Server(Program):
    overlaps = 0

    async def main(self):
        await asyncio.start_server(self.serve, port=7000)

    async def serve(self, reader, writer):
        writer.write(b"x")
        writer.close()


class Client(Program):
    received = None

    def __init__(self, native):
        self.native = native

    async def forward(self, sender):
        async with sender, await anyio.connect_tcp("server", 7000) as stream:
            await sender.send(await stream.receive())

    async def first_item(self, receiver):
        with suppress(TimeoutError), anyio.fail_after(None if self.native else 1):
            async with asyncio.timeout(1 if self.native else None):
                return await receiver.receive()
        return await anext(receiver, None)

    async def main(self):
        sender, receiver = anyio.create_memory_object_stream(1)
        async with receiver, anyio.create_task_group() as group:
            group.start_soon(self.forward, sender)
            self.received = await self.first_item(receiver)


def delivered(client):
    return client.received == b"x"


def anyio_streams(native=False):
    nodes = {"client": Client(native), "server": Server()}
    return Network(nodes, transport="tcp", eventually_always=[delivered])
