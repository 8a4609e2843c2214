import random

from roamcheck import Network, Node


class Hopper(Node):
    """Gets through on channel 2. A radio that `relapses` then starts over."""

    def __init__(self, relapses):
        self.done, self.relapses = False, relapses

    def timers(self):
        return ["hop"] if self.relapses or not self.done else []

    def timeout(self, name):
        self.done = not self.done and random.choice([1, 2]) != 1


def done(radio):
    return radio.done


def model():
    return Network({"radio": Hopper(False)}, eventually_always=[done])


def relapsing():
    return Network({"radio": Hopper(True)}, eventually_always=[done])
