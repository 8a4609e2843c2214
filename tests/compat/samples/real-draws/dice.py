import random
import uuid

from roamcheck import Network, Node


class Player(Node):
    def __init__(self):
        self.ticket = uuid.uuid4().hex
        self.prize = 0

    def start(self):
        self.send("bank", (random.random(), random.randrange(1000)))

    def receive(self, sender, message):
        self.prize = message


class Bank(Node):
    def receive(self, sender, message):
        self.send(sender, sum(message) + random.triangular())


def is_small(player):
    return player.prize < 500


def dice():
    return Network({"player": Player(), "bank": Bank()}, always=[is_small])
