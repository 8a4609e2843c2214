"""Shrink a failure of a user's network: first its nodes, then its moves, links and steps.

An edit deletes or contracts nodes, or drops links, moves or steps. Every candidate is executed, so
an edit need not be valid: steps that are not enabled are skipped. Edits end in a local minimum, and
small runs are cheap, so the shrinker also hunts anew on fewer nodes.

A model may rely on what all drawn graphs have in common. So a candidate is connected, has at least
the hunt's lowest number of nodes, and numbers them from n00 in their former order.

The budgets count steps, not seconds, so the result is the same on every machine.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import count, pairwise
from random import Random
from typing import NamedTuple, Protocol, TypeVar

import networkx as nx

from roamcheck.checker.core.support.interrupts import check_interrupt
from roamcheck.checker.hunts.sizes import blocks

from .graphs import draw_graph, literal, named, node_names
from .runs import REST, FastRun, Graph, GraphStep

EDIT_BUDGET = 100_000  # only a failure that needs a large network uses it up
HUNT_BUDGET = 20_000  # for each hunt on fewer nodes
SHORT_HUNT_BUDGET = 4_000
RUNS_PER_PAIR = 25  # of nodes, in such a hunt; the runs of a tiny network soon repeat themselves
FINAL_BUDGET = 10_000  # for dropping steps
NODE_COST = 8  # steps, for building a node and for trying its moves that are not enabled
SMALL = 8  # nodes. A hunt among these costs less than a few edits of a large run.
SCHEDULES = 12  # new ones for each small candidate, once nothing else helps
# `search` scans the whole network in each step, so its budget counts steps times nodes.
SEARCH_BUDGET = 300_000
COMPILE_COST = 30  # likewise, for each pair of nodes
GRAPHS_PER_SIZE = 4  # that are drawn for `search`
T = TypeVar("T")
Link = tuple[str, str]


class Runner(Protocol):
    """Makes runs. That on a graph which the model's function refuses has no failure."""

    max_steps: int

    def run(self, seed: int, sizes: range) -> FastRun: ...

    def follow(self, graph: Graph, steps: Sequence[GraphStep], max_steps: int) -> FastRun: ...

    def improvise(
        self, graph: Graph, steps: Sequence[GraphStep], seed: int, max_steps: int
    ) -> FastRun: ...


def shrink(runner: Runner, run: FastRun, sizes: range) -> FastRun:
    """Return a small run whose leading failure is of the same kind. `sizes` are the hunt's."""
    shrinker = Shrinker(runner, run, sizes[0])
    if len(run.graph) > SMALL:
        shrinker.hunt(range(sizes[0], SMALL + 1), SHORT_HUNT_BUDGET)
    shrinker.edit_network()
    while shrinker.hunt_below():
        shrinker.edit_network()
    shrinker.budget = FINAL_BUDGET
    shrinker.apply([fewer_steps])
    return shrinker.best


def shrink_searched(
    search: Callable[[Graph], tuple[T | None, int]], graph: Graph, found: T, sizes: range
) -> tuple[Graph, T]:
    """Shrink a graph on which `search` has `found` a failure, and return the last such pair.

    This serves networks without a fast path, so no steps carry over. `search` returns an alike
    failure or None, and the number of steps that it has taken.
    """
    best = graph
    budget = SEARCH_BUDGET
    tried: list[Graph] = []

    def candidates() -> Iterator[Graph]:
        for size in range(sizes[0], min(len(best), SMALL + 1)):
            for seed in range(GRAPHS_PER_SIZE):
                if budget > SEARCH_BUDGET // 2:
                    yield draw_graph(range(size, size + 1), Random(seed))
        previous = None
        while previous is not best:
            previous = best
            for edit in (deletions, contractions, fewer_links):
                yield from (edited.graph for edited in edit(lambda: best))

    for candidate in candidates():
        if budget <= 0:
            break
        is_smaller = graph_size(candidate) < graph_size(best)
        if is_smaller and is_drawable(candidate, sizes[0]) and candidate not in tried:
            check_interrupt()
            tried.append(candidate)
            failure, steps = search(candidate)
            budget -= len(candidate) * (steps + COMPILE_COST * len(candidate))
            if failure is not None:
                best = candidate
                found = failure
    return best, found


# ---- edits of graphs -----------------------------------------------------------------------------
# Each yields candidates. It reads the `current` graph anew for each, since the last may be adopted.


class Edited(NamedTuple):
    graph: Graph
    names: Mapping[str, str]  # the new name of each node that is not deleted


def deletions(
    current: Callable[[], Graph], importance: Callable[[], Mapping[str, int]] = dict
) -> Iterator[Edited]:
    """Delete nodes, the least important first."""

    def ranked() -> list[str]:
        ranks = importance()
        return sorted(current(), key=lambda name: -ranks.get(name, -1))

    for block in blocks(ranked):
        graph = current()
        if len(block) < len(graph):
            bypassed = without_nodes(graph, block)
            yield bypassed
            pruned = without_nodes(graph, dead_ends(graph, block))
            if current() is graph and len(bypassed.graph) < len(pruned.graph) < len(graph):
                yield pruned


def without_nodes(graph: Graph, gone: Sequence[str]) -> Edited:
    """Delete nodes. If the graph falls apart, link their former neighbours."""
    rest = editable(graph)
    rest.remove_nodes_from(gone)
    stranded = sorted({other for name in gone for other in graph[name]}.difference(gone))
    parts = nx.connected_components(rest)
    ends = sorted(min(part.intersection(stranded) or part) for part in parts)
    rest.add_edges_from(pairwise(ends))
    return renumbered(rest)


def dead_ends(graph: Graph, names: Iterable[str]) -> list[str]:
    """Return those of the nodes that the others do not need in order to stay connected."""
    unneeded = set(names)
    kept = sorted(graph.keys() - unneeded)
    towards_root = dict(nx.bfs_predecessors(editable(graph), kept[0], sort_neighbors=sorted))
    for name in kept[1:]:
        while (name := towards_root[name]) in unneeded:
            unneeded.remove(name)
    return sorted(unneeded)


def contractions(
    current: Callable[[], Graph], later: Callable[[], list[Link]] = list
) -> Iterator[Edited]:
    """Merge the ends of a link, or of one that comes up `later`. Either end may keep its rank."""

    def pairs() -> list[Link]:
        links = [*links_of(current()), *later()]
        return sorted({pair for u, v in links for pair in ((u, v), (v, u)) if u != v})

    for kept, gone in each(pairs):
        merged = nx.contracted_nodes(editable(current()), kept, gone, self_loops=False)
        graph, names = renumbered(merged)
        yield Edited(graph, {**names, gone: names[kept]})


def fewer_links(current: Callable[[], Graph]) -> Iterator[Edited]:
    for block in blocks(lambda: links_of(current())):
        graph = editable(current())
        for link in block:
            graph.remove_edge(*link)
            if not nx.has_path(graph, *link):
                graph.add_edge(*link)
        if graph.number_of_edges() < len(links_of(current())):
            yield renumbered(graph)


def editable(graph: Graph) -> nx.Graph[str]:
    neighbours: dict[str, Iterable[str]] = {**graph}
    return nx.Graph(neighbours)


def renumbered(graph: nx.Graph[str]) -> Edited:
    names = dict(zip(sorted(graph), node_names(len(graph)), strict=True))
    return Edited(named(graph, names), names)


def each(current: Callable[[], Sequence[T]]) -> Iterator[T]:
    """Yield the items of a list that shrinks meanwhile, from its end."""
    for k in reversed(range(len(current()))):
        yield from current()[k : k + 1]


def links_of(graph: Graph) -> list[Link]:
    return [(u, v) for u in graph for v in graph[u] if u < v]


def graph_size(graph: Graph) -> tuple[int, int]:
    return len(graph), len(links_of(graph))


def is_drawable(graph: Graph, fewest_nodes: int) -> bool:
    return len(graph) >= fewest_nodes and nx.is_connected(editable(graph))


# ---- runs ----------------------------------------------------------------------------------------


class Script(NamedTuple):
    graph: Graph
    steps: Sequence[GraphStep]


def run_size(run: FastRun) -> tuple[int, ...]:
    """Return what shrinking minimizes, the most important first."""
    return len(run.graph), len(run.moves), len(links_of(run.graph)), run.length


class Shrinker:
    """Holds the smallest failing run so far, `best`."""

    def __init__(self, runner: Runner, run: FastRun, fewest_nodes: int) -> None:
        assert run.failure is not None
        self.runner = runner
        self.fewest_nodes = fewest_nodes
        self.failure = run.failure
        self.best = run
        self.budget = EDIT_BUDGET
        self.seeds = count()

    @property
    def steps(self) -> Sequence[GraphStep]:
        """Those of `best` without its cycle, which the end of a run adds again."""
        return self.best.steps[: self.best.loop]

    def edit_network(self) -> None:
        """Keep the schedule while that helps. If an edit loses a race, another may win it."""
        while True:
            self.apply(NETWORK_EDITS)
            before = self.best
            schedules = SCHEDULES if len(before.graph) <= SMALL else 1
            for edit in NETWORK_EDITS:
                self.try_edit(edit, schedules)
            if run_size(self.best)[:-1] == run_size(before)[:-1]:
                return

    def apply(self, edits: Sequence[Edit]) -> None:
        """Repeat the edits until none helps."""
        previous = None
        while previous is not self.best:
            previous = self.best
            for edit in edits:
                self.try_edit(edit)

    def try_edit(self, edit: Edit, schedules: int = 0) -> None:
        for script in edit(self):
            if self.budget <= 0:
                return
            if is_drawable(script.graph, self.fewest_nodes):
                for run in self.runs_of(script, schedules):
                    self.budget -= cost(run)
                    if self.adopt(run) or self.budget <= 0:
                        break

    def runs_of(self, script: Script, schedules: int) -> Iterator[FastRun]:
        """Yield the script's moves under new `schedules`, or without any, the script itself."""
        # An edit can make a run endless.
        max_steps = min(2 * self.best.length + 100, self.runner.max_steps)
        if not schedules:
            yield self.runner.follow(script.graph, script.steps, max_steps)
        elif REST in script.steps:
            # An edit may add messages, and waiting for rest would deliver them too soon.
            hurried = [step for step in script.steps if step != REST]
            yield self.runner.follow(script.graph, hurried, max_steps)
        for _ in range(schedules):
            yield self.runner.improvise(script.graph, script.steps, next(self.seeds), max_steps)

    def hunt_below(self) -> bool:
        """Hunt on one node fewer. Then try two, since a failure may need an odd or even number."""
        smaller = range(self.fewest_nodes, len(self.best.graph))
        return self.hunt(smaller[-1:], HUNT_BUDGET) or self.hunt(smaller[-2:-1], SHORT_HUNT_BUDGET)

    def hunt(self, sizes: range, budget: int) -> bool:
        """Return whether a new run with one of these numbers of nodes has been adopted."""
        for _ in range(RUNS_PER_PAIR * max(sizes, default=0) ** 2):
            run = self.runner.run(next(self.seeds), sizes)
            if self.adopt(run):
                return True
            budget -= cost(run)
            if budget <= 0:
                break
        return False

    def adopt(self, run: FastRun) -> bool:
        """Make the run the best if it fails alike, and is smaller."""
        check_interrupt()
        run = run.led_by(self.failure.property)
        failure = run.failure
        if failure is None or failure.kind() != self.failure.kind():
            return False
        if failure.is_suspected and not self.failure.is_suspected:
            return False
        if run_size(run) >= run_size(self.best):
            return False
        self.best = run
        self.failure = failure
        return True

    def edited(self, edited: Edited) -> Script:
        """Return the script for another graph, without the steps of its deleted nodes."""
        deleted = self.best.graph.keys() - edited.names.keys()
        kept = (step for step in self.steps if deleted.isdisjoint(step.nodes))
        return Script(edited.graph, [step.renamed(edited.names) for step in kept])

    def without(self, positions: Iterable[int]) -> Script:
        dropped = set(positions)
        steps = [step for k, step in enumerate(self.steps) if k not in dropped]
        return Script(self.best.graph, steps)

    def move_positions(self) -> list[int]:
        return [k for k, step in enumerate(self.steps) if step.is_move]


def cost(run: FastRun) -> int:
    return run.length + NODE_COST * len(run.graph)


# ---- edits of runs -------------------------------------------------------------------------------

Edit = Callable[[Shrinker], Iterator[Script]]


def delete_nodes(shrinker: Shrinker) -> Iterator[Script]:
    """The failure most likely depends on the nodes of the last steps."""

    def last_steps() -> dict[str, int]:
        return {name: k for k, step in enumerate(shrinker.best.steps) for name in step.nodes}

    return map(shrinker.edited, deletions(lambda: shrinker.best.graph, last_steps))


def contract_links(shrinker: Shrinker) -> Iterator[Script]:
    def later() -> list[Link]:
        run = shrinker.best
        return [link for move in run.moves if (link := opened_link(move, run.graph))]

    return map(shrinker.edited, contractions(lambda: shrinker.best.graph, later))


def drop_links(shrinker: Shrinker) -> Iterator[Script]:
    return map(shrinker.edited, fewer_links(lambda: shrinker.best.graph))


def drop_moves(shrinker: Shrinker) -> Iterator[Script]:
    """Drop some moves, or start with the links that they would leave."""
    for block in blocks(shrinker.move_positions):
        run = shrinker.best
        script = shrinker.without(block)
        yield script
        if shrinker.best is run:
            graph = after_moves(run.graph, [run.steps[k] for k in block])
            if graph != run.graph:
                yield script._replace(graph=graph)


def after_moves(start: Graph, moves: Iterable[GraphStep]) -> Graph:
    graph = editable(start)
    for move in moves:
        if move.action in ("down", "walk", "cut"):
            graph.remove_edges_from([(move.nodes[0], move.nodes[1])])
        if link := opened_link(move, start):
            graph.add_edge(*link)
    return literal(graph)


def opened_link(move: GraphStep, graph: Graph) -> Link | None:
    """Return the link that a move adds to the graph. A model may have nodes outside it."""
    if move.action not in ("up", "walk"):
        return None
    who = move.nodes[0]
    joins = move.nodes[-1]
    return (who, joins) if who != joins and who in graph and joins in graph else None


def fewer_steps(shrinker: Shrinker) -> Iterator[Script]:
    def positions() -> list[int]:
        return [k for k, step in enumerate(shrinker.steps) if not step.is_move]

    return map(shrinker.without, blocks(positions))


NETWORK_EDITS: tuple[Edit, ...] = (delete_nodes, drop_moves, contract_links, drop_links)
