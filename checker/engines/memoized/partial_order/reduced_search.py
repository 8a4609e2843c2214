"""Search breadth first with partial-order reduction, repeating the search until it is sound.

Which steps depend on each other is learned while searching. A pass over the states that learns a
new dependency may already have postponed a step wrongly. So it counts as incomplete, and another
pass follows if the limits allow.

The cycle proviso keeps a step from being postponed forever only if the state space is finite. A
timer that counts up closes no cycle, and a pass may follow it alone without end. No search can tell
that from a long finite run. So a pass that is deeper than `DEEP_LEVELS` pauses from time to time,
and its caller lets the unreduced search go on.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace

from roamcheck import native
from roamcheck.checker.engines import DEEP_LEVELS
from roamcheck.checker.engines.memoized.engine import MemoizedSearch
from roamcheck.checker.engines.memoized.memo_tables import BY_CHANNEL, NEVER_ENABLED, Row
from roamcheck.checker.engines.reference import ReferenceSearch, StopSearch
from roamcheck.checker.support.system_memory import resident
from roamcheck.checker.verdicts.verdict import Exploration, Progress, StepFailed
from roamcheck.model.interface import Predicate, State
from roamcheck.nodes.violation import Violation
lazy from roamcheck.native.extension import SuccessorLoop

from .stubborn import StubbornSets

# A pass gives up after this many states in which no step could be postponed.
MAX_UNREDUCED_STATES = 10_000
MESSAGES_PER_STATE = 50  # so many in the channels cost about as much as a state itself
MAX_FULL_PASSES = 4  # all passes together may visit about this many times `max_states`
# A deep pass gives up once it has taken this much memory, plus MAX_BYTES_PER_STATE for each state.
# If each step lengthens a channel or a list, the memory grows with the square of the depth.
MAX_DEEP_BYTES = 256 << 20
MAX_BYTES_PER_STATE = 4 << 10


class ReducedSearch(ReferenceSearch):
    """One pass of the reduced search, on the memo tables of the paused, unreduced search `full`.

    `sets` selects the stubborn sets. Its `version` increases whenever it learns a dependency.
    """

    def __init__(
        self,
        full: MemoizedSearch,
        sets: StubbornSets,
        max_states: int,
        max_depth: int | None,
        may_give_up: bool,
        max_bytes: int,
    ) -> None:
        """Set up a pass. With `may_give_up`, it stops if too many states allow no reduction.

        `max_bytes` takes the place of MAX_DEEP_BYTES.
        """
        super().__init__(full.model, max_states, max_depth, full.first, full.context)
        self.is_reduced = True
        self.may_give_up = may_give_up
        self.full = full
        self.sets = sets
        self.began = full.began
        self.counterexamples.update(full.counterexamples)
        self.initial_version = sets.version  # if it changes, the pass is incomplete
        # `unreduced_states` counts the expanded states that had several steps and postponed none.
        self.expanded = self.unreduced_states = 0
        self.is_paused = False  # if so, `explore` continues the pass
        self.next_pause = 0  # the number of states at which a deep pass pauses
        self.spare_bytes = max_bytes  # as of the last pause
        self.resumed_bytes = 0  # the resident memory when the pass last continued

    @property
    def is_deep(self) -> bool:
        return len(self.levels) > DEEP_LEVELS

    def work(self) -> int:
        """Return the number of states, scaled up if the channels have grown long and slow."""
        slots = self.state(self.states[-1])
        messages = sum(len(value) for value in slots if isinstance(value, tuple))
        return len(self.states) * (1 + messages // MESSAGES_PER_STATE)

    def watch_limits(self, i: int, observe: Callable[[Progress], None] | None) -> None:
        """Also pause a deep pass between two levels, each time that its states have doubled."""
        if self.is_paused:
            self.is_paused = False
            self.resumed_bytes = resident()
        elif i == self.levels[-1] and self.is_deep and len(self.states) >= self.next_pause:
            if self.next_pause:
                self.spare_bytes -= resident() - self.resumed_bytes
            self.next_pause = 2 * len(self.states)
            self.is_paused = True
            raise StopSearch
        super().watch_limits(i, observe)

    def report_progress(
        self, i: int, seconds: float, observe: Callable[[Progress], None] | None
    ) -> None:
        """Also raise MemoryError if a deep pass has outgrown its memory."""
        allowed = self.spare_bytes + MAX_BYTES_PER_STATE * len(self.states)
        if self.next_pause and resident() - self.resumed_bytes > allowed:
            raise MemoryError
        super().report_progress(i, seconds, observe)

    def encode(self, state: State) -> Row:
        return self.full.encode(state)

    def state(self, row: Row, /) -> State:
        return self.full.state(row)

    def evaluate(self, predicate: Predicate, row: Row, /) -> Violation | None:
        return self.full.evaluate(predicate, row)

    def successors(self, i: int) -> Iterator[tuple[int, Row]]:
        """Yield (step, successor) for each step in a stubborn set of state i.

        If the set leads only to states that are already expanded, yield all enabled steps instead.
        Otherwise a step could be postponed forever along a cycle. This is the cycle proviso. It
        works because, from any state, a path of increasing ids ends in a state that skips no step.
        """
        row = self.states[i]
        try:
            successors = enabled_steps(self.full, row)
        except MemoryError:
            raise
        except Exception as cause:
            index = self.full.current_step
            self.full.current_step = -1  # no step is at fault any more
            failed = self.model.steps[index]
            # Run the step again without memo tables, to report the reference explorer's error.
            error = self.full.reference_error(failed, row, cause)
            raise StepFailed(failed, index, *self.path(i), error) from cause
        if self.is_deep:
            # Of equally small sets, the first is chosen. Prefer a delivery, to keep channels short.
            steps = self.model.steps
            order = sorted(successors, key=lambda step: steps[step].footprint.takes is None)
            successors = {step: successors[step] for step in order}
        selected = self.sets.select(row, successors)
        # States up to i are expanded. An unknown successor gets the default i + 1.
        leads_only_back = all(self.ids.get(successors[step], i + 1) <= i for step in selected)
        if leads_only_back:
            selected = [*successors]
        if len(successors) > 1 and len(selected) == len(successors):
            self.unreduced_states += 1
        if self.may_give_up and self.unreduced_states > MAX_UNREDUCED_STATES:
            raise StopSearch
        for step in selected:
            yield step, successors[step]
        self.expanded += 1

    def result(
        self, complete: bool, interrupted: bool, failed: StepFailed | None = None
    ) -> Exploration:
        """Return the pass's result, which is incomplete if the pass learned a new dependency."""
        self.context.recorder.record_failure(
            self.model, failed
        )  # recorded now, since the caller may discard this result
        complete = complete and self.sets.version == self.initial_version
        return replace(
            super().result(complete, interrupted, failed),
            reductions=("partial-order",),
            not_shortest=frozenset(self.counterexamples).difference(self.full.counterexamples),
        )

    def is_exhausted(self) -> bool:
        """Return whether the pass has expanded all its states of depth less than `max_depth`."""
        # At the depth limit, the last level is not expanded. `levels[-1]` is its first state.
        due = self.levels[-1] if self.is_at_max_depth else len(self.states)
        return due > 0 and self.expanded == due


def search_in_turns(
    full: MemoizedSearch,
    sets: StubbornSets,
    max_states: int,
    max_depth: int | None = None,
    observe: Callable[[Progress], None] | None = None,
    may_give_up: bool = True,
    max_bytes: int = MAX_DEEP_BYTES,
) -> Iterator[int | Exploration]:
    """Repeat the reduced search until a pass learns no new dependency, or stops early.

    Yields the `work` of a deep pass at each pause, and finally the result.

    `full` is the paused, unreduced search whose tables are shared, and `sets` records the
    dependencies. `max_states` limits each pass. `MAX_FULL_PASSES` limits their total work.
    """
    allowance = MAX_FULL_PASSES * max_states
    while True:
        search = ReducedSearch(full, sets, max_states, max_depth, may_give_up, max_bytes)
        result = search.explore(observe)
        while search.is_paused and not result.interrupted:
            yield search.work()
            result = search.explore(observe)
        allowance -= len(search.states)
        # Another pass helps only if this one learned something and was not cut short.
        is_final = sets.version == search.initial_version
        if is_final or result.interrupted or not search.is_exhausted() or allowance <= 0:
            yield result
            return


def search_to_fixed_point(
    full: MemoizedSearch,
    sets: StubbornSets,
    max_states: int,
    max_depth: int | None = None,
    observe: Callable[[Progress], None] | None = None,
    may_give_up: bool = True,
) -> Exploration:
    """Return the result of `search_in_turns`, and ignore its pauses."""
    turns = search_in_turns(full, sets, max_states, max_depth, observe, may_give_up)
    return next(turn for turn in turns if isinstance(turn, Exploration))


def enabled_steps(search: MemoizedSearch, row: Row) -> dict[int, Row]:
    """Return the successor of a state under each enabled step."""
    if native.is_built():
        return SuccessorLoop(search, NEVER_ENABLED, BY_CHANNEL).successors(row)
    transitions = search.transitions(row, quiescent=False)
    return {step: after for step, after in transitions if after is not None}
