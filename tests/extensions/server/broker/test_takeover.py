"""A client returns while its broker still believes in the old connection.

A relay keeps the broker's half of that connection open, and swallows what the broker writes. Only
when the client is back does the old half get its withheld bytes and its end.
"""

import asyncio
from contextlib import asynccontextmanager, suppress

from roamcheck.server.broker import Client
from support.brokers import in_event_loop, publish, take, until

TAKEOVERS = 42  # each of the three ways back, with and without late bytes, seven times


class Pipe:
    def __init__(self, to_client, to_broker):
        self.to_client, self.to_broker = to_client, to_broker
        self.withheld = {}  # by writer

    async def pump(self, reader, writer):
        with suppress(OSError):
            while data := await reader.read(1 << 16):
                if writer in self.withheld:
                    self.withheld[writer] += data
                else:
                    writer.write(data)


@asynccontextmanager
async def relayed(brokers, name):
    """Yield a peers file that leads to one broker through a relay, and the relay's pipes."""
    host, port = brokers.ports[name].getsockname()
    pipes, tasks = [], []

    async def relay(from_client, to_client):
        tasks.append(asyncio.current_task())
        from_broker, to_broker = await asyncio.open_connection(host, port)
        pipes.append(pipe := Pipe(to_client, to_broker))
        await asyncio.gather(pipe.pump(from_client, to_broker), pipe.pump(from_broker, to_client))

    server = await asyncio.start_server(relay, host, 0)
    path = brokers.path.with_name("relayed.toml")
    relay_port = server.sockets[0].getsockname()[1]
    path.write_text(brokers.path.read_text().replace(f':{port}"', f':{relay_port}"'))
    try:
        yield path, pipes
    finally:
        server.close()
        for pipe in pipes:
            pipe.to_client.close()
            pipe.to_broker.close()
        await asyncio.gather(*tasks)


@in_event_loop
async def test_a_takeover_loses_and_doubles_nothing(brokers):
    brokers.start()
    sensor = await brokers.client("b1")
    async with relayed(brokers, "b2") as (path, pipes):
        brokers.clients.append(phone := Client(path, "b2", name="phone"))
        await phone.subscribe({})
        await phone.resume()
        await phone.wait_for_brokers()
        for trip in range(TAKEOVERS):
            await take_over(brokers.services["b2"], sensor, phone, pipes, trip)


async def take_over(broker, sensor, phone, pipes, trip):
    old, old_link = pipes[-1], broker.links["phone"]
    old.withheld[old.to_broker] = b""
    await sensor.publish({}, f"unacknowledged {trip}")
    assert await take(phone, 1) == [f"unacknowledged {trip}"]
    old.withheld[old.to_client] = b""
    await sensor.publish({}, f"swallowed {trip}")
    await phone.publish({}, f"own {trip}")
    await until(lambda: b"swallowed" in old.withheld[old.to_client])

    assert not old_link.closed.is_set()
    if route := [(), ("b2",), ("b1", "b2")][trip % 3]:
        for name in route:
            await phone.migrate(name)
    else:  # the client redials by itself
        old.to_client.transport.abort()
    await until(lambda: broker.links.get("phone", old_link) is not old_link)

    if trip % 2:
        old.to_broker.write(old.withheld[old.to_broker])
    old.to_broker.close()
    await old_link.closed.wait()
    await phone.wait_for_brokers()
    await publish(sensor, [f"last {trip}"])
    received = await take(phone, 3)
    assert sorted(received) == [f"last {trip}", f"own {trip}", f"swallowed {trip}"]
