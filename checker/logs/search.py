"""Which steps of the model are in the logs?

A place in each log and a state of the model go on together: a step is taken where the next lines of
all nodes that react in it say so.  Steps of different nodes commute, so that the first order found
is as good as any.  Moves need not, and what leaves no line, such as a loss, can come at any time:
there it is tried, depth first, what else may have been.

In a user-defined network, steps also interact through budgets, timers and unlogged choices. If the
greedy search fails there, a second one tries every order.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass, replace
from math import inf
from time import monotonic

from roamcheck.checker.failures import is_handler_failure, summarize
from roamcheck.model.interface import Disabled, State, fire, state_after
from roamcheck.model.pubsub.world import World
from roamcheck.spec.identity import identity

from .matching import Differs, Matcher, MonitorFailure, Point, Taken, copy_of
from .reader import Line

TRIES = 100_000  # points at which several things may have come next
FORKS = 20_000  # of them that are gone back to
EXHAUSTIVE_TRIES = 3_000  # of the second search
GRACE_SECONDS = 2  # to match one more line
MORE = 200  # tries, where all lines are explained and something is owed


@dataclass(frozen=True, slots=True)
class Explained:
    """How far the logs are a run of the model."""

    initial: int
    steps: tuple[int, ...]
    lines: int  # that are explained
    whole: bool  # all of them
    gave_up: bool  # more could have been tried
    last: State  # the state of the model there
    owed: tuple[str, ...] = ()  # steps of nodes that have yet to come, if all lines are explained
    # of each node that has a next line: the line, and why the model does not take that step
    why: tuple[tuple[str, Line, str], ...] = ()

    @property
    def rank(self) -> tuple[bool, int, bool]:
        """Greater for a better match."""
        return self.whole, self.lines, not self.owed


class Explainer(Matcher):
    """Holds logs against a model."""

    tries, until = TRIES, inf  # monotonic(), when it gives up
    most_lines = 0  # that any path has matched

    def take(self, point: Point, taken: Taken) -> None:
        """Take a step. The search does not give up while it keeps matching further lines."""
        super().take(point, taken)
        if point.done > self.most_lines:
            self.most_lines, self.tries = point.done, self.tries + 1
            self.until = max(self.until, monotonic() + GRACE_SECONDS)

    def explain(self) -> Explained:
        """A run that has all lines, or the one that goes furthest.  Raises FileError."""
        best = self.search()
        if (best.whole and not best.owed) or best.gave_up or isinstance(self.of, World):
            return best
        second = Explainer(self.model, self.of, self.terms, self.logs)
        second.plain, second.lose, second.others = set(), {}, [*range(len(self.model.steps))]
        second.tries, second.until = min(self.tries, EXHAUSTIVE_TRIES), self.until
        second.known = self.known
        other = second.search()
        if not other.whole or other.rank <= best.rank:
            return best
        self.exception = second.exception
        return other

    def search(self) -> Explained:
        """Return the best match over all initial states."""
        matches = []
        for initial, state in enumerate(self.model.initial_states):
            run: list[int] = []
            try:
                matches.append(self.from_state(initial, state, run))
            except MonitorFailure as failure:
                self.exception, lines = failure.args
                last = state_after(self.model, initial, run)
                return Explained(initial, tuple(run), lines, True, False, last)
            if matches[-1].whole and not matches[-1].owed:
                break
        return max(matches, key=lambda match: match.rank)

    def outcome(self, index: int, state: State) -> State | Disabled | Exception:
        """Fire a step, and return a handler's exception instead of raising it."""
        try:
            return fire(self.model, self.model.steps[index], state)
        except Exception as error:
            if not is_handler_failure(self.model, error):
                raise
            return error

    def raising_step(self, state: State) -> int | None:
        """Return a step that raises the exception with which the logs end, if there is one."""
        if self.exception is not None:
            for index in range(len(self.model.steps)):
                error = self.outcome(index, state)
                if isinstance(error, Exception) and self.exception.startswith(summarize(error)):
                    return index
        return None

    def from_state(self, initial: int, state: State, run: list[int]) -> Explained:
        """Search depth first from one initial state. `run` holds the current path."""
        point = Point(0, dict.fromkeys(self.logs, (0, 0)), [*state])
        # where several things may have come next, and what was not tried there yet
        forks = deque[tuple[Point, int, Iterator[Taken]]](maxlen=FORKS)
        seen, furthest, stuck, more = set[int](), None, point, MORE
        while True:
            self.go_on(point, run)
            if furthest is None or point.done >= furthest.lines:
                whole = all(self.line(point, me) is None for me in self.logs)
                owed = tuple(self.settle(point, run)) if whole else ()
                if furthest is None or point.done > furthest.lines or not owed:
                    stuck, last = copy_of(point), tuple(point.state)
                    furthest = Explained(initial, tuple(run), point.done, whole, False, last, owed)
                if whole and not owed:
                    return furthest
            if furthest.whole:
                more -= 1  # all is explained, but perhaps in a way in which nothing is owed
            key = hash((tuple(point.places.values()), *map(identity, point.state)))
            if key not in seen:
                seen.add(key)
                here = copy_of(point)
                forks.append((here, len(run), self.options(here)))
            taken = None
            while forks and taken is None and len(seen) <= self.tries and monotonic() < self.until:
                here, length, options = forks[-1]
                taken = next(options, None)
                if taken is None:
                    forks.pop()
            if furthest.whole and (taken is None or more < 0):
                return furthest
            if taken is None:
                return replace(
                    furthest,
                    gave_up=bool(forks) or monotonic() > self.until,
                    why=tuple(self.reasons(stuck)),
                )
            del run[length:]
            point = copy_of(here)
            self.take(point, taken)
            run.append(taken.number)

    def settle(self, point: Point, run: list[int]) -> Iterator[str]:
        """Take what is owed and leaves no line; the steps that would leave one."""
        if self.raising_step(tuple(point.state)) is not None:
            return
        steps = self.model.steps
        owed = [
            n for n, step in enumerate(steps) if step.kind.is_node_step and not self.unseen(step)
        ]
        # A message that stays on its channel after delivery need not arrive again.
        owed = [number for number in owed if not steps[number].needs_effect]
        silent = [number for number in self.others if steps[number].kind.is_node_step]
        for _ in steps:  # an overlay may never settle
            before = len(run)
            for number in silent:
                taken = self.try_step(point, number)
                if isinstance(taken, Taken) and self.changes_something(point, taken):
                    self.take(point, taken)
                    run.append(number)
            if len(run) == before:
                break
        state = tuple(point.state)
        for number in [*owed, *self.listed]:
            after = self.outcome(number, state)
            if not isinstance(after, Disabled) and after != state:
                yield str(steps[number])

    def go_on(self, point: Point, run: list[int]) -> None:
        """Take all steps that are in the logs and commute with others."""
        went_on = True
        while went_on and monotonic() < self.until:
            went_on = False
            for me in self.logs:
                while (taken := self.alone(point, me)) is not None and monotonic() < self.until:
                    self.take(point, taken)
                    run.append(taken.number)
                    went_on = True

    def alone(self, point: Point, me: str) -> Taken | None:
        """The step that the node's next line tells of, if it can come now, whatever others do."""
        line = self.line(point, me)
        for number in () if line is None else self.asked_for(me, line):
            if number in self.plain:
                taken = self.try_step(point, number)
                if isinstance(taken, Taken) and taken.lines:
                    return taken
        return None

    def options(self, point: Point) -> Iterator[Taken]:
        """What may come next where it matters: what is in the logs, then what leaves no line.

        Whoever takes a message next from a link that loses some takes the first one, or it is lost.
        """
        for me in self.logs if self.lose else ():
            line = self.line(point, me)
            way = ("", "") if line is None or line.do != "take" else (str(line.data["from"]), me)
            if line is not None and way in self.lose and point.state[self.of.slot[way]]:
                for number in (*self.asked_for(me, line), self.lose[way]):
                    taken = self.try_step(point, number)
                    if isinstance(taken, Taken):
                        yield taken
                return
        asked_for = dict.fromkeys(
            number
            for me in self.logs
            if (line := self.line(point, me)) is not None
            for number in self.asked_for(me, line)
        )
        for number in (*asked_for, *(number for number in self.others if number not in asked_for)):
            taken = self.try_step(point, number)
            if isinstance(taken, Taken) and (taken.lines or self.changes_something(point, taken)):
                yield taken

    def changes_something(self, point: Point, taken: Taken) -> bool:
        """The step leads to another state."""
        takes = self.model.steps[taken.number].footprint.takes is not None
        return (
            takes
            or bool(taken.at.sent)
            or any(point.state[slot] != value for slot, value in taken.at.items())
        )

    def reasons(self, point: Point) -> Iterator[tuple[str, Line, str]]:
        """Why nothing explains the next lines; first where something else came of the same."""
        if self.wrong is not None:
            yield self.wrong.me, self.wrong.line, self.wrong.why
        found = []
        for me in self.logs:
            line = self.line(point, me)
            if line is None or (self.wrong is not None and me == self.wrong.me):
                continue
            tried = [self.try_step(point, number) for number in self.asked_for(me, line)]
            mine = [why.why for why in tried if isinstance(why, Differs) and why.me == me]
            later = [
                f"{why.me} does something else before" if isinstance(why, Differs) else why
                for why in tried
                if not isinstance(why, Taken)
            ]
            why = (*mine, *later, "the other end of the link says nothing of it")[0]
            found.append((not mine, me, line, why))
        yield from ((me, line, why) for _, me, line, why in sorted(found, key=lambda one: one[0]))
