"""A Redis server for your models, and two workers whose lock in it can expire.

Can they sell the last item twice? They can with `--set watch=false`.
The server is in redis_server.py, which names the release of fakeredis to install.
"""

import asyncio
from contextlib import suppress

from redis_server import Redis  # isort: skip (first, since it says what to install)

from redis.asyncio import Redis as Client
from redis.exceptions import WatchError

from roamcheck import Network, Program


class Worker(Program):
    overlaps = 0

    def __init__(self, watch):
        self.watch = watch

    async def main(self):
        client = Client(host="redis", socket_timeout=None, socket_connect_timeout=None)
        while not await client.set("lock", "taken", nx=True, ex=2):
            await asyncio.sleep(3)
        with suppress(WatchError):
            await self.sell(client)

    async def sell(self, client):
        async with client.pipeline() as transaction:
            if self.watch:  # the lock is not enough, since it may expire while its holder is slow
                await transaction.watch("stock")
                stock = await transaction.get("stock")
            else:
                stock = await client.get("stock")
            if int(stock) > 0:
                transaction.multi()
                await transaction.decr("stock").execute()


def never_oversold(redis):
    return int(redis.get("stock") or 0) >= 0


def redis_lock(watch=True):
    nodes = {"a": Worker(watch), "b": Worker(watch), "redis": Redis([("SET", "stock", 1)])}
    return Network(nodes, transport="tcp", always=[never_oversold])
