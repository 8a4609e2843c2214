"""Three of roamcheck's own brokers in a line, and two clients that publish and migrate.

Unless a process crashes, a subscriber gets each matched event once, whichever connections break.
"""

import socket
from pathlib import Path

from roamcheck import Network, Program
from roamcheck.server.broker import Client
from roamcheck.server.broker.peers import read_peers
from roamcheck.server.broker.service import BrokerService

BROKERS = ("b1", "b2", "b3")
PEERS = Path("peers.toml")
TREE = 'b1 = "b1:7000"\nb2 = "b2:7000"\nb3 = "b3:7000"\nparents = { b3 = "b2" }'


class Broker(Program):
    patient = True

    async def main(self):
        PEERS.write_text(TREE)
        listener = socket.create_server(("", 7000))
        await BrokerService(self.name, read_peers(PEERS), None, print).serve(listener)


class Application(Program):
    patient = True

    def __init__(self, home, moves):
        self.home = home
        self.moves = moves
        self.received = []

    async def main(self):
        PEERS.write_text(TREE)
        client = Client(PEERS, self.home, name=self.name, timeout=None)
        await client.resume()
        await client.subscribe({})
        await client.wait_for_brokers()
        for move in range(self.moves):
            await client.publish({"from": self.name, "move": move})
            await client.migrate(self.choose(BROKERS))
        async for event in client:
            self.received.append((event.attributes["from"], event.attributes["move"]))


def at_most_once(app: Application):
    return len(app.received) == len(set(app.received))


def gets_own_events(app: Application):
    """The other client may publish before this one subscribes."""
    return all((app.name, move) in app.received for move in range(app.moves))


def own_brokers(moves=2, disconnects=1, partitions=1):
    nodes = {name: Broker() for name in BROKERS}
    nodes |= {"ann": Application("b1", moves), "bob": Application("b3", moves)}
    return Network(
        nodes,
        transport="tcp",
        disconnects=disconnects,
        partitions=partitions,
        early_timeouts=0,
        always=[at_most_once],
        eventually_always=[gets_own_events],
    )
