"""Call a network's property functions on the real nodes, for every choice of their arguments."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial
from itertools import product
from typing import Any, NamedTuple

from roamcheck.model.compiler.network_compiler import NetworkCompiler
from roamcheck.model.compiler.node_copies import NodeIdentity
from roamcheck.model.compiler.projections import PropertyReads
from roamcheck.model.compiler.properties import (
    LazyNet,
    PropertyFunction,
    call_on_copies,
    call_property,
    function_label,
    required_parameters,
)
from roamcheck.model.interface import PropertyKind
from roamcheck.nodes.values.snapshot import PropertyCall, node_class


class Function(NamedTuple):
    call: PropertyCall
    parameters: dict[str, type | None]
    # Whether equal frozen nodes are one object is an accident, so `is` needs a meaning here too.
    identity: NodeIdentity | None

    @classmethod
    def of(
        cls, layout: NetworkCompiler, func: PropertyFunction, kind: PropertyKind | None
    ) -> Function:
        parameters = required_parameters(func)
        identity = PropertyReads(layout, func, parameters, function_label(func)).identity
        return cls(partial(call_property, func, kind), parameters, identity)


class DirectProperty:
    """One function, or the trigger and response of a leads-to property.

    A `kind` of None marks the state constraint `within`.
    """

    def __init__(
        self, layout: NetworkCompiler, kind: PropertyKind | None, *funcs: PropertyFunction
    ) -> None:
        self.layout = layout
        self.kind = kind
        self.functions = [Function.of(layout, func, kind) for func in funcs]
        # The parameters that range over the nodes of a class. The others are bound by name.
        self.ranging = {
            name: annotation
            for function in self.functions
            for name, annotation in function.parameters.items()
            if annotation is not None and name != "net" and name not in layout.nodes
        }

    def is_flagged(self, state: Sequence[Any]) -> bool:
        """Return whether some choice of nodes fails, meets the goal, or awaits the response."""
        for chosen in self.assignments(state):
            values = [self.call(function, chosen, state) for function in self.functions]
            if self.kind is PropertyKind.LEADS_TO:
                is_flagged = values == [True, False]
            else:
                is_flagged = values[0] == (self.kind is PropertyKind.REACHABILITY)
            if is_flagged:
                return True
        return False

    def assignments(self, state: Sequence[Any]) -> Iterator[dict[str, str]]:
        """Yield each way to give the ranging parameters distinct nodes of their classes."""
        slot = self.layout.slot
        options = [
            [v for v in self.layout.nodes if issubclass(node_class(state[slot[v]].node), kind)]
            for kind in self.ranging.values()
        ]
        for names in product(*options):
            if len(set(names)) == len(names):
                yield dict(zip(self.ranging, names, strict=True))

    def call(self, function: Function, chosen: dict[str, str], state: Sequence[Any]) -> bool:
        layout = self.layout
        bindings = {name: chosen.get(name, name) for name in function.parameters}
        arguments = {
            name: LazyNet.from_state(layout, state)
            if name == "net"
            else layout.objects.view(state[layout.slot[node]].node)
            for name, node in bindings.items()
        }
        if function.identity is None:
            return function.call(arguments) is True
        return call_on_copies(function.call, function.identity, bindings, arguments) is True
