"""Set up the purity guards for a network's frozen nodes, function moves and properties."""

from __future__ import annotations

from functools import cached_property
from types import CellType, ModuleType
from typing import TYPE_CHECKING

from roamcheck.model.network import Network, kind_of, network_runtime, sealed_packages
from roamcheck.nodes.class_node import Blueprint
from roamcheck.nodes.guards.functions import FunctionGuards
from roamcheck.nodes.guards.purity import Guards
from roamcheck.nodes.runtime import Hooks
from roamcheck.nodes.snapshot import is_snapshot
from roamcheck.nodes.warning_codes import CodedWarning

from .user_code import function_moves, property_functions

if TYPE_CHECKING:
    from roamcheck.nodes.guards.outside_reads import OutsideReads

NOT_DATA = (tuple, frozenset, CellType, ModuleType, property, staticmethod, classmethod)


class GuardHooks(Hooks):
    """A subclass of `Network` may run some of the user's code under guards of its own."""

    def own_guards(self) -> list[FunctionGuards]:
        return []


class NetworkGuards:
    """The guards of one network, apart from those of its class nodes, which `ClassNodes` holds."""

    def __init__(self, network: Network) -> None:
        self.network = network
        self.of_network = GuardHooks.of(network).own_guards()
        self.notes: dict[
            CodedWarning, None
        ] = {}  # the warnings of earlier searches and other processes
        # By trigger, goal or constraint, a text that it returned. Also the fields of a `HoldsBut`.
        # Under its `hop_key`, an empty text marks each property that has seen a next hop.
        self.texts: dict[str, str] = {}
        self.outside: OutsideReads | None = None
        self.library_holes: dict[int, list[CodedWarning]] = {0: []}  # by how many causes were known

    @cached_property
    def steps(self) -> FunctionGuards:
        """For the handlers of frozen nodes, and for function moves."""
        nodes = (node for nodes in self.network.initial_nodes() for node in nodes.values())
        frozen = [type(n) for n in nodes if not isinstance(n, Blueprint) and not is_snapshot(n)]
        guards = FunctionGuards([*frozen, *function_moves(self.network)], self.network.harmless)
        guards.explores_built_sets = network_runtime(self.network).reruns_handlers
        return guards

    @cached_property
    def properties(self) -> FunctionGuards:
        """For the properties and the state constraint."""
        network = self.network
        guards = FunctionGuards(
            property_functions(network),
            network.harmless,
            may_remember=True,
            sealed=sealed_packages(network),
        )
        # A property may call the methods of its arguments, which no global leads to.
        for nodes in network.initial_nodes():
            for node in nodes.values():
                guards.shared.add_named_members(kind_of(node))
        # The guards overlook what is `harmless`, and what the logging module collects.
        reached = guards.shared.scan.visited.values()
        data = [value for value in reached if not callable(value) and type(value) not in NOT_DATA]
        if network_runtime(network).outside_state([*network.harmless, *data]):
            from roamcheck.nodes.guards.outside_reads import OutsideReads

            self.outside = OutsideReads(guards)
        return guards

    def in_use(self) -> list[FunctionGuards]:
        built = [vars(self)[name] for name in ("steps", "properties") if name in vars(self)]
        return [*built, *self.of_network]

    def verify(self, *class_guards: Guards) -> None:
        """Run the checks that must precede a verdict. Raises ModelError."""
        everyone = [*class_guards, *self.in_use()]
        for guards in everyone:
            guards.verify(everyone)

    def warnings(self) -> list[CodedWarning]:
        found = [text for guards in self.in_use() for text in guards.warnings()]
        found += self.outside.warnings() if self.outside else ()
        found += self.library_warnings()
        return [*self.notes | dict.fromkeys(found)]

    def library_warnings(self) -> list[CodedWarning]:
        """Return the warnings about set orders, if a large library or a mere sample has run."""
        used = [entry for guards in self.in_use() for entry in guards.used_library_code()]
        used = network_runtime(self.network).with_open_set_orders(used)
        unsettled = {place for guards in self.in_use() for place in guards.unsettled_sets}
        causes = len(used) + len(unsettled)
        if causes not in self.library_holes:
            from .set_warnings import set_warnings  # slow to import

            found = set_warnings(self.network, observed=used, unsettled=unsettled)
            self.library_holes[causes] = [*found]
        return self.library_holes[causes]

    def renewed(self) -> NetworkGuards:
        """Return guards that accept the shared state as it is now, and keep the warnings."""
        guards = NetworkGuards(self.network)
        guards.notes = dict.fromkeys(self.warnings())
        guards.texts = self.texts
        return guards
