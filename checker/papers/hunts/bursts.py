"""Draw the runs that repeat a move up to a limit of a variant's code; see `hunts/bursts.py`.

A burst has four parts. An *obstacle* keeps the network from working off what piles up. The moves
are repeated. A few others race with what has grown. At last the network is mended and used again,
since a counter that is left wrong does no harm until then.
"""

from __future__ import annotations

from dataclasses import replace
from random import Random
from typing import NamedTuple

from roamcheck.checker.hunts.bursts import draw_length, draw_limit
from roamcheck.spec.messages import BrokerId

from .drawing import ScenarioDriver, draw_setup
from .hunt import Hunt, Obstacle
from .network import RunningBrokers
from .plans import UNIFORM, RunPlan
from .runs import Placement, RunStep, Setup
from .universe import FILTER_NAMES, MATCHED, NARROW_NAMES, PUBLISHERS


class Pattern(NamedTuple):
    kinds: tuple[str, ...]  # the moves of one repetition; "unsubscribe" also subscribes again
    obstacle: Obstacle | None = None


CROWD = ("join",)  # each repetition adds a subscriber
FILTERS = ("subscribe",)  # or a filter
# The seeds take these in turn: drawn at random, some would be missing from a short hunt.
PATTERNS = (
    Pattern(("publish",), "busy"),
    Pattern(("publish",), "away"),
    Pattern(("unsubscribe",), "busy"),
    Pattern(CROWD),
    Pattern(("client-move",)),
    Pattern(FILTERS),
    Pattern(("publish",), "cut"),
    Pattern(("link-down",)),
    Pattern(("publish",)),
    Pattern(("unsubscribe",), "away"),
    Pattern(("publish",), "away"),
    Pattern(CROWD, "away"),
    Pattern(("migrate",)),
    Pattern(("publish", "unsubscribe"), "busy"),
    Pattern(FILTERS, "away"),
    Pattern(("publish",), "slow"),
    Pattern(("publish", "client-move", "publisher-move")),
    Pattern(("unsubscribe",), "cut"),
    Pattern(("unsubscribe",)),
)
FULL_WIDTH_SHARE = 0.7  # of the crowds and sets of filters pass every limit, since they are few
LONG_BURST = 66  # a longer one is kept cheap: it has one kind of move, and the fewest nodes
ENOUGH_MOVES = 50  # a run starts no further burst after so many
RACES = ((), (), ("link-down",), ("client-move",), ("any",), ("any",) * 4)
WANTED = FILTER_NAMES[0]  # the events of a burst all match it, so that a queue grows with each


class Burst(NamedTuple):
    pattern: Pattern
    length: int


def patterns_of(hunt: Hunt) -> list[Pattern]:
    """Return those that `--kinds` allows. Without `join`, a crowd is there from the start."""
    return [each for each in PATTERNS if each.kinds[0] in ("publish", "join", *hunt.kinds)]


def draw_burst(hunt: Hunt, pattern: Pattern, rng: Random) -> Burst:
    limits = hunt.burst_limits or ()
    if pattern.kinds not in (CROWD, FILTERS):
        length = draw_length(draw_limit(limits, rng), rng)
        # Several kinds take several times as long.
        return Burst(pattern, min(length, LONG_BURST) if pattern.kinds[1:] else length)
    most = hunt.most_subscribers if pattern.kinds == CROWD else hunt.burst_width
    if rng.random() < FULL_WIDTH_SHARE:
        return Burst(pattern, min(most, hunt.burst_width))
    limit = draw_limit([each for each in limits if each.value <= most], rng)
    return Burst(pattern, min(most, draw_length(limit, rng)))


def first_burst(hunt: Hunt, seed: int, rng: Random) -> tuple[Burst, Setup]:
    """Return a seed's first burst, and one of the smallest networks that suits it."""
    patterns = patterns_of(hunt)
    burst = draw_burst(hunt, patterns[seed // hunt.burst_period % len(patterns)], rng)
    kinds = burst.pattern.kinds
    choices = 1 if burst.length > LONG_BURST else 2
    least = min(3 if kinds == ("migrate",) else 2, hunt.brokers[-1])
    brokers = range(max(least, hunt.brokers[0]), hunt.brokers.stop)[:choices]
    counts = hunt.subscribers or range(1, hunt.most_subscribers + 1)
    counts = counts[: 2 * choices - 1]
    plan = replace(UNIFORM, late=0)
    if kinds == CROWD:
        size = max(burst.length, counts[0])
        counts = range(size, size + 1)
        plan = replace(plan, late=rng.choice((0, 1, 1, 1)), crowding=1)
    setup = draw_setup(replace(hunt, brokers=brokers, subscribers=counts), plan, rng)
    # With a filter that matches most events, nobody would miss one of the others.
    filters = () if kinds == FILTERS else (WANTED,)
    subscribers = {s: Placement(at.broker, filters) for s, at in setup.subscribers.items()}
    # One publisher is at another broker than the first subscriber, so its events cross a link.
    others = [b for b in setup.parents if b != subscribers["s1"].broker] or [*setup.parents]
    publishers = {**setup.publishers, PUBLISHERS[0]: rng.choice(others)}
    return burst, Setup(setup.parents, subscribers, publishers)


class BurstDriver(ScenarioDriver):
    def __init__(self, hunt: Hunt, plan: RunPlan, rng: Random, network: RunningBrokers) -> None:
        super().__init__(hunt, replace(plan, weights=UNIFORM.weights), rng, network)
        self.hunt = hunt
        self.rng = rng
        self.is_calm = False
        self.actor = self.subscribers[0]
        self.publisher = PUBLISHERS[0]
        self.meeting_place = self.pick(self.brokers)  # of a crowd
        self.deaf: str | None = None  # the node that reads nothing from brokers

    def run_bursts(self, first: Burst, is_calm: bool) -> None:
        """A calm run has one burst and no races, so that the published protocol survives it."""
        self.is_calm = is_calm
        self.burst(first)
        patterns = [each for each in patterns_of(self.hunt) if each.kinds not in (CROWD, FILTERS)]
        for _ in range(0 if is_calm else 3):
            burst = draw_burst(self.hunt, self.pick(patterns), self.rng)
            if max(self.network.moves, burst.length) < ENOUGH_MOVES:
                self.actor = self.pick(self.subscribers)
                self.publisher = self.pick(PUBLISHERS)
                self.burst(burst)
        self.moves_left = 0
        self.run()

    def burst(self, burst: Burst) -> None:
        kinds = burst.pattern.kinds
        if kinds == CROWD:  # it must have come before it can leave
            for size in range(1, burst.length + 1):
                self.repeat(("join", "publish") if size in self.hunt.burst_values else kinds)
            self.obstruct(burst.pattern)
            self.repeat(("publish",))
        else:
            self.obstruct(burst.pattern)
            self.repeat(kinds, burst.length)
        if not self.is_calm:
            self.race()
        self.deaf = None
        self.mend()
        self.work()  # the rest judges a slip before later moves heal it
        if kinds == FILTERS:
            self.try_filters(burst.length)
        else:
            self.repeat(("publish", *kinds), 2)
        self.repeat(("client-move", "publish"))

    def race(self) -> None:
        """A full link mostly fails, since what was counted for it may outlive it."""
        if self.deaf in self.brokers and "link-down" in self.kinds and self.random() < 0.6:
            for peer in self.network.overlay.neighbours(BrokerId(self.deaf)):
                self.take(("link-down", self.deaf, peer))
        else:
            self.repeat(self.pick(RACES))

    def obstruct(self, pattern: Pattern) -> None:
        home = self.network.value(self.actor).broker
        match pattern.obstacle:
            case "away" if "client-move" in self.kinds:
                all_leave = pattern.kinds == CROWD or self.random() < 0.5
                for s in self.subscribers if all_leave else [self.actor]:
                    self.take(("detach", s, ""))
            case "cut" if "link-down" in self.kinds and "merge" in self.kinds:
                self.attempt("link-down")
            case "busy":  # events travel towards the subscriber, and its changes away from it
                others = [b for b in self.brokers if b != home] or [home]
                self.deaf = home if self.pick(pattern.kinds) == "publish" else self.pick(others)
            case "slow":
                self.deaf = self.actor
        self.work()

    def repeat(self, kinds: tuple[str, ...], times: int = 1) -> None:
        for kind in kinds * times:
            if kind in (*self.kinds, "any") and not self.network.is_over:
                self.make(kind)
                self.moves_left -= 1  # by which faults become due
                if kind != "any":
                    self.work()

    def make(self, kind: str) -> None:
        """Make a move of this kind, and any that it needs in order to be made again."""
        wants = self.network.value(self.actor).wants
        match kind:
            case "any":
                self.move()
                self.advance()
            case "publish":
                while WANTED not in MATCHED[self.events % len(MATCHED)]:
                    self.events += 1
                self.take((kind, self.publisher, f"e{self.events + 1}"))
            case "join" if self.late:
                self.take(("attach", self.late[0], self.meeting_place))
            case "subscribe":
                self.take((kind, self.actor, NARROW_NAMES[len(wants)]))
            case "unsubscribe":
                f = self.pick(FILTER_NAMES)
                if f in wants or "subscribe" in self.kinds:
                    self.take((kind if f in wants else "subscribe", self.actor, f))
            case "client-move" | "publisher-move":
                client = self.actor if kind == "client-move" else self.publisher
                others = [b for b in self.brokers if b != self.network.value(client).broker]
                self.take(("detach", client, ""))
                # Otherwise the old broker has yet to notice, and both believe that they have it.
                if self.is_calm or not others or self.random() < 0.5:
                    self.work()
                self.take(("attach", client, self.pick(others or self.brokers)))
            case "link-down":
                self.attempt(kind)
                self.rejoin()
            case "migrate":
                self.attempt(kind)

    def try_filters(self, count: int) -> None:
        """Publish an event for each of the first so many narrow filters."""
        self.events += -self.events % len(NARROW_NAMES)
        for _ in range(count):
            self.take(("publish", self.publisher, f"e{self.events + 1}"))
        self.work()

    def attempt(self, kind: str) -> bool:
        """Change the tree between any two brokers that allow it. A miss would spoil the count."""
        steps = [(kind, u, v) for u in self.brokers for v in self.brokers if u != v]
        self.rng.shuffle(steps)
        return kind in self.kinds and any(map(self.take, steps))

    def rejoin(self) -> None:
        self.work()  # a link comes up only when both ends have noticed that it was down
        tree = self.network.overlay.component(BrokerId(self.brokers[0]))
        if len(tree) < len(self.brokers) and self.attempt("merge"):
            self.rejoin()

    def mend(self) -> None:
        self.rejoin()
        for client in [*self.network.away]:
            self.take(("attach", client, self.pick(self.brokers)))

    def work(self) -> None:
        """Take the protocol's steps, except for those that the obstacle holds back."""
        network = self.network
        for _ in range(network.patience() if self.deaf else 0):
            steps = [step for step in network.enabled if not self.is_held(*step)]
            if not steps or not self.take(self.pick(steps)):
                return
        # Only this may suspect a livelock, since a node that never reads is unfair.
        network.settle(self.rng.randrange, self.inject_fault)

    def is_held(self, action: str, sender: str, receiver: str) -> bool:
        if action == "timeout":  # it would retransmit for ever, while its answer waits unread
            return True
        return action == "deliver" and receiver == self.deaf and sender in self.brokers

    def take(self, step: RunStep) -> bool:
        return not self.network.is_over and super().take(step)
