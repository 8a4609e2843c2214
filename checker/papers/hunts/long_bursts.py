"""Make test runs that repeat one move about a thousand times, to overflow a large queue or counter.

These long bursts test a user's variant. Each has the fewest nodes, one kind of move, no losses, and
hardly any races. So the published protocol usually passes, and only the length of a failing run
needs shrinking. `checker/families/long_bursts.py` chooses the lengths.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Collection, Iterator
from dataclasses import replace
from random import Random
from typing import NamedTuple

from roamcheck.checker.families.bursts import USUAL_LIMITS
from roamcheck.checker.families.long_bursts import FIRST_LOOK, LENGTH, STEPS_PER_REPEAT, Repeats
from roamcheck.checker.papers.families.hunt import Hunt, LongPattern
from roamcheck.checker.papers.families.network import RunningBrokers
from roamcheck.checker.papers.families.runs import (
    BrokerRun,
    LongBurst,
    Placement,
    RunStep,
    Setup,
    is_move,
)
from roamcheck.checker.papers.families.universe import FILTER_NAMES, PUBLISHERS
from roamcheck.nodes.limits.growth import Growth
from roamcheck.spec.own import own_fields

from .bursts import WANTED, BurstDriver, Pattern
from .drawing import draw_setup
from .swarm import UNIFORM

# These kinds of move alternate with their reverse, as subscribe does with unsubscribe. The user's
# counter may count only one direction. So a round trip counts as one repeat, as long as the user's
# fields keep changing.
ROUND_TRIPS = "subscribe", "client-move", "publisher-move", "migrate"


class Snapshot(NamedTuple):
    own: list[tuple[str, object]]  # the variant's fields, with their names
    nodes: list[object]


def long_setup(hunt: Hunt, pattern: LongPattern, rng: Random) -> Setup:
    """Return the smallest network, with the subscribers at a leaf and a publisher at its parent."""
    size = min(max(3 if pattern.kind == "migrate" else 2, hunt.brokers[0]), hunt.brokers[-1])
    counts = hunt.subscribers[:1] if hunt.subscribers else range(1, 2)
    hunt = replace(hunt, brokers=range(size, size + 1), subscribers=counts)
    setup = draw_setup(hunt, replace(UNIFORM, late=0, trees=1), rng)
    leaf = max(setup.parents.keys() - setup.parents.values())
    subscribers = dict.fromkeys(setup.subscribers, Placement(leaf, (WANTED,)))
    return Setup(setup.parents, subscribers, {PUBLISHERS[0]: setup.parents[leaf] or leaf})


class LongBurstDriver(BurstDriver):
    def __init__(
        self, hunt: Hunt, pattern: LongPattern, rng: Random, network: RunningBrokers
    ) -> None:
        super().__init__(hunt, UNIFORM, rng, network)
        self.pattern = pattern
        self.is_race_free = True
        self.faults = {}
        self.home = network.value(self.actor).broker
        self.parent = network.value(self.publisher).broker
        self.at_rest: list[int] = []
        self.ignored: Collection[str] = ()  # the fields whose growth does not prolong the burst
        self.repeats = Repeats(hunt.burst_limits or (), self.grown)

    def run_burst(self, seed: int, shortened: LongBurst | None) -> BrokerRun:
        """Make a run with a long burst, and return it. `shortened`, if given, fixes the length."""
        network = self.network
        self.postpone_timers(1 if self.pattern.obstacle else 0)
        if self.pattern.obstacle == "cut":
            self.take(("link-down", self.parent, self.home))
            self.work()
        else:
            self.obstruct(Pattern((self.pattern.kind,), self.pattern.obstacle))
        length = 0
        for _ in self.counted_moves() if shortened is None else range(shortened.length):
            if network.is_over or not self.make_next(length):
                break
            length += 1
            self.work()
        self.rng.seed(seed)  # so that the rest of the run does not depend on the burst's length
        if self.pattern.ending == "link-down":
            self.take(("link-down", self.parent, self.home))
        elif self.pattern.obstacle == "away":
            self.take(("attach", self.actor, self.parent if self.pattern.ending else self.home))
        self.deaf = None
        self.mend()
        self.postponed = []
        self.work()
        # Make other moves afterwards only if the burst was long. Other seeds cover short bursts.
        is_due = length > 2 * USUAL_LIMITS[-1] if shortened is None else shortened.has_sequel
        has_sequel = is_due and not network.is_over
        if has_sequel:
            self.use_network()
        burst = LongBurst(seed, length, has_sequel, tuple(self.repeats.still_growing))
        return replace(network.run(), at_rest=tuple(self.at_rest), long_burst=burst)

    def use_network(self) -> None:
        """Make a few moves after the burst, since a wrong counter may do harm only then."""
        self.repeat(("publish", "client-move", "publish"))
        if "subscribe" in self.kinds:
            # Subscribe while detached. Brokers can then detect the change only by its version
            # number, which the burst may have overflowed.
            if "client-move" in self.kinds:
                self.take(("detach", self.actor, ""))
                self.work()
            self.take(("subscribe", self.actor, FILTER_NAMES[2]))
            self.mend()
            self.work()

    def counted_moves(self) -> Iterator[int]:
        """Yield once for each move to make. Stop if the state recurs, or the run gets too long."""
        network = self.network
        recent: deque[Snapshot] = deque(maxlen=2)  # the states before the last two repeats
        for _ in self.repeats:
            now = self.snapshot()
            # Stop if the nodes' state has recurred: more repeats would get no nearer to any limit.
            if now in recent:
                return
            if len(network.steps) > 2 * LENGTH * STEPS_PER_REPEAT:
                self.repeats.still_growing = self.repeats.growth.rising
                return
            is_counted = all(now.own != earlier.own for earlier in recent)
            recent.append(now)
            yield from range(2 if is_counted and self.pattern.kind in ROUND_TRIPS else 1)

    def snapshot(self) -> Snapshot:
        """Return the state of the nodes that this burst could bring to a limit."""
        network = self.network
        # Usually leave out the clients, which record every event and so always change. Include them
        # if the burst ends in a link failure, which returns the events to their sender.
        nodes = network.nodes if self.pattern.ending == "link-down" else self.brokers
        return Snapshot([*self.own_values()], [*map(network.value, nodes)])

    def make_next(self, earlier_moves: int) -> bool:
        """Make the burst's next move, and return whether that was possible."""
        before = self.network.moves
        kind = self.pattern.kind
        is_return = earlier_moves % 2 == 1
        match kind:
            case "subscribe":
                self.take(("unsubscribe" if is_return else kind, self.actor, FILTER_NAMES[1]))
            case "client-move" | "publisher-move":
                client = self.actor if kind == "client-move" else self.publisher
                is_home = self.network.value(client).broker == self.home
                self.take(("detach", client, ""))
                # Normally the client attaches before its old broker notices, so only version
                # numbers tell where it is. With a single broker, wait for it to notice.
                if self.parent == self.home:
                    self.work()
                self.take(("attach", client, self.parent if is_home else self.home))
            case "migrate":
                targets = [self.parent] if is_return else self.brokers
                any(self.take((kind, self.home, b)) for b in targets)
            case "link-down":
                self.take((kind, self.parent, self.home))
                self.work()
                self.take(("merge", self.home, self.parent))
            case "crash-durable":
                self.take(("crash", self.parent, "durable"))
                self.work()
                self.take(("merge", self.home, self.parent))
                self.work()
                self.take(("attach", self.publisher, self.parent))
            case _:
                self.make(kind)
        return self.network.moves > before

    def grown(self, growth: Growth) -> list[str]:
        return growth.observe(each for each in self.own_values() if each[0] not in self.ignored)

    def steadily_growing(self) -> list[str]:
        """Publish a few events while all nodes keep up, and return the fields that keep growing."""
        growth = Growth()
        self.repeat(("publish",), FIRST_LOOK)
        self.grown(growth)
        self.repeat(("publish",), FIRST_LOOK)
        return self.grown(growth)

    def own_values(self) -> Iterator[tuple[str, object]]:
        """Yield the fields that the variant has added to its nodes, with their names."""
        monitor = self.network.monitor
        for node in (*monitor.brokers.values(), *monitor.subscribers.values()):
            for name, _ in own_fields(node):
                yield f"{type(node).__name__}.{name}", getattr(node, name)

    def take(self, step: RunStep) -> bool:
        was_at_rest = not self.network.enabled
        is_taken = super().take(step)
        if is_taken and was_at_rest and is_move(step):
            self.at_rest.append(len(self.network.steps) - 1)
        return is_taken
