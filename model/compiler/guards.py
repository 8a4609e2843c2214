"""Set up the checks that the user's code in a network is a pure function of its arguments.

The search caches the result of each call, which is wrong if the code changes a global or reads a
clock. *Guards* watch for such impurities. This module covers frozen (immutable) nodes, properties,
and moves that the user wrote as functions. Subclasses of `Node`, which are mutable, have separate
guards.
"""

from __future__ import annotations

from functools import cached_property
from types import CellType, ModuleType

from roamcheck.model.network import Network, kind_of, network_runtime, sealed_packages
from roamcheck.nodes.class_node import Blueprint
from roamcheck.nodes.guards.functions import FunctionGuards
from roamcheck.nodes.guards.order_holes import OrderRules
from roamcheck.nodes.guards.purity import Guards
from roamcheck.nodes.runtime import Hooks
from roamcheck.nodes.snapshot import is_snapshot
from roamcheck.nodes.warning_codes import CodedWarning
lazy from roamcheck.nodes.guards.outside_reads import OutsideReads

from .user_code import function_moves, property_functions

NOT_DATA = (tuple, frozenset, frozendict, CellType, ModuleType, property, staticmethod, classmethod)


class GuardHooks(Hooks):
    """The hook through which a subclass of `Network` adds guards for user code that it calls."""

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
        # Notes that are collected while properties run. There are three kinds of entry:
        #
        # * a function's label -> a text that it returned where a bool was expected;
        # * a property's name -> the reason in its `HoldsBut` result;
        # * a routing property's `hop_key` -> "", once the property has seen a next hop.
        self.texts: dict[str, str] = {}
        self.outside: OutsideReads | None = None

    @cached_property
    def steps(self) -> FunctionGuards:
        """The guards for the handlers of frozen nodes, and for function moves."""
        nodes = self.network.distinct_nodes()
        frozen = [type(n) for n in nodes if not isinstance(n, Blueprint) and not is_snapshot(n)]
        return FunctionGuards([*frozen, *function_moves(self.network)], self.network.harmless)

    @cached_property
    def properties(self) -> FunctionGuards:
        """The guards for the properties and the state constraint."""
        network = self.network
        guards = FunctionGuards(
            property_functions(network),
            network.harmless,
            may_remember=True,
            sealed=sealed_packages(network),
        )
        guards.order_rules = OrderRules(has_views=network_runtime(network).has_set_views)
        # A property may call the nodes' methods, which a scan of its globals would not find.
        for node in network.distinct_nodes():
            guards.shared.add_named_members(kind_of(node))
        # `guards` ignores changes to `harmless` globals and to the logging module's data.
        # `OutsideReads` warns if a property reads such an object, which handlers may change.
        reached = guards.shared.scan.visited.values()
        data = [value for value in reached if not callable(value) and type(value) not in NOT_DATA]
        if network_runtime(network).outside_state([*network.harmless, *data]):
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
        return [*self.notes | dict.fromkeys(found)]

    def renewed(self) -> NetworkGuards:
        """Return new guards that keep the warnings, and accept the shared state as it is now."""
        guards = NetworkGuards(self.network)
        guards.notes = dict.fromkeys(self.warnings())
        guards.texts = self.texts
        return guards
