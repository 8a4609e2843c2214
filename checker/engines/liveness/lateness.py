"""Find the states in which a timed model can be after a deadline has passed.

A property may have to hold within a deadline after the last *disturbance*: a step for which the
model sets no time, such as a move or a fault. Time passes only in *tick* steps, and no state
records the time since a disturbance.

So that time is computed from the graph. A state can be reached after the deadline exactly if some
path into it has no disturbance and takes longer than the deadline. The path may start anywhere,
since every state is reachable. One pass in topological order finds the longest such path into each
state, however long the deadline is.

The deadline need not be a multiple of the tick. The model's time bounds are inclusive and whole
ticks, so the longest path also takes whole ticks in continuous time. Rounding the bounds outwards
to a coarser tick can only make that path longer.
"""

from __future__ import annotations

from array import array
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import cached_property
from math import inf

from roamcheck.checker.support.interrupts import check_interrupt
from roamcheck.model.compiler.durations import MICROSECONDS, WAIT, model_tick
from roamcheck.model.compiler.step_times import (
    is_disturbance,
    is_tick,
    may_wait_uncounted,
    seconds_taken,
)
from roamcheck.model.interface import Model, State

from .sccs import cyclic_sccs

TimedEdge = tuple[int, int, float]  # a step, the state at its other end, and its microseconds
STATES_PER_INTERRUPT_CHECK = 4096


class UndisturbedPaths:
    """The paths without a disturbance among the first `count` states of a timed model's graph."""

    def __init__(
        self,
        model: Model,
        count: int,
        transitions: Callable[[int], Iterable[tuple[int, int]]],
        vector: Callable[[int], State],
    ) -> None:
        """Store the graph. `transitions` gives a state's edges, and `vector` gives its values."""
        self.model = model
        self.count = count
        self.transitions = transitions
        self.vector = vector
        self.disturbs = [*map(is_disturbance, model.steps)]
        self.takes_time = [*map(is_tick, model.steps)]
        # The microseconds per tick, or None if time passes in WAIT steps of varying length.
        self.tick = None if model.steps[-1].action == WAIT else model_tick(model)

    def edges(self, state: int) -> list[TimedEdge]:
        """Return a state's edges, except disturbances and edges that leave the graph."""
        if not state % STATES_PER_INTERRUPT_CHECK:
            check_interrupt()
        edges: list[TimedEdge] = []
        has_tick = False
        for step, target in self.transitions(state):
            takes_time = self.takes_time[step]
            has_tick |= takes_time
            if 0 <= target < self.count and not self.disturbs[step]:
                edges.append((step, target, self.duration(step, state) if takes_time else 0))
        # The graph records a blocked tick, but omits a tick that leaves the state unchanged. So a
        # missing tick is a self-loop. Add it, since time passes in it.
        if self.tick and not has_tick:
            edges.append((len(self.model.steps) - 1, state, self.tick))
        return edges

    def duration(self, step: int, state: int) -> int:
        if self.tick:
            return self.tick
        return round(seconds_taken(self.model.steps[step], self.vector(state)) * MICROSECONDS)

    @cached_property
    def longest(self) -> Sequence[float]:
        """For each state, the duration in microseconds of the longest undisturbed path into it.

        The value is infinite if such a path can go round a cycle that takes time.
        """
        states = range(self.count)
        # All states of a strongly connected component (SCC) have the same result. Its least state,
        # the leader, stands for them.
        sccs = cyclic_sccs(states, lambda state: [target for _, target, _ in self.edges(state)])
        members = {min(scc): scc for scc in sccs}
        leaders = array("i", states)
        for leader, scc in members.items():
            for state in scc:
                leaders[state] = leader
        longest = array("d", [0]) * self.count
        unseen = array("i", [0]) * self.count  # the number of edges into each leader's SCC
        for state in states:
            for _, target, time in self.edges(state):
                if leaders[target] != leaders[state]:
                    unseen[leaders[target]] += 1
                elif time:
                    longest[leaders[state]] = inf
        ready = [state for state in states if leaders[state] == state and not unseen[state]]
        while ready:
            leader = ready.pop()
            for state in members.get(leader, (leader,)):
                longest[state] = longest[leader]
                for _, target, time in self.edges(state):
                    if (other := leaders[target]) != leader:
                        longest[other] = max(longest[other], longest[leader] + time)
                        unseen[other] -= 1
                        if not unseen[other]:
                            ready.append(other)
        return longest

    def overdue(self, deadline: int) -> Iterator[int]:
        """Yield the states that can be reached after `deadline` has passed.

        Skip a state if fairness forces one of its disturbances, since that restarts the deadline.
        """
        steps = enumerate(self.model.steps)
        owed = {index for index, step in steps if self.disturbs[index] and step.kind.is_fair}
        for state, time in enumerate(self.longest):
            if time > deadline and owed.isdisjoint(step for step, _ in self.transitions(state)):
                yield state

    @cached_property
    def arrivals(self) -> dict[int, list[TimedEdge]]:
        """By state, the edges into it. Only a counterexample needs them."""
        arrivals = defaultdict[int, list[TimedEdge]](list)
        for source in range(self.count):
            for step, target, time in sorted(self.edges(source)):
                arrivals[target].append((step, source, time))
        return arrivals

    def path_into(self, state: int, deadline: int) -> tuple[int, list[int]]:
        """Return the first state and the steps of a path that makes `state` overdue."""
        backwards: list[int] = []
        left: float = deadline
        while left >= 0:
            state, steps, time = self.previous_wait(state, left)
            backwards += steps
            left -= inf if may_wait_uncounted(self.model, self.vector(state)) else time
        return state, backwards[::-1]

    def previous_wait(self, end: int, left: float) -> tuple[int, list[int], float]:
        """Find the nearest tick before the state `end`.

        Only undisturbed paths that take more than `left` microseconds count. Return the state
        before the tick, the steps in reverse, and the tick's duration.
        """
        routes: dict[int, list[int]] = {end: []}
        queue = [end]
        for state in queue:  # breadth first; the queue grows during the loop
            for step, source, time in self.arrivals[state]:
                if self.longest[source] + time <= left:
                    continue
                if time:
                    return source, [*routes[state], step], time
                if source not in routes:
                    routes[source] = [*routes[state], step]
                    queue.append(source)
        raise AssertionError("the longest path into the state has a tick")
