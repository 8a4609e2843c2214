"""Which step comes next: each that can come has a clock, and the first one to run out decides.

A clock is set when its step becomes possible, and forgotten when that is over.  A message has one
from its sending on, and does not overtake another on its link.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Hashable, Sequence
from random import Random
from typing import Any

from roamcheck.model.interface import At, Kind, Model, Slot, State, Step
from roamcheck.spec.node import Place

from .pace import Timing, between

Key = tuple[int, Hashable]  # a step, and what is due by it


class Clocks:
    """Those of one run."""

    def __init__(self, model: Model, pace: Timing, seed: str) -> None:
        self.model, self.pace, self.draw = model, pace, Random(seed)
        self.now = 0.0
        self.due: dict[Key, float] = {}
        taken = {step.touches.takes for step in model.steps}
        self.arrivals: dict[Slot, deque[float]] = {s: deque() for s in taken if s is not None}
        # by (action, ends): what loses a message, instead of the step that takes it
        self.losing = {
            step.arguments[:2]: number
            for number, step in reversed([*enumerate(model.steps)])
            if step.action == "lose"
        }

    def choose(self, state: State, enabled: Sequence[int]) -> int | None:
        """The step that comes next; None if none does in time."""
        self.see(state)
        steps, clocks = self.model.steps, dict[Key, float]()
        for number in enabled:
            step = steps[number]
            if step.kind is not Kind.LOSS:
                key, takes = (number, self.what(step, state)), step.touches.takes
                known = self.arrivals[takes][0] if takes is not None else self.due.get(key)
                clocks[key] = self.now + self.wait(step, key[1], state) if known is None else known
        self.due = clocks
        if not clocks:
            return None
        first = min(clocks, key=lambda key: (clocks[key], key[0]))
        if clocks[first] > self.pace.most:
            self.now = self.pace.most
            return None
        self.now = max(self.now, clocks.pop(first))
        number = first[0]
        lost = self.losing.get(steps[number].arguments[:2])
        if steps[number].action == "deliver" and lost in enabled:
            number = lost if self.draw.random() < self.pace.loss else number  # type: ignore[assignment]
        if (takes := steps[first[0]].touches.takes) is not None:
            self.arrivals[takes].popleft()
        return number

    def see(self, state: State) -> None:
        """Messages have been sent, or are gone with their link."""
        for slot, arrivals in self.arrivals.items():
            there = len(state[slot])  # type: ignore[arg-type]
            while len(arrivals) > there:
                arrivals.pop()
            while len(arrivals) < there:
                at = self.now + between(self.pace.latency, self.draw)
                arrivals.append(max(at, arrivals[-1]) if arrivals else at)

    def what(self, step: Step, state: State) -> Hashable:
        """What is due by a step that stands for several things: a message, or a timer."""
        if step.due is None or step.touches.takes is not None:
            return None
        return step.due(At((slot, state[slot]) for slot in step.touches.reads))

    def wait(self, step: Step, what: Any, state: State) -> float:
        """How long it takes from now on."""
        pace = self.pace
        match step.action:
            case "notice":
                return between(pace.notice, self.draw)
            case "timeout" if dict(step.arguments).get("node"):
                place = state[self.model.layout.index(dict(step.arguments)["node"])]
                assert isinstance(place, Place)
                return float(place.node.timers()[what[2]])
            case "timeout":
                return pace.retry
            case "period":
                return pace.period
            case "half":
                return pace.period / 2
        if step.kind in (Kind.ENVIRONMENT, Kind.MAY):
            return self.draw.uniform(0, pace.moves)
        return between(pace.latency, self.draw)
