"""httpx 0.29.0, httpcore 1.0.9: a cancelled request uses up the pool for good. Uses loopback."""

import asyncio

import httpx


async def serve(reader, writer):
    await reader.readuntil(b"\r\n\r\n")
    writer.write(b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 0\r\n\r\n")
    writer.close()


async def main(cancels):
    server = await asyncio.start_server(serve, "127.0.0.1", 0)
    url = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}/"
    limits = httpx.Limits(max_connections=1)
    async with httpx.AsyncClient(limits=limits, timeout=1, trust_env=False) as client:
        second = asyncio.create_task(client.get(url))
        await client.get(url)  # takes the connection first
        if cancels:
            second.cancel()  # as a timeout at this moment would
        await asyncio.wait([second])
        try:
            outcome = (await client.get(url)).status_code
        except httpx.PoolTimeout:
            outcome = "PoolTimeout"
        print(f"{cancels=}: the third request gets", outcome)


asyncio.run(main(cancels=False))
asyncio.run(main(cancels=True))
