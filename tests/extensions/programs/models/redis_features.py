"""redis-py against the Redis of `init --example redis`. Each feature ends with `is_right`."""

import asyncio

from redis.asyncio import Redis as Client
from redis_server import Redis

from roamcheck import Network, Program


async def expiry(client):
    """The key is there before its deadline, and gone afterwards, by the server's clock."""
    await client.psetex("k", 1500, "v")
    await client.blpop("nothing", 1)
    seen = [await client.pttl("k"), await client.get("k")]
    await client.blpop("nothing", 1)
    return seen == [500, b"v"] and await client.get("k") is None


async def blocking(client):
    moved, _ = await asyncio.gather(client.blmove("q", "r", 0), client.rpush("q", "x"))
    return moved == b"x"


async def pubsub(client):
    subscribers = [client.pubsub(), client.pubsub()]
    for subscriber in subscribers:
        await subscriber.subscribe("news")
        await subscriber.get_message(timeout=None)
    await client.publish("news", "hi")
    return [(await each.get_message(timeout=None))["data"] for each in subscribers] == [b"hi"] * 2


async def heartbeat(client):
    """This never ends, but has few states."""
    while True:
        await client.set("alive", 1, ex=3)
        await client.blpop("nothing", 1)


async def unsupported(client):
    await client.config_set("notify-keyspace-events", "Ex")


class User(Program):
    overlaps = 0
    is_right = None

    def __init__(self, feature):
        self.feature = feature

    async def main(self):
        client = Client(host="redis", socket_timeout=None, socket_connect_timeout=None)
        self.is_right = await globals()[self.feature](client)


def is_right(user):
    return user.is_right or user.feature == "heartbeat"


def model(feature):
    nodes = {"user": User(feature), "redis": Redis()}
    return Network(nodes, transport="tcp", eventually_always=[is_right])
