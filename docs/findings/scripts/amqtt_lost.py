"""amqtt 0.12.1: the broker does not resend a message whose connection broke. Uses loopback.

A relay breaks the subscriber's connection before the message is published, or with it in flight.
"""

import asyncio
import logging

from amqtt.broker import Broker
from amqtt.client import MQTTClient

logging.disable()
PLUGINS = {"amqtt.plugins.authentication.AnonymousAuthPlugin": {"allow_anonymous": False}}


async def connect(name, server):
    client = MQTTClient(name, {"cleansession": False, "auto_reconnect": False, "plugins": {}})
    await client.connect(f"mqtt://user:password@127.0.0.1:{server.sockets[0].getsockname()[1]}")
    return client


async def main(in_flight, qos=1):
    listeners = {"default": {"type": "tcp", "bind": "127.0.0.1:0"}}
    broker = Broker({"listeners": listeners, "plugins": PLUGINS})
    await broker.start()
    server = broker._servers["default"].instance
    writers = []

    def disconnect():
        while writers:
            writers.pop().close()

    async def copy(reader, writer):
        while data := await reader.read(4096):
            if b"hello" in data and in_flight and not has_reconnected:
                disconnect()
            else:
                writer.write(data)

    async def relay(reader, to_client):
        from_broker, to_broker = await asyncio.open_connection(*server.sockets[0].getsockname())
        writers.extend([to_client, to_broker])
        await asyncio.gather(copy(reader, to_broker), copy(from_broker, to_client))

    has_reconnected = False
    subscriber = await connect("subscriber", await asyncio.start_server(relay, "127.0.0.1", 0))
    await subscriber.subscribe([("news", qos)])
    if not in_flight:
        disconnect()
        await asyncio.sleep(0.2)
    publisher = await connect("publisher", server)
    await publisher.publish("news", b"hello", qos)  # returns once the broker has acknowledged it
    await asyncio.sleep(0.2)
    has_reconnected = True
    await subscriber.reconnect()
    try:
        await subscriber.deliver_message(timeout_duration=7)  # longer than the broker's timeout
        print(f"{in_flight=}: the message is received")
    except TimeoutError:
        print(f"{in_flight=}: the message is lost")
    await broker.shutdown()


asyncio.run(main(in_flight=False))
asyncio.run(main(in_flight=True))
