"""A brute-force oracle for scenario enumeration that uses neither Z3 nor canonical forms.

It generates all labelled scenarios and counts their isomorphism classes in two ways: with
networkx's isomorphism test and with Burnside's lemma.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from fractions import Fraction
from itertools import combinations, permutations, product

import networkx as nx

from roamcheck.checker.papers.enumeration.space import (
    CLIENT_MOVE,
    FILTER_KINDS,
    JOIN,
    LINK_DOWN,
    NONE,
    PUBLISHER_MOVE,
    SUBSCRIBE,
    Action,
    Candidate,
    EnumerationBounds,
    ScenarioSize,
    actions,
    is_feasible,
)

MOVERS = dict.fromkeys((CLIENT_MOVE, JOIN, *FILTER_KINDS), "subscriber")
MOVERS[PUBLISHER_MOVE] = "publisher"
TARGETS = dict.fromkeys(FILTER_KINDS, "filter")
LABEL_MATCHERS = {
    "node_match": nx.algorithms.isomorphism.categorical_node_match("kind", None),
    "edge_match": nx.algorithms.isomorphism.categorical_edge_match("role", None),
}


def isomorphism_classes(bounds: EnumerationBounds) -> list[nx.DiGraph]:
    """Return one graph per isomorphism class of feasible scenarios."""
    buckets: dict[int, list[nx.DiGraph]] = {}
    for size in bounds.sizes:
        for c in filter(is_feasible, labelled(size, bounds, distinct_forests(size))):
            graph = as_graph(c)
            bucket = buckets.setdefault(graph_hash(graph), [])
            if not any(nx.is_isomorphic(graph, other, **LABEL_MATCHERS) for other in bucket):
                bucket.append(graph)
    return [graph for bucket in buckets.values() for graph in bucket]


Fact = tuple[str, tuple[tuple[str, int], ...]]  # a relation and its (sort, index) arguments
Renaming = dict[str, tuple[int, ...]]


def burnside_count(size: ScenarioSize, bounds: EnumerationBounds) -> int:
    """Count the isomorphism classes: each labelled scenario adds |stabiliser| / |group|."""
    total = Fraction(0)
    for parents in distinct_forests(size):
        graph = overlay(parents)
        matches = nx.algorithms.isomorphism.DiGraphMatcher(graph, graph).isomorphisms_iter()
        brokers = [tuple(match[b] for b in range(size.brokers)) for match in matches]
        group = [*renamings(brokers, size)]
        stabiliser: tuple[frozenset[Fact], list[Renaming]] = frozenset(), []
        for c in labelled(size, bounds, (parents,)):
            placed, rest = facts(c)
            if placed != stabiliser[0] or not stabiliser[1]:
                stabiliser = placed, [g for g in group if renamed(placed, g) == placed]
            fixing = sum(renamed(rest, g) == rest for g in stabiliser[1])
            if is_feasible(c):
                total += Fraction(fixing, len(group))
    assert total.denominator == 1
    return int(total)


def distinct_forests(size: ScenarioSize) -> Iterator[tuple[int, ...]]:
    """Yield one forest of each shape. A scenario on another is a renaming of one on these."""
    overlays: list[nx.DiGraph] = []
    for parents in forests(size.brokers, size.components):
        graph = overlay(parents)
        if not any(nx.is_isomorphic(graph, other) for other in overlays):
            overlays.append(graph)
            yield parents


def overlay(parents: tuple[int, ...]) -> nx.DiGraph:
    """Return the graph with an edge from each broker to its parent."""
    graph = nx.DiGraph((b, parent) for b, parent in enumerate(parents) if parent != NONE)
    graph.add_nodes_from(range(len(parents)))
    return graph


def renamings(brokers: list[tuple[int, ...]], size: ScenarioSize) -> Iterator[Renaming]:
    """Combine each given broker permutation with all permutations of the other sorts."""
    others = (size.subscribers, size.publishers, size.filters, size.events, size.moves)
    for g in product(brokers, *(permutations(range(n)) for n in others)):
        yield dict(
            zip(("broker", "subscriber", "publisher", "filter", "event", "move"), g, strict=True)
        )


def renamed(original: frozenset[Fact], g: Renaming) -> frozenset[Fact]:
    """Apply the renaming `g` to a set of facts."""
    new = (
        (relation, tuple((sort, NONE if n == NONE else g[sort][n]) for sort, n in arguments))
        for relation, arguments in original
    )
    return frozenset(
        (relation, tuple(sorted(arguments)) if relation == f"move {LINK_DOWN}" else arguments)
        for relation, arguments in new
    )


def facts(c: Candidate) -> tuple[frozenset[Fact], frozenset[Fact]]:
    """Return the facts about client placement, and those about moves and their order."""
    placed = {
        ("at", (("subscriber", s), ("broker", b), ("filter", f)))
        for s, (b, held) in enumerate(c.subscribers)
        for f in held or (NONE,)
    }
    placed |= {("at", (("publisher", p), ("broker", b))) for p, b in enumerate(c.publishers)}
    placed |= {
        ("of", (("event", e), ("publisher", p), ("filter", f)))
        for e, (p, matched) in enumerate(c.events)
        for f in matched
    }
    unit = [
        *(("move", k) for k in range(len(c.moves))),
        *(("event", e) for e in range(len(c.events))),
    ]
    rest = {("before", (unit[i], unit[j])) for i, j in c.before}
    for k, (kind, x, y) in enumerate(c.moves):
        ends = (
            (MOVERS.get(kind, "broker"), x),
            *(() if y == NONE else ((TARGETS.get(kind, "broker"), y),)),
        )
        rest.add(
            (
                f"move {kind}",
                tuple(sorted((("move", k), *ends))) if kind == LINK_DOWN else (("move", k), *ends),
            )
        )
    return frozenset(placed), frozenset(rest)


def graph_hash(graph: nx.DiGraph) -> int:
    """Return an isomorphism-invariant Weisfeiler-Lehman hash."""
    colours = {node: hash(kind) for node, kind in graph.nodes(data="kind")}
    for _ in range(3):
        adjacent: dict[object, list[int]] = {node: [] for node in graph}
        for source, target, role in graph.edges(data="role"):
            adjacent[source].append(hash((role, "to", colours[target])))
            adjacent[target].append(hash((role, "from", colours[source])))
        colours = {
            node: hash((colours[node], *sorted(hashes))) for node, hashes in adjacent.items()
        }
    return hash((*sorted(colours.values()),))


def labelled(
    size: ScenarioSize, bounds: EnumerationBounds, overlays: Iterable[tuple[int, ...]] | None = None
) -> Iterator[Candidate]:
    """Yield every labelled candidate, optionally restricted to `overlays`."""
    homes = range(NONE if JOIN in bounds.kinds else 0, size.brokers)
    counts = range(1, size.filters + 1) if bounds.overlapping_filters else (1,)
    subsets = [subset for n in counts for subset in combinations(range(size.filters), n)]
    filters = [(), *subsets] if SUBSCRIBE in bounds.kinds else subsets
    spots = [*product(homes, filters)]
    topics = [*product(range(size.publishers), subsets)]
    for parents in overlays or forests(size.brokers, size.components):
        for subscribers in product(spots, repeat=size.subscribers):
            for publishers in product(range(size.brokers), repeat=size.publishers):
                for events in product(topics, repeat=size.events):
                    if {p for p, _ in events} != {*range(size.publishers)}:
                        continue
                    for moves in product(actions(size, bounds.kinds), repeat=size.moves):
                        if not everything_takes_part(size, subscribers, events, moves):
                            continue
                        for before in orders(size.units) if bounds.ordered else ((),):
                            yield Candidate(
                                size, parents, subscribers, publishers, events, moves, before
                            )


def everything_takes_part(size, subscribers, events, moves) -> bool:
    """Return whether all filters are used, and each subscriber gets what it starts without."""
    added = [(s, (f,)) for kind, s, f in moves if kind == SUBSCRIBE]
    joining = sorted(s for kind, s, _ in moves if kind == JOIN)
    return (
        {f for _, used in (*subscribers, *events, *added) for f in used} >= {*range(size.filters)}
        and joining == [s for s, (b, _) in enumerate(subscribers) if b == NONE]
        and all(s in dict(added) for s, (_, held) in enumerate(subscribers) if not held)
    )


def forests(brokers: int, components: int) -> Iterator[tuple[int, ...]]:
    """Yield the parent array of every labelled rooted forest."""
    for parents in product((NONE, *range(brokers)), repeat=brokers):
        graph = nx.Graph((b, parent) for b, parent in enumerate(parents) if parent != NONE)
        graph.add_nodes_from(range(brokers))
        leaders = parents.count(NONE)
        has_unique_leaders = all(
            sum(parents[b] == NONE for b in component) == 1
            for component in nx.connected_components(graph)
        )
        if (
            leaders == components
            and graph.number_of_edges() == brokers - components
            and has_unique_leaders
        ):
            yield parents


def orders(units: int) -> Iterator[tuple[tuple[int, int], ...]]:
    """Yield every strict partial order on `range(units)`."""
    pairs = [*permutations(range(units), 2)]
    for size in range(len(pairs) + 1):
        for before in combinations(pairs, size):
            relation = {*before}
            if not any(
                (j, i) in relation or any(k == j and (i, m) not in relation for k, m in relation)
                for i, j in relation
            ):
                yield tuple(sorted(before))


def as_graph(c: Candidate) -> nx.DiGraph:
    """Encode a candidate as a labelled graph of brokers, clients, filters, events and moves."""
    graph = nx.DiGraph()
    graph.add_nodes_from(
        (("broker", b), {"kind": f"broker {parent == NONE}"}) for b, parent in enumerate(c.parents)
    )
    graph.add_edges_from(
        (("broker", b), ("broker", parent), {"role": "follows"})
        for b, parent in enumerate(c.parents)
        if parent != NONE
    )
    graph.add_nodes_from((("filter", f), {"kind": "filter"}) for f in range(c.size.filters))
    for s, (b, held) in enumerate(c.subscribers):
        graph.add_node(("subscriber", s), kind="subscriber")
        graph.add_edge(("subscriber", s), ("broker", b), role="at")
        for f in held:
            graph.add_edge(("subscriber", s), ("filter", f), role="wants")
    for p, b in enumerate(c.publishers):
        graph.add_node(("publisher", p), kind="publisher")
        graph.add_edge(("publisher", p), ("broker", b), role="at")
    for k, action in enumerate(c.moves):
        add_move(graph, ("unit", k), action)
    for e, (p, matched) in enumerate(c.events):
        graph.add_node(("unit", len(c.moves) + e), kind="publication")
        graph.add_edge(("unit", len(c.moves) + e), ("publisher", p), role="by")
        for f in matched:
            graph.add_edge(("unit", len(c.moves) + e), ("filter", f), role="about")
    graph.add_edges_from((("unit", i), ("unit", j), {"role": "before"}) for i, j in c.before)
    return graph


def add_move(graph: nx.DiGraph, node: tuple[str, int], action: Action) -> None:
    """Add a move with edges to its subject and target. Both ends of a link get the same label."""
    kind, x, y = action
    graph.add_node(node, kind=f"move {kind}")
    subject = MOVERS.get(kind, "broker")
    for role, target in (
        ("subject", (subject, x)),
        *(() if y == NONE else (("goal", (TARGETS.get(kind, "broker"), y)),)),
    ):
        label = "end" if kind == LINK_DOWN else role
        if graph.has_edge(node, target):  # subject and target must differ
            raise AssertionError(action)
        graph.add_edge(node, target, role=label)
