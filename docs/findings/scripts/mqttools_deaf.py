"""mqttools 0.50.0: a subscriber that has reconnected gets no more messages. Uses loopback.

A relay breaks its first connection. The broker learns of that before or after the second begins.
"""

import asyncio

import mqttools


async def copy(reader, writer):
    while data := await reader.read(4096):
        writer.write(data)


async def main(notices_late):
    broker = mqttools.Broker(("127.0.0.1", 0))
    serving = asyncio.create_task(broker.serve_forever())
    address = await broker.getsockname()
    ends = []

    async def relay(reader, to_client):
        from_broker, to_broker = await asyncio.open_connection(*address)
        ends.append((to_client, to_broker))
        await asyncio.gather(copy(reader, to_broker), copy(from_broker, to_client))

    server = await asyncio.start_server(relay, "127.0.0.1", 0)
    subscriber = mqttools.Client(*server.sockets[0].getsockname(), "s", subscriptions=["news"])
    await subscriber.start()
    to_client, to_broker = ends[0]
    to_client.close()
    if not notices_late:
        to_broker.close()
    await subscriber.messages.get()  # None, for the lost connection
    await subscriber.stop()
    await asyncio.sleep(0.1)
    await subscriber.start()
    to_broker.close()
    await asyncio.sleep(0.1)
    async with mqttools.Client(*address) as publisher:
        publisher.publish(mqttools.Message("news", b"hello"))
    await asyncio.sleep(0.3)
    print(f"{notices_late=}: the message is", "lost" if subscriber.messages.empty() else "received")
    asyncio.get_running_loop().set_exception_handler(lambda *_: None)  # the rest is clean-up
    serving.cancel()


asyncio.run(main(notices_late=False))
asyncio.run(main(notices_late=True))
