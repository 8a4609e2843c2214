"""`NetworkHunt`: a model's function with its settings, and the sizes of its graphs."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import nullcontext
from dataclasses import dataclass, field, replace
from itertools import chain, filterfalse, repeat
from random import Random
from typing import Any, NamedTuple

from roamcheck.checker.core.loading.factories import build_network
from roamcheck.checker.core.loading.projects import Project, model_errors
from roamcheck.checker.core.networks.loading import NetworkFactory
from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.checker.core.support.text import plural
from roamcheck.checker.graphs.adjacency import Graph
from roamcheck.checker.graphs.drawing import draw_graph
from roamcheck.checker.graphs.topology import Topology
from roamcheck.model.network import Network
from roamcheck.nodes.errors import ModelError, RoamcheckError

GRAPH = "graph"  # the parameter
# A least size up to this is what the protocol needs, as for a quorum, and shrinking keeps it.
# A greater one only asks for large runs.
MAX_REQUIRED_NODES = 5
# If the function refuses graphs. About one in twenty is a plain ring, and as few are a plain line.
DRAWS_OF_SIZE = 60  # after so many, it is probably the size that it refuses
DRAWS = 500  # of any size


class DrawnNetwork(NamedTuple):
    graph: Graph
    network: Network
    refusals: tuple[str, ...]  # the function's reason for each graph that was drawn before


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
        """Return a graph that the function accepts, of this size or else a near one.

        If there is none, or the size is not the hunt's, return one that it may refuse.
        """
        rng = Random(0)
        exact = range(size, size + 1)
        first = self.draw(exact, rng)
        if self.topology is not None or size not in self.nodes or not self.refuses(first):
            return first
        same = (self.draw(exact, rng) for _ in range(DRAWS_OF_SIZE))
        if graph := next(filterfalse(self.refuses, same), None):
            return graph
        others = [self.draw(self.nodes, rng) for _ in range(DRAWS)]
        others.sort(key=lambda graph: abs(len(graph) - size))
        return next(filterfalse(self.refuses, others), first)

    def refuses(self, graph: Graph) -> bool:
        try:
            self.system(graph)
        except ModelError as error:
            return is_refusal(error)
        return False

    def draw_network(self, sizes: range, rng: Random) -> DrawnNetwork:
        """Draw until the function accepts a graph. As `network`, but an error names the size."""
        refusals: list[str] = []
        for choice in chain(repeat(sizes, DRAWS_OF_SIZE), repeat(self.nodes, DRAWS)):
            graph = self.draw(choice, rng)
            try:
                return DrawnNetwork(graph, self.network(graph), tuple(refusals))
            except ModelError as error:
                if not is_refusal(error):
                    raise with_size(error, graph) from error
                refusals.append(str(error.__cause__) or type(error.__cause__).__name__)
        graph = self.sample(self.nodes[0])  # the hunt was loaded with it
        return DrawnNetwork(graph, self.network(graph), tuple(refusals))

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
        return replace(system, import_context=context, has_drawn_graph=True).select(self.selected)

    def network(self, graph: Graph) -> Network:
        """Return `system(graph).network` at less cost. Call it within a system's `imports`."""
        factory = self.factory
        with model_errors(factory.file or factory.function):
            network = build_network(factory.name, factory.function, self.arguments(graph))
        return replace(network, **self.overrides) if self.overrides else network


def is_refusal(error: RoamcheckError) -> bool:
    """A function leaves a graph out on purpose by these. A KeyError is more likely its bug."""
    return isinstance(error.__cause__, ValueError | AssertionError)


def with_size(error: ModelError, graph: Graph) -> ModelError:
    return ModelError(f"with a graph of {plural(len(graph), 'node')}: {error}")


def link_list(graph: Graph) -> str:
    return ", ".join(f"{u}–{v}" for u in graph for v in graph[u] if u < v) or "none"
