"""raftos 0.2.6 replicates a log. Raft promises one leader per term, and equal committed entries."""

import asyncio

import raftos
from raftos.cryptors import DummyCryptor
from raftos.serializers import JSONSerializer
from raftos.server import Node
from raftos.state import Leader

from roamcheck import Network, Program

asyncio.futures.InvalidStateError = asyncio.InvalidStateError  # where it was until Python 3.8


class Peer(Program):
    overlaps = 0
    raft = None
    stubs = {"asyncio.Queue": lambda node, loop=None: asyncio.queues.Queue()}  # as before 3.10

    def __init__(self, address, cluster):
        self.address = address
        self.cluster = cluster

    async def main(self):
        raftos.configure(
            {
                "serializer": JSONSerializer,
                # If cryptography is installed, the default encrypts each datagram differently.
                "cryptor": DummyCryptor,
                "log_path": "raft/",
                "on_leader": self.write,
            }
        )
        await raftos.register(self.address, cluster=self.cluster)
        self.raft = Node.nodes[-1].state

    def write(self):
        command = {"x": f"{self.name} in term {self.raft.storage.term}"}
        self.writing = asyncio.create_task(self.raft.state.execute_command(command))

    def leads_in(self):
        return self.raft and isinstance(self.raft.state, Leader) and self.raft.storage.cache["term"]

    def committed(self):
        return self.raft.log.cache[: self.raft.log.commit_index] if self.raft else []


def one_leader(a: Peer, b: Peer):
    return a.name == b.name or not a.leads_in() or a.leads_in() != b.leads_in()


def commits_agree(a: Peer, b: Peer):
    return all(x == y for x, y in zip(a.committed(), b.committed(), strict=False))


def raftos_log(size=3, crashes=0):
    cluster = [f"10.0.0.{n + 1}:8000" for n in range(size)]
    nodes = {f"n{n}": Peer(address, cluster) for n, address in enumerate(cluster)}
    return Network(nodes, crashes=crashes, always=[one_leader, commits_agree])
