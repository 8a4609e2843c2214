"""An HTTP service stores orders in an outbox, which a relay polls. Does each reach the partner?"""

import asyncio
import sqlite3
from contextlib import suppress
from functools import partial

from roamcheck import Network, Program

PORT = 8080
POLL_SECONDS = 1
TIMEOUT_SECONDS = 3


async def post(host, body):
    """Return whether the request has succeeded."""
    with suppress(OSError):  # which includes a timeout
        async with asyncio.timeout(TIMEOUT_SECONDS):
            reader, writer = await asyncio.open_connection(host, PORT)
            try:
                writer.write(
                    f"POST / HTTP/1.0\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode()
                )
                return b" 204 " in await reader.readline()
            finally:
                writer.close()
    return False


async def answer(handle, reader, writer):
    with suppress(ConnectionError, asyncio.IncompleteReadError):
        head = await reader.readuntil(b"\r\n\r\n")
        handle((await reader.readexactly(int(head.split()[-1]))).decode())
        writer.write(b"HTTP/1.0 204 No Content\r\n\r\n")
    writer.close()


class Service(Program):
    overlaps = 0

    async def main(self):
        database = sqlite3.connect("orders.db")
        database.execute("CREATE TABLE IF NOT EXISTS orders (name PRIMARY KEY)")
        database.execute("CREATE TABLE IF NOT EXISTS outbox (name PRIMARY KEY)")

        def accept(order):
            with database:
                if database.execute("INSERT OR IGNORE INTO orders VALUES (?)", [order]).rowcount:
                    database.execute("INSERT INTO outbox VALUES (?)", [order])

        await asyncio.start_server(partial(answer, accept), port=PORT)
        while True:
            for (order,) in database.execute("SELECT name FROM outbox").fetchall():
                if await post("partner", order):
                    with database:
                        database.execute("DELETE FROM outbox WHERE name = ?", [order])
            await asyncio.sleep(POLL_SECONDS)


class Partner(Program):
    overlaps = 0

    def __init__(self):
        self.orders = set()

    async def main(self):
        await asyncio.start_server(partial(answer, self.orders.add), port=PORT)


class Shop(Program):
    overlaps = 0

    def __init__(self, count):
        self.count = count
        self.accepted = set()

    async def main(self):
        for n in range(self.count):
            if await post("service", f"order{n}"):
                self.accepted.add(f"order{n}")


def delivered(shop, partner):
    return shop.accepted <= partner.orders


def outbox(orders=4):
    nodes = {"service": Service(), "partner": Partner(), "shop": Shop(orders)}
    return Network(nodes, transport="tcp", crashes={"service": 1}, eventually_always=[delivered])
