"""Seeded random networks with latencies and timers, small enough for a search of exact ticks."""

from dataclasses import dataclass, replace
from random import Random

from roamcheck import (
    ALL,
    LATER,
    Change,
    Inject,
    LinkDown,
    LinkUp,
    Network,
    ResetTimer,
)
from roamcheck.model.property_flags import needs_rest

PHASES = 4
FAULTS = (
    {},
    {},
    {"losses": 1},
    {"losses": ALL},
    {"losses": 1, "return_lost": True},
    {"crashes": 1},
    {"partitions": 1},
    {"disconnects": 1},
    {"moves": [[LinkDown("a", "b"), LinkUp("a", "b")]]},
    {"moves": [[LinkDown("a", "b"), LinkUp("a", "b")]], "transport": "link"},
)


@dataclass(frozen=True)
class Machine:
    """Reacts to each event in a way that its seed and its phase decide."""

    seed: int
    peer: str
    defers: bool
    phase: int = 0
    fuel: int = 2  # how often it may still send

    def dice(self, *key):
        return Random(repr((self.seed, *key)))

    def timers(self):
        running = [name for name in "xy" if self.dice(self.phase, name).random() < 0.55]
        lows = {name: self.dice(name).randint(0, 4) for name in running}
        return {
            n: (low, max(1, low + self.dice(n, 1).choice([0, 0, 1, 2]))) for n, low in lows.items()
        }

    def react(self, event, chance):
        dice = self.dice(self.phase, event)
        if self.defers and event != "returned" and dice.random() < 0.3:
            return LATER
        sends = []
        if self.fuel and dice.random() < chance:
            sends = [(self.peer, dice.choice("pq")) for _ in range(dice.choice([1, 1, 2]))]
        after = replace(self, phase=dice.randrange(PHASES), fuel=self.fuel - bool(sends))
        resets = [ResetTimer(name) for name in after.timers() if dice.random() < 0.25]
        return after, [*sends, *resets]

    def timeout(self, name):
        return self.react(name, 0.6)

    def receive(self, sender, message):
        return self.react(message, 0.5)

    def returned(self, receiver, message):
        return self.react("returned", 0)


def avoids(node, phase, kind):
    def holds(net):
        return net.nodes[node].phase != phase

    def pair(a, b):
        return (a.phase, b.phase, a.fuel) == (phase, "ab".index(node), 1)

    function = pair if kind == "sometimes" else holds
    function.__name__ = function.__qualname__ = f"{kind}_{node}{phase}"
    return function


def never_jumps(before: Machine, after: Machine):
    return (before.phase, after.phase, after.fuel) != (3, 1, 0)


def count_rests(environment):
    return "once" if environment else Change(environment=1)


def random_timed_network(seed):
    dice = Random(seed)
    defers = dice.random() < 0.4
    keywords = dict(dice.choice(FAULTS))
    if dice.random() < 0.5:
        keywords |= {"may": [Inject("a", "p")], dice.choice(["at_most", "concurrent_moves"]): 1}
    lasting = [avoids(node, phase, "lasting") for node in "ab" for phase in range(PHASES)]
    if dice.random() < 0.3:
        keywords |= {
            "environment": 0,
            "on_rest": count_rests,
            "background": dice.choice(["x", "xy"]),
        }
        keywords["background"] = [*keywords["background"]]
        lasting.append(needs_rest(avoids("a", PHASES, "rests")))
    return Network(
        {"a": Machine(2 * seed, "b", defers), "b": Machine(2 * seed + 1, "a", defers)},
        latency=dice.choice([1, 2, (1, 2), (1, 1), (1, 3)]),
        always=[avoids("b", dice.randrange(1, PHASES), "always")],
        every_step=[never_jumps],
        when_quiescent=[avoids("a", dice.randrange(PHASES), "quiescent")],
        sometimes=[avoids("b", dice.randrange(PHASES), "sometimes")],
        eventually_always=lasting,
        **keywords,
    )
