"""The script of a run under loss: its tree, its moves, its events and the luck of its messages.

A hunt's runs cannot measure delivery. They end at the first violation, aim their moves at races,
and differ between protocols. Here the seed alone decides the script, each step of the script waits
until the network is quiescent, and no property ends a run.

Two executors follow it: one for the papers' protocols, and one for `pubsub` models. The same
protocol gets the same counts from both.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from hashlib import blake2b
from itertools import count, islice
from random import Random
from typing import ClassVar, NamedTuple

KINDS = ("client-move", "migrate", "link-down")  # a merge ends each partition
PUBLISHERS = ("p1", "p2")
# A message and its acknowledgement take so many tries at 95% loss. To wait for those of 99.99%
# would take days, so such a run counts as restless.
MAX_TRIES = 400
COIN_BYTES = 6  # a float holds them exactly
ScriptStep = tuple[str, str, str]  # an action, the node that takes it, and a broker or an event


@dataclass(frozen=True)
class Workload:
    """The sizes of the runs. Its `repr` is part of the keys of stored jobs."""

    has_models: ClassVar[bool] = False

    brokers: range
    subscribers: range
    moves: range  # besides publications; a return or a merge is part of its move
    events: range
    kinds: tuple[str, ...]


@dataclass(frozen=True)
class ModelWorkload(Workload):
    """The workload of every protocol in a sweep that has a user's model.

    A model has no publisher, and its tree cannot turn. So for the papers' protocols too, the
    publisher's link loses nothing, a part merges at its root, and there is one filter.
    """

    has_models: ClassVar[bool] = True

    pause: float  # the least seconds between two steps, in which periodic timers fire


class DeliveryCounts(NamedTuple):
    """The result of one run. An event counts once for each subscriber."""

    wanted: int
    delivered: int
    owed: int  # those that the papers count; 0 for a model
    owed_delivered: int
    duplicates: int
    sent: int  # transmissions, with repeats and acknowledgements
    lost: int
    converged: bool  # whether it ends quiescent, with correct routes; False for a model
    restless: bool  # whether some wait for quiescence was given up
    reordered: int  # those that first arrive after a later event from the same broker


class Script(ABC):
    """The run of one seed at one rate of loss. A subclass executes the steps."""

    def __init__(self, workload: Workload, seed: int, rate: float) -> None:
        """Draw the tree, in which each broker follows a random earlier one, and the clients."""
        self.workload = workload
        self.seed = seed
        self.rate = rate
        self.rng = rng = Random(seed)
        names = [f"b{k + 1}" for k in range(rng.choice(workload.brokers))]
        brokers = rng.sample(names, len(names))  # tables are sorted by name, but trees are not
        self.first_parents: dict[str, str | None] = dict.fromkeys(names)
        for position, b in enumerate(brokers[1:], 1):
            self.first_parents[b] = rng.choice(brokers[:position])
        subscribers = range(rng.choice(workload.subscribers))
        self.first_brokers = {f"s{k + 1}": rng.choice(brokers) for k in subscribers}
        self.publishers = {p: rng.choice(brokers) for p in PUBLISHERS}
        self.origins: dict[str, str] = {}  # the broker of each published event, in their order
        self.length = self.sent = self.lost = 0
        self.attempts = Counter[str]()
        self.is_restless = False

    @abstractmethod
    def parent_of(self, broker: str) -> str | None:
        """Return the broker's present parent."""

    @abstractmethod
    def branch_of(self, broker: str) -> Sequence[str]:
        """Return the broker and all its descendants."""

    def script(self) -> Iterator[ScriptStep]:
        """Yield the environment's steps. Events fall between the moves, and within them."""
        rng = self.rng
        moves = rng.choice(self.workload.moves)
        events = rng.choice(self.workload.events)
        gaps = Counter(rng.randrange(2 * moves + 1) for _ in range(events))
        publications = (("publish", rng.choice(PUBLISHERS), f"e{n}") for n in count(1))
        for number in range(moves):
            yield from islice(publications, gaps[2 * number])
            steps = self.draw_move()
            yield from steps[:1]
            yield from islice(publications, gaps[2 * number + 1])
            yield from steps[1:]
        yield from islice(publications, gaps[2 * moves])

    def draw_move(self) -> list[ScriptStep]:
        """Return a move's steps, or none if its broker has nowhere to go.

        It reads only the overlay, which neither a protocol nor a loss can change.
        """
        pick = self.rng.choice
        name = pick(self.workload.kinds)
        brokers = [*self.first_parents]
        if name == "client-move":
            s = pick([*self.first_brokers])
            return [("detach", s, ""), ("attach", s, pick(brokers))]
        if len(brokers) == 1:
            return []
        b, parent = pick([(b, parent) for b in brokers if (parent := self.parent_of(b))])
        branch = self.branch_of(b)
        others = [c for c in brokers if c not in branch]
        if name == "link-down":
            joining = b if self.workload.has_models else pick(branch)
            return [(name, b, parent), ("merge", joining, pick(others))]
        others.remove(parent)
        return [(name, b, pick(others))] if others else []

    def toss(self, position: int, u: str, v: str, subject: str) -> bool:
        """Return whether the next message from u to v is lost.

        A coin belongs to one attempt to send one event, or kind of message, over one link after one
        step of the script. With a stream of coins, one more message would change all later luck.
        """
        key = f"{self.seed} {position} {u} {v} {subject}"
        self.attempts[key] += 1
        coin = blake2b(f"{key} {self.attempts[key]}".encode(), digest_size=COIN_BYTES)
        return int.from_bytes(coin.digest()) < self.rate * (1 << 8 * COIN_BYTES)

    def tries(self) -> float:
        """Return how often a message is sent on average, until it is acknowledged."""
        return min((1 - self.rate) ** -2, MAX_TRIES)

    def shared_patience(self, position: int, has_timers: bool) -> float:
        """Return the steps after which both executors give up a wait of a `ModelWorkload`.

        Each broker may have to hear of each subscriber, and a protocol may have held something back
        from every earlier step. A restless run gets no time for that backlog, or else its cost
        would grow with the square of its length.
        """
        brokers, subscribers = len(self.first_parents), len(self.first_brokers)
        backlog = 0 if self.is_restless else max(position, 0)
        steps = 250 + 8 * brokers * subscribers + (2 + 16 * backlog) * (brokers + subscribers)
        return steps * self.tries() * (4 if has_timers else 1)

    def tally(self, received: Iterable[Sequence[str]]) -> DeliveryCounts:
        """Return the counts that need no routing table, from what each subscriber has received."""
        ranks = {event: rank for rank, event in enumerate(self.origins)}
        delivered = duplicates = reordered = 0
        for events in received:
            distinct = dict.fromkeys(events)
            duplicates += len(events) - len(distinct)
            newest: dict[str, int] = {}  # by broker
            for event in filter(ranks.__contains__, distinct):  # a protocol may invent others
                origin = self.origins[event]
                newest[origin] = max(ranks[event], newest.get(origin, 0))
                reordered += ranks[event] < newest[origin]
                delivered += 1
        return DeliveryCounts(
            wanted=len(ranks) * len(self.first_brokers),
            delivered=delivered,
            owed=0,
            owed_delivered=0,
            duplicates=duplicates,
            sent=self.sent,
            lost=self.lost,
            converged=False,
            restless=self.is_restless,
            reordered=reordered,
        )
