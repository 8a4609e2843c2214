"""Audit a search of programs: run real ones in *lockstep* with it, and compare after each step.

The search restores a program by running the first history that reached its state. The live program
has a random history. So comparing the two tests the claim that both histories lead to one state.

No garbage collection may happen during an execution, since it could finalize a suspended task.

`COPIES.uncollected` holds collections back.
"""

from __future__ import annotations

from collections.abc import Hashable
from functools import partial
from typing import Any

from roamcheck.checker.core.audit.network_lockstep import NetworkLockstep
from roamcheck.checker.core.live.structure import Difference
from roamcheck.checker.verdicts.audit_report import Disagreement
from roamcheck.model.classes.live import InputLog
from roamcheck.model.classes.table import call_key
from roamcheck.model.network import sealed_packages
from roamcheck.nodes.support.overriding import override
from roamcheck.programs.live.network import ProgramExecutor, is_program
from roamcheck.programs.runtime.discarded import COPIES
from roamcheck.programs.runtime.time.clock import Clock
from roamcheck.programs.sealing import shape_unless_sealed

from .real_floats import entries_of, tells_readings_apart
from .structure import are_redefined, program_shape

STEPS_PER_COLLECTION = 500  # until then, every copy of a program stays in memory
STEPS_PER_FLOAT_STEP = 4  # of the audit, for each input that is run again with real floats


class ProgramLockstep(NetworkLockstep):
    def __init__(self, *arguments: Any) -> None:
        """Add a memo of comparisons, and the histories that `repeat_with_floats` has yet to run."""
        super().__init__(*arguments)
        sealed = sealed_packages(self.compiler.net)
        self.shapes = partial(shape_unless_sealed, program_shape, sealed)
        # A program has thousands of parts, and the executions repeat its few histories.
        self.compared: dict[Hashable, Difference | None] = {}  # by snapshot and history
        self.unrepeated: dict[Hashable, tuple[Any, InputLog]] = {}  # with floats; by their inputs

    @property
    @override
    def base_steps(self) -> int:
        """Each step costs about ten times as much as that of a class node."""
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

        The search gives it stand-ins, which hide the absolute time so that states can repeat. Each
        program's longest history is run, and then others while the budget lasts.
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
                # This clock only serves to record that the node needs readings more like floats.
                # `verify` then raises the request for a rebuild.
                Clock(definition.name, definition.precision).readings.need_plainer()
                definition.precision.verify()
        pending.clear()

    def run_confirmed(self, budget: int, max_length: int) -> Disagreement | None:
        """Return a disagreement only if the same executions show one again.

        A thread that samples stacks, such as the watchdog, may hold a frame for a moment, and so
        move a finalizer out of its step. A fault of the search is repeatable.
        """
        # The executions depend on the random numbers and on `taken`, since they prefer new
        # transitions. `agreed` is the reported count of steps, which must not include both tries.
        rng_state = self.executor.rng.getstate()
        taken = {*self.taken}
        agreed = self.agreed
        if self.run_uncollected(budget, max_length) is None:
            return None
        self.executor.rng.setstate(rng_state)
        self.taken = taken
        self.agreed = agreed
        # Otherwise the memo would just repeat the difference.
        self.compared.clear()
        return self.run_uncollected(budget, max_length)

    def run_uncollected(self, budget: int, max_length: int) -> Disagreement | None:
        """Audit a batch without garbage collection, and without the objects of earlier ones.

        The base class caches objects in three places: `thawed` has the programs restored from
        snapshots, `current` the latest live states, and `disabled_on` those that disabled a step.
        """
        self.thawed.clear()  # a collection may change them
        self.current = {}
        self.disabled_on.clear()
        with COPIES.uncollected():
            return super().run(budget, max_length)

    @override
    def are_alike(self, live: Any, searched: Any) -> bool:
        """A class that is defined in a function exists once per copy, which is no difference."""
        return are_redefined(live, searched)

    @override
    def compare_object(self, name: str, live: Any, snapshot: Any) -> Difference | None:
        """Return how a live node differs from its snapshot; for a program, once per history.

        If the program has been given stand-ins, the history is kept for `repeat_with_floats`.
        """
        if not is_program(live):
            return super().compare_object(name, live, snapshot)
        # `live` is one state of a node, and `live.live` the wrapper of its real object.
        definition = live.live.definition
        inputs = inputs_of(live.history)
        key = snapshot, definition.arguments, inputs
        if key not in self.compared:
            # `exposed` has the programs whose own code has got a stand-in for a clock reading.
            if name in definition.precision.exposed:
                self.unrepeated.pop((name, inputs[1:]), None)  # this history continues that one
                self.unrepeated[name, inputs] = definition, live.history
            self.compared[key] = super().compare_object(name, live, snapshot)
        return self.compared[key]


def inputs_of(history: InputLog | None) -> tuple[Hashable, ...]:
    """Return a key for a history: each call with the options that it chose, the latest first."""
    return tuple((call_key(entry.call), entry.script) for entry in entries_of(history))
