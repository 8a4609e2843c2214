"""Seeded random networks with latencies and timers, small enough for a search of exact ticks.

`FEATURES` has an example of everything that a network can use. The tests of zones keep it complete,
and `is_accepted` asks the checker which of the examples zones accept.
"""

from dataclasses import dataclass, replace
from functools import cache, partial
from random import Random
from zlib import crc32

from roamcheck import (
    ALL,
    IN_RANGE,
    LATER,
    Change,
    Close,
    Crash,
    Heal,
    Inject,
    LinkDown,
    LinkUp,
    Network,
    Node,
    Note,
    Open,
    Partition,
    ResetTimer,
    Restart,
    load,
)
from roamcheck.checker.core.check_network import NetworkCheck
from roamcheck.checker.core.dispatch import TABLED
from roamcheck.checker.core.zones.coverage import suits_zones
from roamcheck.checker.support.options import EngineOptions
from roamcheck.model.property_flags import needs_rest

PHASES = 4

# ---- nodes ---------------------------------------------------------------------------------------


@dataclass(frozen=True)
class Machine:
    """Reacts to each event in a way that its seed and its phase decide."""

    seed: int
    peer: str
    defers: tuple[str, ...] = ()  # the handlers that may return LATER
    ranges: tuple[tuple[int, int], ...] = ()  # of the timers x and y; random if not given
    receivers: tuple[object, ...] = ()  # besides the peer
    requests: tuple[object, ...] = ()  # which follow its messages
    timer_names: str = "xy"
    phase: int = 0
    fuel: int = 2  # how often it may still send

    def dice(self, *key):
        return Random(crc32(repr((self.seed, *key)).encode()))

    def range_of(self, name):
        if self.ranges:
            return self.ranges["xy".index(name)]
        low = self.dice(name).choice([0, 0, 1, 2, 3])
        return low, max(1, low + self.dice(name, 1).choice([0, 0, 1, 2]))

    def timers(self):
        chance = 0.7 if self.ranges else 0.55
        running = (
            name for name in self.timer_names if self.dice(self.phase, name).random() < chance
        )
        return {name: self.range_of(name) for name in running}

    def react(self, handler, event=None, chance=0.3):
        dice = self.dice(self.phase, handler, event)
        if handler in self.defers and dice.random() < 0.35:
            return LATER
        sends = []
        if self.fuel and dice.random() < chance:
            to = dice.choice([self.peer, *self.receivers])
            sends = [(to, dice.choice("pq")) for _ in range(dice.choice([1, 1, 2]))]
            sends += self.requests
        after = replace(self, phase=dice.randrange(PHASES), fuel=self.fuel - bool(sends))
        resets = [ResetTimer(name) for name in after.timers() if dice.random() < 0.25]
        return after, [*sends, *resets]

    def timeout(self, name):
        return self.react("timeout", name, 0.6)

    def receive(self, sender, message):
        return self.react("receive", message, 0.5)

    def returned(self, receiver, message):
        return self.react("returned", chance=0)


class Starter(Machine):
    def start(self):
        return self.react("start", chance=1)

    def restart(self):
        return replace(self, phase=self.phase // 2)


class Neighbour(Machine):
    def link_up(self, other):
        return self.react("link_up")

    def opened(self, other, instead_of):
        return self.react("opened")

    def open_failed(self, other):
        return self.react("open_failed", chance=0)

    def link_down(self, other):
        return self.react("link_down", chance=0)


class Actor(Machine):
    def actions(self):
        return ["act"] if self.dice(self.phase, "actions").random() < 0.5 else []

    def act(self, action):
        return self.react("act")


class Chooser(Machine):
    def timeout(self, name):
        for way in range(2):
            if (result := self.react("timeout", (name, way))) is not LATER:
                yield result


class NoteTaker(Machine):
    def noted(self, word):
        return replace(self, fuel=0)


class Scanner(Node):
    """Defers the timer x in odd phases, during which y, with a minimum of 0, may restart x."""

    def __init__(self, seed, peer, **_):
        dice = Random(seed)
        self.peer = peer
        self.period = dice.choice([1, 2, (1, 2)])
        self.scan = 0, dice.randint(4, 5)
        self.phase = 0
        self.fuel = 2

    def start(self):
        self.set_timer("x", self.period)

    def timeout(self, name):
        if name == "x" and self.phase % 2:
            return LATER
        self.phase += 1
        if self.phase < PHASES:
            self.set_timer("x", self.period)
        if self.phase == 1:
            self.set_timer("y", self.scan)
        elif self.phase == 2:
            self.fuel -= 1
            self.send(self.peer, "p")
        return None

    def receive(self, sender, message):
        self.cancel_timer("x")


@dataclass(frozen=True)
class Monitor:
    latest: str = ""

    def sent(self, sender, to, message):
        return Monitor("sent")

    def arrived(self, sender, to, message):
        return Monitor("arrived")


# ---- properties and moves ------------------------------------------------------------------------


def avoids(node, phase, kind):
    def holds(net):
        return net.nodes[node].phase != phase

    def pair(a, b):
        return (a.phase, b.phase, a.fuel) == (phase, "ab".index(node), 1)

    function = pair if kind == "sometimes" else holds
    function.__name__ = function.__qualname__ = f"{kind}_{node}{phase}"
    return function


def never_jumps(before: Machine | Scanner, after: Machine | Scanner):
    return (before.phase, after.phase, after.fuel) != (3, 1, 0)


def has_short_queues(net):
    return len(net.in_flight) < 3


def once(**effects):
    """Return the keywords for a move of the user's, which has these effects once."""

    def changes(environment):
        return "once" if environment & 2 else Change(environment=environment | 2, **effects)

    return {"environment": 0, "settles": [changes], "kind": Neighbour}


def tells_of_rest(environment):
    if environment & 1:
        return "once"
    return Change(environment=environment | 1, tells=[("b", "rest")])


# ---- features ------------------------------------------------------------------------------------

LINK = "a", "b"
RELINKS = {"moves": [[LinkDown(*LINK), LinkUp(*LINK)]]}
INJECTS = {"may": [Inject("a", "p")]}
RESTS = {"environment": 0, "on_rest": tells_of_rest, "background": ["y"]}
SYNCHRONOUS = {"synchronous": [LINK], "partitions": 0, "moves": []}  # it excludes partitions
DEFERS = {"defers": ("timeout",)}
BESIDE_ZERO = {**DEFERS, "ranges": ((1, 2), (0, 4))}
NODE_SETTINGS = "defers", "ranges", "receivers", "requests"

# The keywords of `Network`, the `NODE_SETTINGS` of `Machine`, the nodes' class as `kind`, and
# further nodes as `others`. An example is named after what it shows, with any detail after a colon.
FEATURES = {
    # The keywords of Network. Each network has a latency and five kinds of property.
    **{name: {} for name in ("latency", "always", "every_step", "when_quiescent")},
    **{name: {} for name in ("eventually_always", "sometimes")},
    "nodes": {"second_start": True},
    "links": {"links": [], "moves": [LinkUp(*LINK)]},
    "moves": {"moves": [Inject("a", "q"), Inject("b", "p")]},
    "may": {"may": [LinkDown, LinkUp], "at_most": 2},
    "at_most": {**INJECTS, "at_most": 1},
    "concurrent_moves": {**INJECTS, "concurrent_moves": 1},
    "concurrent_moves:deferred": {**INJECTS, "concurrent_moves": 1, **BESIDE_ZERO},
    "order": {"order": "any"},
    "duplicates": {"duplicates": 1},
    "losses": {"losses": 1},
    "losses:all": {"losses": ALL},
    "return_lost": {"losses": 1, "return_lost": True},
    "return_lost:all": {"partitions": 1, "return_lost": "all"},
    "synchronous": {**SYNCHRONOUS, **DEFERS},
    "synchronous:deferred": {**SYNCHRONOUS, "defers": ("receive",), "kind": Machine},
    "early_timeouts": {"early_timeouts": 0},
    "world": {"world": "ideal", "disconnects": 1, "kind": Neighbour},
    "environment": once(),
    "settles": once(tells=[("b", "q")]),
    "constraint": {"constraint": has_short_queues},
    "terminates": {"terminates": True},
    "leads_to": {"leads_to": [(avoids("a", 0, "trigger"), avoids("b", 0, "goal"))]},
    "harmless": {"harmless": ["os.kill"]},
    "sealed": {},  # only for programs, which have a check of their own
    "describe": {"describe": str.upper},
    "transport": {"transport": "link", **RELINKS},
    "transport:tcp": {"transport": "tcp"},
    "connections": {"transport": "tcp", "connections": 2},
    "late_accepts": {"transport": "tcp", "late_accepts": True},
    "crashes": {"crashes": 1},
    "atomic_handlers": {"crashes": {"a": 1}, "atomic_handlers": False},
    "partitions": {"partitions": 1},
    "disconnects": {"disconnects": 1},
    "capacity": {"capacity": 2},
    "symmetric": {"symmetric": [["c", "d"]], "others": {"c": Monitor(), "d": Monitor()}},
    "converges_within": {"converges_within": 5},
    "on_rest": {**RESTS, "background": ["x", "y"]},
    "on_rest:deferred": {**RESTS, **BESIDE_ZERO},
    "on_rest:class": {**RESTS, "kind": Scanner},
    "background": RESTS,
    "time_limit": {"time_limit": 3},
    "strongly_fair": {"strongly_fair": ["deliver", "timeout"]},
    # Moves.
    "Inject": {"moves": [Inject("b", "q")]},
    "Walk": RELINKS,
    "Crash": {"moves": [Crash("a")]},
    "Restart": {"moves": [[Crash("b"), Restart("b")]]},
    "Partition": {"moves": [Partition(*LINK, one_way=True)]},
    "Heal": {"moves": [[Partition(*LINK), Heal()]]},
    # The fields of Change.
    "falls": once(falls=[LINK]),
    "opens": {**once(opens=[LINK]), "links": []},
    "tells": once(tells=[("a", "p"), ("b", "p")]),
    "cuts": once(cuts=[LINK]),
    "forgets": once(forgets=["a"]),
    "follows": once(follows=[(*LINK, None)]),
    "meets": {**once(meets=[LINK]), "links": []},
    "parts": once(parts=[LINK]),
    "failed_opens": {**once(failed_opens=[LINK]), "links": []},
    # Handlers.
    "timers": {"ranges": ((0, 2), (0, 3))},
    "timers:zero": {"ranges": ((0, 0), (1, 3)), **DEFERS},
    "timeout": DEFERS,
    "timeout:beside a minimum of 0": BESIDE_ZERO,
    "timeout:class": {"kind": Scanner},
    "timeout:choices": {"kind": Chooser},
    "receive": {"defers": ("receive",)},
    "receive:from itself": {"receivers": ("a",)},
    "receive:by radio": {"receivers": (IN_RANGE,)},
    "returned": {"moves": [LinkDown(*LINK)]},
    "start": {"kind": Starter},
    "restart": {"kind": Starter, "crashes": {"b": 1}},
    "actions": {"kind": Actor},
    "act": {"kind": Actor, "defers": ("act", "timeout")},
    "link_up": {"kind": Neighbour, "links": [], "moves": [LinkUp("b", "a")]},
    "opened": {"kind": Neighbour, **RELINKS},
    "link_down": {"kind": Neighbour, "disconnects": 1},
    "open_failed": {**once(failed_opens=[("b", "a")]), "links": [], **DEFERS},
    "noted": {"kind": NoteTaker, "requests": (Note("b", "word"),)},
    "sent": {"others": {"monitor": Monitor()}},
    "arrived": {"others": {"monitor": Monitor()}, "losses": 1},
    # Requests.
    "ResetTimer": {},
    "Note": {"kind": NoteTaker, "requests": (Note("b", "word"),), **DEFERS},
    "Open": {"kind": Starter, "requests": (Close("b"), Open("b"))},
    "Close": {"kind": Starter, "requests": (Close("b"),)},
}


def timed_network(seed, *features):
    """Return a random network with these features."""
    dice = Random(seed)
    keywords = {"defers": dice.choice([(), (), ("timeout",), ("timeout", "receive")])}
    for name in features:
        keywords |= FEATURES[name]
    kind = keywords.pop("kind", Machine)
    settings = {name: keywords.pop(name) for name in NODE_SETTINGS if name in keywords}
    others = keywords.pop("others", {})
    requests = settings.pop("requests", ())
    a = kind(2 * seed, "b", requests=requests, **settings)
    # Two busy nodes have too many states.
    settings |= {"timer_names": dice.choice(["", "x", "x", "xy"]), "fuel": 1}
    starts = [{"a": a, "b": kind(2 * seed + 1, "a", **settings), **others}]
    if keywords.pop("second_start", False):
        starts.append({**starts[0], "b": kind(2 * seed + 2, "a", **settings)})
    lasting = [avoids(node, phase, "lasting") for node in "ab" for phase in range(PHASES)]
    if "on_rest" in keywords:
        lasting.append(needs_rest(avoids("a", PHASES, "rests")))
    return Network(
        starts,
        latency=dice.choice([1, 1, 2, (1, 2), (1, 1), (2, 2), (1, 3)]),
        always=[avoids("b", dice.randrange(1, PHASES), "always")],
        every_step=[never_jumps],
        when_quiescent=[avoids("a", dice.randrange(PHASES), "quiescent")],
        sometimes=[avoids("b", dice.randrange(PHASES), "sometimes")],
        eventually_always=lasting,
        **keywords,
    )


def check_of(system):
    return NetworkCheck(system.builder(), TABLED, EngineOptions())


@cache
def is_accepted(feature):
    """Return whether zones may search a network with this feature."""
    check = check_of(load(timed_network(0, feature)))
    return check.builder.with_model(partial(suits_zones, check))


def feature_pairs(seed):
    """Return all features that zones accept, in random pairs. The last few may stay alone."""
    left = [name for name, keywords in FEATURES.items() if keywords and is_accepted(name)]
    Random(seed).shuffle(left)
    pairs = []
    while left:
        name = left.pop()
        fitting = [other for other in left if FEATURES[name].keys().isdisjoint(FEATURES[other])]
        pairs.append((name, *fitting[:1]))
        left = [other for other in left if other not in pairs[-1]]
    return pairs
