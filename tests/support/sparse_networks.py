"""Seeded random networks with few used channels and order-dependent, rare sends.

Partial-order reduction prunes them heavily, and at first learns too few dependencies.
"""

from dataclasses import dataclass, replace
from random import Random

from roamcheck import ALL, LATER, Crash, Inject, LinkDown, Network, Restart

NAMES = "abcde"
FAULTS = [
    *[{}] * 8,
    {"order": "any"},
    {"order": "any", "duplicates": ALL},
    {"losses": 1},
    {"duplicates": 1},
    {"early_timeouts": 1},
    {"transport": "tcp"},
    {"synchronous": [("a", "b")]},
    {"moves": [[Crash("b"), Restart("b")]]},
    {"moves": [LinkDown("a", "b")]},
    {"moves": [[Inject("a", 0), Inject("c", 1)], Inject("b", 1)]},
    {"may": [Inject("a", 0), Inject("d", 1)], "at_most": 1},
]


@dataclass(frozen=True)
class Process:
    seed: int
    name: str
    phase: int = 0
    flag: bool = False
    fuel: int = 2

    def rng(self, *event):
        return Random(repr((self.seed, self.name, self.phase, event)))

    def react(self, rng, send_probability=0.35):
        sends = [(rng.choice(NAMES), rng.randrange(2))]
        sends *= self.fuel > 0 and rng.random() < send_probability
        phase = rng.choice([self.phase, *range(4)])
        return replace(self, phase=phase, flag=phase == 3, fuel=self.fuel - len(sends)), sends

    def start(self):
        return self.react(self.rng("start"), 0.8)

    def receive(self, sender, message):
        rng = self.rng(sender, message)
        if rng.random() < 0.1:
            return LATER
        return (self.react(rng) for _ in range(rng.choice([1, 1, 1, 2])))

    def timers(self):
        rng = self.rng("timers")
        return {rng.choice(["tick", *NAMES]): 1} if rng.random() < 0.2 else {}

    def timeout(self, name):
        return self.react(self.rng("timeout"))

    def actions(self):
        return ["go"] if self.rng("actions").random() < 0.06 else []

    def act(self, action):
        return self.react(self.rng("act"))


@dataclass(frozen=True)
class LastReceiver:
    name: str = ""

    def arrived(self, sender, to, message):
        return LastReceiver(to) if message else self


def sparse_network(seed):
    rng = Random(seed)
    x, y, z = (rng.randrange(4) for _ in range(3))

    def one_flag(p: Process, q: Process):
        return not (p.flag and q.flag)

    conditions = [
        one_flag,
        lambda c: c.phase != z,
        lambda a, b: (a.phase, b.phase) != (x, y),
        lambda c, d, e: not (c.flag and d.phase == x and not e.flag),
        lambda net: sum(node.flag for name, node in net.nodes.items() if name in NAMES) != 2,
        lambda a, net: a.phase != x or len(net.in_flight) != y,
    ]
    nodes = {name: Process(seed, name) for name in NAMES}
    return Network(
        nodes | ({"monitor": LastReceiver()} if seed % 5 == 0 else {}),
        always=[rng.choice(conditions)],
        when_quiescent=rng.sample(conditions, rng.randrange(3)),
        sometimes=[lambda d, e: (d.phase, e.phase) == (y, z)] * (seed % 2),
        **rng.choice(FAULTS),
    )
