"""aiomysql 0.3.2: after a timeout, a query waits for ever at an empty pool. Uses loopback."""

import asyncio
from contextlib import suppress

import aiomysql

GREETING = b"\x0a5.7.0\0" + bytes(13) + b"\x00\x82" + bytes(16)  # protocol 4.1, no plugin
OK = bytes(7)


def packet(number, body):
    return len(body).to_bytes(3, "little") + bytes([number]) + body


async def serve(reader, writer):
    writer.write(packet(0, GREETING))
    while header := await reader.read(4):
        if b"SLEEP" in await reader.readexactly(int.from_bytes(header[:3], "little")):
            await asyncio.sleep(0.2)
        writer.write(packet(header[3] + 1, OK))


async def query(pool, timeout):
    with suppress(TimeoutError):
        async with asyncio.timeout(timeout), pool.acquire() as connection:
            await connection.query("DO SLEEP(0.2)")


async def main(timeout):
    server = await asyncio.start_server(serve, "127.0.0.1", 0)
    host, port = server.sockets[0].getsockname()
    async with aiomysql.create_pool(host=host, port=port, user="user", maxsize=1) as pool:
        _, second = tasks = [asyncio.create_task(query(pool, limit)) for limit in (timeout, None)]
        await asyncio.wait(tasks, timeout=2)
        print(f"{timeout=}: the second query", "finishes" if second.done() else "hangs")
        second.cancel()
    await asyncio.sleep(0.1)  # lets the server finish


asyncio.run(main(timeout=None))
asyncio.run(main(timeout=0.1))
