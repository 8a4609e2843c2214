"""Let special kinds of node, such as asyncio programs, replace parts of the model compiler.

The `Runtime` that describes a kind of node overrides the methods of `ModelHooks`. The defaults
serve ordinary nodes, and import their code on first use.
"""

from __future__ import annotations

from collections.abc import Sequence

from roamcheck.nodes.interface import unmarked
from roamcheck.nodes.runtime import Hooks
from roamcheck.nodes.values.identity import is_same

lazy from .classes.lowering import ClassNodes
lazy from .compiler.faults.base import Fault
lazy from .compiler.faults.tcp import Tcp
lazy from .compiler.timers import UntimedTimeouts
lazy from .counters.growing_cycles import can_grow
lazy from .interface import Model, State, Step
lazy from .network import Network


class ModelHooks(Hooks):
    def class_nodes(self, network: Network, merges_dicts: bool) -> ClassNodes:
        """Return the object that builds, restores and runs the network's mutable nodes."""
        return ClassNodes(network, merges_dicts)

    def has_risen(self, first: State, last: State) -> bool:
        """Return whether a cycle ends (`last`) with larger numbers than it began with (`first`).

        The cycle must be one that `can_repeat` accepts.
        """
        return not all(map(is_same, map(unmarked, first), map(unmarked, last)))

    def can_repeat(self, model: Model, steps: Sequence[Step], first: State, last: State) -> bool:
        """Return whether `steps`, from `first` to a different state `last`, can repeat forever."""
        return can_grow(model, steps, first, last)

    def timeouts(self) -> type[UntimedTimeouts]:
        """Return the class that builds the steps of a node's timers in an untimed network."""
        return UntimedTimeouts

    def tcp(self) -> type[Fault]:
        """Return the class that adds the slots and steps of `transport="tcp"` to the model."""
        return Tcp
