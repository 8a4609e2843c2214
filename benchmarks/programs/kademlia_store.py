"""kademlia 2.2.3: each node joins, sets a key and gets it. `get` finds any key in the network."""

from kademlia.network import Server

from roamcheck import Network, Program

FIRST = ("10.0.0.1", 8468)


class Peer(Program):
    patient = True
    horizon = 60  # excludes the hourly refresh
    has_lost_key = False

    async def main(self):
        self.server = Server()
        await self.server.listen(FIRST[1])
        if self.name != "n0":
            await self.server.bootstrap([FIRST])
            if await self.server.set(self.name, "value"):
                self.has_lost_key = await self.server.get(self.name) != "value"


def finds_key(peer: Peer):
    return not peer.has_lost_key


def kademlia_store(size=4, losses=0, duplicates=0):
    return Network(
        {f"n{n}": Peer() for n in range(size)},
        losses=losses,
        duplicates=duplicates,
        early_timeouts=0,
        always=[finds_key],
    )
