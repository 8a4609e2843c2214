"""async-lru: two callers share one cached request. If one times out, the other must get a value."""

import asyncio
from contextlib import suppress

from async_lru import alru_cache
from http_server import Server

from roamcheck import Network, Program


async def fetch():
    reader, writer = await asyncio.open_connection("server", 80)
    try:
        writer.write(b"GET /x HTTP/1.1\r\n\r\n")
        return await reader.readline()
    finally:
        writer.close()


class Client(Program):
    done = False

    async def get(self, cached, delay, seconds):
        await asyncio.sleep(delay)
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                assert await cached() == b"HTTP/1.1 200 OK\r\n"

    async def main(self):
        cached = alru_cache(fetch)
        delay = self.choose([0, 1, 2])
        await asyncio.gather(self.get(cached, 0, 1), self.get(cached, delay, None))
        self.done = True


def finishes(client):
    return client.done


def async_lru_cancel():
    return Network(
        {"client": Client(), "server": Server()}, transport="tcp", eventually_always=[finishes]
    )
