"""The broker and its client as programs: the code that `roamcheck serve` runs, unmodified.

One client subscribes and publishes. It must get each of its events once.

    roamcheck check examples/brokers/checked.py --set away=true --deviations 1

With `away`, only the broker has the event, and it may crash between any two of its writes and
sends. Add `--set hasty=true` to see that the commit must precede the acknowledgement.
"""

import socket

from roamcheck import ALL, Network, Program
from roamcheck.server.broker import Client
from roamcheck.server.broker.peers import Peers
from roamcheck.server.broker.service import BrokerService

PORT = 7000


def peers(count):
    names = [f"b{number + 1}" for number in range(count)]
    return Peers({name: (name, PORT) for name in names}, dict.fromkeys(names[1:], "b1"))


class Process(Program):
    overlaps = 0
    patient = True
    tcp_segment = ALL  # `wire.py` joins short reads, which its own tests cover
    horizon = 0.5  # excludes the heartbeats
    stubs = {
        "roamcheck.server.broker.link.monotonic": lambda node: 0,  # only measures a time slice
        "roamcheck.server.broker.client.read_peers": lambda node, path: peers(node.brokers),
        "roamcheck.server.broker.client.read_secret": lambda node, path: None,
        "roamcheck.server.broker.data_file.DataFile.tidy": lambda node, file: None,  # only space
        "secrets.token_hex": lambda node, size: node.name,
        "time.time_ns": lambda node: 1000,  # seeds the sequence numbers
    }

    def __init__(self, brokers):
        self.brokers = brokers


class HastyService(BrokerService):
    """A faulty broker, which acknowledges an event and only then commits it."""

    def on_progress(self):
        for link in self.downstream:
            link.acknowledge()
            link.wire.flush()
        super().on_progress()

    def before_send(self):
        if not self.store.has_filters(self.router.state):
            self.commit()


class Broker(Process):
    def __init__(self, brokers, hasty):
        super().__init__(brokers)
        self.hasty = hasty

    async def main(self):
        listener = socket.socket()
        listener.bind(("", PORT))
        kind = HastyService if self.hasty else BrokerService
        await kind(self.name, peers(self.brokers), None, lambda text: None).serve(listener)


class Application(Process):
    def __init__(self, brokers, events, is_away):
        super().__init__(brokers)
        self.events = events
        self.is_away = is_away
        self.received = []

    async def main(self):
        client = publisher = Client("peers.toml", "b1", name=self.name, timeout=None)
        await client.resume()
        await client.subscribe({})
        await client.wait_for_brokers()
        if self.is_away:  # so that only the broker has the events
            client.disconnect()
            publisher = Client("peers.toml", "b1", timeout=None)
        for number in range(self.events):
            await publisher.publish({"n": number})
        if self.is_away:
            await publisher.close()
            await client.resume()
        if self.brokers > 1:
            await client.migrate("b2")
        async for event in client:
            self.received.append(event.attributes["n"])


def at_most_once(app):
    return len(app.received) == len(set(app.received))


def complete(app):
    return len(app.received) == app.events


def checked(brokers=1, events=1, disconnects=0, restarts=0, away=False, hasty=False):
    """With two brokers, the client migrates after publishing. `restarts` applies to b1."""
    nodes = {name: Broker(brokers, hasty) for name in peers(brokers).addresses}
    nodes["app"] = Application(brokers, events, is_away=away)
    return Network(
        nodes,
        transport="tcp",
        disconnects=disconnects,
        crashes={"b1": max(restarts, int(away))},
        atomic_handlers=not away,
        early_timeouts=0,
        always=[at_most_once],
        eventually_always=[complete],
    )
