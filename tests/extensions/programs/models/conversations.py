"""Scripts for a client and a server that run alike on real sockets and in a `Program`.

A script is a string of operations, and its log has what each returned or raised:

    w  write a byte      e  write the end of file     p  ask for the peer's address
    r  read              l  reset when closing        z  sleep
    b  write a large block, through a small buffer    a  read to the end: has a whole block come?

Each script ends by closing its socket. `style` says which interface of asyncio it uses.
"""

import asyncio
import errno
import socket
import struct

from roamcheck import Network, Program

NO_LINGER = socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0)
BLOCK = b"x" * 100_000


class Raw:
    """`loop.sock_*`."""

    kind = socket.SOCK_STREAM

    def __init__(self, sock):
        self.sock = sock

    @classmethod
    def new_socket(cls):
        sock = socket.socket(type=cls.kind)
        sock.setblocking(False)
        return sock

    @classmethod
    async def accept(cls, listener):
        sock, _ = await asyncio.get_running_loop().sock_accept(listener)
        return await cls.wrap(sock)

    @classmethod
    async def connect(cls, address):
        sock = cls.new_socket()
        try:
            await asyncio.get_running_loop().sock_connect(sock, address)
        except OSError:
            sock.close()
            raise
        return await cls.wrap(sock)

    @classmethod
    async def wrap(cls, sock):
        return cls(sock)

    async def w(self):
        await asyncio.get_running_loop().sock_sendall(self.sock, b"x")

    async def r(self):
        return await asyncio.get_running_loop().sock_recv(self.sock, 9)

    async def b(self):
        self.sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 4_096)
        await self.write_all(BLOCK)

    async def write_all(self, data):
        await asyncio.get_running_loop().sock_sendall(self.sock, data)

    async def read_some(self):
        return await asyncio.get_running_loop().sock_recv(self.sock, len(BLOCK))

    async def a(self):
        size = 0
        while isinstance(data := await self.read_some(), bytes) and data:
            size += len(data)
        return size == len(BLOCK)

    async def e(self):
        self.sock.shutdown(socket.SHUT_WR)

    async def p(self):
        self.sock.getpeername()

    async def l(self):  # noqa: E743
        self.sock.setsockopt(*NO_LINGER)

    def close(self):
        self.sock.close()


class Streams(Raw):
    @classmethod
    async def wrap(cls, sock):
        end = cls(sock)
        end.reader, end.writer = await asyncio.open_connection(sock=sock)
        return end

    async def w(self):
        self.writer.write(b"x")
        await self.writer.drain()

    async def r(self):
        return await self.reader.read(9)

    async def write_all(self, data):
        self.writer.write(data)
        await self.writer.drain()

    async def read_some(self):
        return await self.reader.read(len(BLOCK))

    async def e(self):
        self.writer.write_eof()

    def close(self):
        self.writer.close()


class Protocols(Raw, asyncio.Protocol):
    @classmethod
    async def wrap(cls, sock):
        end = cls(sock)
        end.events = asyncio.Queue()
        end.transport, _ = await asyncio.get_running_loop().create_connection(
            lambda: end, sock=sock
        )
        return end

    def data_received(self, data):
        self.events.put_nowait(data)

    def eof_received(self):  # returning None closes the transport
        self.events.put_nowait(b"")

    def connection_lost(self, error):
        self.events.put_nowait(f"lost: {error and error_name(error)}")

    async def w(self):
        if not self.transport.is_closing():
            self.transport.write(b"x")

    async def r(self):
        if self.transport.is_closing() and self.events.empty():
            return "closing"
        return await self.events.get()

    async def write_all(self, data):
        self.transport.write(data)

    read_some = r

    async def e(self):
        self.transport.write_eof()

    def close(self):
        self.transport.close()


STYLES = {"raw": Raw, "streams": Streams, "protocols": Protocols}


def error_name(error):
    return errno.errorcode.get(getattr(error, "errno", None), type(error).__name__)


async def converse(opening, script, sleep):
    """Return the log of a script, on the connection that `opening` makes."""
    log = []
    try:
        end = await opening
    except OSError as error:
        return (error_name(error),)
    for operation in script:
        try:
            log.append(await (sleep() if operation == "z" else getattr(end, operation)()))
        except (OSError, RuntimeError) as error:
            log.append(error_name(error))
    end.close()
    return tuple(log)


def listen(port):
    listener = Raw.new_socket()
    listener.bind(("127.0.0.1", port))
    listener.listen()
    return listener


async def serve(listener, style, script, sleep):
    """Accept one connection. A script that begins with "-" closes the listener instead."""
    with listener:
        if script.startswith("-"):
            for _ in script[1:]:
                await sleep()
            return ()
        return await converse(STYLES[style].accept(listener), script, sleep)


def virtual_sleep():
    return asyncio.sleep(1)


class Party(Program):
    log = None

    def __init__(self, style, script, overlaps):
        self.overlaps = overlaps
        self.style = style
        self.script = script
        self.hosts = {"127.0.0.1": "server"}

    async def main(self):
        if self.name == "server":
            self.log = await serve(listen(7000), self.style, self.script, virtual_sleep)
        else:
            opening = STYLES[self.style].connect(("127.0.0.1", 7000))
            self.log = await converse(opening, self.script, virtual_sleep)


def conversation(style, client, server, outcomes, overlaps=0):
    """Return a network with a `sometimes` property for each pair of logs."""

    def reaches(number, outcome):
        def has_logs(client, server):
            return (client.log, server.log) == outcome

        has_logs.__name__ = f"outcome_{number}"
        return has_logs

    nodes = {"client": Party(style, client, overlaps), "server": Party(style, server, overlaps)}
    properties = [reaches(*each) for each in enumerate(outcomes)]
    return Network(nodes, transport="tcp", sometimes=properties)
