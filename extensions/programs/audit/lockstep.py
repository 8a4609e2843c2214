"""Check that the search of asyncio programs merges only states that really are equal.

This is the *audit*. It runs live programs on random inputs, in lockstep with the search's states,
and compares the two after each step. The search restores a state by replaying the first history
that reached it. The live program has a random history, so the comparison tests that both histories
lead to the same state.

The search's clock returns stand-ins, which hide the absolute time. The audit also repeats histories
with real floats.

A garbage collection during an execution could finalize a suspended task, so `COPIES.uncollected`
postpones collections.
"""

from __future__ import annotations

from collections.abc import Hashable
from functools import partial
from typing import Any, override

from roamcheck.checker.core.audit.network_lockstep import NetworkLockstep
from roamcheck.checker.core.live.structure import Difference
from roamcheck.checker.verdicts.audit_report import Disagreement
from roamcheck.model.classes.live import InputLog
from roamcheck.model.classes.table import call_key
from roamcheck.model.network import sealed_packages
from roamcheck.programs.live.network import ProgramExecutor, is_program
from roamcheck.programs.runtime.discarded import COPIES
from roamcheck.programs.runtime.time.clock import Clock
from roamcheck.programs.sealing import shape_unless_sealed

from .real_floats import entries_of, tells_readings_apart
from .structure import are_redefined, program_shape

STEPS_PER_COLLECTION = 500  # until then, every copy of a program stays in memory
STEPS_PER_FLOAT_STEP = 4  # audit steps for each input that is repeated with real floats


class ProgramLockstep(NetworkLockstep):
    def __init__(self, *arguments: Any) -> None:
        """Set up a cache of comparisons, and a table of histories to repeat with real floats."""
        super().__init__(*arguments)
        sealed = sealed_packages(self.compiler.net)
        self.shapes = partial(shape_unless_sealed, program_shape, sealed)
        # Cache the comparisons: a program has thousands of parts, and its histories often recur.
        self.compared: dict[Hashable, Difference | None] = {}  # by snapshot and history
        self.unrepeated: dict[Hashable, tuple[Any, InputLog]] = {}  # by node name and inputs

    @property
    @override
    def base_steps(self) -> int:
        """The base number of steps to audit. It is low, since a program's step is slow.

        Such a step costs ten times as much as a step of a plain node.
        """
        return 60

    @staticmethod
    @override
    def executor_class() -> type[ProgramExecutor]:
        return ProgramExecutor

    @override
    def run(self, budget: int, max_length: int) -> Disagreement | None:
        """Audit `budget` steps, in batches between which the discarded programs can be freed.

        Each execution has at most `max_length` steps. Returns the first disagreement with the
        search, if any. After each batch, its histories are also tried with floats for the clock.
        """
        for spent in range(0, budget, STEPS_PER_COLLECTION):
            found = self.run_confirmed(min(STEPS_PER_COLLECTION, budget - spent), max_length)
            if found is not None:
                return found
            with COPIES.uncollected():
                self.repeat_with_floats(min(STEPS_PER_COLLECTION, budget - spent))
        return None

    def repeat_with_floats(self, budget: int) -> None:
        """Raise RebuildModel if a program behaves differently when its clock gives real floats.

        The search uses stand-ins for floats, which hide the absolute time so that states can
        repeat. Each program's longest history is repeated, then more while the budget lasts.
        """
        left = budget // STEPS_PER_FLOAT_STEP
        names = set()
        pending = self.unrepeated
        for key in sorted(pending, key=lambda key: -pending[key][1].length):
            definition, history = pending[key]
            if definition.name in names and history.length > left:
                continue
            names.add(definition.name)
            left -= history.length
            if tells_readings_apart(definition, history):
                # The search must restart with stand-ins that act more like floats. A temporary
                # clock records that need, and `verify` raises RebuildModel.
                Clock(definition.name, definition.precision).readings.need_plainer()
                definition.precision.verify()
        pending.clear()

    def run_confirmed(self, budget: int, max_length: int) -> Disagreement | None:
        """Audit a batch, and return a disagreement only if a repeat of the batch also finds one.

        A thread that samples stacks, such as the watchdog, may briefly hold a frame, and so delay a
        finalizer past its step. A real bug in the search is repeatable.
        """
        # Save what a repeat must start from. Executions depend on the random numbers and on
        # `taken`, since they prefer new transitions. `agreed` counts the audited steps, and must
        # not count both tries.
        rng_state = self.executor.rng.getstate()
        taken = {*self.taken}
        agreed = self.agreed
        if self.run_uncollected(budget, max_length) is None:
            return None
        self.executor.rng.setstate(rng_state)
        self.taken = taken
        self.agreed = agreed
        # Clear the cached comparisons, or the repeat would reuse the first try's difference.
        self.compared.clear()
        return self.run_uncollected(budget, max_length)

    def run_uncollected(self, budget: int, max_length: int) -> Disagreement | None:
        """Audit a batch with garbage collection off, after dropping the objects of earlier batches.

        The base class caches programs restored from snapshots in `thawed`, the latest live states
        in `current`, and the states that disabled a step in `disabled_on`.
        """
        self.thawed.clear()  # a collection may have changed these programs
        self.current = {}
        self.disabled_on.clear()
        with COPIES.uncollected():
            return super().run(budget, max_length)

    @override
    def are_alike(self, live: Any, searched: Any) -> bool:
        """Treat same-named classes as equal: each copy of a program has its own local classes."""
        return are_redefined(live, searched)

    @override
    def compare_object(self, name: str, live: Any, snapshot: Any) -> Difference | None:
        """Return how a live node differs from its snapshot, or None.

        A program is compared only once per history. If it has read stand-ins from its clock, the
        history is kept for `repeat_with_floats`.
        """
        if not is_program(live):
            return super().compare_object(name, live, snapshot)
        # `live` is one state of a node, and `live.live` the wrapper of its real object.
        definition = live.live.definition
        inputs = inputs_of(live.history)
        key = snapshot, definition.arguments, inputs
        if key not in self.compared:
            # `stand_in_users` names the programs whose own code has read a stand-in from the clock.
            if name in definition.precision.stand_in_users:
                self.unrepeated.pop((name, inputs[1:]), None)  # drop the prefix of this history
                self.unrepeated[name, inputs] = definition, live.history
            self.compared[key] = super().compare_object(name, live, snapshot)
        return self.compared[key]


def inputs_of(history: InputLog | None) -> tuple[Hashable, ...]:
    """Return a key for a history: each call with the options that it chose, the latest first."""
    return tuple((call_key(entry.call), entry.choices) for entry in entries_of(history))
