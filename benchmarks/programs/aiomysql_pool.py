"""aiomysql with a pool of one connection. The first of two queries can time out.

The second must still finish.
"""

import asyncio
from contextlib import suppress

import aiomysql

from roamcheck import Network, Program

GREETING = b"\x0a5.7.0\0" + bytes(13) + b"\x00\x82" + bytes(16)  # protocol 4.1, no plugin
OK = bytes(7)


def packet(number, body):
    return len(body).to_bytes(3, "little") + bytes([number]) + body


class Server(Program):
    overlaps = 0

    async def main(self):
        await asyncio.start_server(self.serve, port=3306)

    async def serve(self, reader, writer):
        writer.write(packet(0, GREETING))
        with suppress(ConnectionError, asyncio.IncompleteReadError):
            while True:
                header = await reader.readexactly(4)
                await reader.readexactly(int.from_bytes(header[:3], "little"))
                writer.write(packet(header[3] + 1, OK))
        writer.close()


class Client(Program):
    done = False

    async def query(self, pool, seconds):
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds), pool.acquire() as connection:
                await connection.query("DO 1")

    async def main(self):
        pool = await aiomysql.create_pool(host="server", user="user", maxsize=1)
        await asyncio.gather(self.query(pool, 1), self.query(pool, None))
        self.done = True


def finishes(client):
    return client.done


def aiomysql_pool():
    return Network(
        {"client": Client(), "server": Server()}, transport="tcp", eventually_always=[finishes]
    )
