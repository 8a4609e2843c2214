"""Seeded random networks that are symmetric by construction, unless an asymmetry is planted."""

from dataclasses import dataclass, replace
from functools import partial
from random import Random
from zlib import crc32

from roamcheck import Change, Crash, Inject, LinkDown, Network, Node, Partition, Restart

FEATURES = (
    {},
    {"order": "any", "losses": 1},
    {"duplicates": 1, "early_timeouts": 1},
    {"crashes": 1},
    {"partitions": 1},
    {"disconnects": 1},
    {"disconnects": 1, "world": "ideal"},
    {"transport": "tcp", "disconnects": 1},
    {"transport": "tcp", "crashes": 1},
    {"latency": (1, 2)},
    {"latency": 1, "order": "any", "losses": 1, "capacity": 1},
)
SHAPES = (["ab"], ["ab"], ["abc"], ["ab", "cd"], ["abcde"])
PLANTS = ("handler", "timers", "property", "net", "constraint", "move")


def draw(*inputs):
    return crc32(repr(inputs).encode()) // 7


@dataclass(frozen=True)
class Peer:
    """A random automaton that compares names only for equality, except with `special`."""

    seed: int
    peers: frozenset
    plant: str | None
    special: bytes  # which a renaming does not change
    phase: int = 0
    last: str | None = None
    fuel: int = 1

    def is_biased(self, place):
        return self.plant == place and self.last == self.special.decode()

    def receive(self, sender, message):
        kind, name = message
        bits = draw(self.seed, self.phase, kind, sender == self.last, name == self.last)
        bits += self.is_biased("handler") and self.phase != self.seed % 3
        after = replace(self, phase=bits % 3, last=name if bits & 8 else sender)
        if not self.fuel:
            return after, []
        targets = [sender] if sender else sorted(self.peers)
        return replace(after, fuel=0), [(to, (bits % 2, after.last)) for to in targets]

    def timers(self):
        if self.phase != 1 or self.is_biased("timers"):
            return {}
        return {f"{'retry ' * (self.seed % 2)}{self.last}": 1}

    def timeout(self, name):
        return replace(self, phase=2)

    def link_down(self, other):
        return replace(self, last=other)


class ObjectPeer(Node):
    """The same automaton as a class node, with a dict of names and mutable messages."""

    def __init__(self, inner):
        self.inner = inner
        self.is_up = dict.fromkeys(sorted(inner.peers), True)

    def receive(self, sender, message):
        self.inner, sends = self.inner.receive(sender, message)
        for to, reply in sends:
            self.send(to, list(reply))
        for name in self.inner.timers():
            self.set_timer(name, 1)

    def timeout(self, name):
        self.inner = self.inner.timeout(name)

    def link_down(self, other):
        self.is_up[other] = False


def core(node):
    return node if isinstance(node, Peer) else node.inner


def visit(environment, who, special):
    if environment:
        return "somebody has been visited"
    return Change(environment=who, tells=[(who, (int(who.encode() == special), who))])


def random_properties(rng, kind, uses_net):
    first, second = rng.randrange(3), rng.randrange(1, 3)

    def pair(p: kind, q: kind):
        p, q = core(p), core(q)
        if p.is_biased("property"):
            return q.phase != second
        return (p.phase, q.phase) != (first, second) or p.last != q.last

    def settled(p: kind):
        return core(p).phase != second or core(p).last is None

    def crowded(net):
        count = sum(core(n).phase == second for n in net.nodes.values())
        is_biased = core(net.nodes["hub"]).is_biased("net")
        return is_biased or (count > 1 and len(net.in_flight) == first)

    def inside(p: kind):
        return (
            core(p).phase != 2 or core(p).last in (None, "hub") or core(p).is_biased("constraint")
        )

    return {
        "always": [pair],
        "when_quiescent": [settled],
        "sometimes": [crowded] * uses_net,
        "constraint": inside,
    }


def random_network(seed, plant=None):
    rng = Random(seed)
    groups = [tuple(group) for group in rng.choice(SHAPES)]
    names, group = [name for members in groups for name in members], groups[0]
    special, is_class = rng.choice(group).encode(), rng.random() < 0.35
    nodes = {"hub": Peer(seed, frozenset(names), plant, special)}
    for index, members in enumerate(groups, 1):
        leaf = Peer(seed + index, frozenset({"hub"}), plant, special, fuel=int(len(names) < 4))
        nodes |= dict.fromkeys(members, leaf)
    options = dict(FEATURES[seed % len(FEATURES)])
    options |= random_properties(rng, ObjectPeer if is_class else Peer, not is_class)
    if plant != "constraint" and rng.random() < 0.7:
        del options["constraint"]
    if len(names) > 3:
        options.pop("partitions", None)
    moves, extra = [Inject("hub", (0, None))], rng.randrange(6) if len(names) == 2 else None
    if (plant == "move" or extra == 0) and "transport" not in options:
        bias = special if plant == "move" else None
        moves = [partial(visit, who=name, special=bias) for name in group]
        options["environment"] = ""
    elif extra == 1:
        moves = [Inject(name, (1, name)) for name in group]
    elif extra == 2:
        moves += [[Crash(name), Restart(name)] for name in group]
    elif extra == 3:
        options["may"] = [move(name, "hub") for name in group for move in (LinkDown, Partition)]
        options["at_most"] = 1
    elif extra == 4:
        options["crashes"] = dict.fromkeys(group, 1)
    initial = [nodes]
    if rng.random() < 0.25 and len(names) < 4:
        initial = [nodes | {name: replace(nodes[name], fuel=0)} for name in group]
    if is_class:
        initial = [{name: ObjectPeer(node) for name, node in each.items()} for each in initial]
    return Network(initial, [("hub", name) for name in names], moves, symmetric=groups, **options)
