"""swim-protocol 0.6.3 gossips each member's metadata. It promises eventual consistency."""

import asyncio

from swimprotocol.members import Members
from swimprotocol.udp import UdpTransport
from swimprotocol.udp.config import UdpConfig
from swimprotocol.worker import Worker

from roamcheck import Network, Program


class Peer(Program):
    overlaps = 0
    patient = True
    durable = ("version",)
    members = None

    def __init__(self, address, peers):
        self.address = address
        self.peers = peers
        self.version = 0

    async def main(self):
        config = UdpConfig(secret="secret", local_name=self.address, peers=self.peers)
        self.members = Members(config)
        worker = Worker(config, self.members)
        async with UdpTransport(config, worker), worker as running:
            self.announce()
            await asyncio.sleep(2)
            self.announce()
            await running

    def announce(self):
        self.version += 1
        self.members.update(self.members.local, new_metadata={"version": b"%d" % self.version})


def agree(a: Peer, b: Peer):
    if a.members is None or b.members is None:
        return True
    known = {member.name: member.metadata for member in (a.members.local, *a.members.non_local)}
    return known[b.address] == b.members.local.metadata


def swim_metadata(size=3, losses=0, crashes=0):
    addresses = [f"10.0.0.{n + 1}:2001" for n in range(size)]
    nodes = {
        f"n{n}": Peer(address, [other for other in addresses if other != address])
        for n, address in enumerate(addresses)
    }
    return Network(
        nodes, losses=losses, crashes=crashes, early_timeouts=0, eventually_always=[agree]
    )
