"""Run the handlers and properties of the example Babel in SimPy.

It shows what the same code costs without a checker. No message is copied, no step recorded and no
link changed. The properties are called once in as many steps as there are nodes, which is the rule
of a hunt in a large network.

With --checking, it does more of a hunt's work: it draws each message's delay, copies the message,
and also judges `loop_free` whenever a next hop has changed.
"""

from __future__ import annotations

import argparse
import runpy
from copy import deepcopy
from random import Random
from types import SimpleNamespace
from typing import Any

import simpy

from roamcheck import IN_RANGE

LATENCY = 0.1


class Radio:
    """Replaces the methods of `Node`."""

    def attach(self, name: str, world: SimpleNamespace) -> None:
        self.name = name
        self.world = world
        self.delays: dict[str, float] = {}  # one for each neighbour, which keeps its link FIFO
        self.alarms: dict[str, simpy.Event] = {}

    def send(self, to: str, message: Any) -> None:
        for peer in self.delays if to == IN_RANGE else [to]:
            arrival = self.world.clock.timeout(self.delays[peer], (self.name, message))
            arrival.callbacks.append(self.world.nodes[peer].on_arrival)

    def on_arrival(self, arrival: simpy.Event) -> None:
        self.world.steps += 1
        self.receive(*arrival.value)

    def set_timer(self, name: str, seconds: float) -> None:
        self.alarms[name] = self.world.clock.timeout(seconds, name)
        self.alarms[name].callbacks.append(self.on_alarm)

    def cancel_timer(self, name: str) -> None:
        self.alarms.pop(name, None)

    def on_alarm(self, alarm: simpy.Event) -> None:
        if self.alarms.get(alarm.value) is alarm:
            self.world.steps += 1
            self.timeout(alarm.value)


class CheckingRadio(Radio):
    def attach(self, name: str, world: SimpleNamespace) -> None:
        super().attach(name, world)
        self.last_arrivals: dict[str, float] = {}  # by neighbour, to keep its link FIFO
        self.judged_hop: str | None = None

    def send(self, to: str, message: Any) -> None:
        world = self.world
        now = world.clock.now
        for peer in self.delays if to == IN_RANGE else [to]:
            earliest = max(now, self.last_arrivals.get(peer, now))
            due = self.last_arrivals[peer] = world.rng.uniform(earliest, now + LATENCY)
            arrival = world.clock.timeout(due - now, (self.name, deepcopy(message)))
            arrival.callbacks.append(world.nodes[peer].on_arrival)

    def on_arrival(self, arrival: simpy.Event) -> None:
        super().on_arrival(arrival)
        self.judge()

    def on_alarm(self, alarm: simpy.Event) -> None:
        super().on_alarm(alarm)
        self.judge()

    def judge(self) -> None:
        if self.next_hop != self.judged_hop:
            self.judged_hop = self.next_hop
            assert self.world.loop_free(self.world) is True


def main(model: dict[str, Any], size: int, steps: int, radio: type[Radio]) -> None:
    rng = Random(0)
    kind = type("Router", (radio, model["Router"]), {})
    names = [f"n{number:03}" for number in range(size)]
    world = SimpleNamespace(
        clock=simpy.Environment(),
        nodes={},
        links=set(),
        steps=0,
        rng=rng,
        loop_free=model["loop_free"],
    )
    for number, name in enumerate(names):
        node = world.nodes[name] = object.__new__(kind)
        node.attach(name, world)
        node.__init__(names[0], requests=True)
        for peer in rng.sample(names[:number], min(number, 2)):
            node.delays[peer] = world.nodes[peer].delays[name] = rng.uniform(0, LATENCY)
            world.links |= {(name, peer), (peer, name)}
    for node in world.nodes.values():
        node.start()
    for end in range(size, steps, size):
        while world.steps < end:
            world.clock.step()
        assert model["loop_free"](world) is True
        model["converged"](world)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("model")
    parser.add_argument("nodes", type=int)
    parser.add_argument("steps", type=int)
    parser.add_argument("--checking", action="store_true")
    args = parser.parse_args()
    radio = CheckingRadio if args.checking else Radio
    main(runpy.run_path(args.model), args.nodes, args.steps, radio)
