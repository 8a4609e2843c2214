"""What can still come of a state: whether a property can be breached after it, and whether a run
can still end well.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

import networkx as nx

from roamcheck.checker.verdict import Holds, Violated
from roamcheck.model.interface import Model, Property, PropertyKind, State
from roamcheck.spec.errors import (
    RebuildModel,
)
from roamcheck.spec.violation import Violation

from .engines import auto
from .sampling.lazy_graph import Graph, Node, Raised
from .sampling.monitor import final_cycle

MOST = 3_000  # states that are looked at for one answer
ASKED = (
    PropertyKind.EVERY_STATE,
    PropertyKind.QUIESCENT,
    PropertyKind.RUN,
    PropertyKind.EVENTUALLY_ALWAYS,
)
LIVENESS = (PropertyKind.RUN, PropertyKind.EVENTUALLY_ALWAYS)


@dataclass(frozen=True, slots=True)
class Fate:
    """Of all runs that go on from a state."""

    nearest: int | None  # steps to the nearest breach; None: there is none
    ends_well: bool  # one of them comes to rest without a breach, or goes on for ever without one
    has_cycle: bool = False
    is_bounded: bool = False  # some of them leave the state constraint

    @property
    def name(self) -> str:
        """In a word or two."""
        if self.nearest is None:
            return "no failure within bounds" if self.is_bounded else "safe"
        return "can fail" if self.ends_well else "must fail"


class Endings:
    """Answers for the states of one model."""

    def __init__(
        self, model: Model, of: Property, most: int = MOST, graph: Graph | None = None
    ) -> None:
        self.graph = Graph(model) if graph is None else graph  # may be shared by properties
        self.model, self.property, self.most = model, of, most

    def rests(self, node: Node) -> bool:
        """Nothing is left to do but moves; where the end is asked about, not even these."""
        is_final = self.property.kind in LIVENESS
        return self.graph.is_terminal(node) if is_final else self.graph.is_quiescent(node)

    def breach(self, node: Node) -> Violation | None:
        """What is wrong in a state, if the property is asked there."""
        if self.property.kind is not PropertyKind.EVERY_STATE and not self.rests(node):
            return None
        return self.graph.breach(self.property.predicates, node.row)

    def after(self, state: State) -> Fate | None:
        """What can come of a state; None where there is too much to look at."""
        fate = self.look(state, set())
        if fate is None or fate.nearest is not None:
            return fate
        if not fate.has_cycle or self.property.kind not in LIVENESS:
            return fate
        # Whether a cycle is a counterexample depends on fairness, which the checker decides.
        model = replace(self.model, initial_states=(state,), properties=(self.property,))
        verdict = auto.explore(model).verdicts[self.property.name]
        if isinstance(verdict, Violated):
            return replace(fate, nearest=verdict.counterexample.length)
        return fate if isinstance(verdict, Holds) else None

    def look(self, state: State, lost: set[Node]) -> Fate | None:
        """As `explore`, but None if a handler raises or the model has too few branches."""
        try:
            return self.explore(state, lost)
        except (Raised, RebuildModel):
            return None

    def explore(self, state: State, lost: set[Node]) -> Fate | None:
        """The same, but for what lies behind `lost`: no run that passes there ends well."""
        start = self.graph.of(state)
        if self.property.kind not in ASKED:
            return None
        everywhere = self.property.kind is PropertyKind.EVERY_STATE
        distance, queue, nearest, well = {start: 0}, [start], None, False
        ways: dict[Node, list[Node]] = {}
        is_bounded = False
        for node in queue:  # which grows meanwhile
            if not self.graph.is_within(node):
                well = is_bounded = True  # what follows is unknown
                continue
            rests, wrong = self.rests(node), self.breach(node) is not None
            if wrong and nearest is None:
                nearest = distance[node]
            well = well or (rests and not wrong)
            if wrong and everywhere:
                continue
            targets = dict(self.graph.out(node))
            ways[node] = [targets[step] for step in self.graph.enabled(node)]
            for after in ways[node]:
                if after not in distance and after not in lost:
                    distance[after] = distance[node] + 1
                    queue.append(after)
            if len(queue) > self.most:
                return None
        has_cycle = goes_round(ways)
        if has_cycle and not well and self.property.kind is not PropertyKind.RUN:
            well = self.can_cycle_well(ways)
        if not well:
            lost |= distance.keys()
        return Fate(nearest, well, has_cycle, is_bounded)

    def can_cycle_well(self, successors: Mapping[Node, Sequence[Node]]) -> bool:
        """Return whether some cycle satisfies the property. Unfair self-loops do not count."""
        prop, graph = self.property, self.graph
        return goes_round(
            {
                node: targets if final_cycle(graph, node) else [t for t in targets if t is not node]
                for node, targets in successors.items()
                if prop.kind is not PropertyKind.EVENTUALLY_ALWAYS or not graph.failing(prop, node)
            }
        )

    def decisive(self, states: Sequence[State]) -> int | None:
        """The step of a run after which no run ends well any more.

        None where a later move may still mend it, or where there is too much to look at.
        """
        lost: set[Node] = set()
        for number in range(len(states) - 1, -1, -1):
            fate = self.look(states[number], lost)
            if fate is None or fate.ends_well:
                return number + 1 if fate and number < len(states) - 1 else None
        return None


def goes_round(ways: Mapping[Node, Sequence[Node]]) -> bool:
    """Some run need never end."""
    graph: nx.DiGraph[Node] = nx.DiGraph()
    graph.add_edges_from((node, after) for node in ways for after in ways[node] if after in ways)
    return not nx.is_directed_acyclic_graph(graph)
