"""Libraries pass host names in every form that `getaddrinfo` accepts."""

import asyncio

import pytest

from roamcheck import Network, Program, check


class Server(Program):
    overlaps = 0

    async def main(self):
        await asyncio.start_server(lambda reader, writer: writer.close(), port=80)


class Client(Program):
    overlaps = 0
    is_connected = False

    def __init__(self, host):
        self.host = host
        self.hosts = {"example": "server"}

    async def main(self):
        await asyncio.open_connection(self.host, 80)
        self.is_connected = True


def connects(client):
    return client.is_connected


@pytest.mark.parametrize("host", [b"server", b"example"])
def test_a_host_name_may_be_bytes(host):
    nodes = {"client": Client(host), "server": Server()}
    check(Network(nodes, transport="tcp", eventually_always=[connects])).assert_holds()
