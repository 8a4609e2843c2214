"""What a `Runtime` may replace in a compiled model. Each default is imported on first use."""

from __future__ import annotations

from typing import TYPE_CHECKING

from roamcheck.nodes.interface import unmarked
from roamcheck.nodes.runtime import Hooks
from roamcheck.nodes.values.identity import is_same

if TYPE_CHECKING:
    from collections.abc import Sequence

    from .classes.lowering import ClassNodes
    from .compiler.faults.base import Fault
    from .compiler.timers import UntimedTimeouts
    from .interface import Model, State, Step
    from .network import Network


class ModelHooks(Hooks):
    def class_nodes(self, network: Network, merges_dicts: bool) -> ClassNodes:
        """Return what builds the network's class nodes, restores them, and runs their steps."""
        from .classes.lowering import ClassNodes

        return ClassNodes(network, merges_dicts)

    def has_risen(self, first: State, last: State) -> bool:
        """Return whether a cycle that `can_repeat` ends with higher numbers than it began."""
        return not all(map(is_same, map(unmarked, first), map(unmarked, last)))

    def can_repeat(self, model: Model, steps: Sequence[Step], first: State, last: State) -> bool:
        """Return whether steps between two unequal states can be taken for ever; see `Model`."""
        from .counters.growing_cycles import can_grow

        return can_grow(model, steps, first, last)

    def timeouts(self) -> type[UntimedTimeouts]:
        """Return what makes the steps that fire a node's timers, if the network has no time."""
        from .compiler.timers import UntimedTimeouts

        return UntimedTimeouts

    def tcp(self) -> type[Fault]:
        """Return what `transport="tcp"` adds to the model."""
        from .compiler.faults.tcp import Tcp

        return Tcp
