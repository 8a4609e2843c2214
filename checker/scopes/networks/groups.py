"""List all graphs of one size, and group those that can share one exhaustive search.

If links come and go, one graph can turn into any other, so separate searches would repeat the same
work. But the user's code may remember the initial graph, as in a closure or a global, and behave
differently for each. So graphs share a search only if their networks are identical apart from nodes
and links. Searching a graph separately is always sound, just slower.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field, fields, is_dataclass
from functools import partial
from itertools import combinations
from types import FunctionType
from typing import Any

import networkx as nx

from roamcheck.checker.families.networks.settings import NetworkHunt, is_refusal, link_list
from roamcheck.checker.graphs.adjacency import Graph, editable, node_names
from roamcheck.checker.support.interrupts import check_interrupt
from roamcheck.model.compiler.network_layout import both_directions
from roamcheck.model.compiler.validation import validate_keywords
from roamcheck.model.network import Network, Walk, kind_of
from roamcheck.nodes.errors import ModelError, RoamcheckError, UsageError
from roamcheck.nodes.guards.shared_state import SharedState
from roamcheck.nodes.values.identity import SCALARS

MAX_DEPTH = 10  # how deep `content` looks into a value; a closure may contain itself


def is_connected(graph: Graph) -> bool:
    return bool(nx.is_connected(editable(graph)))


def every_graph(size: int) -> list[Graph]:
    """Return all graphs on `size` nodes: connected ones first, then by number of links.

    Isomorphic graphs are all kept, since models give roles by name, as in `min(graph)`.
    """
    names = node_names(size)
    pairs = [*combinations(names, 2)]
    graphs = (
        {u: [v for v in names if (u, v) in links or (v, u) in links] for u in names}
        for count in range(len(pairs) + 1)
        for links in combinations(pairs, count)
    )
    return sorted(graphs, key=lambda graph: not is_connected(graph))


def on_graph(error: RoamcheckError, graph: Graph) -> ModelError:
    return ModelError(f"with {len(graph)} nodes (links: {link_list(graph)}): {error}")


@dataclass
class Grouping:
    hunt: NetworkHunt
    refusals: list[RoamcheckError] = field(default_factory=list)

    def accepted(self, graphs: Iterable[Graph]) -> Iterator[tuple[Graph, Network]]:
        """Yield each graph that the model accepts, with its network. Raises ModelError."""
        for graph in graphs:
            check_interrupt()
            try:
                network = self.hunt.system(graph).network
            except (ModelError, UsageError) as error:
                # Also skip the graph if roamcheck itself raised, as for a move that names a missing
                # node.
                is_own = isinstance(error.__cause__ or error, RoamcheckError)
                if not is_own and not is_refusal(error):
                    advice = "to leave out such a graph, raise ValueError"
                    raise ModelError(f"{on_graph(error, graph)}; {advice}") from error
                self.refusals.append(error)
            else:
                validate_keywords(network)
                yield graph, network

    def groups(self, graphs: Iterable[Graph]) -> list[list[Graph]]:
        built = []  # keeps the networks alive, since `group_key` uses `id`
        outside: SharedState | None = None
        changes_globals = False
        for graph, network in self.accepted(graphs):
            built.append((graph, network))
            outside = outside or SharedState([self.hunt.factory.function], (), None, ())
            changes_globals = changes_globals or bool(outside.first_change(outside.scan.watches))
        groups: dict[Hashable, list[Graph]] = {}
        for number, (graph, network) in enumerate(built):
            # With TCP or synchronous links, the layout of a state depends on the initial links.
            is_alone = changes_globals or network.transport == "tcp" or network.synchronous
            groups.setdefault(number if is_alone else group_key(network), []).append(graph)
        return [*groups.values()]


def group_key(network: Network) -> Hashable:
    others = [getattr(network, f.name) for f in fields(Network) if f.name not in ("nodes", "links")]
    kinds = [[(n, kind_of(node)) for n, node in each.items()] for each in network.initial_nodes()]
    walks = (move for move in network.all_moves() if isinstance(move, Walk))
    opened = [(walk.who, walk.joins) for walk in walks if walk.joins]
    with suppress(TypeError, ValueError):  # invalid links are reported later, by the compiler
        return content([others, kinds]), both_directions([*network.initial_links(), *opened])
    return id(network)


def content(value: Any, depth: int = MAX_DEPTH) -> Hashable:
    """Return a key that two values share only if they behave alike.

    A user's `==` cannot be trusted to tell that.
    """
    kind = type(value)
    if kind in SCALARS:
        return id(kind), repr(value)
    parts: Iterable[object]
    if not depth:
        return id(value)
    if kind is FunctionType:
        cells = [cell.cell_contents for cell in value.__closure__ or ()]
        code = value.__code__, id(value.__globals__), value.__name__
        parts = *code, value.__defaults__, value.__kwdefaults__, *cells
    elif kind is partial:
        parts = value.func, value.args, value.keywords
    elif kind is dict:
        parts = *value, *value.values()
    elif kind in (list, set, frozenset) or isinstance(value, tuple):
        parts = value
    elif is_dataclass(kind) and not isinstance(value, Iterable):
        parts = [getattr(value, each.name, None) for each in fields(value)]
    else:
        return id(value)
    attributes = getattr(value, "__dict__", None)
    return id(kind), *(content(part, depth - 1) for part in (*parts, attributes))
