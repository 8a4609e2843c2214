"""aiomcache with a pool of one connection. A request can time out; the next must get its value."""

import asyncio
from contextlib import suppress

import aiomcache

from roamcheck import Network, Program


class Server(Program):
    overlaps = 0

    async def main(self):
        await asyncio.start_server(self.serve, port=11211)

    async def serve(self, reader, writer):
        with suppress(ConnectionError):
            while request := await reader.readline():  # every key is its own value
                key = request.split()[1]
                writer.write(b"VALUE %s 0 %d\r\n%s\r\nEND\r\n" % (key, len(key), key))
        writer.close()


class Client(Program):
    reply = "none yet"

    async def main(self):
        client = aiomcache.Client("server", pool_size=1)
        with suppress(TimeoutError):
            await asyncio.wait_for(client.get(b"a"), 1)
        self.reply = await client.get(b"b")


def own_reply(client):
    return client.reply in ("none yet", b"b")


def aiomcache_cancel():
    return Network({"client": Client(), "server": Server()}, transport="tcp", always=[own_reply])
