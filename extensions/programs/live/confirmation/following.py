"""Confirm a run of asyncio programs, by taking its steps again on the model that `check` searches.

An executor made the run on live objects. It is repeated here on the model's state graph. An action,
such as a delivery from a to b, is one step for the executor. In the graph, it has one step for each
possible outcome.

The problem is to pick the live run's outcome cheaply, since computing outcomes and comparing
programs are both slow. A wrong pick may lose a failure, but cannot invent one: every path of the
graph is a real run.

A *row* is a state of the graph. It has one slot for each node and channel, with a number that
stands for its value.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from itertools import zip_longest
from typing import Any

from roamcheck.checker.core.audit.lockstep import Disagrees, Position
from roamcheck.checker.core.audit.network_lockstep import NetworkLockstep
from roamcheck.checker.core.live.executor import Unrepeatable
from roamcheck.checker.engines.memoized.memo_tables import Row
from roamcheck.checker.executions.lazy_graph import HandlerRaised, LazyGraph
from roamcheck.checker.executions.paths import SampledRun
from roamcheck.checker.support.collector import gc_disabled
from roamcheck.checker.support.options import NUMBERED_STEPS
from roamcheck.model.classes.table import call_key
from roamcheck.model.interface import State
from roamcheck.nodes.snapshot import is_snapshot
from roamcheck.programs.live.replays import LiveRun

from .chosen_outcomes import ChosenOutcomes


class Diverges(Exception):
    """The graph cannot repeat the live run. The argument says where the two differ."""


class StepFollower:
    """Follows a live run on the graph, and evaluates only the actions that the run takes.

    Comparing states is slow, so it is done only to tell outcomes apart. With `compares_all`, all
    states are compared, to explain a difference. `on_step` gets the number of each step before it
    is taken. With `chosen`, a step past NUMBERED_STEPS has only the outcome of the live run.
    """

    def __init__(
        self,
        lockstep: NetworkLockstep,
        graph: LazyGraph,
        property_indices: Collection[int],
        compares_all: bool = False,
        on_step: Callable[[int], None] = lambda _: None,
        chosen: ChosenOutcomes | None = None,
    ) -> None:
        """Prepare to follow runs, evaluating the properties with these indices (if any) on the
        way.
        """
        self.lockstep = lockstep
        self.graph = graph
        self.property_indices = property_indices
        self.compares_all = compares_all
        self.on_step = on_step
        self.chosen = chosen
        self.has_raised = False  # an outcome raised, so the graph omits the later outcomes

    @gc_disabled(may_collect=False)  # after a collection, a step repeats all inputs of its node
    def follow(
        self, live: LiveRun, max_steps: int | None = None, checked_from: int = 0
    ) -> SampledRun:
        """Repeat `live` on the graph, up to its first violation or exception. Raises Diverges.

        Properties are skipped from step NUMBERED_STEPS until step `checked_from`. They are costly:
        a property keeps the copy of a program that it gets, so the next step must build another
        copy.
        """
        lockstep = self.lockstep
        number = 0
        try:
            # Starting the programs may have several outcomes too.
            row = self.matching(None, live.start, lockstep.initial_rows)
            run = SampledRun(self.graph, self.property_indices, lockstep.initial_rows.index(row))
            position = Position(live.start, row)
            for number, (index, state) in enumerate(live.taken[:max_steps], 1):
                self.on_step(number)
                outcomes = {} if run.is_over else self.outcomes_towards(run, position, index, state)
                # The action has raised, or the run has already violated a property or a bound.
                if outcomes is None or run.is_over:
                    return run
                if not outcomes:
                    step = lockstep.executor.model.steps[index]
                    # The graph omits such a step, e.g. a tick, if it has no effect.
                    if step.needs_effect:
                        position = Position(state, position.row)
                        continue
                    raise Diverges(f"step {number}, {step}, is not enabled in the guarded model")
                position = Position(state, self.matching(position, state, [*outcomes]))
                is_checked = not NUMBERED_STEPS < number < checked_from
                run.take(outcomes[position.row], self.graph.node(position.row), is_checked)
        except Disagrees as disagrees:
            # An exception may have hidden the matching outcome, so the mismatch proves nothing.
            if self.has_raised:
                return run
            subject, mine, searched = disagrees.args[0]
            when = f"after step {number}" if number else "at the start"
            raise Diverges(
                f"{when}, {subject} is {mine} on live objects, and {searched} in the guarded model"
            ) from None
        except Unrepeatable:
            raise Diverges("a program raises when it gets the same inputs again") from None
        # A step that raised has no next state, so `taken` lacks it. Let it raise here too, which
        # records the exception in `run`.
        if live.raising_step is not None and number == len(live.taken) and not run.is_over:
            self.outcomes(run, live.raising_step)
        return run

    def outcomes_towards(
        self, run: SampledRun, position: Position, index: int, state: State
    ) -> dict[Row, int] | None:
        """Return `outcomes` for the step that takes the live run from `position` to `state`.

        A step past NUMBERED_STEPS may get only the live run's outcome. An earlier step needs all
        outcomes, since a trace numbers them.
        """
        if self.chosen is None or len(run.steps) < NUMBERED_STEPS:
            return self.outcomes(run, index)
        # The first slots are the nodes. Their new inputs tell `chosen` which options to take.
        count = len(self.lockstep.names)
        self.chosen.expect(position.state[:count], state[:count])
        try:
            return self.outcomes(run, index)
        finally:
            # The choices apply to this step only. An equal call may choose otherwise later.
            self.chosen.sequences.clear()

    def outcomes(self, run: SampledRun, index: int) -> dict[Row, int] | None:
        """Return the rows to which the executor's step `index` can lead from the end of `run`.

        Each row maps to the first step of the graph that reaches it. A disabled action gives no
        rows. If an outcome raises, `run` records the exception, and only the earlier outcomes are
        returned, or None if there are none.
        """
        outcomes: dict[Row, int] = {}
        try:
            # The graph lists each action under the step of its first outcome. `counterparts`
            # translates that number into the executor's.
            for first, action in self.graph.actions(run.node).items():
                if self.lockstep.counterparts[first] == index:
                    for step, row in self.graph.outcomes(run.node, action):
                        outcomes.setdefault(row, step)
        except HandlerRaised as raised:
            self.has_raised = True
            run.record_exception(raised)
            return outcomes or None
        return outcomes

    def matching(self, before: Position | None, state: State, rows: Sequence[Row]) -> Row:
        """Return the row in `rows` that is most like the live `state`. Raises Disagrees.

        Comparing nodes is slow, so their latest inputs are compared first. `before` is the live
        state and its row before the step, or None at the start.
        """
        lockstep = self.lockstep
        values = lockstep.tables.values
        for slot, live in enumerate(state):
            options = [*dict.fromkeys(row[slot] for row in rows)]
            # A slot that has changed on neither side needs no new comparison.
            is_known = before and live is before.state[slot] and options == [before.row[slot]]
            if len(options) == 1 and (is_known or not self.compares_all):
                continue
            # The first slots are the nodes.
            if slot < len(lockstep.names) and not self.compares_all:
                earlier = before and values[before.row[slot]]
                options = [n for n in options if has_input(values[n], earlier, live)] or options
            if len(options) > 1 or self.compares_all:
                differences = {n: lockstep.compare_slot(slot, live, n) for n in options}
                options = [n for n, difference in differences.items() if difference is None]
                if not options:
                    raise Disagrees(next(iter(differences.values())))
            rows = [row for row in rows if row[slot] in options]
        return rows[0]


def has_input(searched: Any, earlier: Any, live: Any) -> bool:
    """Return whether a node in the graph got its state from the same input as the `live` node.

    `earlier` and `searched` are the graph's node before and after the step. The input is the latest
    handler call, with its choices. Comparing inputs can tell two states apart even if they differ
    only inside an unreadable object.

    An immutable node records no inputs, and so gives False.
    """
    history = getattr(live.node, "history", None)
    if not is_snapshot(live.node) or history is None:
        return False
    previous, call, choices = searched.node.variants[0].derivation
    is_same_start = earlier is None or previous in earlier.node.variants
    # A choice sequence may omit the final choices that take the first option.
    has_same_choices = all(a == b for a, b in zip_longest(choices, history.choices, fillvalue=0))
    return is_same_start and has_same_choices and call_key(call) == call_key(history.call)
