"""Naive test oracles that apply the definitions directly, for models of a few hundred states."""

from __future__ import annotations

from dataclasses import dataclass, field

from roamcheck.model.interface import (
    Disabled,
    Model,
    Predicate,
    PropertyKind,
    State,
    StepKind,
    fire,
)


@dataclass
class NaiveGraph:
    """A full state graph. `nearest` is the depth of each property's first violation."""

    depth: dict[State, int] = field(default_factory=dict)
    # source, step, target: in any order
    edges: list[tuple[State, int, State]] = field(default_factory=list)
    quiescent: int = 0
    nearest: dict[str, int] = field(default_factory=dict)


def explore(model: Model) -> NaiveGraph:
    """Search breadth first with `fire`, evaluating every predicate wherever it applies."""
    graph, frontier = (
        NaiveGraph(dict.fromkeys(model.initial_states, 0)),
        list(dict.fromkeys(model.initial_states)),
    )
    for state in frontier:  # grows
        quiescent = model.quiescent(state)
        graph.quiescent += quiescent
        final = quiescent and is_spent(model, state)
        for prop in model.properties:
            applies = {
                PropertyKind.EVERY_STATE: True,
                PropertyKind.QUIESCENT: quiescent,
                PropertyKind.RUN: final,
            }[prop.kind]
            if applies and any(is_violated(predicate, state) for predicate in prop.predicates):
                graph.nearest.setdefault(prop.name, graph.depth[state])
        for number, step in enumerate(model.steps):
            after = fire(model, step, state)
            if not isinstance(after, Disabled):
                graph.edges.append((state, number, after))
                if after not in graph.depth:
                    graph.depth[after] = graph.depth[state] + 1
                    frontier.append(after)
    return graph


def is_violated(predicate: Predicate, state: State) -> bool:
    return predicate.check(tuple(state[slot] for slot in predicate.reads)) is not None


# ---- runs ----

# The current state, the states visited and the steps taken.
Walk = tuple[State, frozenset[State], frozenset[int]]


def cycles(model: Model, graph: NaiveGraph) -> tuple[int, int, int]:
    """Count the fair and unfair SCCs with the budget spent, and those awaiting quiescence."""
    is_fair = is_unfair = waiting = 0
    for component in components(model, graph):
        spent = is_spent(model, next(iter(component)))
        steps = frozenset(
            step
            for source, step, target in protocol_edges(model, graph)
            if {source, target} <= component
        )
        serves_all = serves_busy_slots(model, component, steps)
        environment_enabled = any(
            source in component and model.steps[step].kind is StepKind.ENVIRONMENT
            for source, step, _ in graph.edges
        )
        is_fair += spent and is_weakly_fair(model, graph, component, steps)
        is_unfair += spent and not serves_all
        waiting += not spent and serves_all and not environment_enabled
    return is_fair, is_unfair, waiting


def shortest_lasso(model: Model, graph: NaiveGraph) -> int | None:
    """Return the length of the shortest fair lasso, or None.

    Takes exponential time: walks are distinguished by their sets of states and steps.
    """
    edges = [edge for edge in protocol_edges(model, graph) if is_spent(model, edge[0])]
    lengths = []
    for start, length in graph.depth.items():
        old: set[Walk] = set()
        walks: set[Walk] = {(start, frozenset([start]), frozenset())}
        while walks := walks - old:
            old |= walks
            walks = {
                (target, visited | {target}, taken | {step})
                for current, visited, taken in walks
                for source, step, target in edges
                if source == current
            }
            length += 1
            if any(
                current == start and is_weakly_fair(model, graph, visited, taken)
                for current, visited, taken in walks
            ):
                lengths.append(length)
                break
    return min(lengths, default=None)


def components(model: Model, graph: NaiveGraph) -> set[frozenset[State]]:
    """Return the SCCs of protocol steps that contain a cycle, by transitive closure."""
    reach: dict[State, set[State]] = {state: set() for state in graph.depth}
    for source, _, target in protocol_edges(model, graph):
        reach[source].add(target)
    for middle in reach:
        for state in reach:
            if middle in reach[state]:
                reach[state] |= reach[middle]
    return {
        frozenset(other for other in reach[state] if state in reach[other])
        for state in reach
        if state in reach[state]
    }


def protocol_edges(model: Model, graph: NaiveGraph) -> list[tuple[State, int, State]]:
    """Return the protocol steps that do not change whether the budget is spent."""
    protocol = [edge for edge in graph.edges if model.steps[edge[1]].kind is StepKind.PROTOCOL]
    return [
        (source, step, target)
        for source, step, target in protocol
        if is_spent(model, source) == is_spent(model, target)
    ]


def is_spent(model: Model, state: State) -> bool:
    """Return whether the environment's budget is spent."""
    return model.spent(tuple(state[slot] for slot in model.budget))


def is_weakly_fair(model, graph, states, steps):
    """Return whether `steps` serve every slot that has an enabled step in all `states`."""
    enabled = {state: set() for state in states}
    for source, step, _ in graph.edges:
        if source in states and model.steps[step].kind is StepKind.PROTOCOL:
            enabled[source].add(model.steps[step].serves)
    required = set.intersection(*enabled.values()) - {None, *model.unfair_slots}
    return required <= {model.steps[step].serves for step in steps}


def serves_busy_slots(model: Model, states: frozenset[State], steps: frozenset[int]) -> bool:
    """Return whether `steps` serve every fair slot that is busy in all `states`."""
    served = {model.steps[step].serves for step in steps}
    fair_slots = [slot for slot in range(len(model.layout.slots)) if slot not in model.unfair_slots]
    return all(
        slot in served or any(model.idle(slot, state[slot]) for state in states)
        for slot in fair_slots
    )
