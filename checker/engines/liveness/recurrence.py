"""Check properties of the states that a periodic protocol, such as heartbeats, keeps revisiting.

Such a protocol never terminates, so these properties are about the cycles of its state graph.
"""

from __future__ import annotations

from collections.abc import Iterator

from roamcheck.checker.verdicts.verdict import RECURRENCE_KINDS, Counterexample
from roamcheck.model.interface import Property, PropertyKind, StepKind
from roamcheck.nodes.violation import Violation

from .graph import Search
from .sccs import cyclic_sccs


def check_recurrence(search: Search) -> dict[str, Counterexample]:
    """Return the counterexamples to the RECURRENT and STABILIZATION properties, by name.

    A RECURRENT property must hold in each quiescent state on a cycle. The predicates of a
    STABILIZATION property must give the same result all along a cycle. `search` must be complete.
    """
    properties = [prop for prop in search.model.properties if prop.kind in RECURRENCE_KINDS]
    if not properties:
        return {}
    # By step: whether it may recur forever, unlike the environment's budgeted moves.
    repeats = [step.kind in (StepKind.PROTOCOL, StepKind.MAY) for step in search.model.steps]

    # A negative target marks a pruned step, which has no successor.
    def edges(state: int) -> list[tuple[int, int]]:
        return [(step, to) for step, to in search.graph.edges(state) if repeats[step] and to >= 0]

    sccs = cyclic_sccs(range(len(search.states)), lambda state: [to for _, to in edges(state)])
    scc_of = {state: scc for scc in sccs for state in scc}

    def evaluate(prop: Property, state: int) -> Violation | None:
        results = (search.evaluate(p, search.states[state]) for p in prop.predicates)
        return next(filter(None, results), None)

    def counterexamples(prop: Property) -> Iterator[Counterexample]:
        """Yield paths to a failing quiescent state, or through a step that changes the result."""
        for state in sorted(scc_of):
            before = evaluate(prop, state)
            if prop.kind is PropertyKind.RECURRENT:
                if before is not None and search.quiescent[state]:
                    yield Counterexample(*search.path(state), None, before)
                continue
            # A STABILIZATION predicate uses its Violation only to report the value that it
            # observed. The property fails if that value changes on a cycle.
            for step, target in edges(state):
                after = evaluate(prop, target) if target in scc_of[state] else None
                if after and after != before:
                    initial, steps = search.path(state)
                    yield Counterexample(initial, (*steps, step), None, after)

    return {p.name: path for p in properties if (path := next(counterexamples(p), None))}
