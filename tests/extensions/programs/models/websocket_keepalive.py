"""Unmodified `websockets.asyncio` at both ends, with keepalive pings that never stop.

The client sends one text and reads the echo under a timeout. With `closes`, it then closes.
"""

import asyncio

from websockets.asyncio.client import connect
from websockets.asyncio.server import serve
from websockets.exceptions import ConnectionClosed

from roamcheck import Network, Program


class End(Program):
    patient = True
    horizon = 5  # the 10-second timeouts of the handshakes do not expire
    # Each ping would have a new payload and mask, so no state would repeat.
    stubs = {  # noqa: RUF012
        "secrets.token_bytes": lambda node, size: bytes(size),
        "random.getrandbits": lambda node, bits: 0,
    }

    def __init__(self, pings, overlaps, closes=False):
        self.overlaps, self.closes = overlaps, closes
        self.options = {"compression": None, "ping_interval": pings, "ping_timeout": 2}
        self.outcome = None


class Server(End):
    async def main(self):
        async with serve(self.echo, "server", 80, **self.options) as server:
            await server.serve_forever()

    async def echo(self, websocket):
        try:
            async for text in websocket:
                await websocket.send(text)
        except ConnectionClosed:
            pass


class Client(End):
    async def main(self):
        try:
            async with connect("ws://server", proxy=None, **self.options) as websocket:
                await websocket.send("x")
                try:
                    async with asyncio.timeout(1):
                        self.outcome = await websocket.recv()
                except TimeoutError:
                    self.outcome = await websocket.recv()  # cancelling recv() must lose nothing
                if not self.closes:
                    await websocket.wait_closed()
        except ConnectionClosed:
            self.outcome = self.outcome or "closed"


def answered(client):
    return client.outcome is not None


def websocket_keepalive(pings=2, server_pings=None, closes=False, overlaps=0, early=1):
    nodes = {
        "client": Client(pings, overlaps, closes),
        "server": Server(server_pings, overlaps),
    }
    return Network(nodes, transport="tcp", early_timeouts=early, eventually_always=[answered])
