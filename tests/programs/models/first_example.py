"""A cancelled GET leaves its reply to the next: violated with redis 4.5.3, holds with 4.5.5."""

import asyncio
from contextlib import suppress

from redis.asyncio import Redis

from roamcheck import Network, Program


class Server(Program):
    async def main(self):
        await asyncio.start_server(self.serve, port=6379)

    async def serve(self, reader, writer):
        while request := await reader.read(100):  # answer GET with its key
            writer.write(b"+" + request.split()[-1] + b"\r\n")


class Client(Program):
    reply = None

    async def main(self):
        redis = Redis(host="server")
        with suppress(TimeoutError):
            await asyncio.wait_for(redis.get("a"), 1)
        self.reply = await redis.get("b")


def own_reply(client):
    return client.reply in (None, b"b")


def model():
    return Network({"client": Client(), "server": Server()}, transport="tcp", always=[own_reply])
