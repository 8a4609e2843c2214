"""The part of a network's system that decides which model is built from it."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import field
from typing import TYPE_CHECKING

from roamcheck.checker.core.system import ONLY_CHECK, System
from roamcheck.model.compiler.network_layout import NodeBinding
from roamcheck.model.network import Network, network_runtime
from roamcheck.nodes.runtime import Runtime
from roamcheck.nodes.support.records import record
from roamcheck.nodes.warning_codes import CodedWarning

if TYPE_CHECKING:
    from roamcheck.model.compiler.faults.ticks import Scale


@record(frozen=True, repr=False)
class BuildableNetwork(System):
    """The part of a `NetworkSystem` that decides which model is built from it."""

    network: Network
    # Whether states that differ only in dict order are merged; see `model/classes/merging.py`.
    merges_dicts: bool = field(default=False, kw_only=True)
    # Steps that raise at these places are pruned.
    excluded_failures: tuple[str, ...] = field(default=(), kw_only=True)
    # Why `Network.symmetric` is not used; None if it is.
    symmetry_obstacle: str | None = field(default=ONLY_CHECK, kw_only=True)
    pairing: NodeBinding = field(default=NodeBinding.DISTINCT, kw_only=True)
    # Whether `when_quiescent` is judged in cycles instead; see `networks/unrest.py`.
    seeks_unrest: bool = field(default=False, kw_only=True)
    # Whether a hunt or a scope chose its graph. Those warn of a user's graph themselves.
    has_drawn_graph: bool = field(default=False, kw_only=True)
    # About the values that the model's function was called with.
    param_warnings: tuple[CodedWarning, ...] = field(default=(), kw_only=True)
    # Builds `network` again. It is set only if that calls `counter`, whose ints bear no mark.
    remake: Callable[[], Network] | None = field(default=None, kw_only=True, compare=False)

    @property
    def scale(self) -> Scale | None:
        """The unit in which the model counts time; None if it is not timed."""
        if self.network.latency is None:
            return None
        from roamcheck.model.compiler.faults.ticks import scale_of

        return scale_of(self.network, self.learned)

    @property
    def runtime(self) -> Runtime:
        return network_runtime(self.network)

    def refuse_opaque_nodes(self, feature: str, advice: str) -> None:
        for blueprint in self.network.blueprints():
            blueprint.kind.__runtime__.require_plain(blueprint.kind, feature, advice)
