"""Tiny networks without bugs, whose histories `histories.py` compares with those of a hunt."""

from collections.abc import Callable
from typing import NamedTuple

from roamcheck import (
    Change,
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
    pubsub,
)
from support.histories import age, count, flight, order, place, race, receiver_log, sender_log

A, B, C = "n00", "n01", "n02"
PAIR = {A: [B], B: [A]}
LINE = {A: [B], B: [A, C], C: [B]}
VIEWS = count, order, place, flight, race
LOG_LENGTH = 4


class Probe(NamedTuple):
    model: Callable[..., Network]  # of a graph
    graph: dict[str, list[str]]
    views: tuple[Callable, ...] = VIEWS
    loggers: tuple[str, ...] = ()  # the nodes whose logs the views read
    properties: tuple[str, ...] = ()


class Talker(Node):
    """A sends to B at its start and at one timeout. Each node logs its first inputs."""

    durable = ("log", "acts_left")

    def __init__(self, log_length):
        self.log_length = log_length
        self.log = ()
        self.acts_left = 2

    def note(self, what):
        self.log = (*self.log, what)[: self.log_length]

    def start(self):
        self.note("start")
        if self.name == A:
            self.begin()

    def begin(self):
        self.send(B, "first")
        self.set_timer(B, 1)

    def timeout(self, name):
        self.note("timeout")
        self.send(B, "second" if self.log_length else "first")  # equal messages save states

    def receive(self, sender, message):
        self.note(message)

    def link_down(self, other):
        self.note("down")

    def link_up(self, other):
        self.note("up")


class Actor(Talker):
    def actions(self):
        return ["go"] if self.name == A and self.acts_left else []

    def act(self, action):
        self.acts_left -= 1
        self.note(action)


class Redialler(Talker):
    def link_down(self, other):
        self.note("down")
        if self.name == A:
            self.open(other)


class SecondDialler(Talker):
    """A opens a second connection, on which a message can overtake the first."""

    def begin(self):
        self.send(B, "first")
        self.open(B)

    def link_up(self, other):
        self.note("up")
        if self.name == A:
            self.send(B, "second")


class Acknowledged(Talker):
    def returned(self, other, message):
        self.note(f"{message} returned")


class Echo(Talker):
    """B answers, so a crash can cut a delivery too."""

    def receive(self, sender, message):
        self.note(message)
        if self.name == B:
            self.send(A, "answer")


class Burst(Talker):
    def begin(self):
        for number in "1234":
            self.send(B, number)


class Beats(Talker):
    """One message, which eight silent timeouts may overtake."""

    def begin(self):
        self.beats_left = 8
        self.send(B, "first")
        self.set_timer("beat", 2)

    def timeout(self, name):
        self.beats_left -= 1
        if self.beats_left:
            self.set_timer("beat", 2)


class Stream(Node):
    """Forty messages in turn, and no timer from which a hunt could guess how long that takes."""

    def __init__(self, log_length):
        pass

    def start(self):
        if self.name == A:
            self.send(B, 1)

    def receive(self, sender, number):
        if number < 40:
            self.send(sender, number + 1)


def poke(environment):
    return Change(environment=1 - environment)


def calm(environment):
    return Change(environment=0) if environment else "nothing is new"


def has_short_log(n00):
    return len(n00.log) <= LOG_LENGTH


def network(kind=Talker, *, graph=PAIR, logs=False, ages=False, **keywords):
    """Return a probe with these keywords of `Network`. `logs` and `ages` add their views."""

    def model(graph):
        return Network({name: kind(LOG_LENGTH if logs else 0) for name in graph}, graph, **keywords)

    if logs:
        return Probe(model, graph, (*VIEWS, sender_log, receiver_log), loggers=(A, B))
    return Probe(model, graph, (*VIEWS, age) if ages else VIEWS)


LINKS = [LinkUp, LinkDown]
POKES = {"may": [poke], "at_most": 2, "environment": 0}


def network_probes(latency):
    def probe(kind=Talker, **keywords):
        return network(kind, **{"latency": latency, **keywords})

    def tcp(kind=Talker, **keywords):
        return probe(kind, transport="tcp", **keywords)

    return {
        # Budgets of one, since a second fault hides what is wrong with the last.
        "a crash": probe(crashes=1, logs=True),
        "a partition": probe(partitions=1, logs=True),
        "a cut handler": probe(Echo, crashes=1, atomic_handlers=False, logs=True),
        "a crash and a partition": probe(crashes=1, partitions=1),
        "a crash and a loss": probe(crashes=1, losses=1),
        "a crash and a link": probe(crashes=1, may=LINKS, at_most=1),
        "a partition and a disconnect": probe(Redialler, partitions=1, disconnects=1),
        "a loss and a duplicate in a burst": probe(Burst, losses=1, duplicates=1, logs=True),
        "a partition in a burst": probe(Burst, partitions=1, logs=True),
        # Long waits.
        "beats": probe(Beats, ages=True),
        "a link among beats": probe(Beats, may=LINKS, at_most=1, ages=True),
        "a partition among beats": probe(Beats, partitions=1, ages=True),
        "a link in a stream": probe(
            Stream, may=LINKS, at_most=1, ages=True, latency=latency and (1, latency)
        ),
        # Budgets of two.
        "losses": probe(losses=2, logs=True),
        "losses in a burst": probe(Burst, losses=2, logs=True),
        "duplicates": probe(duplicates=2, logs=True),
        "crashes": probe(crashes=2, logs=True),
        "cut handlers": probe(crashes=2, atomic_handlers=False, logs=True),
        "partitions": probe(partitions=2, logs=True),
        "disconnects": probe(Redialler, disconnects=2, logs=True),
        "keyed budgets": probe(losses={(A, B): 2}, crashes={B: 2}),
        # Moves.
        "links": probe(may=LINKS, at_most=2, logs=True),
        "Walk": probe(may=[Walk], at_most=2, graph=LINE),
        "Crash": probe(may=[Crash, Restart], at_most=2, logs=True),
        "Partition": probe(may=[Partition([A], [B]), Heal()], at_most=2, logs=True),
        "Inject": probe(may=[Inject(B, "news")], at_most=2, logs=True),
        "moves": probe(moves=[[LinkDown(A, B), LinkUp(A, B)]], logs=True),
        "actions": probe(Actor, logs=True),
        "on_rest": probe(**POKES, on_rest=calm),
        "settles": probe(**POKES, settles=[calm]),
        "concurrent_moves": probe(may=LINKS, at_most=2, concurrent_moves=1),
        # Other rules for links.
        "ideal world": probe(may=LINKS, at_most=2, world="ideal"),
        "losses in any order": probe(losses=2, order="any", logs=True),
        "duplicates in any order": probe(duplicates=2, order="any", logs=True),
        "return_lost": probe(Acknowledged, losses=2, return_lost=True, logs=True),
        "return_lost in a crash": probe(Acknowledged, crashes=1, return_lost="all", logs=True),
        "return_lost in a partition": probe(
            Acknowledged, partitions=1, return_lost="all", logs=True
        ),
        "synchronous crashes": probe(Echo, synchronous=[(A, B)], crashes=2, logs=True),
        "synchronous links": probe(Echo, synchronous=[(A, B)], may=LINKS, at_most=2, logs=True),
        "synchronous cuts": probe(
            Echo, synchronous=[(A, B)], crashes=2, atomic_handlers=False, logs=True
        ),
        "capacity": probe(capacity=1, crashes=1, losses=1, logs=True),
        "liveness": probe(crashes=1, eventually_always=[has_short_log]),
        "tcp crashes": tcp(crashes=2),
        "tcp cut handler": tcp(Echo, crashes=1, atomic_handlers=False),
        "tcp partitions": tcp(partitions=2),
        "tcp links": tcp(may=LINKS, at_most=2),
        "tcp disconnects": tcp(Redialler, disconnects=2),
        "tcp late_accepts": tcp(Redialler, disconnects=2, late_accepts=True),
        "tcp connections": tcp(SecondDialler, connections=2, disconnects=1, logs=True),
    }


class Broker(pubsub.Broker):
    def on_migrate(self, old, new):
        self.send(new, "hello")


class Subscriber(pubsub.Subscriber):
    def on_attach(self):
        self.send(self.broker, "hello")


def pubsub_probes(latency):
    def probe(kinds, graph=PAIR, **keywords):
        model = pubsub.model(
            Broker,
            Subscriber,
            kinds=kinds,
            latency=latency,
            overlap=2,
            events=1,
            topics="a",
            **keywords,
        )
        return Probe(model, graph, properties=("no_phantom",))  # these brokers deliver nothing

    return {
        "client-move": probe("client-move"),
        "announced-move": probe("announced-move"),
        "reconnect": probe("reconnect"),
        "join": probe("join+client-move", subscribers=2, moves=1),
        "subscribe": probe("subscribe"),
        "unsubscribe": probe("unsubscribe"),
        "migrate": probe("migrate", LINE),
        "link-down": probe("link-down"),
        "link-flap": probe("link-flap"),
        # A crash and its repair take up to four moves, so the histories of two take minutes.
        "crash-durable": probe("crash-durable", moves=1),
        "crash-volatile": probe("crash-volatile", moves=1),
        "stay": probe("crash-durable+stay", moves=1),
        "radio_losses": probe("client-move", radio_losses=2, moves=1),
    }


UNTIMED = network_probes(latency=None) | pubsub_probes(latency=None)
TIMED = network_probes(latency=2) | pubsub_probes(latency=1)
PROBES = {
    **UNTIMED,
    "early_timeouts": network(early_timeouts=2, logs=True),  # a latency excludes them
    **{f"{name}, timed": probe for name, probe in TIMED.items()},
}


def network_of(kind, **keywords):
    def model(graph):
        return Network({name: kind(near) for name, near in graph.items()}, graph, **keywords)

    return model
