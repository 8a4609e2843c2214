import asyncio
import os
import random

from roamcheck import Inject, Network, Node, Program


def drawn():
    return random.getrandbits(8), random.randrange(60_000), os.urandom(2), random.expovariate(1)


class Plain(Node):
    def __init__(self):
        self.values = ()

    def receive(self, sender, message):
        self.values = drawn()


class Waiting(Program):
    values = ()

    async def main(self):
        await asyncio.sleep(1)
        self.values = drawn()


def never_zero(a):
    return 0 not in a.values


def node():
    return Network({"a": Plain()}, moves=[Inject("a", "go")], always=[never_zero])


def program():
    return Network({"a": Waiting()}, always=[never_zero])
