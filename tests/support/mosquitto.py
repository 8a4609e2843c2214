"""Start a real mosquitto on loopback, and exchange packets with it."""

import socket
import subprocess
from contextlib import contextmanager
from tempfile import NamedTemporaryFile

import pytest

from support.outside import find_program

HOST = "127.0.0.1"
TIMEOUT = 60  # seconds; only a failing test waits so long
PINGREQ, PINGRESP = b"\xc0\0", b"\xd0\0"
# Connections are not logged, since nobody reads the pipe after the start.
SETTINGS = (
    "allow_anonymous true",
    "set_tcp_nodelay true",
    "log_type error",
    "log_type information",
)


@contextmanager
def mosquitto(*settings):
    """Yield the port of a new mosquitto, whose configuration ends in the lines `settings`."""
    for _ in range(5):  # Another process may take the port first.
        with socket.create_server((HOST, 0)) as probe:
            port = probe.getsockname()[1]
        with NamedTemporaryFile("w", encoding="utf-8") as file:
            print(f"listener {port} {HOST}", *SETTINGS, *settings, sep="\n", file=file, flush=True)
            command = [find_program("mosquitto"), "-c", file.name]
            with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as server:
                try:
                    log = ""
                    for line in server.stderr:
                        log += line
                        if line.endswith(" running\n"):  # so the port belongs to this server
                            yield port
                            return
                finally:
                    server.kill()
    pytest.fail(f"mosquitto did not start:\n{log}")


def connect(port):
    return socket.create_connection((HOST, port), TIMEOUT)


def read_packet(connection):
    """Return the next packet, whose length must fit in one byte."""
    packet = b""
    while len(packet) < 2 or len(packet) < 2 + packet[1]:
        byte = connection.recv(1)
        if not byte:
            raise EOFError("mosquitto has closed the connection")
        packet += byte
    assert packet[1] < 128
    return packet


def drain(connection):
    """Return the packets that come before the answer to a ping.

    Mosquitto has one thread, so by then it has handled all that was sent on this connection.
    """
    connection.sendall(PINGREQ)
    return list(iter(lambda: read_packet(connection), PINGRESP))
