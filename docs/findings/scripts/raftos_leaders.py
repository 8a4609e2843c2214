"""raftos 0.2.6: two leaders in one term commit different commands at one index. Uses loopback.

Relays cut off the first candidate, after its requests for votes. Once it stands in the term of the
others' leader, the network heals. The votes for its first term are then lost, or arrive late.
"""

import asyncio
import itertools
import logging
import tempfile

import raftos
from raftos.serializers import JSONSerializer
from raftos.server import Node
from raftos.state import Candidate, Leader

logging.disable()
asyncio.Queue = lambda loop=None: asyncio.queues.Queue()  # as before Python 3.10
asyncio.futures.InvalidStateError = asyncio.InvalidStateError  # as before 3.8
raftos.configure({"serializer": JSONSerializer, "heartbeat_interval": 0.02})


class Relay(asyncio.DatagramProtocol):
    def __init__(self, cluster, source, target):
        self.cluster, self.source, self.target = cluster, source, target

    def datagram_received(self, data, _):
        cluster = self.cluster
        message = JSONSerializer.unpack(raftos.config.cryptor.decrypt(data))
        cluster.first = cluster.first or self.source
        if (
            cluster.is_healed
            or cluster.first not in (self.source, self.target)
            or (message["term"] == 1 and self.source is cluster.first)
        ):
            self.forward(data)
        elif message["term"] == 1 and message.get("vote_granted"):
            cluster.votes.append((self, data))

    def forward(self, data):
        back = self.cluster.relays[self.target, self.source]
        back.sendto(data, self.target.transport.get_extra_info("sockname"))


class Cluster:
    async def start(self, folder):
        loop = asyncio.get_running_loop()
        self.first, self.is_healed, self.votes = None, False, []
        self.nodes, self.relays = [], {}
        for number in range(3):
            raftos.configure({"log_path": f"{folder}/{number}"})
            self.nodes.append(Node(("127.0.0.1", 0), loop))
        for pair in itertools.permutations(self.nodes, 2):
            relay = Relay(self, *pair)
            transport, _ = await loop.create_datagram_endpoint(lambda r=relay: r, ("127.0.0.1", 0))
            self.relays[pair] = transport
            pair[0].update_cluster(transport.get_extra_info("sockname"))
        for node in self.nodes:
            await node.start()

    def having(self, role):
        return [node.state for node in self.nodes if isinstance(node.state.state, role)]

    async def has_rivals(self):
        """Wait until the first candidate stands in a leader's term. Timeouts are random."""
        for _ in range(750):
            await asyncio.sleep(0.002)
            if self.votes and self.first.state in self.having(Candidate):
                terms = [leader.storage.term for leader in self.having(Leader)]
                if terms == [self.first.state.storage.term]:
                    return True
        return False


async def trial(folder, is_late):
    cluster = Cluster()
    await cluster.start(folder)
    try:
        if not await cluster.has_rivals():
            return None
        for relay, data in cluster.votes if is_late else ():
            relay.forward(data)
        cluster.is_healed = True
        await asyncio.sleep(0.05)
        leaders = cluster.having(Leader)
        for number, leader in enumerate(leaders):
            await asyncio.wait_for(leader.state.execute_command({"x": number}), 1)
        return [leader.log.cache[: leader.log.commit_index] for leader in leaders]
    finally:
        for node in cluster.nodes:
            node.stop()


async def main(is_late):
    for _ in range(100):
        with tempfile.TemporaryDirectory() as folder:
            if logs := await trial(folder, is_late):
                print(f"{is_late=}: committed {logs}; leaders: {len(logs)}")
                return


asyncio.run(main(is_late=False))
asyncio.run(main(is_late=True))
