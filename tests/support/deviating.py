"""A chatty client that fails after one deviation, of a kind that the test chooses."""

import asyncio
import random

from roamcheck import ALL, Network, Program, check


class Echo(Program):
    overlaps = 0
    tcp_segment = ALL  # a short read would be one more way to surprise the client

    async def main(self):
        await asyncio.start_server(self.serve, port=80)

    async def serve(self, reader, writer):
        while data := await reader.read(100):
            writer.write(data)


class Client(Program):
    is_surprised = False
    has_reply = False

    def __init__(self, flaw):
        self.flaw = flaw
        self.overlaps = int(flaw == "overlap")

    async def main(self):
        reader, writer = await asyncio.open_connection("server", 80)
        for _ in range(5):
            writer.write(b"hello")
            await reader.read(100)
        writer.write(b"<b>")
        if self.flaw == "merge":
            writer.write(b"!")
        reply = asyncio.ensure_future(reader.read(100))
        asyncio.get_running_loop().call_later(1, self.expire, reply)
        if await reply != b"<b>" or self.flaw == "none":
            self.is_surprised = True
        self.has_reply = True
        if self.flaw == "choice":
            self.is_surprised = random.choice([False, True])

    def expire(self, reply):
        if self.flaw == "delay":
            self.is_surprised = not reply.done()
        elif self.flaw == "overlap":
            self.is_surprised = reply.done() and not self.has_reply


def calm(client):
    return not client.is_surprised


def chat(flaw="delay"):
    nodes = {"client": Client(flaw), "server": Echo()}
    crashes = {"server": 1} if flaw == "fault" else 0
    return Network(nodes, transport="tcp", crashes=crashes, always=[calm])


def deviating_trace(flaw="delay"):
    (trace,) = check(chat(flaw), deviations=1, first=True).traces.values()
    return trace
