"""Find a shortest counterexample to a liveness property: a path, then a cycle that repeats.

The lasso's path is its *stem*. The cycle must be fair in two ways. It must take each fairness class
that is enabled in all its states: *weak fairness*. And it must deliver each message that it loses:
*fair loss*. It must also pay what its edges owe, which is how strong fairness is expressed.

An exact search finds the shortest weakly fair cycle. It is exponential at worst, so it has a work
limit. If it exceeds the limit, or its cycle breaks another rule, a greedily built cycle is used
instead. The lasso is then marked as possibly not the shortest.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict, deque
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from math import inf

from .region import Edge, FairRegion, Goal

MAX_WORK = 1_000_000  # the limit on search nodes, and on the states prepared for the search
MAX_SCALAR_STATES = 2_000  # beyond this many states, `path_to` switches to NumPy if it can


@dataclass(frozen=True, slots=True)
class Lasso:
    start: int
    cycle: tuple[Edge, ...]
    length: int  # of the stem and the cycle
    lower_bound: int  # on the length of any lasso in the region


class WorkLimitExceeded(Exception):
    """The exact search has used up MAX_WORK."""


def shortest_lasso(
    region: FairRegion, distance: Callable[[int], int], bound: float = inf
) -> Lasso | None:
    """Return the shortest fair lasso, or None if it is known that none is shorter than `bound`.

    `distance` gives the length of the stem to a state, and each strongly connected component (SCC)
    of `region` must be sorted by it. Ties go to the shortest stem.

    A greedy cycle is the first candidate, which an exact search then improves. If that search is
    too costly, or its cycle breaks fair loss, the result's `lower_bound` may be below its length.
    """
    starts = [(distance(scc[0]), scc[0]) for scc in region.sccs]
    # A cycle has at least one step, so a lasso is at least one longer than its stem.
    if not starts or min(starts)[0] + 1 >= bound:
        return None
    depth, start = min(starts)
    cycle = greedy_cycle(region, start)
    best = Lasso(start, cycle, length=depth + len(cycle), lower_bound=depth + 1)
    # The + 1 lets the exact search also find a lasso as long as the greedy one.
    bound = min(bound, best.length + 1)
    # Keep only the states whose stem is short enough for a lasso below `bound`. Group them by
    # strongly connected component (SCC), keyed by its state with the shortest stem.
    near = {
        start: scc[: bisect_left(scc, bound - 1, key=distance)]
        for scc, (depth, start) in zip(region.sccs, starts, strict=True)
        if depth + 1 < bound
    }
    # Preparing this many states for the exact search would use up too much of MAX_WORK.
    if sum(map(len, near.values())) > MAX_WORK // 4:
        return best
    search = CycleSearch(region)
    shortest = min(bound, best.length)  # of all weakly fair lassos seen
    # A lasso is shortest if it enters its cycle at the state with the shortest stem. So try the
    # states in that order, and remove each once its cycles have been searched.
    for depth, start in sorted((distance(state), state) for scc in near.values() for state in scc):
        if depth + 1 >= bound:
            break
        # Add a component's states to the search when its first state is tried.
        if start in near:
            search.add({state for state in near[start] if distance(state) + 1 < bound})
        # Skip a start that is already removed, or whose cycles are known to be too long.
        if start in search.edges and depth + search.min_length[start] < bound:
            try:
                cycle = search.shortest_cycle(start, bound - depth)
            except WorkLimitExceeded:
                return replace(best, lower_bound=int(min(shortest, depth + 1)))
            if cycle:
                shortest = min(shortest, depth + len(cycle))
                # Fair loss: the cycle must deliver each message that it loses. `lower_bound=0` is a
                # placeholder, replaced on return.
                if not undelivered(cycle):
                    bound = depth + len(cycle)
                    best = Lasso(start, cycle, length=bound, lower_bound=0)
        search.remove(start)
    return replace(best, lower_bound=int(shortest))


def undelivered(cycle: Sequence[Edge]) -> set[int]:
    """Return the classes of the messages that the cycle only loses, and its other unpaid debts."""
    lost = {edge.lost for edge in cycle if edge.lost is not None} - {edge.taken for edge in cycle}
    owed = {debt for edge in cycle for debt in edge.owed}
    return lost | owed.difference(*(edge.paid for edge in cycle))


def greedy_cycle(region: FairRegion, start: int) -> tuple[Edge, ...]:
    """Return a fair cycle through `start`, always meeting the nearest fairness obligation next."""
    cycle = list[Edge]()
    state = start
    # The fairness classes (groups of steps) enabled in every state so far, and not yet taken.
    pending = region.pending(start)
    # Extend the path until it is back at `start`, no class is pending, and each message that it
    # loses is delivered.
    while not cycle or state != start or pending or undelivered(cycle):
        for edge in path_to(region, state, Goal(pending, undelivered(cycle), start)):
            cycle.append(edge)
            state = edge.target
            pending = (pending & region.pending(edge.target)) - {edge.taken}
    return tuple(cycle)


def path_to(region: FairRegion, start: int, goal: Goal) -> tuple[Edge, ...]:
    """Return a shortest path from `start` whose last edge meets `goal`. One must exist."""
    parents: dict[int, tuple[int, Edge]] = {}
    queue = deque([start])
    while True:
        # A large search is faster on arrays, so it starts again there.
        if len(parents) > MAX_SCALAR_STATES and region.vectorized_path is not None:
            return region.vectorized_path(start, goal, region.wanted)
        state = queue.popleft()
        for edge in region.edges(state):
            if goal.is_met(region, edge):
                return (*unwind(parents, state), edge)
            if edge.target != start and edge.target not in parents:
                parents[edge.target] = state, edge
                queue.append(edge.target)


def unwind[Node](parents: Mapping[Node, tuple[Node, Edge]], node: Node) -> list[Edge]:
    """Return the edges from the root of a BFS tree to `node`."""
    edges = []
    while node in parents:
        node, edge = parents[node]
        edges.append(edge)
    return edges[::-1]


class CycleSearch:
    """A search for the shortest weakly fair cycle through each of several start states in turn.

    Each start is removed from the graph once it has been tried. By state, `edges` holds the
    outgoing edges and `pending` the enabled fairness classes. `work` counts the effort so far, up
    to MAX_WORK.
    """

    def __init__(self, region: FairRegion) -> None:
        self.region = region
        self.work = 0
        self.edges: dict[int, list[Edge]] = {}
        self.pending: dict[int, frozenset[int]] = {}
        # Each state's neighbours, with one entry per edge. Removed states stay in these lists.
        self.successors: dict[int, list[int]] = {}
        self.predecessors: dict[int, list[int]] = defaultdict(list)
        # By state: the number of its edges to and from the states that remain.
        self.out_degree: dict[int, int] = {}
        self.in_degree: dict[int, int] = {}
        self.min_length: dict[int, float] = {}  # by state: a lower bound for its fair cycles

    def add(self, states: set[int]) -> None:
        """Add `states`, all from one strongly connected component, and the edges among them."""
        for state in states:
            self.edges[state] = [edge for edge in self.region.edges(state) if edge.target in states]
            self.successors[state] = [edge.target for edge in self.edges[state]]
            self.pending[state] = self.region.pending(state)
            self.min_length[state] = 1
            for target in self.successors[state]:
                self.predecessors[target].append(state)
        for state in states:
            self.out_degree[state] = len(self.successors[state])
            self.in_degree[state] = len(self.predecessors[state])
        # A fair cycle must take each class that is enabled in all these states. So it is at least
        # as long as the round trip through an edge of that class. This cheaply rules out most start
        # states.
        for required in frozenset.intersection(*(self.pending[state] for state in states)):
            pairs = [(s, e.target) for s in states for e in self.edges[s] if e.taken == required]
            there = distances((source for source, _ in pairs), self.predecessors)
            back = distances((target for _, target in pairs), self.successors)
            for state in states:
                length = there.get(state, inf) + 1 + back.get(state, inf)
                self.min_length[state] = max(self.min_length[state], length)

    def remove(self, state: int) -> None:
        """Remove a state, and every state that is left without a way in or out."""
        stack = [state]
        while stack:
            if self.edges.pop(state := stack.pop(), None) is None:
                continue
            # Each predecessor loses an outgoing edge, and each successor an incoming one.
            for degree, neighbours in (
                (self.out_degree, self.predecessors),
                (self.in_degree, self.successors),
            ):
                for neighbour in neighbours[state]:
                    degree[neighbour] -= 1
                    if not degree[neighbour]:
                        stack.append(neighbour)

    def shortest_cycle(self, start: int, bound: float) -> tuple[Edge, ...]:
        """Return the shortest weakly fair cycle through `start`, or () if none is below `bound`.

        The search is breadth first. Its nodes pair a state with the open obligations: the classes
        that were enabled all along the path, and never taken. The cycle is complete when it returns
        to `start` with none open. Raises WorkLimitExceeded.
        """
        parents: dict[tuple[int, frozenset[int]], tuple[tuple[int, frozenset[int]], Edge]] = {}
        # By state: the sets of pending classes with which it was reached. Reaching it again with a
        # superset cannot give a shorter cycle.
        seen = {start: [self.pending[start]]}
        layer = [(start, self.pending[start])]
        length = 1
        while layer and length < bound:
            next_layer = []
            for node in layer:
                state, obligations = node
                for edge in self.edges[state]:
                    # `remove` deletes a state, but not the edges that lead to it.
                    if (target := edge.target) not in self.edges:
                        continue
                    pending = (obligations & self.pending[target]) - {edge.taken}
                    if target == start and not pending:
                        return (*unwind(parents, node), edge)
                    earlier = seen.setdefault(target, [])
                    # Count one unit of work for the edge, and one for every 16 subset tests below.
                    self.work += 1 + len(earlier) // 16
                    if not any(known <= pending for known in earlier):
                        earlier.append(pending)
                        parents[target, pending] = node, edge
                        next_layer.append((target, pending))
                if self.work > MAX_WORK:
                    raise WorkLimitExceeded
            layer = next_layer
            length = length + 1
        return ()


def distances(sources: Iterable[int], neighbours: Mapping[int, Iterable[int]]) -> dict[int, int]:
    """Return each state's distance from the nearest source."""
    result = dict.fromkeys(sources, 0)
    queue = [*result]
    for state in queue:  # the queue grows during the loop
        for neighbour in neighbours[state]:
            if neighbour not in result:
                result[neighbour] = result[state] + 1
                queue.append(neighbour)
    return result
