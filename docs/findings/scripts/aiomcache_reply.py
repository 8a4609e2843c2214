"""aiomcache 0.8.2: after a timeout, a request reads the previous one's reply. Uses loopback."""

import asyncio
from contextlib import suppress

import aiomcache


async def serve(reader, writer):
    while request := await reader.readline():
        await asyncio.sleep(0.2)
        key = request.split()[1]  # every key is its own value
        writer.write(b"VALUE %s 0 %d\r\n%s\r\nEND\r\n" % (key, len(key), key))


async def main(timeout):
    server = await asyncio.start_server(serve, "127.0.0.1", 0)
    client = aiomcache.Client(*server.sockets[0].getsockname(), pool_size=1)
    with suppress(TimeoutError):
        await asyncio.wait_for(client.get(b"a"), timeout)
    print(f"{timeout=}: get(b'b') returns", await client.get(b"b"))
    await client.close()
    await asyncio.sleep(0.3)  # lets the server finish


asyncio.run(main(timeout=None))
asyncio.run(main(timeout=0.1))
