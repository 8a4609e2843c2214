"""Best-first search for an execution with faults, TCP or time that produces the logs.

Ticks and faults leave no log line and commute with few steps, so they may belong anywhere. The
search continues from the state that has matched the most lines with the fewest faults. It rejects
logs only after it has exhausted the alternatives.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterator
from dataclasses import dataclass, replace
from heapq import heappop, heappush
from itertools import count
from math import inf
from time import monotonic
from typing import Any

from roamcheck.model.interface import State, state_after
from roamcheck.nodes.values.identity import ExactTuple

from .fault_steps import FaultSteps, Stage
from .matching import Cursor, Match, MonitorFailure, copy_cursor
from .search import LogMatch

MAX_GREEDY_STATES = 2_000  # without matching a further line
MAX_FINISHING_STATES = 3_000  # once all lines match but steps are still pending
ASSUMED_STEPS_PER_LINE = 4  # this many cost as much as a line gains, since they may never end


@dataclass(slots=True)
class Visit:
    """A node of the search tree."""

    cursor: Cursor
    parent: Visit | None
    step: int  # from the parent; at a root, the index of the initial state
    faults: int = 0
    assumed: int = 0  # handler calls that no log records, since the last line
    history: Any = None  # what a subclass remembers about the path

    def to_match(self, is_complete: bool) -> LogMatch:
        steps, visit = [], self
        while visit.parent is not None:
            steps.append(visit.step)
            visit = visit.parent
        lines, state = self.cursor.matched, tuple(self.cursor.state)
        return LogMatch(visit.step, tuple(steps[::-1]), lines, is_complete, False, state)


class Exploration:
    """Iterates over the distinct pairs of log positions and model state, best first."""

    def __init__(self, steps: FaultSteps, is_greedy: bool = False) -> None:
        self.steps, self.is_greedy = steps, is_greedy
        self.queue: list[tuple[int, int, int, Stage, Visit]] = []
        self.seen: set[Hashable] = set()
        self.order = count(0, -1)  # among equals, the newest first
        self.gave_up = False
        self.may_speculate = True  # whether to try faults and unrecorded handler calls
        self.latest: Visit | None = None

    def key(self, visit: Visit) -> Hashable | None:
        """Return what identifies the visit, or None to prune it."""
        return tuple(visit.cursor.positions.values()), ExactTuple(visit.cursor.state)

    def may_reorder(self, cursor: Cursor, match: Match) -> bool:
        return True

    def push(self, visit: Visit, stage: Stage) -> None:
        progress = visit.cursor.matched - visit.assumed // ASSUMED_STEPS_PER_LINE
        faults = visit.faults + (stage is Stage.FAULT)
        heappush(self.queue, (-progress, faults, next(self.order), stage, visit))

    def __iter__(self) -> Iterator[Visit]:
        steps, most_lines, stalled = self.steps, 0, 0
        limit = min(steps.max_choice_points, MAX_GREEDY_STATES if self.is_greedy else inf)
        for index in reversed(range(len(steps.model.initial_states))):
            self.push(Visit(steps.initial_cursor(index), None, index), Stage.LOGGED)
        while self.queue:
            _, faults, _, stage, visit = heappop(self.queue)
            if stage is Stage.LOGGED:
                known = len(self.seen)
                if (key := self.key(visit)) is not None:
                    self.seen.add(key)
                if len(self.seen) == known:
                    continue
                stalled = 0 if visit.cursor.matched > most_lines else stalled + 1
                most_lines = max(most_lines, visit.cursor.matched)
                yield visit
            if stalled > limit or monotonic() > steps.deadline:
                self.gave_up = True
                return
            self.expand(visit, stage, faults)

    def expand(self, visit: Visit, stage: Stage, faults: int) -> None:
        """Queue the successors of one stage, and the visit itself for the next stage."""
        steps = self.steps
        matches = self.persistent_set(visit.cursor) if stage is Stage.LOGGED else None
        if matches is None:
            matches = steps.stage_matches(visit.cursor, stage)
            if stage < (Stage.FAULT if self.may_speculate else Stage.FAIR):
                self.push(visit, Stage(stage + 1))
        for match in reversed(matches):
            is_assumed = steps.is_assumed(match)
            if self.may_speculate or not is_assumed:
                assumed = 0 if match.lines else visit.assumed + is_assumed
                self.latest = Visit(copy_cursor(visit.cursor), visit, match.step, faults, assumed)
                steps.advance(self.latest.cursor, match)
                self.push(self.latest, Stage.LOGGED)

    def persistent_set(self, cursor: Cursor) -> list[Match] | None:
        for matches in self.steps.persistent_sets(cursor, self.is_greedy):
            if all(self.may_reorder(cursor, match) for match in matches):
                return matches
        return None


class FaultSearch(FaultSteps):
    """Finds the best match of logs whose model has faults, TCP or time."""

    quick_choice_points = 300  # here, since the last matched line

    @property
    def have_logs_ended(self) -> bool:
        return all(log.ended for log in self.logs.values())

    def best_match(self) -> LogMatch:
        if self.is_timed:
            return self.explore(Exploration(self))
        greedy = self.explore(Exploration(self, is_greedy=True))
        if greedy.is_complete and not (greedy.pending and self.may_finish(greedy.last)):
            return greedy
        exact = self.explore(Exploration(self))
        return greedy if greedy.is_complete and greedy.rank >= exact.rank else exact

    def explore(self, exploration: Exploration) -> LogMatch:
        visits = iter(exploration)
        best = visit = next(visits)
        try:
            while self.next_lines(visit.cursor):
                if (following := next(visits, None)) is None:
                    return self.rejection(best, exploration.gave_up)
                visit = following
                gain = visit.cursor.matched - best.cursor.matched
                if gain > 0 or (gain == 0 and self.raises(visit.cursor)):
                    best = visit
            return self.completion(visit, exploration, visits)
        except MonitorFailure as failure:
            assert exploration.latest is not None
            self.exception = failure.args[0]
            match = exploration.latest.to_match(is_complete=True)
            path = match.steps[:-1]
            return replace(match, steps=path, last=state_after(self.model, match.initial, path))

    def rejection(self, best: Visit, gave_up: bool) -> LogMatch:
        divergence, cursor = self.divergence, best.cursor
        if divergence and divergence.line != self.next_line(cursor, divergence.node):
            self.divergence = None  # another execution matched that line
        mismatches = tuple(self.mismatches(cursor))
        return replace(best.to_match(is_complete=False), gave_up=gave_up, mismatches=mismatches)

    def completion(
        self, first: Visit, exploration: Exploration, visits: Iterator[Visit]
    ) -> LogMatch:
        """Return a match of all lines that leaves no step pending, or else `first`."""
        match = first.to_match(is_complete=True)
        if self.is_finished(first.cursor):
            return match
        if not self.may_finish(match.last):
            exploration.queue.clear()
            exploration.may_speculate = False
        for _, visit in zip(range(MAX_FINISHING_STATES), visits, strict=False):
            if visit.cursor.matched == match.lines and self.is_finished(visit.cursor):
                return visit.to_match(is_complete=True)
        return replace(match, pending=self.next_events(match.last))

    def raises(self, cursor: Cursor) -> bool:
        return self.raising_step(tuple(cursor.state)) is not None

    def is_finished(self, cursor: Cursor) -> bool:
        return self.raises(cursor) or next(self.pending_steps(tuple(cursor.state)), None) is None

    def may_finish(self, state: State) -> bool:
        """Return whether faults could explain why the pending steps are in no log.

        A log without `end` needs no explanation, and only a permanent crash stops a timer.
        """
        if self.exception is not None:
            return True
        steps = self.model.steps
        waiting = {
            steps[n].serves for n in self.pending_steps(state) if steps[n].action == "timeout"
        }
        mortal = {
            node for n, node in self.crash_steps.items() if "budget" not in dict(steps[n].arguments)
        }
        slots = [self.layout.slot[node] for node in self.logs if node not in mortal]
        return self.have_logs_ended and not any(
            getattr(state[slot], "clocks", ()) if self.is_timed else slot in waiting
            for slot in slots
        )

    def next_events(self, state: State) -> tuple[str, ...]:
        """Return the pending steps; if only time can pass, those that it enables."""
        steps, pending = self.model.steps, [*self.pending_steps(state)]
        while pending == [self.tick] and isinstance(
            after := self.outcome(pending[0], state), tuple
        ):
            if not (later := [*self.pending_steps(after)]):
                break
            state, pending = after, later
        return tuple(str(steps[n]) for n in pending if n != self.tick or len(pending) == 1)
