"""The state graph of the Python engines, and its fair SCCs."""

from __future__ import annotations

from array import array
from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import cache
from typing import Any, Protocol

from roamcheck.model.interface import Model, Predicate, State, step_input
from roamcheck.spec.identity import ExactTuple
from roamcheck.spec.violation import Violation

from .fairness import Fairness
from .lasso import Edge, FairRegion
from .properties import ExploredGraph, Path

PRUNED = -1  # the target of a step that leaves the state constraint, or that a guard prunes


@dataclass(slots=True)
class Adjacency:
    """Edges in compressed sparse rows: those of state i are out[i] up to out[i + 1]."""

    out: array[int] = field(default_factory=lambda: array("Q"))
    targets: array[int] = field(default_factory=lambda: array("i"))
    steps: array[int] = field(default_factory=lambda: array("I"))

    def edges(self, state: int) -> Iterator[tuple[int, int]]:
        """Return the step and target of each edge."""
        span = slice(self.out[state], self.out[state + 1])
        return zip(self.steps[span], self.targets[span], strict=True)

    def successors(self, state: int) -> Sequence[int]:
        return self.targets[self.out[state] : self.out[state + 1]]


def cyclic_sccs(
    states: Iterable[int], successors: Callable[[int], Sequence[int]]
) -> list[frozenset[int]]:
    """Return the SCCs that contain a cycle, ordered by their least states.

    This is Tarjan's algorithm without recursion; importing networkx would take longer than most
    checks do.
    """
    sccs, stack, low, done = [], list[int](), dict[int, int](), 1 << 62
    for root in states:
        if root in low:
            continue
        low[root] = 0
        stack.append(root)
        calls = [(root, 0, targets := successors(root), iter(targets))]
        while calls:
            state, position, targets, remaining = calls[-1]
            for target in remaining:
                if target not in low:
                    low[target] = len(stack)
                    calls.append((target, len(stack), more := successors(target), iter(more)))
                    stack.append(target)
                    break
                if low[target] < low[state]:
                    low[state] = low[target]
            else:
                calls.pop()
                if low[state] < position:
                    parent = calls[-1][0]
                    low[parent] = min(low[parent], low[state])
                    continue
                if len(stack) > position + 1 or state in targets:
                    sccs.append(frozenset(stack[position:]))
                while len(stack) > position:
                    low[stack.pop()] = done
    return sorted(sccs, key=min)


class Search(Protocol):
    """A breadth-first search in Python. `states` holds its own representation of each state."""

    model: Model
    graph: Adjacency
    states: list[Any]
    quiescent: bytearray

    def state(self, row: Any, /) -> State: ...

    def evaluate(self, predicate: Predicate, row: Any, /) -> Violation | None: ...

    def depth(self, i: int) -> int: ...

    def path(self, i: int) -> Path: ...


class ListGraph(ExploredGraph):
    """The given `states` of a search, as Python sets."""

    def __init__(self, search: Search, states: Collection[int]) -> None:
        self.search, self.model, self.fairness = search, search.model, Fairness(search.model)
        self.depth, self.path, self.edges = search.depth, search.path, search.graph.edges
        self.states = frozenset(states)
        is_fair = [step.kind.is_fair for step in self.model.steps]
        self.terminal = frozenset(
            s for s in states if not any(is_fair[step] for step, _ in self.edges(s))
        )
        self.classes: dict[Hashable, int] = {}
        self.labelled = cache(self.label_edges)

    def failing(self, predicate: Predicate) -> frozenset[int]:
        search = self.search
        return frozenset(s for s in self.states if search.evaluate(predicate, search.states[s]))

    def members(self, states: frozenset[int]) -> list[int]:
        return sorted(states)

    def contains(self, states: frozenset[int], state: int) -> bool:
        return state in states

    def successors(self, state: int) -> list[tuple[int, int]]:
        return [(step, target) for step, target in self.edges(state) if target in self.states]

    def label_edges(self, state: int) -> list[Edge]:
        """Return all edges of a state with their fairness classes."""
        fairness, row, edges = self.fairness, self.search.states[state], []
        for step, target in self.edges(state):
            class_id = fairness.static[step]
            if step in fairness.dynamic:
                key = ExactTuple((step, *(row[slot] for slot in fairness.dynamic[step])))
                if key not in self.classes:
                    context = step_input(self.model.steps[step], self.search.state(row))
                    self.classes[key] = fairness.dynamic_class(step, context)
                class_id = self.classes[key]
            edges.append(fairness.edge(step, target, class_id))
        return edges

    def pending(self, state: int) -> frozenset[int]:
        """Return the fairness classes (groups of weakly fair steps) that are enabled in a state."""
        return frozenset(edge.taken for edge in self.labelled(state) if edge.taken is not None)

    def fair_region(
        self, among: frozenset[int], wanted: frozenset[int], internal: bool = False
    ) -> FairRegion:
        """Return the maximal fair SCCs within `among` that contain a `wanted` state.

        With `internal`, they use no step of the environment.
        """
        allowed = [is_internal or not internal for is_internal in self.fairness.is_internal]
        candidates = cyclic_sccs(
            wanted, lambda s: [to for step, to in self.edges(s) if allowed[step] and to in among]
        )
        inside: dict[int, list[Edge]] = {}
        fair = []
        for scc in candidates:  # the list grows during the loop
            if scc.isdisjoint(wanted):
                continue
            for state in scc:
                edges = inside[state] if state in inside else self.labelled(state)
                inside[state] = [e for e in edges if e.target in scc and allowed[e.step]]
            taken = {None, *(edge.taken for state in scc for edge in inside[state])}
            if not frozenset.intersection(*map(self.pending, scc)) <= taken:
                continue
            if all(edge.lost in taken for state in scc for edge in inside[state]):
                fair.append(scc)
                continue
            for state in scc:  # drop the losses of messages that this SCC never delivers
                inside[state] = [edge for edge in inside[state] if edge.lost in taken]
            candidates += cyclic_sccs(scc, lambda s: [edge.target for edge in inside[s]])
        return FairRegion(fair, inside.__getitem__, self.pending)
