"""`NetworkHunt`: a model's function with its settings, and the sizes of its graphs."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import nullcontext
from dataclasses import dataclass, field, replace
from random import Random
from typing import Any

from roamcheck.checker.core.loading.factories import build_network
from roamcheck.checker.core.loading.projects import Project, model_errors
from roamcheck.checker.core.networks.loading import NetworkFactory
from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.model.network import Network

from .graphs import draw_graph
from .runs import Graph
from .topology.parts import Topology

GRAPH = "graph"  # the parameter
# A least size up to this is what the protocol needs, as for a quorum, and shrinking keeps it.
# A greater one only asks for large runs.
MAX_REQUIRED_NODES = 5


@dataclass(frozen=True, kw_only=True)
class NetworkHunt:
    """Everything that a run depends on, except its seed."""

    factory: NetworkFactory
    nodes: range
    topology: Topology | None = None  # if so, `nodes` is its size
    params: Mapping[str, object] = field(default_factory=dict)  # without the graph
    overrides: Mapping[str, Any] = field(default_factory=dict)  # keywords of the `Network`
    selected: tuple[str, ...] = ()  # the properties that were requested by name
    strategy: str = "hypothesis"
    max_steps: int | None = None
    import_context: Project | None = None  # as in `NetworkSystem`

    def draw(self, sizes: range, rng: Random) -> Graph:
        return draw_graph(sizes, rng) if self.topology is None else self.topology.draw(sizes, rng)

    def sample(self, size: int) -> Graph:
        return self.draw(range(size, size + 1), Random(0))

    def shrunk_sizes(self) -> range:
        if self.topology is not None:
            fewest = self.nodes[0] if self.topology.is_fixed else min(2, self.nodes[0])
            return range(fewest, self.nodes.stop)
        return self.nodes if self.nodes[0] <= MAX_REQUIRED_NODES else range(2, self.nodes.stop)

    def arguments(self, graph: Graph) -> dict[str, object]:
        """The function gets a copy, since it may change or keep its argument."""
        return {GRAPH: {name: [*near] for name, near in graph.items()}, **self.params}

    def system(self, graph: Graph) -> NetworkSystem:
        """Return what `check --set graph=…` would load. Raises UsageError and ModelError."""
        context = self.import_context
        with nullcontext() if context is None else context.imports():
            system = self.factory.system(self.arguments(graph)).assuming(**self.overrides)
        return replace(system, import_context=context).select(self.selected)

    def network(self, graph: Graph) -> Network:
        """Return `system(graph).network` at less cost. Call it within a system's `imports`."""
        factory = self.factory
        with model_errors(factory.file or factory.function):
            network = build_network(factory.name, factory.function, self.arguments(graph))
        return replace(network, **self.overrides) if self.overrides else network


def link_list(graph: Graph) -> str:
    return ", ".join(f"{u}–{v}" for u in graph for v in graph[u] if u < v) or "none"
