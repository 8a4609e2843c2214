"""A client that reconnects and repeats a payment until it is acknowledged, with asyncio streams.

The server charges twice unless it remembers payments (`deduplicates`), also across a crash
(`durable`). The client retries for ever, so the search must recognize cycles.
"""

import asyncio

from roamcheck import Network, Program


class Server(Program):
    overlaps = 0
    durable = ("charges",)

    def __init__(self, deduplicates):
        self.deduplicates, self.charges, self.seen = deduplicates, 0, set()

    async def main(self):
        server = await asyncio.start_server(self.serve, port=7000)
        await server.serve_forever()

    async def serve(self, reader, writer):
        try:
            if payment := await reader.readline():
                self.charges += payment not in self.seen or not self.deduplicates
                self.seen.add(payment)
                writer.write(b"ok\n")
        except ConnectionError:
            pass
        writer.close()


class DurableServer(Server):
    durable = ("charges", "seen")


class Client(Program):
    overlaps = 0

    def __init__(self):
        self.paid = False

    async def main(self):
        while not await self.pay():
            await asyncio.sleep(0.5)
        self.paid = True

    async def pay(self):
        try:
            reader, writer = await asyncio.open_connection("server", 7000)
        except OSError:
            return False
        try:
            writer.write(b"pay 1\n")
            return await reader.readline() == b"ok\n"
        except ConnectionError:
            return False
        finally:
            writer.close()


def at_most_once(server):
    return server.charges <= 1


def paid(client):
    return client.paid


def reconnecting_client(deduplicates=True, durable=True, disconnects=1, crashes=1):
    nodes = {"client": Client(), "server": (DurableServer if durable else Server)(deduplicates)}
    return Network(
        nodes,
        transport="tcp",
        disconnects=disconnects,
        crashes={"server": crashes},
        always=[at_most_once],
        eventually_always=[paid],
    )
