"""aiohttp 3.14.5: a request waits for ever for a free connection. Uses no sockets."""

import asyncio
from unittest import mock

import aiohttp

HEADER = b"HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\n"


class MemoryConnector(aiohttp.BaseConnector):
    """Answers every request with `reply`, which at first lacks the body."""

    reply = HEADER

    async def _create_connection(self, request, traces, timeout):
        protocol = self.protocol = self._factory()
        soon = self._loop.call_soon
        transport = mock.Mock(spec=asyncio.Transport)
        transport.is_closing.return_value = False
        transport.get_extra_info.return_value = None
        transport.write = transport.writelines = lambda _: soon(protocol.data_received, self.reply)
        transport.close = transport.abort = lambda: soon(protocol.connection_lost, None)
        protocol.connection_made(transport)
        return protocol


async def get(session):
    async with session.get("http://server/") as response:
        await response.read()


async def main(cancels):
    connector = MemoryConnector(limit=1)
    async with aiohttp.ClientSession(connector=connector) as session:
        _, second, third = tasks = [asyncio.create_task(get(session)) for _ in range(3)]
        await asyncio.sleep(0.2)
        connector.reply = HEADER + b"x"
        connector.protocol.data_received(b"x")  # completes the first response
        if cancels:
            second.cancel()  # as a timeout in the same iteration would
        await asyncio.wait(tasks, timeout=1)
        print(f"{cancels=}: the third request", "finishes" if third.done() else "hangs")
        third.cancel()


asyncio.run(main(cancels=False))
asyncio.run(main(cancels=True))
