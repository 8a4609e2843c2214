"""What a single run says of each property, wherever the run comes from.

What is asked of whole runs is asked at the end, and only of one that has come to it.
"""

from __future__ import annotations

from collections.abc import Sequence

from roamcheck.checker.verdict import RESTLESS
from roamcheck.model.interface import Property, Scope
from roamcheck.spec.breach import Breach

from .lookup import Graph, Node

ANYWHERE = (Scope.EVERY_STATE, Scope.SOMETIMES)


def told(graph: Graph, run: Sequence[Node]) -> dict[str, tuple[int, Breach]]:
    """By property, the first state in which the run shows what is wrong, or what was wanted."""
    found = {}
    for number, of in enumerate(graph.model.properties):
        if graph.model.declares_quiescence:
            first = of_scenario(graph, number, of, run)
        else:
            first = of_network(graph, of, run)
        if first is not None:
            found[of.name] = first
    return found


def of_scenario(
    graph: Graph, number: int, of: Property, run: Sequence[Node]
) -> tuple[int, Breach] | None:
    """Where it is asked and fails; a run that never rests in its second half goes on for ever."""
    if of.scope is Scope.RUN and not any(node.quiescent for node in run[len(run) // 2 :]):
        return len(run) - 1, RESTLESS
    places = ((place, graph.breaches(node).get(number)) for place, node in enumerate(run))
    return next(((place, breach) for place, breach in places if breach is not None), None)


def of_network(graph: Graph, of: Property, run: Sequence[Node]) -> tuple[int, Breach] | None:
    """The same of a network of one's own."""
    last, over = len(run) - 1, graph.is_terminal(run[-1])
    if of.scope is Scope.RESTS:
        return None if over else (last, RESTLESS)
    if of.scope is Scope.LEADS_TO:
        return leads_nowhere(graph, of, run) if over else None
    for place, node in enumerate(run) if of.scope is not Scope.LAST else [(last, run[-1])] * over:
        if of.scope in ANYWHERE or of.scope is Scope.LAST or graph.is_quiescent(node):
            breach = graph.breach(of.predicates, node.row)
            if breach is not None:
                return place, breach
    return None


def leads_nowhere(graph: Graph, of: Property, run: Sequence[Node]) -> tuple[int, Breach] | None:
    """The first holds somewhere, and the second nowhere from there on."""
    for first, then in zip(of.predicates[::2], of.predicates[1::2], strict=True):
        for node in reversed(run):
            missing = graph.breach((then,), node.row)
            if missing is None:
                break
            if graph.breach((first,), node.row) is None:
                return len(run) - 1, missing
    return None
