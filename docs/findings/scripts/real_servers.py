"""For the scripts in this folder: a real broker on loopback, and a proxy that cuts at a packet."""

import asyncio
import shutil
import socket
import subprocess
import tempfile
from contextlib import asynccontextmanager, closing, suppress
from pathlib import Path

HOST = "127.0.0.1"
PACKET_TYPES = {3: "PUBLISH", 5: "PUBREC", 6: "PUBREL", 7: "PUBCOMP"}


@asynccontextmanager
async def mosquitto():
    """Start mosquitto, and yield its port once it listens."""
    # Debian has /usr/sbin only on the PATH of root.
    program = shutil.which("mosquitto") or "/usr/sbin/mosquitto"
    with socket.create_server((HOST, 0)) as unused:
        port = unused.getsockname()[1]
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder, "server.conf")
        path.write_text(f"listener {port} {HOST}\nallow_anonymous true\n")
        silence = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
        with subprocess.Popen([program, "-c", path], cwd=folder, **silence) as process:
            try:
                await until(lambda: is_listening(port))
                yield port
            finally:
                process.terminate()


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex((HOST, port)) == 0


async def until(condition):
    async with asyncio.timeout(30):
        while not condition():
            await asyncio.sleep(0.02)


class Proxy:
    """Relays MQTT, but closes the connection instead of relaying the first packet of type `cut_at`.

    Each packet takes 20 ms. `relayed` lists the types of those that got through.
    """

    def __init__(self, broker_port, cut_at):
        self.broker_port, self.cut_at = broker_port, cut_at
        self.relayed, self.connections = [], []

    async def __aenter__(self):
        self.server = await asyncio.start_server(self.connect, HOST, 0)
        self.port = self.server.sockets[0].getsockname()[1]
        return self

    async def __aexit__(self, *error):
        self.server.close()
        if self.connections:
            await asyncio.wait(self.connections, timeout=5)

    async def connect(self, from_client, to_client):
        self.connections.append(asyncio.current_task())
        from_broker, to_broker = await asyncio.open_connection(HOST, self.broker_port)
        await asyncio.gather(self.relay(from_client, to_broker), self.relay(from_broker, to_client))

    async def relay(self, reader, writer):
        with closing(writer), suppress(EOFError, ConnectionError):
            while True:
                header = await reader.readexactly(2)  # the scripts' packets are under 128 bytes
                body = await reader.readexactly(header[1])
                kind = PACKET_TYPES.get(header[0] >> 4, "other")
                if kind == self.cut_at:
                    self.cut_at = None
                    return
                await asyncio.sleep(0.02)
                writer.write(header + body)
                self.relayed.append(kind)
