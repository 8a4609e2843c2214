"""Hold a user's own network graph, and find the subgraphs to which a failing run may be shrunk.

The user must recognize such a subgraph, so it has only real nodes and links, under their real
names. It must not cause new failures either. So it keeps the `required` nodes, such as a root, and
any two of its nodes that were connected stay connected.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from random import Random

import networkx as nx

from roamcheck.checker.support.text import plural
from roamcheck.nodes.warning_codes import CodedWarning

from .adjacency import Graph, dead_ends, editable, links_of


@dataclass(frozen=True)
class Topology:
    graph: Graph
    was_directed: bool = False
    required: frozenset[str] = frozenset()  # the nodes that every subgraph has
    is_fixed: bool = False  # the model ignores its `graph` argument, so no smaller subgraph exists
    warning: CodedWarning | None = None  # that the times of its links are ignored
    file: str | None = None  # its printable path, for errors

    @cached_property
    def components(self) -> dict[str, int]:
        groups = nx.connected_components(editable(self.graph))
        return {name: number for number, group in enumerate(groups) for name in group}

    @cached_property
    def largest_group(self) -> set[str]:
        """The largest connected component. Ties go to the component with the lowest name."""
        groups = nx.connected_components(editable(self.graph))
        return min(groups, key=lambda group: (-len(group), min(group)))

    @cached_property
    def backbone(self) -> set[str]:
        """The required nodes, and paths between them."""
        return self.graph.keys() - dead_ends(self.graph, self.graph.keys() - self.required)

    def sizes(self) -> range:
        return range(len(self.graph), len(self.graph) + 1)

    def checksum(self) -> str:
        return hashlib.sha256(json.dumps(self.graph).encode()).hexdigest()[:12]

    def describe(self) -> str:
        owner = "the model's own" if self.is_fixed else "the given"
        size = f"{plural(len(self.graph), 'node')} and {plural(len(links_of(self.graph)), 'link')}"
        count = len({*self.components.values()})
        text = f"{owner} graph of {size}"
        if count > 1:
            largest = plural(len(self.largest_group), "node")
            text += f", in {count:,} disconnected groups; the largest has {largest}"
            if (lowest := min(self.graph)) not in self.largest_group:
                text += f", and min(graph), {lowest}, lies outside it"
        return text

    def allows_subgraph(self, graph: Graph) -> bool:
        if self.is_fixed:
            return graph == self.graph
        if not self.required <= graph.keys() <= self.graph.keys():
            return False
        if not all({*near} <= {*self.graph[name]} for name, near in graph.items()):
            return False
        components = {self.components[name] for name in graph}
        return nx.number_connected_components(editable(graph)) == len(components)

    def draw(self, sizes: range, rng: Random) -> Graph:
        """Draw a subgraph. Its required nodes and their paths may make it exceed `sizes`."""
        graph = self.graph
        if self.is_fixed or sizes[0] >= len(graph):
            return graph
        size = min(rng.choice(sizes), len(graph))
        kept = {*self.backbone}
        while len(kept) < size:
            near = {other for name in kept for other in graph[name]} - kept
            kept.add(rng.choice(sorted(near or graph.keys() - kept)))
        return restricted(graph, kept)

    def without(self, graph: Graph, gone: Sequence[str], ranked: Sequence[str]) -> Iterator[Graph]:
        """Yield subgraphs of `graph` with nodes of `gone` deleted. Required nodes always stay.

        The deletion may split a component. Then the first subgraph keeps one side: the side whose
        node comes first in `ranked`. The second keeps both sides and a path between them.
        """
        unneeded = {*gone} - self.required
        rest = editable(restricted(graph, graph.keys() - unneeded))
        leaders = {self.components[name]: name for name in reversed(ranked) if name in rest}
        side = {v for u in leaders.values() for v in nx.node_connected_component(rest, u)}
        if len(side) < len(graph):
            yield restricted(graph, side)
        linked = graph.keys() - dead_ends(graph, unneeded)
        if len(side) < len(linked) < len(graph):
            yield restricted(graph, linked)


def restricted(graph: Graph, kept: set[str]) -> Graph:
    return {u: [v for v in near if v in kept] for u, near in graph.items() if u in kept}
