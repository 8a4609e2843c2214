"""After a timeout, redis 4.5.3 returns the reply to an earlier request. 4.5.5 does not."""

import asyncio
from contextlib import suppress

from redis.asyncio import Redis

from roamcheck import Network, Program


class Server(Program):
    async def main(self):
        await asyncio.start_server(self.serve, port=6379)

    async def serve(self, reader, writer):
        while await reader.readline():  # answer GET with its key, the last of five lines
            lines = [await reader.readline() for _ in range(4)]
            writer.write(b"+" + lines[-1])


class Client(Program):
    reply = None

    async def main(self):
        redis = Redis(host="server")
        with suppress(TimeoutError):
            await asyncio.wait_for(redis.get("a"), 1)
        self.reply = await redis.get("b")


def own_reply(client):
    return client.reply in (None, b"b")


def redis_reply():
    return Network({"client": Client(), "server": Server()}, transport="tcp", always=[own_reply])
