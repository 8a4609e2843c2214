"""Turn a path through zones into the steps of an ordinary trace.

The model's tick exceeds every duration, so its steps may come in any order. The replay of the
trace gives them their real times, or shows that they have none (`traces/timing.py`). A tick is
taken only where the model needs one, to make the deferred events overdue.
"""

from __future__ import annotations

from collections.abc import Iterator

from roamcheck.checker.counterexamples.traces.countdowns import without_countdowns
from roamcheck.checker.verdicts.verdict import Counterexample, StepFailed, nontermination
from roamcheck.model.compiler.steps import action_of
from roamcheck.model.interface import Disabled, State, failed_constraint, fire
from roamcheck.native.extension import Location
from roamcheck.nodes.errors import HandlerError, ReplayMismatch
from roamcheck.nodes.violation import Violation

from .automaton import WAITS, timer_of
from .search import Finding, Path, Raised, ZoneSearch


class Walk:
    """The steps that follow a path from its initial state. Its methods raise ReplayMismatch."""

    def __init__(self, search: ZoneSearch, path: Path) -> None:
        self.model = search.model
        self.automaton = search.automaton
        self.initial = path[0][1][3]
        self.state = self.model.initial_states[self.initial]
        self.steps: list[int] = []
        self.follow(path[1:])

    def follow(self, path: Path) -> None:
        for location, (target, _, guard, index) in path:
            if index == WAITS:
                continue
            if failed_constraint(self.model.steps[index], self.state):
                self.tick()
            expected = without_countdowns(self.model, self.automaton.state(target.row))
            for number, after in self.outcomes(location, guard, index):
                if isinstance(after, tuple) and without_countdowns(self.model, after) == expected:
                    self.steps.append(number)
                    self.state = after
                    break
            else:
                raise ReplayMismatch(f"{self.model.steps[index]} has no such outcome")

    def outcomes(
        self, location: Location, guard: int, index: int
    ) -> Iterator[tuple[int, State | HandlerError]]:
        """Yield the steps that may stand for a step of a location, each with its result.

        An action numbers its outcomes by the events that are ready, and here all are.
        """
        wanted = self.model.steps[index]
        timer = timer_of(wanted, self.automaton.state(self.automaton.source(location, guard)))
        for number, step in enumerate(self.model.steps):
            if action_of(step) == action_of(wanted):
                try:
                    after: State | Disabled | HandlerError = fire(self.model, step, self.state)
                except HandlerError as error:
                    after = error
                if not isinstance(after, Disabled) and timer_of(step, self.state) == timer:
                    yield number, after

    def tick(self) -> None:
        after = fire(self.model, self.model.steps[-1], self.state)
        if isinstance(after, Disabled):
            raise ReplayMismatch("time cannot pass")
        if after != self.state:
            self.steps.append(len(self.model.steps) - 1)
            self.state = after


def counterexample(search: ZoneSearch, finding: Finding, ends_at_rest: bool) -> Counterexample:
    """Return the steps of a finding. Raises ReplayMismatch."""
    walk = Walk(search, finding.path)
    if isinstance(finding.end, Violation):
        if ends_at_rest:
            walk.tick()
        return Counterexample(walk.initial, tuple(walk.steps), None, finding.end)
    # After a tick, all counters are 0. So the cycle closes, and it is fair to time.
    walk.tick()
    loop = len(walk.steps)
    walk.follow(finding.end)
    walk.tick()
    violation = nontermination(search.model.steps[index] for index in walk.steps[loop:])
    return Counterexample(walk.initial, tuple(walk.steps), loop, violation)


def failure(search: ZoneSearch, raised: Raised) -> StepFailed:
    """Return the steps to a handler's exception. Raises ReplayMismatch."""
    walk = Walk(search, search.queue.path(raised.zone, raised.guard))
    for number, after in walk.outcomes(raised.zone.location, raised.guard, raised.step):
        if isinstance(after, HandlerError):
            step = search.model.steps[number]
            return StepFailed(step, number, walk.initial, tuple(walk.steps), after)
    raise ReplayMismatch("the step raises nothing")
