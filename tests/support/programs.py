"""A client that may give up before its server answers. Every command is tried on it."""

import asyncio

from roamcheck import Network, Program


class Server(Program):
    overlaps = 0

    async def main(self):
        await asyncio.start_server(self.serve, port=7)

    async def serve(self, reader, writer):
        writer.write(await reader.readline())
        writer.close()


class Client(Program):
    overlaps = 0

    def __init__(self, seconds):
        self.seconds = seconds
        self.reply = None

    async def main(self):
        reader, writer = await asyncio.open_connection("server", 7)
        writer.write(b"hello\n")
        try:
            async with asyncio.timeout(self.seconds):
                self.reply = await reader.readline()
        except TimeoutError:
            print("the client gives up")
        writer.close()


def is_answered(client):
    return client.reply == b"hello\n"


def echo(gives_up=True, symmetric=False):
    clients = ("client", "other")[: 1 + symmetric]
    nodes = {"server": Server()} | {name: Client(1 if gives_up else None) for name in clients}
    return Network(
        nodes, transport="tcp", eventually_always=[is_answered], symmetric=[clients] * symmetric
    )
