"""Hold the settings of a hunt, a scope or a proof, and build the network of each graph.

The user's model is a function from a graph to a `Network`. It may refuse a random graph by
raising ValueError or AssertionError. Another graph is then drawn.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import nullcontext
from dataclasses import dataclass, field, replace
from dis import opname
from itertools import chain, filterfalse, repeat
from random import Random
from typing import Any, NamedTuple

from roamcheck.checker.core.loading.projects import Project, model_errors
from roamcheck.checker.core.networks.loading import NetworkFactory, build_network
from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.checker.graphs.adjacency import Graph
from roamcheck.checker.graphs.drawing import draw_graph
from roamcheck.checker.graphs.topology import Topology
from roamcheck.checker.support.text import plural
from roamcheck.checker.verdicts.failures import summarize
from roamcheck.model.network import PROGRAM_SETTINGS, Network
from roamcheck.nodes.analysis.origins import Origin, location, origin_of, top_level
from roamcheck.nodes.errors import ModelError, RoamcheckError
from roamcheck.nodes.warning_codes import Code, CodedWarning

GRAPH = "graph"  # the name of the function's parameter that takes the graph
# Failures are not shrunk below the user's minimum graph size if it is at most this. The protocol
# probably needs that many nodes, say for a quorum. A larger minimum only asks for large runs.
MAX_REQUIRED_NODES = 5
# How often to draw again after a refusal. Only about one graph in twenty is a ring, or a line.
DRAWS_OF_SIZE = 60  # after this many, the size itself is probably refused
DRAWS = 500  # further draws, of any size


class Refusal(NamedTuple):
    """Why the function has built no network for a graph."""

    reason: str
    warning: CodedWarning | None  # None if the refusal was deliberate


class DrawnNetwork(NamedTuple):
    graph: Graph
    network: Network
    refusals: tuple[Refusal, ...]  # one for each graph that was refused first


@dataclass(frozen=True, kw_only=True)
class NetworkHunt:
    """Everything that a run depends on, except its seed."""

    factory: NetworkFactory
    nodes: range
    topology: Topology | None = None  # a given graph; `nodes` is then its size
    takes_graph: bool = True  # if not, `topology` only describes the model's own network
    params: Mapping[str, object] = field(default_factory=dict)  # without the graph
    overrides: Mapping[str, Any] = field(default_factory=dict)  # keywords of the `Network`
    tried: Mapping[str, Any] = field(default_factory=dict)  # the keywords that a trial adds
    selected: tuple[str, ...] = ()  # the properties that were requested by name
    strategy: str = "hypothesis"
    max_steps: int | None = None
    import_context: Project | None = None  # for importing the user's modules

    def widened(self, bounds: Mapping[str, int] | None) -> NetworkHunt:
        """Return the hunt with the model's parameters raised to `bounds`, for one run."""
        return replace(self, params={**self.params, **bounds}) if bounds else self

    def draw(self, sizes: range, rng: Random) -> Graph:
        return draw_graph(sizes, rng) if self.topology is None else self.topology.draw(sizes, rng)

    def sample(self, size: int) -> Graph:
        """Return a graph that the model accepts, of this size or else a similar size.

        If the model refuses every graph that is tried, return a refused one. The graph is not
        checked if the user gave a topology, or if `size` is outside the hunt's range.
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
        """Draw graphs until the function accepts one, and return that graph with its network."""
        refusals: list[Refusal] = []
        for choice in chain(repeat(sizes, DRAWS_OF_SIZE), repeat(self.nodes, DRAWS)):
            graph = self.draw(choice, rng)
            try:
                return DrawnNetwork(graph, self.network(graph), tuple(refusals))
            except ModelError as error:
                if not is_refusal(error):
                    raise with_size(error, graph) from error
                reason = str(error.__cause__) or type(error.__cause__).__name__
                refusals.append(Refusal(reason, self.skip_warning(error)))
        graph = self.sample(self.nodes[0])  # accepted when the hunt was loaded
        return DrawnNetwork(graph, self.network(graph), tuple(refusals))

    def skip_warning(self, error: RoamcheckError) -> CodedWarning | None:
        """Return a warning that `error` made the hunt skip a graph, or None if that was deliberate.

        Only the user's own `raise` or `assert` is deliberate. A ValueError from a library or from
        Python, as for `(parent,) = peers`, often skips just the graphs that would show a bug.
        """
        cause = error.__cause__ or error
        # The model itself may be an installed package.
        package = top_level(str(getattr(self.factory.function, "__module__", "")))
        place = None
        entry = cause.__traceback__
        while entry is not None:
            code = entry.tb_frame.f_code
            namespace = entry.tb_frame.f_globals
            origin = origin_of(namespace)
            is_in_package = top_level(str(namespace.get("__name__"))) == package
            if origin is Origin.USER or (origin is Origin.LIBRARY and is_in_package):
                is_raise = opname[code.co_code[entry.tb_lasti]] == "RAISE_VARARGS"
                if is_raise and entry.tb_next is None:
                    return None
                place = location(code, entry.tb_lineno)
            entry = entry.tb_next
        return CodedWarning(
            Code.SKIPPED_GRAPH,
            f"some graphs were not checked, because {place or self.factory.name} fails on them"
            f" ({summarize(cause)}); fix that, or leave them out with your own `raise ValueError`",
            subject=place,
        )

    def shrunk_sizes(self) -> range:
        if self.topology is not None:
            fewest = self.nodes[0] if self.topology.is_fixed else min(2, self.nodes[0])
            return range(fewest, self.nodes.stop)
        return self.nodes if self.nodes[0] <= MAX_REQUIRED_NODES else range(2, self.nodes.stop)

    def arguments(self, graph: Graph) -> dict[str, object]:
        """Return the function's arguments, with a copy of the graph that it may change or keep."""
        if not self.takes_graph:
            return {**self.params}
        return {GRAPH: {name: [*near] for name, near in graph.items()}, **self.params}

    def system(self, graph: Graph) -> NetworkSystem:
        """Return what `check --set graph=…` would load. Raises UsageError and ModelError."""
        context = self.import_context
        with nullcontext() if context is None else context.imports():
            system = self.factory.system(self.arguments(graph)).assuming(**self.overrides)
        if self.tried:
            system = system.trying(self.tried)
        return replace(system, import_context=context, has_drawn_graph=True).select(self.selected)

    def network(self, graph: Graph) -> Network:
        """Return `system(graph).network` at less cost. Call it within a system's `imports`."""
        factory = self.factory
        with model_errors(factory.file or factory.function):
            network = build_network(factory.name, factory.function, self.arguments(graph))
        # Only a compiled graph has programs, and `system` gives them their settings.
        tried = {key: value for key, value in self.tried.items() if key not in PROGRAM_SETTINGS}
        keywords = {**self.overrides, **tried}
        return replace(network, **keywords) if keywords else network


def is_refusal(error: RoamcheckError) -> bool:
    """Return whether the error means to refuse a graph. A KeyError, say, is more likely a bug."""
    return isinstance(error.__cause__, ValueError | AssertionError)


def with_size(error: ModelError, graph: Graph) -> ModelError:
    return ModelError(f"with a graph of {plural(len(graph), 'node')}: {error}")


def link_list(graph: Graph) -> str:
    return ", ".join(f"{u}–{v}" for u in graph for v in graph[u] if u < v) or "none"
