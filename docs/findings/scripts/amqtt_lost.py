"""amqtt 0.12.1: what a broken connection does to a message with QoS 1. Uses loopback.

A relay breaks a client's connection at one of four moments. Only the first goes well.
"""

import asyncio
import logging

from amqtt.broker import Broker
from amqtt.client import MQTTClient

logging.disable()
PLUGINS = {"amqtt.plugins.authentication.AnonymousAuthPlugin": {"allow_anonymous": False}}


class Relay:
    """Breaks its connection when told to, or instead of passing on the message."""

    def __init__(self, address, drops_message):
        self.address, self.drops_message = address, drops_message

    async def connect(self, name):
        self.server = await asyncio.start_server(self.serve, "127.0.0.1", 0)
        client = MQTTClient(name, {"cleansession": False, "auto_reconnect": False, "plugins": {}})
        port = self.server.sockets[0].getsockname()[1]
        await client.connect(f"mqtt://user:password@127.0.0.1:{port}")
        return client

    async def serve(self, reader, to_client):
        from_broker, to_broker = await asyncio.open_connection(*self.address)
        self.to_client, self.to_broker = to_client, to_broker
        await asyncio.gather(self.copy(reader, to_broker), self.copy(from_broker, to_client))

    async def copy(self, reader, writer):
        while data := await reader.read(4096):
            if b"hello" in data and self.drops_message:
                self.drops_message = False
                self.to_client.close()
                self.to_broker.close()
            else:
                writer.write(data)


async def outcome(address, moment):
    relay = Relay(address, drops_message=moment == "on the way to the subscriber")
    subscriber = await relay.connect("subscriber")
    await subscriber.subscribe([("news", 1)])
    publisher = await Relay(address, moment == "on the way to the broker").connect("publisher")
    if moment.startswith("earlier"):
        relay.to_client.close()
        if moment == "earlier":
            relay.to_broker.close()
        await asyncio.sleep(0.2)
        await subscriber.reconnect()
        await asyncio.sleep(0.2)
    try:
        await publisher.publish("news", b"hello", 1)  # returns once the broker has acknowledged it
    except AttributeError:
        return "publish raises AttributeError"
    await asyncio.sleep(0.2)
    await subscriber.reconnect()  # does nothing if it is connected
    try:
        await subscriber.deliver_message(timeout_duration=6)  # the broker's own timeout is 5 s
    except TimeoutError:
        return "the message is missing"
    return "the message is received"


async def main(moment):
    listeners = {"default": {"type": "tcp", "bind": "127.0.0.1:0"}}
    broker = Broker({"listeners": listeners, "plugins": PLUGINS})
    await broker.start()
    address = broker._servers["default"].instance.sockets[0].getsockname()
    print(f"{moment}: {await outcome(address, moment)}")
    await broker.shutdown()


asyncio.run(main("earlier"))
asyncio.run(main("earlier, unnoticed by the broker"))
asyncio.run(main("on the way to the subscriber"))
asyncio.run(main("on the way to the broker"))
