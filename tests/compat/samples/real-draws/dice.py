import random
import uuid

from roamcheck import Network, Node


class Player(Node):
    def __init__(self):
        self.name_tag = uuid.uuid4().hex

    def start(self):
        self.send("bank", (random.random(), random.randrange(1000)))


class Bank(Node):
    def __init__(self):
        self.total = 0

    def receive(self, sender, message):
        self.total = sum(message) + random.triangular()


def is_small(bank):
    return bank.total < 500


def dice():
    return Network({"player": Player(), "bank": Bank()}, always=[is_small])
