"""The class nodes of a network with programs: their guards, and what building them reveals."""

from __future__ import annotations

from collections import ChainMap
from collections.abc import Collection, Iterator
from difflib import SequenceMatcher
from typing import Any, NamedTuple
from weakref import WeakKeyDictionary

from roamcheck.model.classes.calls import NodeDefinition
from roamcheck.model.classes.lowering import ClassNodes
from roamcheck.model.classes.table import (
    NOT_REPEATABLE,
    Derivation,
    LocalState,
    LocalStateTable,
)
from roamcheck.nodes.class_node import Blueprint, Node
from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.handlers import QUERIES
from roamcheck.nodes.learned import Learned
from roamcheck.nodes.outcomes import HandlerCall
from roamcheck.nodes.timing import Precision
from roamcheck.programs.gaps import note_state
from roamcheck.programs.globals.guards import OwningGuards
from roamcheck.programs.runtime.frames import is_any_named
from roamcheck.programs.runtime.object_ids import recording_addresses
from roamcheck.programs.runtime.settings import Bounds, Settings
from roamcheck.programs.runtime.sockets.sizes import Sizes


class BuiltProgram(NamedTuple):
    """What a verdict states about a program, and only building it reveals."""

    settings: Settings
    bounds: Bounds
    sizes: Sizes
    exits_with_main: bool
    packages: set[str]
    by_history: ChainMap[str, str]  # those of its tables, which the searches go on to fill
    exposed: list[set[str]]  # likewise; the programs whose own code has got stand-ins for floats
    # Likewise, by the network's `crashes`: networks may share a blueprint, but not refusals.
    precisions: dict[str, list[Precision]]


# By the node's name. A heading needs them, and has only the network.
BUILT_PROGRAMS: WeakKeyDictionary[Blueprint, dict[str, BuiltProgram]] = WeakKeyDictionary()


class ProgramTable(LocalStateTable):
    def react_without_overlaps(
        self, state: LocalState, call: HandlerCall, key: str
    ) -> tuple[Any, ...]:
        """Like `react`, but leave out the outcomes in which a loop pauses."""
        if call.event in QUERIES:
            return self.react(state, call)
        key = f"{key} without overlaps"
        if key not in state.reactions:
            state.reactions[key] = self.handle(state, call, overlaps=False)
        return state.reactions[key]

    def run(self, definition: NodeDefinition, *rest: Any, **options: Any) -> Any:
        definition.references.globals.accept_imports()
        with definition.kind.__runtime__.uncollected():
            return super().run(definition, *rest, **options)

    def intern(
        self, definition: NodeDefinition, node: Node, *rest: Any, **options: Any
    ) -> LocalState:
        known = len(self.states)
        state = super().intern(definition, node, *rest, **options)
        if len(self.states) > known and node.__runtime__.has_event_loop:
            note_state(definition, node)
        return state

    def refuse_known_cause(self, definition: NodeDefinition, derivation: Derivation) -> None:
        """Start again with numbers if a program has used `id`, or else name the stubs it called."""
        if not definition.kind.__runtime__.is_opaque:
            return
        for state in self.states.values():  # an earlier step may have made the call
            state.spares.clear()
        with recording_addresses() as addresses:
            self.run(definition, derivation, is_guarded=False)
        if addresses:
            definition.precision.need((definition.name, "ids"), 1)
            definition.precision.verify()
        if derivation.previous is not None:
            derivation.previous.peek()  # so that only the last step runs below
        called = definition.stubs.called
        earlier = {*called}
        called.clear()
        self.run(definition, derivation, is_guarded=False)
        paths = sorted(called.intersection(definition.kind.stubs))
        called |= earlier
        if paths:
            raise ModelError(
                f"{derivation.call} {NOT_REPEATABLE}; it calls the stub for"
                f" {' and '.join(map(repr, paths))}, whose result must depend only on the node"
                f" and the arguments; {definition.guards.unrepeatable_advice(definition.kind)}"
            )


class ProgramNodes(ClassNodes):
    guards_class = OwningGuards
    table_class = ProgramTable
    guards: OwningGuards
    table: ProgramTable

    def set_precision(self, learned: Learned) -> None:
        if self.guards.shared.is_outdated:
            self.guards.shared.is_outdated = False
            self.forget_states()
        super().set_precision(learned)

    def initial_state(self, name: str, blueprint: Blueprint) -> LocalState:
        state = super().initial_state(name, blueprint)
        if not blueprint.kind.__runtime__.has_event_loop:
            return state
        program: Any = state.restore()
        known = BUILT_PROGRAMS.setdefault(blueprint, {})
        # A replay or a diagnosis builds it again, possibly while the search is still running.
        earlier = known.get(name)
        known[name] = BuiltProgram(
            settings=program._settings,
            bounds=program._loop.clock.bounds,
            sizes=program._loop.kernel.sizes,
            exits_with_main=bool(program.exits_with_main),
            packages=self.findings.packages,
            by_history=ChainMap(
                *(earlier.by_history.maps if earlier else ()), self.table.by_history
            ),
            exposed=[
                *(earlier.exposed if earlier and program._loop.clock.has_stand_ins else ()),
                self.precision.exposed,
            ],
            precisions=earlier.precisions if earlier else {},
        )
        known[name].precisions.setdefault(repr(self.network.crashes), []).append(self.precision)
        return state

    def idle_settings(self) -> Iterator[str]:
        """A misspelt name in `dormant_timers` leaves its timers running."""
        # Programs may share a class, of whose functions each runs only some.
        seen: dict[str, set[str]] = {}
        for nodes in self.network.initial_nodes():
            for node, blueprint in nodes.items():
                if isinstance(blueprint, Blueprint) and blueprint in BUILT_PROGRAMS:
                    functions = self.precision.timer_functions.get(node, ())
                    for name in BUILT_PROGRAMS[blueprint][node].bounds.dormant_timers:
                        seen.setdefault(name, set()).update(functions)
        for name, functions in seen.items():
            if not is_any_named(functions, [name]):
                yield unmatched_warning(name, functions)


def unmatched_warning(name: str, functions: Collection[str]) -> str:
    def likeness(function: str) -> float:
        end = ".".join(function.split(".")[-1 - name.count(".") :])
        return SequenceMatcher(None, name, end).ratio()

    start = f"{name!r} in dormant_timers had no effect, as"
    if not functions:
        return f"{start} the program set no timer"
    closest = max(sorted(functions), key=likeness)
    return f"{start} no function of that name set a timer; the closest that did is {closest!r}"
