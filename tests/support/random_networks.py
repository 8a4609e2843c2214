"""Seeded random networks with small, finite state spaces.

The seed fixes the behaviour. `Style` changes only how that behaviour is written in Python.
"""

from dataclasses import dataclass, make_dataclass
from functools import cache
from itertools import combinations
from random import Random
from typing import NamedTuple

from roamcheck import (
    LATER,
    Change,
    Close,
    Crash,
    Inject,
    LinkDown,
    LinkUp,
    Network,
    Open,
    Restart,
    Walk,
)

PHASES = 3
TIMER_SECONDS = 0.002


@dataclass(frozen=True)
class Ping:
    bit: int


@dataclass(frozen=True)
class Pong:
    bit: int


class TuplePing(NamedTuple):
    bit: int


class TuplePong(NamedTuple):
    bit: int


@dataclass(frozen=True)
class Style:
    named_tuples: bool = False
    generators: bool = False
    names: tuple[str, ...] = ("a", "b", "c")
    unread_field: bool = False  # records the last event, so it splits states

    @property
    def messages(self):
        return (TuplePing, TuplePong) if self.named_tuples else (Ping, Pong)

    def collect(self, items):
        return (item for item in items) if self.generators else list(items)


PLAIN = Style()


@cache
def node_class(seed, size, style):
    """Return a node class whose handlers are random functions of the phase and the event.

    Each handler call that sends costs one unit of fuel, which keeps the channels finite.
    """
    names, dials = style.names[:size], Random(f"{seed} dials").random() < 0.35

    def is_periodic(node):
        return seed % 5 == 2 and node.number == 0

    def outcome(node, rng, event):
        phase = rng.choice([node.phase, rng.randrange(PHASES)])
        if event == "timeout" and is_periodic(node):
            phase = (node.phase + 1) % PHASES
        peer = names[(node.number + rng.randrange(1, size)) % size]
        sends = []
        if node.fuel and rng.random() < 0.7:
            for _ in range(rng.choice([1, 1, 2])):
                target = peer if rng.random() < 0.9 else names[node.number]
                sends.append((target, rng.choice(style.messages)(int(rng.random() < 0.2))))
            if dials and rng.random() < 0.6:
                sends[1:] = rng.choice([[Open(peer)], [Close(peer)], [Close(peer), Open(peer)]])
        unread = [event == "receive"] * style.unread_field
        after = type(node)(node.number, phase, node.fuel - bool(sends), *unread)
        return after, style.collect(sends)

    def react(node, event, *details):
        rng = Random(repr((seed, node.number, node.phase, event, details)))
        if event in ("receive", "timeout") and rng.random() < 0.12:
            return LATER
        if event in ("receive", "timeout", "start") and rng.random() < 0.25:
            return (outcome(node, rng, event) for _ in range(2))
        return outcome(node, rng, event)

    def timers(node):
        rng = Random(repr((seed, node.number, node.phase)))
        name = rng.choice(["tick", "tick", names[(node.number + 1) % size]])
        return {name: TIMER_SECONDS} if is_periodic(node) or rng.random() < 0.25 else {}

    def receive(node, sender, message):
        return react(node, "receive", style.messages.index(type(message)), message.bit)

    methods = {
        "receive": receive,
        "timers": timers,
        "start": lambda node: react(node, "start"),
        "timeout": lambda node, name: react(node, "timeout"),
        "link_up": lambda node, other: react(node, "link_up"),
        "link_down": lambda node, other: react(node, "link_down"),
        "opened": lambda node, other, instead_of: react(node, "opened"),
        "open_failed": lambda node, other: react(node, "open_failed"),
    }
    if seed % 2:
        methods["restart"] = lambda node: node
    if seed % 3 == 0:
        methods["returned"] = lambda node, other, message: react(node, "returned")
    fields = [("number", int), ("phase", int), ("fuel", int)]
    fields += [("unread", bool)] * style.unread_field
    methods["__module__"] = __name__
    if style.named_tuples:
        return type("Process", (NamedTuple("Fields", fields),), {**methods, "__slots__": ()})
    return make_dataclass("Process", fields, namespace=methods, frozen=True)


def random_moves(rng, names, style):
    """Return a few moves, as the keywords of `Network`."""
    first, second = rng.sample(names, 2)

    def message():
        return rng.choice(style.messages)(0)

    def function_move(target, content):
        def poke(environment):
            return (
                "done"
                if environment
                else Change(tells=style.collect([(target, content)]), environment=1)
            )

        return poke

    tell = Inject(first, message())
    sequences = [
        [tell],
        [tell, Inject(second, message())],
        [Crash(second)],
        [Crash(second), Restart(second)],
        [LinkDown(first, second)],
        [LinkDown(first, second), LinkUp(second, first)],
        [Walk(first, second, None), tell],
        [function_move(second, message())],
    ]
    optional = [[], [], [], [tell], [Crash(first)], [function_move(n, message()) for n in names]]
    return {
        "moves": style.collect(map(style.collect, rng.sample(sequences, rng.choice([1, 1, 2])))),
        "may": style.collect(rng.choice(optional)),
        "at_most": 1,
        "environment": 0,
    }


def random_properties(rng, names, process, style):
    """Return a property of every kind, as the keywords of `Network`."""

    def condition(name, expected):
        number, phase, other = (rng.randrange(n) for n in (len(names), PHASES, PHASES))

        def of_each(p: process):
            return ((p.number, p.phase) == (number, phase)) == expected

        def of_pair(p: process, q: process):
            return ((p.phase, q.phase) == (phase, other)) == expected

        def of_network(net):
            is_running = names[number] not in net.down
            return (is_running and net.nodes[names[number]].phase == phase) == expected

        function = rng.choice([of_each, of_pair, of_network])
        function.__name__ = name
        return function

    return {
        "always": style.collect([condition("invariant", False)]),
        "when_quiescent": style.collect([condition("quiescent", False)]),
        "eventually_always": style.collect([condition("stable", False)]),
        "sometimes": style.collect([condition("reachable", True)]),
        "leads_to": style.collect([(condition("premise", True), condition("goal", False))]),
        "terminates": True,
    }


def random_network(seed, style=PLAIN, **overrides):
    """Return the network of this seed, with some `Network` keywords replaced."""
    rng = Random(seed)
    size = rng.choice([2, 2, 2, 3])
    names, process = style.names[:size], node_class(seed, size, style)
    unread = [False] * style.unread_field
    initial = [
        # Sorted, so that renaming the nodes also changes the order of slots and steps.
        {
            name: process(n, phase, int(n < 2), *unread)
            for name, n in sorted(zip(names, range(size), strict=True))
        }
        for phase in range(rng.choice([1, 1, 1, 2]))
    ]
    options = {
        "links": style.collect(combinations(names, 2)),
        "order": rng.choice(["fifo", "any"]),
        "world": rng.choice(["real", "real", "ideal"]),
        **rng.choice([{}, {}, {}, {"losses": 1}, {"duplicates": 1}, {"early_timeouts": 1}]),
        **rng.choice([{}] * 7 + [{"losses": 1, "return_lost": True}]),
        **random_moves(rng, names, style),
        **random_properties(rng, names, process, style),
    }
    if rng.random() < 0.15:  # without liveness, the checker takes other code paths
        options |= {
            "when_quiescent": (),
            "eventually_always": (),
            "leads_to": (),
            "terminates": False,
        }
    return Network(style.collect(initial), **options | overrides)
