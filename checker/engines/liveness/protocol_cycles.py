"""Find the cycles in which a protocol's nodes keep running without the environment.

This serves the termination check of models whose environment has a limited number of moves.
"""

from __future__ import annotations

from roamcheck.model.interface import StepKind

from .graph import Search
from .sccs import cyclic_sccs


def count_cycles(search: Search) -> tuple[list[int], int, int]:
    """Find and count the cycles that consist only of the nodes' own steps.

    Each strongly connected component (SCC) counts as one cycle. An SCC is unfair if it ignores
    work: a state variable has pending work throughout, but no step processes it. The model's
    `unfair_slots` may be ignored. Returns:

    * the states of the SCCs in which the environment has no moves left;
    * `unfair_cycles`, the number of those SCCs that are unfair;
    * `waiting_cycles`, the number of fair SCCs in which moves are left, but none is enabled.
    """
    edges = search.graph.edges
    steps = search.model.steps
    is_protocol = [step.kind.is_node_step for step in steps]
    spent = [search.is_budget_spent(i) for i in range(len(search.states))]

    # An edge is (step, target j). A negative j means that the target was pruned.
    def successors(i: int) -> list[int]:
        return [j for step, j in edges(i) if is_protocol[step] and j >= 0 and spent[j] == spent[i]]

    on_final_cycles: list[int] = []
    unfair_cycles = waiting_cycles = 0
    for scc in cyclic_sccs(range(len(spent)), successors):
        inner_steps = {step for i in scc for step, j in edges(i) if j in scc}
        served = {steps[step].serves for step in inner_steps if is_protocol[step]}
        always_busy = frozenset.intersection(*map(search.busy, scc))
        # Fairness does not require that the `unfair_slots` are ever served.
        starved = always_busy - served - search.model.unfair_slots
        if spent[min(scc)]:  # the same in all states of an SCC
            on_final_cycles += scc
            unfair_cycles += bool(starved)
        elif not starved:
            kinds = {steps[step].kind for i in scc for step, _ in edges(i)}
            waiting_cycles += StepKind.ENVIRONMENT not in kinds
    return on_final_cycles, unfair_cycles, waiting_cycles
