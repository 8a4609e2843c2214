"""A server and a client written with asyncio streams. They know nothing of roamcheck."""

import asyncio


class Bank:
    def __init__(self):
        self.charges = []

    async def serve(self):
        server = await asyncio.start_server(self.handle, port=7000)
        await server.serve_forever()

    async def handle(self, reader, writer):
        if order := await reader.readline():
            self.charges.append(order)
            writer.write(b"ok\n")
        writer.close()


async def pay(host, order):
    for _ in range(2):
        reader, writer = await asyncio.open_connection(host, 7000)
        writer.write(order)
        try:
            return await asyncio.wait_for(reader.readline(), 5)
        except TimeoutError:
            continue
        finally:
            writer.close()
