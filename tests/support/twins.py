"""Randomized and mobile protocols that are live, each with a buggy twin that is not."""

import re

# The text after `#!` replaces its line in the buggy twin.
MODELS = {
    "philosophers": """
import random
from roamcheck import Network, Node

class Fork(Node):
    def __init__(self):
        self.free = True
    def receive(self, sender, message):
        if message == "take":
            self.send(sender, self.free)
        self.free = message == "drop"

class Philosopher(Node):
    def __init__(self, left, right):
        self.sides, self.wanted, self.held = (left, right), (), 0
    def timers(self):
        return ["go"]
    def timeout(self, name):
        if not self.wanted:
            self.wanted = random.choice([self.sides, self.sides[::-1]])
        elif self.held < 2:
            self.send(self.wanted[self.held], "take")
        else:
            self.give_up()
    def receive(self, sender, is_granted):
        if is_granted:
            self.held += 1
        elif self.held:
            self.give_up()
    def give_up(self):
        for fork in self.wanted[: self.held]:
            self.send(fork, "drop")
        self.wanted, self.held = (), 0

def hungry(p0):
    return p0.held < 2

def somebody_eats(p0, p1, p2):
    return 2 in (p0.held, p1.held, p2.held)  #! return p0.held == 2

def model():
    seats = {f"p{k}": (f"f{k}", f"f{(k + 1) % 3}") for k in range(3)}
    nodes = {p: Philosopher(*forks) for p, forks in seats.items()}
    nodes |= {f"f{k}": Fork() for k in range(3)}
    links = [(p, fork) for p, forks in seats.items() for fork in forks]
    both = links + [(fork, p) for p, fork in links]
    return Network(nodes, links, synchronous=both, leads_to=[(hungry, somebody_eats)])
""",
    "herman": """
import random
from itertools import product
from roamcheck import Network, Node

SIZE = 5  #! SIZE = 4

class Ring(Node):
    def __init__(self, bits):
        self.bits = bits
    def timers(self):
        return ["round"]
    def timeout(self, name):
        old = self.bits
        self.bits = tuple(
            random.randint(0, 1) if old[k] == old[k - 1] else old[k - 1] for k in range(SIZE)
        )

def one_token(ring):
    return sum(ring.bits[k] == ring.bits[k - 1] for k in range(SIZE)) == 1

def model():
    starts = [{"ring": Ring(bits)} for bits in product((0, 1), repeat=SIZE)]
    return Network(starts, eventually_always=[one_token])
""",
    "backoff": '''
import random
from roamcheck import Network, Node

WAITS = (1, 5)  #! WAITS = (1, 2)

class Contender(Node):
    """Root contention: after crossed requests, each waits for a short or a long time."""
    def __init__(self, other):
        self.other, self.role, self.has_asked = other, None, False
    def start(self):
        self.timeout("wait")
    def timeout(self, name):
        self.has_asked = True
        self.send(self.other, "ask")
    def receive(self, sender, message):
        if message == "yes":
            self.role = "child"
        elif self.has_asked:
            self.has_asked = False
            self.set_timer("wait", random.choice(WAITS))
        else:
            self.role = "root"
            self.cancel_timer("wait")
            self.send(self.other, "yes")

def elected(a, b):
    return {a.role, b.role} == {"root", "child"}

def model():
    nodes = {"a": Contender("b"), "b": Contender("a")}
    return Network(nodes, latency=1, eventually_always=[elected])
''',
    "choose_order": '''
import random
from roamcheck import Network, Node

class Hopper(Node):
    """A jammer wins only if it can see which channel was drawn."""
    def __init__(self):
        self.done = False
    def timers(self):
        return [] if self.done else ["hop"]
    def timeout(self, name):
        jammed, mine = self.choose([1, 2]), random.choice([1, 2])
        #! mine, jammed = random.choice([1, 2]), self.choose([1, 2])
        self.done = mine != jammed

def done(radio):
    return radio.done

def model():
    return Network({"radio": Hopper()}, eventually_always=[done])
''',
    "bounded_walk": """
import random
from roamcheck import Network, Node

class Client(Node):
    def __init__(self):
        self.window, self.done = 0, False
    def timers(self):
        return [] if self.done else ["retry"]
    def timeout(self, name):
        self.window = max(0, self.window + random.choice([-1, 1]))
        self.done = self.window == 2  #! self.done = self.window == -2

def done(client):
    return client.done

def small(client):
    return client.window < 4

def model():
    return Network({"client": Client()}, constraint=small, eventually_always=[done])
""",
    "set_order": """
import random
from roamcheck import Network, Node

class Client(Node):
    def __init__(self):
        self.tried, self.done = "x", False
    def timers(self):
        return [] if self.done else ["retry"]
    def timeout(self, name):
        servers = list({"x", "y", "z", "me"} - {"me"})
        self.done = random.choice(servers) == "z"  #! self.done = random.choice(servers[:2]) == "z"

def done(client):
    return client.done

def model():
    return Network({"client": Client()}, eventually_always=[done])
""",
    "gossip": """
import random
from roamcheck import Inject, Network, Node

NAMES = ("a", "b", "c")

class Peer(Node):
    def __init__(self):
        self.rumours = set()

    def start(self):
        self.set_timer("gossip", 3)

    def timeout(self, name):
        self.send(random.choice([n for n in NAMES if n != self.name]), ("push", self.rumours))
        self.set_timer("gossip", 3)

    def receive(self, sender, message):
        kind, rumours = message
        self.rumours |= rumours  #! self.rumours = rumours

def everyone_knows(p: Peer):
    return "x" in p.rumours

def model():
    news = Inject("a", ("push", frozenset("x")))
    nodes = {n: Peer() for n in NAMES}
    return Network(nodes, moves=[news], latency=1, eventually_always=[everyone_knows])
""",
    "mule": """
from roamcheck import Network, Node, Walk

class Carrier(Node):
    def __init__(self, has=False):
        self.has = has
    def link_up(self, other):
        if self.has:
            self.send(other, "event")
            self.has = True  #! self.has = self.name != "sensor"
    def opened(self, other, instead_of):
        self.link_up(other)
    def receive(self, sender, message):
        self.has = True

def arrived(sink):
    return sink.has

def model():
    nodes = {"sensor": Carrier(True), "mule": Carrier(), "sink": Carrier()}
    may = [Walk("mule", leaves="sink", joins="sensor"),
           Walk("mule", leaves="sensor", joins="sink")]
    return Network(nodes, [("mule", "sink")], may=may, transport="link",
                   eventually_always=[arrived], strongly_fair=["walk", "deliver"])
""",
}


def source(name, is_buggy=False):
    """Return the source of a model, or of its twin."""
    return re.sub(r"(?m)^( *)(.*?)\s+#! (.*)", r"\1\3" if is_buggy else r"\1\2", MODELS[name])
