"""Record a run of asyncio programs, replay it, and shrink it to a shorter run that still fails.

A recording has the choices made while the nodes start (its *origin*), and a list of *turns*. A turn
is one step with its choice sequence. A replay skips the turns that are not enabled, so any list of
turns can be replayed.

Each attempt to shrink must run the programs from the start, which is slow. So the shrinker uses
delta debugging with a budget, instead of trying every edit.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from itertools import combinations
from typing import Any, NamedTuple

from roamcheck.checker.core.live.networks import TIMEOUTS
from roamcheck.checker.counterexamples.traces.elapsed import is_tick
from roamcheck.checker.hunts.sampling.known_steps import Taken
from roamcheck.checker.verdicts.failures import NO_EXCEPTION, summarize
from roamcheck.model.compiler.durations import MICROSECONDS
from roamcheck.model.compiler.faults.common_clock import longest_wait, time_passed
from roamcheck.model.compiler.faults.time import next_wait
from roamcheck.model.interface import State
from roamcheck.nodes.errors import HandlerError

from .observer import ProgramObserver
from .ordered_choices import FixedStart

# Shrinking gives up after this many steps without success, plus PATIENCE_PER_STEP for each step of
# the run.
PATIENCE = 6_000
PATIENCE_PER_STEP = 8
TOTAL_FACTOR = 3  # all shrinking may spend this many times the budget for one success
START_COST = 5  # starting the programs takes about as long as this many steps
FIRST_OPTIONS = (0,) * 100  # pads a choice sequence with the usual option


class RandomStart(NamedTuple):
    """The origin of a random run: the generator's state, and how often choices are random."""

    random_state: tuple[Any, ...]
    rates: tuple[float, float] | None


Origin = FixedStart | RandomStart


class Turn(NamedTuple):
    """A step of the executor, and the option that it takes at each choice."""

    step: int
    choices: tuple[int, ...]


# The result of a replay: the steps spent, and the failing run's turns, or None if it passed.
Attempt = tuple[int, Sequence[Turn] | None]


@dataclass
class LiveRun:
    """A run on real program objects. It can be continued until `observer` is used for another run.

    `taken` has each step with the state after it. `failures` names the properties that fail at the
    run's end. The observer's `visit` evaluates them, and must see every state in order.
    """

    observer: ProgramObserver
    origin: Origin
    start: State
    taken: Taken = field(default_factory=list)
    turns: list[Turn] = field(default_factory=list)  # one more than `taken` if the last has raised
    failures: Sequence[str] = ()
    is_cut_off: bool = False  # whether an enabled step has raised, or left the bounds
    has_raised: bool = False  # whether the run was cut off by an exception
    exception: str = NO_EXCEPTION  # a summary of the exception that a step raised

    @classmethod
    def begin(cls, observer: ProgramObserver, origin: Origin) -> LiveRun:
        """Start the nodes, making the choices that `origin` fixes, and return the new run."""
        executor = observer.executor
        observer.reset()
        if isinstance(origin, FixedStart):
            run = cls(observer, origin, executor.start_with_choices(origin.choices))
        else:
            executor.rng.setstate(origin.random_state)
            executor.rates = origin.rates
            run = cls(observer, origin, executor.start())
        run.is_cut_off = executor.is_bounded and not executor.is_within_bounds(run.start)
        if not run.is_cut_off:
            run.failures = observer.visit(run.start)
        return run

    @classmethod
    def replay(
        cls, observer: ProgramObserver, origin: Origin, turns: Sequence[Turn], name: str
    ) -> LiveRun:
        """Return a new run that takes each enabled turn, until the property `name` fails."""
        run = cls.begin(observer, origin)
        # A turn that raises is dropped, as if it had been disabled, unless its exception is the
        # failure to reproduce.
        for step, choices in turns:
            if name in run.failures:
                break
            del run.turns[len(run.taken) :]
            if step in observer.executor.candidates(run.state):
                run.take(step, (*choices, *FIRST_OPTIONS))
        # A skipped turn must not keep the run from being continued.
        run.is_cut_off = run.has_raised = False
        if name not in run.failures:
            del run.turns[len(run.taken) :]
            run.check_rest()
        return run

    def take_when_due(self, turn: Turn) -> None:
        """Take a turn. If it is a timeout that is not due yet, first let time pass until it is.

        The turn may come from a model with a clock for each node, where timeouts need no wait.
        """
        executor = self.observer.executor
        is_timeout = executor.model.steps[turn.step].action in TIMEOUTS
        while not self.take(turn.step, (*turn.choices, *FIRST_OPTIONS)):
            may_wait = is_timeout and not self.is_cut_off
            if not may_wait or executor.tick is None or not self.take(executor.tick):
                return

    @property
    def state(self) -> State:
        return self.taken[-1][1] if self.taken else self.start

    def seconds_since(self, length: int) -> float:
        """Return the time that the common clock has advanced after the first `length` steps."""
        steps = self.observer.executor.model.steps
        states = [self.start, *(state for _, state in self.taken)]
        waits = (
            time_passed(next_wait(states[number]), longest_wait(steps[index]))
            for number, (index, _) in enumerate(self.taken[length:], length)
            if is_tick(steps[index])
        )
        return sum(waits) / MICROSECONDS

    def node(self, name: str) -> Any:
        """Return the `NodeState` that a node has now."""
        return self.state[self.observer.executor.layout.slot[name]]

    @property
    def raising_step(self) -> int | None:
        """The step that has ended the run by raising, if any. It has a turn, but no next state."""
        return self.turns[-1].step if len(self.turns) > len(self.taken) else None

    def take(self, step: int, choices: tuple[int, ...] = ()) -> bool:
        """Take a step if it is enabled, and return whether the run has a new state.

        There is no new state if the step raises or leaves the model's bounds. The executor makes
        the choices beyond `choices`, and the recorded turn has all choices.
        """
        executor = self.observer.executor
        try:
            after = next(executor.successors(self.state, step, choices), None)
        except HandlerError as error:
            self.is_cut_off = self.has_raised = True
            # Report an exception as a failure only if the search has no trace of one yet.
            if self.observer.seeks_errors:
                self.turns.append(Turn(step, (*executor.choice_source.taken,)))
                self.failures = [NO_EXCEPTION]
                self.exception = summarize(error)
            return False
        return after is not None and self.enter(step, after)

    def enter(self, step: int, after: State) -> bool:
        """Add the state to which a step has led, unless it is beyond the model's bounds."""
        executor = self.observer.executor
        turn = Turn(step, (*executor.choice_source.taken,))
        if executor.is_bounded and not executor.is_within_bounds(after):
            self.is_cut_off = True
            return False
        self.turns.append(turn)
        self.taken.append((step, after))
        self.failures = self.observer.visit(after, executor.model.steps[step].kind.is_node_step)
        return True

    def check_rest(self) -> None:
        """Set `failures` from the properties that apply only once the nodes have stopped."""
        candidates = self.observer.executor.candidates(self.state)
        self.failures = self.observer.failures_at_rest(self.state, candidates)


class LiveShrinker:
    """Shortens a failing list of turns, and keeps the shortest so far in `best`.

    `nodes_of` returns the nodes that a step involves.
    """

    def __init__(
        self,
        turns: Sequence[Turn],
        attempt: Callable[[Sequence[Turn]], Attempt],
        nodes_of: Callable[[int], set[str]],
    ) -> None:
        """Prepare to shrink `turns`.

        `attempt` replays a candidate list. It returns the number of steps spent, and the failing
        run's turns, or None if the run passes.
        """
        self.best = turns
        self.attempt = attempt
        self.nodes_of = nodes_of
        self.tried: set[int] = set()  # hashes of tried lists, since many deletions give equal ones
        self.budget = self.patience()  # the steps that may still be spent without a success
        # The steps that are left in all. Unlike `budget`, a success does not renew them.
        self.total = TOTAL_FACTOR * self.budget

    def patience(self) -> int:
        """Return how many steps may be spent on attempts in a row that shorten nothing."""
        return PATIENCE + PATIENCE_PER_STEP * len(self.best)

    def shrink(self) -> None:
        """Shorten `best` until no edit helps or the budget is spent.

        The largest deletions are tried first: all steps, then all steps of one node, then ever
        smaller chunks.
        """
        self.adopts([])
        for name in sorted({name for turn in self.best for name in self.nodes_of(turn.step)}):
            self.adopts([turn for turn in self.best if name not in self.nodes_of(turn.step)])
        while self.budget > 0:
            length = len(self.best)
            self.delete_chunks()
            # There are quadratically many small edits, so try them only if no chunk was deleted.
            if len(self.best) == length and not any(map(self.adopts, self.small_edits())):
                return

    def adopts(self, turns: Sequence[Turn]) -> bool:
        """Replay `turns`. If that gives a shorter failing run, keep it and return True."""
        if self.budget <= 0 or not self.best or (key := hash((*turns,))) in self.tried:
            return False
        self.tried.add(key)
        steps, failing = self.attempt(turns)
        self.budget -= START_COST + steps
        self.total -= START_COST + steps
        if failing is None or len(failing) >= len(self.best):
            return False
        self.best = failing
        # A success renews the budget, as far as the total allows.
        self.budget = min(self.patience(), self.total)
        return True

    def delete_chunks(self) -> None:
        """Try deleting each half, then each quarter, down to each step.

        After a deletion, the next chunk has moved to `start`, which therefore stays.
        """
        size = len(self.best) // 2
        while size:
            start = 0
            while start < len(self.best) and self.budget > 0:
                if not self.adopts([*self.best[:start], *self.best[start + size :]]):
                    start += size
            size = min(size, len(self.best)) // 2

    def small_edits(self) -> Iterator[list[Turn]]:
        """Yield copies of `best` with one turn's choices emptied, then with two turns deleted.

        An empty choice sequence takes the usual option at each choice, which may make later steps
        needless. Two turns are deleted together only if they share a node, since one may need the
        other.
        """
        best = self.best
        for position, turn in enumerate(best):
            if any(turn.choices):
                yield [*best[:position], Turn(turn.step, ()), *best[position + 1 :]]
        for a, b in combinations(range(len(best)), 2):
            if self.budget <= 0:
                return
            # Examples of such pairs are a send and its delivery, or a crash and its restart.
            if self.nodes_of(best[a].step) & self.nodes_of(best[b].step):
                yield [*best[:a], *best[a + 1 : b], *best[b + 1 :]]
