"""Build the nodes of a network with asyncio programs, and record their settings for the verdict.

`ProgramNodes` extends the builder of ordinary nodes. It gives programs their clocks, and keeps them
from calling the real system. Each node is built from a `Blueprint`: its class and constructor
arguments.

One check may build the model several times, e.g. after finding that states must include the time. A
`Precision` records what each build has needed and assumed.
"""

from __future__ import annotations

import sys
from collections import ChainMap
from collections.abc import Collection, Iterable, Iterator
from contextlib import suppress
from difflib import SequenceMatcher
from functools import partial
from itertools import permutations
from typing import Any, NamedTuple, cast, override
from weakref import WeakKeyDictionary

from roamcheck.model.classes.arguments import ArgumentGuard, Copies, Paths
from roamcheck.model.classes.calls import NodeDefinition
from roamcheck.model.classes.lowering import ClassNodes
from roamcheck.model.classes.table import (
    LocalState,
)
from roamcheck.model.compiler.budget import FaultBudget
from roamcheck.model.compiler.faults.base import node_classes
from roamcheck.model.network import Crash, Move, Network, Walk, is_stated
from roamcheck.nodes.class_node import Blueprint, Node
from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.guards.stubs import Stubs
from roamcheck.nodes.learned import Learned
from roamcheck.nodes.objects.freezing import freeze
from roamcheck.nodes.warning_codes import Code, CodedWarning
from roamcheck.programs.globals.guards import OwningGuards
from roamcheck.programs.kinds import is_program_class
from roamcheck.programs.restoring import ProgramTable
from roamcheck.programs.runtime.frames import is_any_named
from roamcheck.programs.runtime.jobs import ANYIO_STUBS
from roamcheck.programs.runtime.precision import Precision, Surroundings
from roamcheck.programs.runtime.settings import Bounds, Settings
from roamcheck.programs.runtime.sockets.sizes import Sizes
from roamcheck.programs.sqlite.listeners import LISTENER_STUBS
from roamcheck.programs.sqlite.threads import AIOSQLITE_STUBS
lazy from roamcheck.checker.core.networks.builder import NetworkBuilder
lazy from roamcheck.model.compiler.faults.ticks import exact_scale

LIBRARY_STUBS = {
    "anyio": ANYIO_STUBS,
    "aiosqlite": AIOSQLITE_STUBS,
    "sqlalchemy": LISTENER_STUBS,
}


class BuiltProgram(NamedTuple):
    """The settings and records of one program that a verdict reports, known once it is built."""

    settings: Settings
    bounds: Bounds
    sizes: Sizes
    exits_with_main: bool
    packages: set[str]
    # The class that could not be read, by node, from each build. The search fills these in later.
    by_history: ChainMap[str, str]
    # For each build, the programs whose code has got a clock reading that only imitates a float.
    stand_in_users: list[set[str]]
    # The record of each build, by the network's `fault_key`. Networks that differ in their faults
    # may share a blueprint, but must not share these records.
    precisions: dict[str, list[Precision]]


# The built programs, by blueprint and node name. This is a global because the code that prints the
# settings gets only the network.
BUILT_PROGRAMS: WeakKeyDictionary[Blueprint, dict[str, BuiltProgram]] = WeakKeyDictionary()


class LibraryStubs(Stubs):
    @override
    def search_new_modules(self) -> None:
        """Before a program's step, add the LIBRARY_STUBS of each library that has been imported.

        A library is skipped if any of its stubs is in `paths` already. The base class then finds
        the names under which new modules have imported stubbed functions.
        """
        for library, stubs in LIBRARY_STUBS.items() if is_program_class(self.kind) else ():
            if library in sys.modules and self.paths.isdisjoint(stubs):
                # If the stubs do not fit the library's release, skip them. Its calls are then
                # refused.
                with suppress(ModelError):
                    self.add(stubs)
        super().search_new_modules()


class ProgramArguments(ArgumentGuard):
    """Warns if a program changes a constructor argument that others seem to share with it."""

    @staticmethod
    @override
    def loses_changes(network: Network) -> bool:
        """Return False: nobody expects changes to a program's arguments to survive a restart."""
        return False

    @override
    def locate(self, node: Node, copies: Copies, previous: Paths | None) -> Paths:
        """Return the paths at which a program holds `copies`, its copies of the arguments.

        The search runs only after `__init__`, when `previous` is None. A search after each step
        would take too long, and the program's tasks hold its arguments anyway.
        """
        return super().locate(node, copies, None) if previous is None else previous


def out_of_range(network: Network, programs: set[str]) -> dict[str, tuple[str, ...]]:
    """Return, for each program, the others to which the network never gives it a link."""
    moves = network.all_moves()
    if not all(isinstance(move, Move) for move in moves):  # a function may link any two
        return {}
    links = network.initial_links()
    links += [(move.who, move.joins) for move in moves if isinstance(move, Walk) and move.joins]
    # A malformed link is refused later, by the compiler.
    linked = {frozenset(map(str, link)) for link in links if isinstance(link, Iterable)}
    pairs = [*permutations(sorted(programs, key=str), 2)]
    unlinked = [pair for pair in pairs if frozenset(pair) not in linked]
    # Over TCP, programs need no links. If they have none, `links` is meant for the other nodes.
    if network.transport == "tcp" and unlinked == pairs:
        return {}
    return {name: tuple(v for u, v in unlinked if u == name) for name in programs}


class ProgramNodes(ClassNodes):
    guards: OwningGuards
    table: ProgramTable
    precision: Precision

    def __init__(self, network: Network, merges_dicts: bool) -> None:
        """Set up the builder. With `merges_dicts`, the order of dicts does not tell states
        apart.
        """
        super().__init__(network, merges_dicts)
        programs = {name for name, kind in node_classes(network) if is_program_class(kind)}
        # What each program's virtual kernel needs to know of the network.
        self.surroundings = Surroundings(
            programs=(*sorted(programs, key=str),),
            is_tcp=network.transport == "tcp",
            missing_options=dict(missing_options(network, programs)),
            out_of_range=out_of_range(network, programs),
            defaults={
                name: node.defaults
                for name, node in network.initial_nodes()[0].items()
                if isinstance(node, Blueprint) and node.defaults
            },
        )
        self.precision = Precision(self.surroundings)
        # For each property that reads a clock, note which result would decide its verdict.
        self.guards.properties.clocks.declare(network)

    @property
    @override
    def guards_class(self) -> type[OwningGuards]:
        return OwningGuards

    @property
    @override
    def table_class(self) -> type[ProgramTable]:
        return ProgramTable

    @property
    @override
    def stubs_class(self) -> type[Stubs]:
        return LibraryStubs

    @override
    def begin_build(self, learned: Learned) -> None:
        """Prepare to build the model again, with the settings in `learned`.

        These say how much detail a state holds, such as the time. The known node states are dropped
        if the settings have changed, or if an import has changed the globals.
        """
        has_new_settings = learned.runtime_settings != self.precision.limits
        if has_new_settings:
            earlier = self.precision
            self.precision = Precision(self.surroundings, learned.runtime_settings, earlier.reasons)
            # Keep the warnings about logged errors: the sampler repeats no run that logged.
            self.precision.logged = earlier.logged
            self.precision.spans = earlier.spans
        # `is_outdated` says that an import has changed the globals from which programs start.
        if has_new_settings or self.guards.shared.is_outdated:
            self.guards.shared.is_outdated = False
            self.table = cast(ProgramTable, self.new_table(self.table.may_merge))
            # Clear this cached property, since its states belong to the old table.
            vars(self).pop("initial_states", None)
        # The request for a rebuild has now been met. Clear it, or it would cause another one.
        self.precision.needed = None
        if self.network.latency is not None:
            # Clocks advance by the model's tick, which divides the latency and all known durations.
            self.precision.tick = exact_scale(self.network, learned).tick

    @override
    def argument_guard(self, blueprint: Blueprint) -> ArgumentGuard | None:
        """Return what watches a node's mutable arguments, unless no change to them can matter."""
        guard_class = ProgramArguments if is_program_class(blueprint.kind) else ArgumentGuard
        return self.shared_arguments.of_node(blueprint, guard_class)

    @override
    def define(self, name: str, blueprint: Blueprint) -> NodeDefinition:
        """Return a node's definition. Only a program may hold unreadable objects, such as a C
        parser.

        A program that holds one is compared by its history of inputs.
        """
        definition = super().define(name, blueprint)
        if is_program_class(blueprint.kind):
            return definition._replace(freeze=partial(freeze, lenient=True))
        return definition

    @override
    def initial_state(self, name: str, blueprint: Blueprint) -> LocalState:
        """Run a node's `__init__` and return its state. Record a program in BUILT_PROGRAMS.

        The record has the program's settings. It also refers to `by_history` and `stand_in_users`
        of this build and of earlier builds, which the search fills in as it goes.
        """
        state = super().initial_state(name, blueprint)
        if not is_program_class(blueprint.kind):
            return state
        program: Any = state.restore()
        known = BUILT_PROGRAMS.setdefault(blueprint, {})
        # A replay or a diagnosis builds the program again, possibly during the search.
        earlier = known.get(name)
        # `stand_in_users` names the programs whose clock readings only imitated floats. Keep the
        # earlier builds' names if readings still do. Also keep them in a build for `--deviations`,
        # which may run beside the main search.
        keeps_names = program._loop.clock.readings.has_stand_ins or program._loop.clock.is_common
        known[name] = BuiltProgram(
            settings=program._settings,
            bounds=program._loop.clock.bounds.settings,
            sizes=program._loop.kernel.sizes,
            exits_with_main=bool(program.exits_with_main),
            packages=self.findings.packages,
            by_history=ChainMap(
                *(earlier.by_history.maps if earlier else ()), self.table.by_history
            ),
            # Once the clock gives real floats, the stand-ins of earlier builds no longer matter.
            stand_in_users=[
                *(earlier.stand_in_users if earlier and keeps_names else ()),
                self.precision.stand_in_users,
            ],
            precisions=earlier.precisions if earlier else {},
        )
        known[name].precisions.setdefault(fault_key(self.network), []).append(self.precision)
        return state

    @override
    def idle_settings(self) -> Iterator[CodedWarning]:
        """Warn of each name in `dormant_timers` that matched nothing: it is probably misspelt.

        That setting names functions whose timers never fire. `seen` has, for each name, the
        functions that did set a timer in any program that lists it.
        """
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
                yield CodedWarning(
                    Code.UNUSED_ENTRY, unmatched_warning(name, functions), subject=name
                )


def fault_key(net: Network) -> str:
    return repr((net.crashes, net.atomic_handlers, net.transport))


def precision_in(builder: NetworkBuilder) -> Precision:
    """Return the record of the latest build of a network with programs."""
    assert isinstance(builder.class_nodes, ProgramNodes)
    return builder.class_nodes.precision


def missing_options(network: Network, programs: Collection[str]) -> Iterator[tuple[str, str]]:
    """Yield each program that only a `Crash` move crashes, with the options that would cut a step.

    A move never cuts a step short, so no second search can try that.
    """
    if network.atomic_handlers and is_stated(network, "atomic_handlers"):
        return
    moved = {move.who for move in network.all_moves() if isinstance(move, Crash)}
    for name in programs:
        if name in moved and not FaultBudget(network, "crashes").limit(name):
            yield name, f"crashes={{{name!r}: 1}} with atomic_handlers=False"


def unmatched_warning(name: str, functions: Collection[str]) -> str:
    """Say that `name` is none of the `functions` that have set timers, and suggest the closest."""

    def likeness(function: str) -> float:
        """Compare as many dotted parts as `name` has: "ping" with the end of "a.Client.ping"."""
        end = ".".join(function.split(".")[-1 - name.count(".") :])
        return SequenceMatcher(None, name, end).ratio()

    start = f"{name!r} in dormant_timers had no effect, as"
    if not functions:
        return f"{start} the program set no timer"
    # Sorted, so that a tie has the same winner in every process.
    closest = max(sorted(functions), key=likeness)
    return f"{start} no function of that name set a timer; the closest that did is {closest!r}"
