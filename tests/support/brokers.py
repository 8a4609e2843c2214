"""Application brokers on loopback, in the test's own event loop."""

import asyncio
import socket
from contextlib import suppress
from functools import wraps

from roamcheck.server.broker import Client
from roamcheck.server.broker.peers import read_peers
from roamcheck.server.broker.service import BrokerService

NAMES = ("b1", "b2", "b3")
HANG_SECONDS = 300


class Brokers:
    """The chain b1–b2–b3. Its ports stay bound, so that no other test gets one during a restart."""

    def __init__(self, folder, parents='parents = { b3 = "b2" }'):
        self.path, self.ports = folder / "peers.toml", {name: socket.socket() for name in NAMES}
        self.services, self.tasks, self.clients, self.warnings = {}, {}, [], []
        text = ""
        for name, port in self.ports.items():
            port.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            port.bind(("127.0.0.1", 0))
            text += f'{name} = "127.0.0.1:{port.getsockname()[1]}"\n'
        self.path.write_text(text + parents)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for port in self.ports.values():
            port.close()

    def start(self, *names, secret=None):
        peers = read_peers(self.path)
        for name in names or NAMES:
            service = self.services[name] = BrokerService(name, peers, secret, self.warnings.append)
            listener = socket.create_server(peers.address(name))
            self.tasks[name] = asyncio.create_task(service.serve(listener))

    async def stop(self, name):
        self.tasks[name].cancel()
        with suppress(asyncio.CancelledError):
            await self.tasks.pop(name)

    def delete_data(self, name):
        for path in self.path.with_suffix(".data").glob(f"{name}.*"):
            path.unlink()

    def pass_seconds(self, count, *names):
        for _ in range(count):
            for name in names or self.tasks:
                self.services[name].on_second()

    async def client(self, broker, *filters, **options):
        self.clients.append(client := Client(self.path, broker, **options))
        for content_filter in filters:
            await client.subscribe(content_filter)
        await client.resume()
        if len(self.tasks) == len(NAMES):
            await client.wait_for_brokers()
        return client


def in_event_loop(test):
    """Run an async test that takes `brokers`. An exception in any callback fails it."""

    async def run(brokers, **arguments):
        errors = []
        asyncio.get_running_loop().set_exception_handler(lambda _, error: errors.append(error))
        try:
            await asyncio.wait_for(test(brokers, **arguments), HANG_SECONDS)
        finally:
            for client in brokers.clients:
                client.disconnect()
            for name in list(brokers.tasks):
                await brokers.stop(name)
            assert errors == []

    return wraps(test)(lambda **arguments: asyncio.run(run(**arguments)))


async def until(condition):
    while not condition():
        await asyncio.sleep(0.005)


async def publish(client, payloads):
    for payload in payloads:
        await client.publish({}, payload)
    await client.flush()


async def take(client, count):
    return [(await client.receive()).payload for _ in range(count)]
