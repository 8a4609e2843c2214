"""aiosmtplib: a command can time out; the next must get its own reply, or find itself disconnected.

`cancels=true` uses `asyncio.timeout` instead of the library's own timeout.
"""

import asyncio
from contextlib import suppress

import aiosmtplib

from roamcheck import Network, Program


class Server(Program):
    overlaps = 0

    async def main(self):
        await asyncio.start_server(self.serve, port=25)

    async def serve(self, reader, writer):
        writer.write(b"220 ready\r\n")
        with suppress(ConnectionError):
            while command := await reader.readline():
                writer.write(b"250 " + command)
        writer.close()


class Client(Program):
    reply = None

    def __init__(self, cancels):
        self.cancels = cancels

    async def main(self):
        smtp = aiosmtplib.SMTP(hostname="server", port=25, local_hostname="client", timeout=None)
        await smtp.connect(start_tls=False)
        with suppress(TimeoutError):
            async with asyncio.timeout(1 if self.cancels else None):
                await smtp.execute_command(b"NOOP a", timeout=None if self.cancels else 1)
        with suppress(aiosmtplib.SMTPServerDisconnected):
            self.reply = (await smtp.execute_command(b"NOOP b")).message


def own_reply(client):
    return client.reply in (None, "NOOP b")


def aiosmtplib_cancel(cancels=True):
    nodes = {"client": Client(cancels), "server": Server()}
    return Network(nodes, transport="tcp", always=[own_reply])
