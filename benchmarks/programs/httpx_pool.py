"""httpx, on httpcore and anyio, with a pool of one connection. The second request can time out.

Afterwards the pool must be free: a third request raises PoolTimeout if it has to wait.
"""

import asyncio
from contextlib import suppress

import httpx
from http_server import Server

from roamcheck import Network, Program


class Client(Program):
    horizon = 0.2  # excludes anyio's delay between the addresses of a host
    ignore = ("_ssl_context",)
    done = False

    async def get(self, client, seconds):
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await client.get("http://server/", headers={"Connection": "close"})

    async def main(self):
        limits = httpx.Limits(max_connections=1)
        options = {"limits": limits, "timeout": None, "verify": False, "trust_env": False}
        async with httpx.AsyncClient(**options) as client:
            await asyncio.gather(self.get(client, None), self.get(client, 0.1))
            await client.get("http://server/", timeout=httpx.Timeout(None, pool=0.1))
        self.done = True


def finishes(client):
    return client.done


def httpx_pool():
    nodes = {"client": Client(), "server": Server()}
    return Network(nodes, transport="tcp", eventually_always=[finishes])
