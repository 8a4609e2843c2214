"""Time random runs of mft-pubsub-r beside a simulation of the same handlers and moves in SimPy.

For each seed, SimPy gets the hunt's network and moves, and delivers as many messages between two
moves. It draws the delays itself. Three things favour it: drawing the network and the moves is not
timed, both ends notice a failed link at once, and it keeps no record of rests and turns no parents.

The last row is the time that the hunt's calls of the brokers' handlers take when they are repeated
without a network. No tool that runs those handlers can be faster.
"""

from __future__ import annotations

import argparse
from collections import Counter, deque
from collections.abc import Callable, Iterable
from random import Random
from time import process_time
from typing import Any

import simpy
from doc_parts.tables import table

from roamcheck.checker.papers.families.network import initial_slots
from roamcheck.checker.papers.families.runs import BrokerRun, RunStep, Setup, is_move
from roamcheck.checker.papers.families.system import load_hunt
from roamcheck.checker.papers.hunts.hunter import Hunter
from roamcheck.checker.support.collector import collect_rarely
from roamcheck.model.compiler.layout import ENVIRONMENT_SLOT
from roamcheck.model.papers.overlay import OverlayView
from roamcheck.spec import properties as p
from roamcheck.spec.algorithms import clients
from roamcheck.spec.copying import replace
from roamcheck.spec.messages import Filters, Pub, PubFor
from roamcheck.spec.repaired.arrow import arrow

AT_REST = (p.delivered, p.no_stranded_event, p.no_routing_loop, p.routing_converged)
# Each move, after the number of deliveries that precede it. None means all, until quiescence.
Script = list[tuple[int | None, RunStep]]
Call = tuple[Callable[..., Any], tuple[Any, ...]]


class Simulation:
    """The brokers and clients of one run, on FIFO links with random delays. It checks nothing."""

    def __init__(self, hunter: Hunter, setup: Setup, seed: int) -> None:
        self.acts = hunter.layout.acts
        self.rules = hunter.layout.rules
        self.checks = hunter.checks
        slots = initial_slots(hunter.layout, setup)
        self.overlay = slots[ENVIRONMENT_SLOT]
        self.brokers = {b: slots[b].own for b in setup.parents}
        self.subscribers = {s: slots[s].own for s in setup.subscribers}
        self.publishers = {c: slots[c].own for c in setup.publishers}
        self.clock = simpy.Environment()
        self.random = Random(seed).random
        self.channels: dict[tuple[str, str], deque[Any]] = {}
        self.steps = 0

    def run(self, script: Script) -> int:
        """Make the moves, deliver all messages, and return the number of steps."""
        for deliveries, move in script:
            self.advance(deliveries)
            self.move(*move)
            self.steps += 1
        self.advance(None)
        return self.steps

    def advance(self, deliveries: int | None) -> None:
        end = None if deliveries is None else self.steps + deliveries
        while self.steps != end and self.clock.peek() != simpy.core.Infinity:
            self.clock.step()

    def send(self, u: str, v: str, m: Any) -> None:
        """Queue a message. Its timeout delivers the channel's oldest one, so links are FIFO."""
        channel = self.channels.get((u, v))
        if channel is None:
            channel = self.channels[u, v] = deque()
        channel.append(m)
        self.clock.timeout(self.random(), (u, v, channel)).callbacks.append(self.on_timeout)

    def on_timeout(self, timeout: simpy.Event) -> None:
        u, v, channel = timeout.value
        if channel:  # otherwise the link has failed
            self.steps += 1
            self.deliver(u, v, channel.popleft())

    def deliver(self, u: str, v: str, m: Any) -> None:
        if v in self.brokers:
            self.react(*self.acts.handle(self.brokers[v], u, m, self.rules), sender=u)
        elif type(m) is Filters:
            self.speak(*clients.on_filters(self.subscribers[v], m, self.rules))
        else:
            s = self.subscribers[v]
            self.subscribers[v] = replace(s, received=(*s.received, m.event))

    def react(self, i: Any, sends: Any, sender: str | None = None) -> None:
        """Store a broker's new state, and send its messages."""
        self.brokers[i.me] = i
        for to, m in sends:
            self.send(i.me, to, m)

    def speak(self, client: Any, messages: Iterable[Any] = ()) -> None:
        """Store a client's new state, and send messages to its broker."""
        states = self.subscribers if client.me in self.subscribers else self.publishers
        states[client.me] = client
        for m in messages:
            self.send(client.me, client.broker, m)

    def cut(self, u: str, v: str) -> None:
        """Take a link down, and return the events in flight to the brokers that sent them."""
        ends = [(a, z, self.channels.pop((a, z), deque())) for a, z in ((u, v), (v, u))]
        for a, z, _ in ends:
            if a in self.brokers:
                self.brokers[a] = self.acts.on_link_down(self.brokers[a].unlinked(z), z, self.rules)
        for a, z, channel in ends:
            for m in channel:
                if a in self.brokers and type(m) in (Pub, PubFor):
                    self.react(*self.acts.on_return(self.brokers[a], z, m, self.rules))
            channel.clear()
        if u in self.brokers:
            self.overlay = self.overlay.without_link(u, v)

    def move(self, action: str, u: str, v: str) -> None:
        client: Any = self.subscribers.get(u) or self.publishers.get(u)
        match action:
            case "publish" if client.attached:
                self.speak(replace(client, published=(*client.published, v)), [Pub(v)])
            case "subscribe" | "unsubscribe":
                self.speak(*getattr(clients, action)(client, v, self.rules))
            case "detach" if client.attached:
                self.speak(clients.detach(client))
                self.cut(u, client.broker)
            case "attach" if u in self.publishers:
                self.brokers[v] = self.brokers[v].joined_by_publisher(u)
                self.speak(clients.attach_publisher(client, v))
            case "attach":
                self.move("detach", u, "")
                self.brokers[v] = self.brokers[v].joined_by(u)
                self.speak(*clients.attach(self.subscribers[u], v, self.rules))
            case "link-down" if self.overlay.is_up(u, v):
                self.cut(u, v)
            case "crash":
                i = self.brokers[u]
                for z in i.neighbours:
                    self.cut(u, z)
                for z in (*i.subscribers, *i.publishers):
                    self.move("detach", z, "")
            case "migrate" | "merge":
                if v in self.overlay.component(u):
                    self.cut(u, self.overlay.towards(u, v))
                self.overlay = self.overlay.with_link(u, v)
                self.brokers[v] = self.brokers[v].linked(u)
                self.react(*self.acts.migrate(self.brokers[u].linked(v), None, v, self.rules))


class CheckingSimulation(Simulation):
    """A simulation that applies a hunt's predicates at each rest, and to what each step changes."""

    def advance(self, deliveries: int | None) -> None:
        super().advance(deliveries)
        if deliveries is None:
            view = OverlayView(self.overlay, self.brokers)
            assert not any(test(view, s) for test in AT_REST for s in self.subscribers.values())

    def deliver(self, u: str, v: str, m: Any) -> None:
        if v in self.brokers and type(m) is Pub:
            self.note_owed(self.brokers[v], u, m.event)
        super().deliver(u, v, m)
        if v in self.subscribers and type(m) is not Filters:
            s = self.subscribers[v]
            sources = (*self.publishers.values(), *self.subscribers.values())
            assert not p.no_duplicate(s)
            assert not p.no_phantom(s, sources, self.rules)

    def note_owed(self, i: Any, publisher: str, e: Any) -> None:
        for name in {s for f, _, s in i.routing if s != publisher and self.rules.matches(f, e)}:
            s = self.subscribers[name]
            if not self.rules.matching[e].isdisjoint(s.wants):
                self.subscribers[name] = replace(s, owed=(*s.owed, e))

    def react(self, i: Any, sends: Any, sender: str | None = None) -> None:
        old = self.brokers[i.me]
        super().react(i, sends)
        assert all(self.checks.is_well_formed(m) for _, m in sends)
        if i is not old:
            assert not p.well_formed_broker(i, self.checks.declared, self.rules)
            assert not p.one_next_hop(i)
            for s, _ in set(i.timestamps).difference(old.timestamps):
                assert not p.timestamp_bound(i, self.subscribers[s])
        is_turned = i.directions is not old.directions or i.neighbours is not old.neighbours
        for z in i.neighbours if is_turned else {sender, *[to for to, _ in sends]}:
            if z in self.brokers:
                in_flight = self.channels.get((i.me, z), ()), self.channels.get((z, i.me), ())
                assert not arrow(i, self.brokers[z], *in_flight)


def script_of(hunter: Hunter, run: BrokerRun) -> Script:
    """Take a run's steps again, and return its moves with the deliveries between them."""
    network = hunter.start(run.setup)
    script: Script = []
    deliveries = 0
    for step in run.steps:
        if is_move(step):
            script.append((deliveries if network.enabled else None, step))
            deliveries = 0
        elif step[0] == "deliver":
            deliveries += 1
        network.take(step)
    return script


def record_handlers(hunter: Hunter, calls: list[Call]) -> None:
    """Make a hunter append each call of a broker's handler to `calls`."""

    def recorded(handler: Callable[..., Any]) -> Callable[..., Any]:
        def call(*arguments: Any) -> Any:
            calls.append((handler, arguments))
            return handler(*arguments)

        return call

    acts = hunter.layout.acts
    acts.handlers.update({kind: recorded(handler) for kind, handler in acts.handlers.items()})
    for name in ("migrate", "on_link_down", "on_return"):
        object.__setattr__(acts, name, recorded(getattr(acts, name)))


def measure(brokers: str, seeds: int) -> dict[str, float]:
    """Return the steps per CPU second of each row. The rows take turns at every seed."""
    hunt = load_hunt(protocol="mft-pubsub-r", brokers=brokers).hunt
    hunter = Hunter(hunt)
    recorder = Hunter(hunt)  # it also makes the scripts, which would warm the other's caches
    calls: list[Call] = []
    record_handlers(recorder, calls)
    steps: Counter[str] = Counter()
    seconds: Counter[str] = Counter()

    def count(row: str, start: float, made: int) -> None:
        seconds[row] += process_time() - start
        steps[row] += made

    for seed in range(seeds):
        start = process_time()
        run = hunter.run(seed)
        count("roamcheck", start, run.length)
        calls.clear()
        script = script_of(recorder, run)
        for row, kind in (("SimPy, same checks", CheckingSimulation), ("SimPy, bare", Simulation)):
            start = process_time()
            count(row, start, kind(hunter, run.setup, seed).run(script))
        start = process_time()
        for handler, arguments in calls:
            handler(*arguments)
        count("the handlers alone", start, run.length)
    return {row: steps[row] / seconds[row] for row in steps}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--brokers", default="8-32", help="as for a hunt")
    parser.add_argument("--seeds", type=int, default=300)
    options = parser.parse_args()
    collect_rarely()
    speeds = measure(options.brokers, options.seeds)
    rows = [
        [row, f"{speed:,.0f}", f"{speeds['roamcheck'] / speed:.2f}×"]
        for row, speed in speeds.items()
    ]
    header = (f"{options.brokers} brokers", "Steps per CPU second", "roamcheck's speed")
    print(f"\nmft-pubsub-r\n\n{table(header, rows, 1)}")


if __name__ == "__main__":
    main()
