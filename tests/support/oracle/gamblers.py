"""Seeded random networks whose handlers mix draws with the scheduler's choices.

A `Gambler` answers each input with a tree. The oracle reads that tree as data. roamcheck gets a
`Player`, which walks down it with real calls of `random`, `choose` and `iter`.
"""

import random
import secrets
from dataclasses import dataclass, replace
from itertools import combinations
from typing import NamedTuple

from roamcheck import (
    ALL,
    LATER,
    Crash,
    Heal,
    Inject,
    LinkDown,
    LinkUp,
    Network,
    Node,
    Partition,
    Restart,
    Walk,
)
from support.oracle.generator import pick, random_network
from support.oracle.steps import action_of, in_order
from support.oracle.world import Choice, Draw

PHASES = 3
PRUNED = PHASES  # a further phase, which the `constraint` forbids
DRAWS = {
    "choice": lambda n: random.choice(range(n)),
    "randint": lambda n: random.randint(1, n) - 1,
    "sample": lambda n: random.sample(range(n), 1)[0],
    "secrets": lambda n: secrets.randbelow(n),
    "set": lambda n: int(random.choice(list(set("012"[:n])))),
}


class Fork(NamedTuple):
    how: str  # a key of `DRAWS`, or "choose", "stored set", "built set" or "dict"
    branches: tuple


class Leaf(NamedTuple):
    phase: int
    sends: tuple
    touched: str | None  # the key that moves to the end of the node's dict


@dataclass(frozen=True)
class Rules:
    """What one node does, as a function of the seed."""

    seed: int
    me: str
    peers: str
    features: tuple[str, ...]

    def pick(self, options, *key):
        return pick(options, self.seed, self.me, *key)

    def is_done(self, phase):
        return "finishes" in self.features and phase == PHASES - 1

    def timers(self, phase):
        if self.is_done(phase) or "passive" in self.features:
            return {}
        if "beacon" in self.features:
            return {self.peers[0]: 1}
        names = ("", "t", "t", "tu") if "quiet" in self.features else ("", "t", self.peers[0])
        return {name: self.pick((1, 2, (1, 2)), name) for name in self.pick(names, phase, "timers")}

    def actions(self, phase):
        if self.is_done(phase) or "actions" not in self.features:
            return []
        return self.pick(([], ["go"], ["go", "halt"]), phase, "actions")

    def tree(self, phase, event, path=()):
        if self.is_done(phase):
            return Leaf(phase, (), None)
        key = (phase, event, path)
        if self.pick(range(10), key, "depth") >= (8, 4, 0)[len(path)]:
            return self.leaf(phase, event, key)
        draws = [how for how in DRAWS if how != "set" or "sets" in self.features]
        ways = [self.pick(draws, key, "draw")] * 4 + ["choose"]
        if "sets" in self.features:
            ways += ["stored set", "built set"]
        if "dicts" in self.features:
            ways += ["dict"] * 3
        width = self.pick((2, 2, 2, 3), key, "width")
        branches = tuple(self.tree(phase, event, (*path, i)) for i in range(width))
        return Fork(self.pick(ways, key, "how"), branches)

    def leaf(self, phase, event, key):
        may_defer = "later" in self.features and event[0] != "start"
        if may_defer and not self.pick(range(8), key, "later"):
            return LATER
        phases = [phase, *range(PHASES)]
        if "constraint" in self.features and event[0] != "start":
            phases.append(PRUNED)
        is_silent = "quiet" in self.features or (
            "synchronous" in self.features and event[0] == "receive"
        )
        messages = [((to, message),) for to in self.peers for message in "xy"]
        sends = () if is_silent else self.pick([()] * len(messages) + messages, key, "sends")
        touched = self.pick((None, "k", "l"), key, "key") if "dicts" in self.features else None
        return Leaf(self.pick(phases, key, "phase"), sends, touched)

    def contact(self, phase, other):
        """Return the leaf for a new link, since its handlers may not choose."""
        if self.is_done(phase) or "shy" in self.features:
            return Leaf(phase, (), None)
        sends = self.pick(((), ((other, "x"),), ((other, "y"),)), phase, other, "greeting")
        return Leaf(self.pick((phase, phase, *range(PHASES)), phase, other), sends, None)


@dataclass(frozen=True)
class Gambler:
    """The frozen node that the oracle runs."""

    rules: Rules
    phase: int = 0
    keys: tuple[str, ...] = ("k", "l")

    def follow(self, tree):
        if tree is LATER:
            return LATER
        if isinstance(tree, Leaf):
            keys = tuple(sorted(self.keys, key=lambda key: key == tree.touched))
            return replace(self, phase=tree.phase, keys=keys), tree.sends
        is_draw = tree.how in DRAWS or (tree.how == "dict" and self.keys[0] == "k")
        return (Draw if is_draw else Choice)(map(self.follow, tree.branches))

    def react(self, *event):
        return self.follow(self.rules.tree(self.phase, event))

    def timers(self):
        return self.rules.timers(self.phase)

    def actions(self):
        return self.rules.actions(self.phase)

    def start(self):
        return self.react("start") if "start" in self.rules.features else None

    def receive(self, sender, message):
        return self.react("receive", sender, message)

    def timeout(self, name):
        return self.react("timeout", name)

    def act(self, action):
        return self.react("act", action)

    def link_up(self, other):
        return self.follow(self.rules.contact(self.phase, other))

    def opened(self, other, instead_of):
        return self.link_up(other)


class Player(Node):
    """The class node that behaves like a `Gambler`."""

    def __init__(self, rules):
        self.rules, self.phase = rules, 0
        self.keys = {"k": 0, "l": 0}
        # A set for each depth and width, since one set has one order within a call.
        self.sets = [[{f"{i}{depth}" for i in range(width)} for width in (2, 3)] for depth in "ab"]

    def branch(self, how, width, depth):
        if how == "dict":  # both orders have the same results, but only one leaves them to chance
            how = "choice" if next(iter(self.keys)) == "k" else "choose"
        if how == "choose":
            return self.choose(range(width))
        if how == "stored set":
            return int(next(iter(self.sets[depth][width - 2]))[0])
        if how == "built set":
            return int(next(iter({f"{i}-{depth}" for i in range(width)}))[0])
        return DRAWS[how](width)

    def follow(self, tree, depth=0):
        if tree is LATER:
            return LATER
        if isinstance(tree, Fork):
            index = self.branch(tree.how, len(tree.branches), depth)
            return self.follow(tree.branches[index], depth + 1)
        self.phase = tree.phase
        if tree.touched:
            self.keys[tree.touched] = self.keys.pop(tree.touched)
        for to, message in tree.sends:
            self.send(to, message)
        return None

    def react(self, *event):
        return self.follow(self.rules.tree(self.phase, event))

    def timers(self):
        return self.rules.timers(self.phase)

    def actions(self):
        return self.rules.actions(self.phase)

    def start(self):
        if "start" in self.rules.features:
            self.react("start")

    def receive(self, sender, message):
        return self.react("receive", sender, message)

    def timeout(self, name):
        return self.react("timeout", name)

    def act(self, action):
        return self.react("act", action)

    def link_up(self, other):
        self.follow(self.rules.contact(self.phase, other))

    def opened(self, other, instead_of):
        self.link_up(other)


def with_players(network):
    return replace(network, nodes={name: Player(n.rules) for name, n in network.nodes.items()})


def phase_test(name, phase, is_wanted):
    """Return the property that node "a" or "b" is in this phase, or that it is not."""
    tests = {
        "a": lambda a: (a.phase == phase) == is_wanted,
        "b": lambda b: (b.phase == phase) == is_wanted,
    }
    tests[name].__name__ = f"{name}_{'in' if is_wanted else 'not_in'}_{phase}"
    return tests[name]


def properties():
    goals = [(name, phase) for name in "ab" for phase in range(PHASES)]
    return {
        "eventually_always": [phase_test(*goal, is_wanted=False) for goal in goals],
        "leads_to": [(phase_test(*goal, True), phase_test(*goal, False)) for goal in goals]
        + [(phase_test(*goal, False), phase_test(*goal, True)) for goal in goals],
        "terminates": True,
    }


def within_bounds(net):
    return all(node.phase != PRUNED for node in net.nodes.values())


def environment(rng, names):
    """Return the links, and the moves that may disturb them."""
    links = list(combinations(names, 2))
    repeatable = [[], [], [], [LinkDown("a", "b"), LinkUp("a", "b")], [Inject("b", "x")]]
    repeatable += [[Partition("a", "b"), Heal()], [Crash("b"), Restart("b")]]
    if "c" in names and rng.random() < 0.6:
        mule = [Walk("a", leaves="b", joins="c"), Walk("a", leaves="c", joins="b")]
        return {"links": [("a", "b")], "may": mule}
    options = {"links": links, "may": rng.choice(repeatable)}
    if options["may"] and rng.random() < 0.2:
        options["at_most"] = 2
    if rng.random() < 0.2:
        options["moves"] = [Inject("a", "y")]
    return options


def gambling_network(seed):
    """Return a network of two or three gamblers."""
    rng = random.Random(f"gamblers {seed}")
    names = rng.choice(("ab", "ab", "ab", "abc"))
    options = environment(rng, names) | {"capacity": rng.choice((1, 1, 2)), "transport": "link"}
    rare = {"losses": (1, ALL, ALL), "order": ("any",), "world": ("ideal",), "latency": (1, (1, 1))}
    rare |= {"crashes": ({"a": 1},), "synchronous": ([("a", "b")],), "duplicates": (1,)}
    options |= {key: rng.choice(values) for key, values in rare.items() if rng.random() < 0.12}
    chances = {"sets": 0.4, "dicts": 0.3, "constraint": 0.3, "actions": 0.3}
    chances |= {"later": 0.15, "start": 0.15}
    features = {name for name, chance in chances.items() if rng.random() < chance}
    if "later" in features:  # the order of a set may not decide whether a handler returns `LATER`
        features.discard("sets")
    if "constraint" in features:
        options["constraint"] = within_bounds
    if any(isinstance(move, Partition) for move in options["may"]):
        options.pop("synchronous", None)
    if "synchronous" in options:
        features = features - {"later"} | {"synchronous"}
    nodes = {}
    for name in names:
        own = features | {"quiet"} if name != "a" and rng.random() < 0.7 else features
        if rng.random() < 0.5:
            own = own | {"finishes"}
        peers = names.replace(name, "") if name == "a" else "a"
        nodes[name] = Gambler(Rules(seed, name, peers, tuple(sorted(own))))
    network = Network(nodes, **options, **properties())
    return with_strong_fairness(network, rng) if rng.random() < 0.75 else network


def with_strong_fairness(network, rng, share=0.7):
    """Make a share of a network's actions strongly fair."""
    optional = ["act", *map(action_of, network.may)]
    listed = [action_of(move) for entry in network.moves for move in in_order(entry)]
    known = dict.fromkeys(("deliver", "timeout", *optional, *listed))
    names = [name for name in known if rng.random() < share]
    # `terminates` is refused if an optional step must go on forever.
    return replace(network, strongly_fair=names, terminates=set(names).isdisjoint(optional))


def mule_network(seed):
    """Return a network in which node "a" sends beacons to "b", whose contact comes and goes."""
    rng = random.Random(f"mule {seed}")
    shy = ("shy",) if rng.random() < 0.7 else ()  # a new link sends nothing
    passive = (*shy, "passive", "quiet", "finishes")
    roles = {"a": ("b", (*shy, "beacon")), "b": ("a", passive), "c": ("a", passive)}
    nodes = {name: Gambler(Rules(seed, name, *role)) for name, role in roles.items()}
    may = [Walk("a", leaves="b", joins="c"), Walk("a", leaves="c", joins="b")]
    may += rng.choice(([], [], [Partition("a", "b"), Heal()], [Crash("b"), Restart("b")]))
    options = {"world": rng.choice(("ideal", "real")), "losses": rng.choice((0, 0, ALL))}
    options |= {"may": may, "capacity": 2, "transport": "link", **properties()}
    return with_strong_fairness(Network(nodes, [("a", "b")], **options), rng, share=0.9)


def timed_network(seed):
    """Return a network of gamblers that zones cover: it has a latency, but no bound."""
    rng = random.Random(f"timed gamblers {seed}")
    network = gambling_network(seed)
    nodes = {}
    for name, node in network.nodes.items():
        features = tuple(each for each in node.rules.features if each != "constraint")
        nodes[name] = Gambler(replace(node.rules, features=features))
    kept = ("links", "may", "at_most", "moves", "losses", "synchronous", "eventually_always")
    options = {key: getattr(network, key) for key in kept}
    return Network(nodes, transport="link", latency=rng.choice((1, (1, 1), (1, 2))), **options)


def faulty_network(seed):
    """Return a network from `generator`, whose nodes draw nothing, with strong fairness."""
    network = replace(random_network(seed), transport="link")
    return with_strong_fairness(network, random.Random(f"strong {seed}"))
