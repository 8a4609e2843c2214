"""Hold a user's network together with the settings that determine how it is compiled."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import field, replace
from typing import Self

from roamcheck.checker.core.system import ONLY_CHECK, System
from roamcheck.model.compiler.network_layout import NodeBinding
from roamcheck.model.network import Network, network_runtime
from roamcheck.nodes.runtime import Runtime
from roamcheck.nodes.support.records import record
from roamcheck.nodes.warning_codes import CodedWarning
lazy from roamcheck.model.compiler.faults.ticks import Scale, scale_of


@record(frozen=True, repr=False)
class BuildableNetwork(System):
    """A network with its compilation settings. It is the base class of `NetworkSystem`."""

    network: Network
    # Whether states that differ only in dict order are merged; see `model/classes/merging.py`.
    merges_dicts: bool = field(default=False, kw_only=True)
    # Source locations of exceptions. The search does not go past a step that raises there.
    excluded_failures: tuple[str, ...] = field(default=(), kw_only=True)
    # Why `Network.symmetric` is not used; None if it is.
    symmetry_obstacle: str | None = field(default=ONLY_CHECK, kw_only=True)
    pairing: NodeBinding = field(default=NodeBinding.DISTINCT, kw_only=True)
    # Whether `when_quiescent` is checked on endless cycles, not at rest; see `livelock.py`.
    seeks_livelock: bool = field(default=False, kw_only=True)
    # Whether the network's graph was picked by a search over many graphs. If so, warnings about the
    # graph are left to that search.
    has_drawn_graph: bool = field(default=False, kw_only=True)
    # Warnings about the arguments of the function that built the network.
    param_warnings: tuple[CodedWarning, ...] = field(default=(), kw_only=True)
    # The keywords that a second search has changed, although the user has not written them.
    tried: Mapping[str, object] = field(default_factory=dict, kw_only=True)
    # Calls the network's function again. It is set only if that function calls `counter`, since the
    # plain ints from the first call cannot be recognized as counters.
    remake: Callable[[], Network] | None = field(default=None, kw_only=True, compare=False)

    @property
    def scale(self) -> Scale | None:
        """The unit in which the model counts time; None if it is not timed."""
        if self.network.latency is None:
            return None
        return scale_of(self.network, self.learned)

    @property
    def runtime(self) -> Runtime:
        return network_runtime(self.network)

    def as_loaded(self) -> Self:
        system = super().as_loaded()
        return replace(system, merges_dicts=False, excluded_failures=(), seeks_livelock=False)

    def refuse_opaque_nodes(self, feature: str, advice: str) -> None:
        for blueprint in self.network.blueprints():
            blueprint.kind.__runtime__.require_plain(blueprint.kind, feature, advice)
