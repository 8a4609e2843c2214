"""aiohttp with a pool of one connection. The second of three requests can time out.

The others must still finish. `repaired=true` passes a cancelled waiter's wake-up on.
"""

import asyncio
from contextlib import suppress

import aiohttp
from http_server import Server

from roamcheck import Network, Program


class RepairedConnector(aiohttp.TCPConnector):
    async def connect(self, *arguments, **options):
        try:
            return await super().connect(*arguments, **options)
        except asyncio.CancelledError:
            self._release_waiter()  # this waiter may have used up a wake-up
            raise


class Client(Program):
    horizon = 2  # the keep-alive period and the default timeouts are longer
    done = False

    def __init__(self, repaired):
        self.repaired = repaired

    async def get(self, session, seconds):
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds), session.get("http://server/x") as response:
                await response.read()

    async def main(self):
        kind = RepairedConnector if self.repaired else aiohttp.TCPConnector
        async with aiohttp.ClientSession(connector=kind(limit=1, ssl=False)) as session:
            await asyncio.gather(*[self.get(session, seconds) for seconds in (None, 1, None)])
        self.done = True


def finishes(client):
    return client.done


def aiohttp_pool(repaired=False):
    nodes = {"client": Client(repaired), "server": Server()}
    return Network(nodes, transport="tcp", eventually_always=[finishes])
