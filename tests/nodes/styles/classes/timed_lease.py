"""A lease in timed mode, with timedelta and a configuration object."""

from dataclasses import dataclass
from datetime import timedelta
from enum import StrEnum
from roamcheck import Network, Node


@dataclass(frozen=True, kw_only=True)
class Config:
    lease: timedelta = timedelta(seconds=5)
    margin: timedelta = timedelta(seconds=2)


class Op(StrEnum):
    ASK = "ask"
    GRANT = "grant"


class Granter(Node):
    def __init__(self, config):
        self.config = config
        self.waiting = []

    def receive(self, sender, message):
        self.waiting.append(sender)
        if len(self.waiting) == 1:
            self._grant()

    def _grant(self):
        self.send(self.waiting[0], Op.GRANT)
        self.set_timer("expiry", self.config.lease.total_seconds())

    def timeout(self, name):
        self.waiting.pop(0)
        if self.waiting:
            self._grant()


class Holder(Node):
    def __init__(self, config):
        self.config = config
        self.active = self.served = False

    def start(self):
        self.send("granter", Op.ASK)

    def receive(self, sender, message):
        self.active = self.served = True
        self.set_timer("release", (self.config.lease - self.config.margin).total_seconds())

    def timeout(self, name):
        self.active = False


def exclusive(x: Holder, y: Holder):
    return not (x.active and y.active)


def served(x: Holder):
    return x.served


def model():
    config = Config()
    nodes = {"granter": Granter(config), "a": Holder(config), "b": Holder(config)}
    return Network(nodes, latency=1, always=[exclusive], eventually_always=[served])
