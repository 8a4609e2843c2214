"""Evaluate the properties along a run of asyncio programs.

The base class recognizes states that recur, to skip them and to notice cycles. `ProgramObserver`
does not, since comparing two states of a program costs as much as many steps.

Each program has its own values of the globals. An exact evaluation (`is_flagged`) swaps those
values in for the property, which is slow. So most states are only screened, by calling properties
without the swap. Screening may miss a failure, but cannot invent one, since each property that it
suspects is then evaluated exactly.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial
from typing import Any, override

from roamcheck.checker.core.live.observer import Group, Instance, Observer
from roamcheck.checker.verdicts.failures import NO_EXCEPTION
from roamcheck.model.classes.calls import place_of
from roamcheck.model.interface import Property
from roamcheck.nodes.snapshot import Waiting, is_snapshot
from roamcheck.programs.entropy.serving import with_observed_clocks
from roamcheck.programs.globals.properties import PropertyGlobals
from roamcheck.programs.runtime.hangs import waiting_of

from .executor import SamplingExecutor
from .network import is_program

UNRETRIEVED = "and nothing has retrieved the exception"
STATES_PER_FULL_EVALUATION = 32  # the others are screened


class ProgramObserver(Observer):
    executor: SamplingExecutor
    seeks_errors = True  # whether to report exceptions; False once `no_exception` has a trace

    def __init__(self, executor: SamplingExecutor, properties: Sequence[Property]) -> None:
        """Sort out which of the `properties` can be screened.

        `awaits_rest` makes the run call `suspects_at_rest` wherever the nodes may have stopped.
        `of_steps` names the properties that compare two consecutive states.
        """
        super().__init__(executor, properties)
        self.awaits_rest = True  # a task's unretrieved exception counts only once the nodes stop
        nodes = [node for nodes in executor.layout.initial_nodes for node in nodes.values()]
        self.of_steps = [prop.name for prop in properties if prop.name in executor.of_steps]
        self.has_groups = all(map(is_snapshot, nodes))  # frozen nodes cannot be screened
        # The object that swaps in a program's globals and clock for an exact evaluation.
        shown = executor.objects.classes.references.property_globals
        assert isinstance(shown, PropertyGlobals)
        # The addresses of the property functions that have been seen to read a global or clock.
        self.readers = shown.readers
        self.clocks = shown.clocks
        self.clocks.is_sampling = True

    @override
    def reset(self) -> None:
        """Prepare for a new run, whose first state is evaluated exactly."""
        super().reset()
        self.visits = 0

    @override
    def visit(self, state: Any, is_node_step: bool = False) -> list[str]:
        """Return the names of the properties that are violated or reached in this step.

        Screening treats a result of None as suspect. If the exact evaluation then passes, the
        property is added to `asserting`, and may return None from then on. `is_node_step` is
        unused.
        """
        executor = self.executor
        before = self.state
        self.state = state
        # Track the triggers that still lack a response. They are judged when the run ends.
        for name in self.leads_to:
            self.update_awaiting(name, state)
        # Evaluate all properties exactly now and then, to catch what screening misses.
        is_full = not self.has_groups or not self.visits % STATES_PER_FULL_EVALUATION
        self.visits += 1
        suspects = self.of_states if is_full else self.screen(before, state)
        failures = [name for name in suspects if executor.is_flagged(name, state)]
        if not is_full:
            self.asserting.update(name for name in suspects if name not in failures)
        of_steps = () if before is None else self.of_steps
        return failures + [n for n in of_steps if executor.step_violates(n, before, state)]

    def screen(self, before: Any, state: Any) -> list[str]:
        """Return the properties that need an exact evaluation, with the programs' own globals.

        For a property of several programs, working out whose globals it reads is slow. So such a
        property is first called without the swap, unless it is known to read a global.

        Calls that read the same nodes form a group, which is skipped unless one of those nodes has
        changed. The `general` properties are in no group, and are always returned.
        """
        # Which properties apply depends on the nodes' classes. `begin` forms the groups anew.
        if self.kinds != tuple([state[slot].node.kind for slot in self.slots]):
            self.begin(state)
        suspects = {*self.general}
        for slot in self.slots:
            for group in self.groups[slot] if state[slot] is not before[slot] else ():
                plain = []
                for each in group.instances:
                    # With a single node, it is clear whose globals apply.
                    if len(group.slots) == 1 or id(each.function) in self.readers:
                        suspects.add(each.name)
                    else:
                        plain.append(each)
                if plain:
                    suspects.update(self.plain_suspects(state, group, plain))
        return [name for name in self.of_states if name in suspects]

    def plain_suspects(self, state: Any, group: Group, plain: list[Instance]) -> list[str]:
        """Call the properties `plain` without swapping in globals, and return the suspects.

        A suspect raises or gives an unusual result. Reading a clock is refused meanwhile. If any
        property tries, all are returned, since `seen.refusal` does not tell which.
        """
        for slot in group.slots:  # restore first: replaying steps would undo the clock patches
            state[slot].node.restore()
        seen = self.clocks.observation(programs=())
        call = partial(self.suspects, state, group, plain)
        suspects: list[str] = with_observed_clocks(seen.run, call)
        return [each.name for each in plain] if seen.refusal else suspects

    def programs(self, state: Any) -> Iterator[tuple[str, bool, Any]]:
        """Yield each program's name, whether it is up, and its object."""
        for name in self.executor.names:
            own = state[self.executor.layout.slot[name]]
            if is_snapshot(own.node) and is_program(own.node):
                yield name, own.up, own.node.restore() if own.up else None

    def dead_tasks(self, state: Any) -> Iterator[str]:
        """Yield a text for each task whose exception was never retrieved, and for each deadlock."""
        for name, is_up, program in self.programs(state):
            if is_up and (error := program._unretrieved_error()) is not None:
                yield f"a task of {name} raised {place_of(error)}, {UNRETRIEVED}"
            if is_up and (deadlock := waiting_of(program).deadlock):
                yield deadlock

    def has_hang(self, state: Any) -> bool:
        nodes = (
            (up, waiting_of(each) if up else Waiting()) for _, up, each in self.programs(state)
        )
        return Waiting.first_hang(nodes) is not None

    @override
    def suspects_at_rest(self, state: Any) -> list[str]:
        """Return the properties that fail if the run ends in this state.

        The base class evaluates `when_quiescent`. This adds `no_exception` if a task's error was
        never retrieved, or a program hangs. Earlier, another task might still have awaited it.
        """
        has_error = any(self.dead_tasks(state)) or self.has_hang(state)
        return super().suspects_at_rest(state) + [NO_EXCEPTION] * (has_error and self.seeks_errors)
