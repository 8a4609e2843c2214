"""Programs that keep objects of their runtime in attributes, and data in every other place."""

import asyncio
import socket
import sqlite3
import time
from pathlib import Path

from roamcheck import Network, Program

seen = []


class Server(Program):
    total = 0

    def __init__(self, holds_socket):
        self.holds_socket = holds_socket

    async def main(self):
        self.kept = [asyncio.get_running_loop(), asyncio.current_task(), asyncio.Future()]
        self.kept += [time.monotonic(), sqlite3.connect("db"), Path("log").open("w")]  # noqa: SIM115
        if self.holds_socket:
            self.kept.append(socket.socket())
        await asyncio.start_server(self.handle, port=7000)

    async def handle(self, reader, writer):
        seen.append("global")
        Path("last").write_text("file")
        greeting = "local"
        await reader.readline()
        self.total += self.choose([1, 2, 3])
        writer.write(greeting[:1].encode())


class Client(Program):
    async def main(self):
        _, self.writer = await asyncio.open_connection("server", 7000)
        self.writer.write(b"message\n")


def is_small(server):
    return server.total < 3


def tally(holds_socket=False):
    nodes = {"client": Client(), "server": Server(holds_socket)}
    return Network(nodes, transport="tcp", always=[is_small])
