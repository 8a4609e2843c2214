"""Models of each kind that fail in every run, on any graph."""

import asyncio

from roamcheck import IN_RANGE, Network, Node, Program

PAIR = {"a": ["b"], "b": ["a"]}


class Peer(Node):
    heard = 0

    def start(self):
        self.send(IN_RANGE, "hello")

    def receive(self, sender, message):
        self.heard += 1
        if self.heard < 3:
            self.send(sender, message)


class Sleeper(Program):
    heard = 0

    async def main(self):
        await asyncio.sleep(1)
        self.heard = 3


def quiet(peer: Peer):
    return peer.heard < 3


def asleep(sleeper: Sleeper):
    return not sleeper.heard


def nodes(graph=PAIR):
    return Network({name: Peer() for name in graph}, links=graph, always=[quiet])


def timed(graph=PAIR):
    return Network({name: Peer() for name in graph}, links=graph, always=[quiet], latency=1)


def programs(graph=PAIR):
    return Network({name: Sleeper() for name in graph}, links=graph, always=[asleep])


def fixed_nodes():
    return nodes()


def fixed_programs():
    return programs()
