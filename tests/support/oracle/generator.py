"""Seeded random networks that combine dialling, faults, transports and time."""

from dataclasses import dataclass, replace
from itertools import combinations
from random import Random
from zlib import crc32

from roamcheck import (
    ALL,
    IN_RANGE,
    LATER,
    Close,
    Crash,
    Heal,
    Inject,
    LinkDown,
    LinkUp,
    Network,
    Node,
    Open,
    Partition,
    ResetTimer,
    Restart,
    Send,
    Walk,
)

PHASES = 3
LOSS_RATES = (0.5, 0.25, 0.1, 0.01, 1e-6)
DURATIONS = (1, 2, 2, 3, (0, 1), (1, 2), (2, 3), 1.5)
FEATURES = ("dial", "reset", "later", "choice", "self", "actions", "durable", "endless")


def pick(options, *key):
    """Choose an option as a pure function of `key`."""
    return options[(crc32(repr(key).encode()) ** 2 >> 20) % len(options)]


@dataclass(frozen=True)
class Automaton:
    """Reacts to each input in a way that depends on the seed, the phase and all arguments."""

    seed: int
    me: str
    peers: str
    recipients: str
    features: tuple[str, ...]
    phase: int = 0
    fuel: int = 2  # the remaining reactions that may send

    def pick(self, options, *key):
        return pick(options, self.seed, self.me, self.phase, *key)

    def possible_sends(self, event):
        options = [[], []]
        for to in self.recipients:
            options += [[(to, "x")], [(to, "y")], [(to, "y"), (to, "x")]]
        if "radio" in self.features:
            options += [[(IN_RANGE, "x")], [(IN_RANGE, "y")]]
        if "self" in self.features:
            options.append([(self.me, "x")])
        if "dial" in self.features:
            x, y = (self.pick(self.peers, event, role) for role in "xy")
            options += [[Open(x)], [Open(y)], [Close(x), Open(y)], [Open(x), Close(x)]]
            options.append([Close(x), *self.pick(options[:4], event, "last")])
        if "parallel" in self.features:
            x = self.pick(self.peers, event, "x")
            number = self.pick((0, 0, 1, 1, 2), event, "number")
            options += [[Open(x)], [Close(x)], [Close(x, number)], [Send(x, "x", number)]] * 2
            options += [[Close(x, number), Open(x)], [Open(x), Close(x, number)]]
            options += [[Open(x), Open(x)]] * 2 * ("pool" in self.features)
            if event == ("start",):
                return [[Open(x)], [Open(x)], *options[-1:]]
        return options

    def react(self, *event):
        # Resending could bounce forever, but a radio's fuel always runs out.
        may_send = self.fuel and (event[0] != "returned" or "radio" in self.features)
        sends = self.pick(self.possible_sends(event), event, "sends") if may_send else []
        fuel = self.fuel - bool(sends and "endless" not in self.features)
        after = replace(self, phase=self.pick(range(PHASES), event), fuel=fuel)
        if "reset" in self.features:
            for name in after.timers():
                if name not in self.timers() or self.pick((False, True), event, name):
                    sends.append(ResetTimer(name))
        return after, sends

    def alternatives(self, *event):
        if "later" in self.features and not self.pick(range(5), event, "later"):
            return LATER
        ways = self.pick((1, 1, 2), event, "ways") if "choice" in self.features else 1
        return (self.react(*event, way) for way in range(ways))

    def timers(self):
        if "timers" not in self.features:
            return {}
        names = self.pick(("", "", "t", "t", self.peers[0], "t" + self.peers[-1]), "timers")
        phase = 0 if "reset" in self.features else self.phase  # set_timer fixes the duration
        return {name: pick(DURATIONS, self.seed, name, phase) for name in names}

    def actions(self):
        return self.pick(([], [], ["go"]), "actions") if "actions" in self.features else []

    def start(self):
        return self.react("start")

    def restart(self):
        return self if "durable" in self.features else replace(self, phase=0)

    def receive(self, sender, message, *, connection):
        return self.alternatives("receive", sender, message, connection)

    def timeout(self, name):
        return self.alternatives("timeout", name)

    def act(self, action):
        return self.alternatives("act", action)

    def link_up(self, other, *, connection):
        return self.react("link_up", other, connection)

    def link_down(self, other, *, connection):
        return self.react("link_down", other, connection)

    def opened(self, other, instead_of, *, connection):
        return self.react("opened", other, instead_of, connection)

    def open_failed(self, other):
        return self.react("open_failed", other)


@dataclass(frozen=True)
class ReturningAutomaton(Automaton):
    def returned(self, other, message):
        return self.react("returned", other, message)


@dataclass(frozen=True)
class Relay(Automaton):
    """Passes messages on, and retries, until its last phase. So it can cycle in few states."""

    def possible_sends(self, event):
        if event[0] == "start":
            return [[(to, m) for m in messages] for to in self.peers for messages in ("x", "xy")]
        if event[0] == "act":
            return [[]]
        return [[], *([(to, m)] for to in self.peers for m in "xy")]

    def react(self, *event):
        after, sends = super().react(*event)
        if event[0] == "start":
            return self, sends if self.me == "a" else []
        return (self, []) if self.phase == PHASES - 1 else (after, sends)

    def timers(self):
        is_waiting = "timers" in self.features and self.phase < PHASES - 1 and self.me == "a"
        return {self.peers[0]: 3} if is_waiting else {}


@dataclass(frozen=True)
class ReturningRelay(Relay, ReturningAutomaton):
    pass


class Mutable(Node):
    """The class node that behaves like an automaton. With resets, it uses `set_timer`."""

    durable = ("inner",)

    def __init__(self, inner):
        self.inner = inner

    def follow(self, result, stopped=()):
        if result is LATER:
            return LATER
        before = self.inner.timers()
        self.inner, sends = result if isinstance(result, tuple) else self.choose(list(result))
        for send in sends:
            match send:
                case Open(other):
                    self.open(other)
                case Close(other, connection):
                    self.close(other, connection=connection)
                case Send(to, message, connection):
                    self.send(to, message, connection=connection)
                case (to, message):
                    self.send(to, message)
        if "reset" in self.inner.features:
            after = self.inner.timers()
            for name in before | after:
                if name not in after:
                    self.cancel_timer(name)
                elif name in stopped or ResetTimer(name) in sends:
                    self.set_timer(name, after[name])
        return None

    def actions(self):
        return self.inner.actions()

    def start(self):
        self.follow(self.inner.restart().start(), stopped="t" + self.inner.peers)

    def receive(self, sender, message, *, connection):
        return self.follow(self.inner.receive(sender, message, connection=connection))

    def timeout(self, name):
        return self.follow(self.inner.timeout(name), stopped=name)

    def act(self, action):
        return self.follow(self.inner.act(action))

    def link_up(self, other, *, connection):
        self.follow(self.inner.link_up(other, connection=connection))

    def link_down(self, other, *, connection):
        self.follow(self.inner.link_down(other, connection=connection))

    def opened(self, other, instead_of, *, connection):
        self.follow(self.inner.opened(other, instead_of, connection=connection))

    def open_failed(self, other):
        self.follow(self.inner.open_failed(other))


class ReturningMutable(Mutable):
    def returned(self, other, message):
        self.follow(self.inner.returned(other, message))


class Listing(Mutable):
    def timers(self):
        return self.inner.timers()


class ReturningListing(ReturningMutable, Listing):
    pass


def with_class_nodes(network):
    classes = {False: Listing, True: ReturningListing}
    if "reset" in network.nodes["a"].features:
        classes = {False: Mutable, True: ReturningMutable}
    nodes = {n: classes[isinstance(a, ReturningAutomaton)](a) for n, a in network.nodes.items()}
    return replace(network, nodes=nodes)


def local_state(node):
    automaton = getattr(node, "inner", node)
    return automaton.phase, automaton.fuel


def avoids(name, phase, prefix):
    """Return the property that node "a" or "b" is not in this phase."""
    props = {"a": lambda a: local_state(a)[0] != phase, "b": lambda b: local_state(b)[0] != phase}
    props[name].__name__ = f"{prefix}_{name}{phase}"
    return props[name]


def properties():
    goals = [(name, phase) for name in "ab" for phase in range(PHASES)]
    kinds = ("always", "when_quiescent", "eventually_always")
    result = {kind: [avoids(*goal, kind) for goal in goals] for kind in kinds}
    pairs = [(avoids(*goals[i - 2], "p"), avoids(*goal, "q")) for i, goal in enumerate(goals)]
    return {**result, "leads_to": pairs, "terminates": True}


def random_options(random, names):
    """Return a valid combination of transport, time, capacity and budgets."""
    optional = {
        "crashes": (1, 1, 2, ALL, {"a": 1}, {"a": 1, "b": ALL}),
        "partitions": (1, 1, 2, ALL),
        "disconnects": (1, 2, ALL),
    }
    options = {
        "transport": random.choice(("link", "tcp")),
        "latency": random.choice((None, None, None, None, 1, 2, (1, 1), (1, 2))),
        "capacity": random.choice((1, 2, 2, 3, ALL)),
    }
    if options["latency"] is None:
        optional["early_timeouts"] = (1, ALL)
    if options["transport"] == "link":
        duplicates = (1,) if options["latency"] else (1, ALL)
        optional |= {"losses": (1, ALL), "duplicates": duplicates, "return_lost": (True,)}
        optional |= {"order": ("any",), "world": ("ideal",), "synchronous": ([tuple(names[-2:])],)}
    options |= {
        key: random.choice(values) for key, values in optional.items() if random.random() < 0.2
    }
    if "partitions" in options:
        options.pop("synchronous", None)
    return options


def random_moves(random, names, may_partition):
    """Return a short sequence of moves."""
    a, b, *rest = random.sample(names, len(names))
    sequences = [[Inject(a, "x")], [Crash(a), Restart(a)], [LinkDown(a, b), LinkUp(a, b)]]
    sequences += [[LinkDown(a, b), LinkUp(b, a)], [LinkUp(a, b)]]
    sequences += [[LinkDown(a, c), Walk(a, b, c)] for c in rest]
    if may_partition:
        sequences += [[Partition(a, [b, *rest]), Heal()], [Partition(a, b, one_way=True), Heal()]]
    return random.choice(sequences)[: random.choice((1, 2, 2))]


def random_network(seed):
    random = Random(seed)
    names = random.choice(("ab", "ab", "ab", "abc"))
    options = random_options(random, names)
    excluded = ("later", "choice", "endless") if "synchronous" in options else ()
    features = tuple(f for f in FEATURES if random.random() < 0.4 and f not in excluded)
    if "reset" in features or random.random() < 0.4:
        features += ("timers",)
    links = list(combinations(names, 2))
    if random.random() < 0.3 and len(links) > 1:
        del links[1]
    nodes = {}
    for name in names:
        peers = names.replace(name, "")
        recipients = "".join(peer for peer in peers if {name, peer} in map(set, links))
        cls = random.choice((Automaton, Automaton, ReturningAutomaton))
        nodes[name] = cls(seed, name, peers, recipients, features, fuel=random.choice((0, 1, 2)))
    may, *moves = (
        random_moves(random, names, "synchronous" not in options)
        for _ in range(random.choice((1, 2, 2, 3)))
    )
    if random.random() < 0.25:
        options |= {"may": may, "at_most": random.choice((1, 2, ALL))}
    return Network(nodes, links, moves, **options, **properties())


def keyed_network(seed):
    """Return a random network whose fault budgets name channels, nodes and groups."""
    network = random_network(seed)
    random = Random(f"keys {seed}")
    names = [*network.nodes]
    links = [link for link in network.links if link not in network.synchronous]
    channels = [*links, *(link[::-1] for link in links), ("a", "a")]
    keys = {
        "crashes": [*names, *combinations(names, 2), tuple(names)],
        "disconnects": [*names, *network.links, network.links[0][::-1]],
    }
    if network.transport == "link":
        keys |= {"losses": [*names, *channels], "duplicates": [*names, *channels]}
    budgets = {}
    for name in random.sample([*keys], random.choice((1, 1, 2))):
        counts = (
            (0, 1, 1, 2) if name == "duplicates" and network.latency else (0, 1, 1, 2, ALL, ALL)
        )
        chosen = random.sample(keys[name], random.choice((1, 2, 3)))
        budgets[name] = {key: random.choice(counts) for key in chosen}
    return replace(network, **budgets)


def restless_network(seed):
    """Return a random network with any number of optional moves, few of them at once."""
    network = random_network(seed)
    random = Random(f"concurrent {seed}")
    sequences = (random_moves(random, [*network.nodes], not network.synchronous) for _ in range(2))
    return replace(
        network,
        moves=network.moves[:1] if random.random() < 0.2 else [],
        may=[move for sequence in sequences for move in sequence],
        at_most=random.choice((ALL, ALL, ALL, 3)),
        concurrent_moves=random.choice((1, 1, 2)),
    )


def parallel_network(seed):
    """Return a random TCP network whose nodes dial at once, and name their connections."""
    random = Random(f"parallel {seed}")
    names = random.choice(("ab",) * 7 + ("abc",))
    connections = random.choice((1, 1, 1, 2, ALL))
    features = ("dial", "parallel", *["pool"] * (connections > 1))
    features += tuple(f for f in ("timers", "later", "choice", "endless") if random.random() < 0.1)
    nodes = {}
    for name in names:
        peers = names.replace(name, "")
        cls = random.choice((Automaton, Automaton, ReturningAutomaton))
        nodes[name] = cls(seed, name, peers, peers, features, fuel=random.choice((1, 1, 2, 2, 3)))
    faults = [{}, {}, {"crashes": {"a": 1}}, {"disconnects": 1}, {"partitions": 1}]
    faults += [{"moves": [random_moves(random, names, may_partition=True)]}] * 2
    return Network(
        nodes,
        [("a", "b")] if connections > 1 and random.random() < 0.5 else [],
        transport="tcp",
        connections=connections,
        latency=random.choice((None, None, None, 1, (1, 1))),
        capacity=random.choice((1, 2, 2, 3, ALL)),
        **random.choice(faults),
        **properties(),
    )


def lossy_network(seed):
    """Return a small random network on the default transport, and its rates of loss."""
    random = Random(f"loss {seed}")
    names = random.choice(("ab", "ab", "ab", "abc"))
    chances = {"timers": 0.8, "endless": 0.7, "choice": 0.4, "durable": 0.5}
    chances |= dict.fromkeys(("later", "reset", "actions"), 0.1)
    classes = (Relay, Relay, ReturningRelay)
    if random.random() < 0.25:
        classes = (Automaton, ReturningAutomaton)
        chances |= {"timers": 0.3, "endless": 0.1, "self": 0.3, "dial": 0.2}
    features = tuple(name for name, chance in chances.items() if random.random() < chance)
    nodes = {}
    for name in names:
        peers = names.replace(name, "")
        fuel = random.choice((1, 2))
        nodes[name] = random.choice(classes)(seed, name, peers, peers, features, fuel=fuel)
    optional = {
        "order": ("any",),
        "duplicates": (1,),
        "crashes": (1, {"b": 1}, {"b": ALL}),
        "partitions": (1,),
        "return_lost": (True,),
        "losses": (1, ALL),  # the rates replace it
        "latency": (1, (1, 1)),
        "moves": ([random_moves(random, names, may_partition=True)],),
        "may": (random_moves(random, names, may_partition=True),),
    }
    options = {key: random.choice(v) for key, v in optional.items() if random.random() < 0.15}
    if "may" in options:
        options["at_most"] = random.choice((1, 2, ALL))
    links = list(combinations(names, 2))
    options |= {kind: p is True or [random.choice(p)] for kind, p in properties().items()}
    network = Network(nodes, links, capacity=random.choice((2, 3, 4)), **options)
    if random.random() < 0.6:
        return network, random.choice(LOSS_RATES)
    keys = [*names, *links, *(link[::-1] for link in links)]
    chosen = random.sample(keys, random.choice((1, 2, 3)))
    return network, {key: random.choice((*LOSS_RATES, *LOSS_RATES, 0, 1)) for key in chosen}


def radio_network(seed):
    """Return a network with `return_lost="all"`, whose nodes mix unicasts and broadcasts."""
    random = Random(seed)
    names = random.choice(("ab", "ab", "abc"))
    features = "radio", *random.sample(("later", "choice", "self", "durable", "timers"), 1)
    nodes = {}
    for name in names:
        near = names.replace("b", "") if name == "b" else "b"
        fuel = 2 if name == "a" else 1
        nodes[name] = ReturningAutomaton(seed, name, near, near, features, fuel=fuel)
    outages = [{"crashes": 1}, {"partitions": 1}, {"moves": [Crash("b")]}]
    outages += [{"moves": [[Partition("a", [*names[1:]], one_way=True), Heal()]]}]
    outages += [{"crashes": 1, "synchronous": [("a", "b")]}]
    others = [{}, {"losses": 1}, {"duplicates": 1}, {"order": "any"}, {"latency": 1}]
    others += [{"disconnects": 1}, {"order": "any", "duplicates": ALL}]
    options = random.choice(outages) | random.choice(others)
    links = [("b", name) for name in names if name != "b"]
    return Network(nodes, links, return_lost="all", **options, **properties())
