"""Find the cycles in which a protocol's nodes keep running without the environment.

This serves the termination check of models whose environment has a limited number of moves.
"""

from __future__ import annotations

from roamcheck.model.interface import StepKind

from .graph import Search
from .sccs import cyclic_sccs


def count_cycles(search: Search) -> tuple[list[int], int, int]:
    """Find the strongly connected components (SCCs) of the steps that nodes take.

    A *move* is a step of the environment. An SCC *starves* a slot (state variable) if the slot has
    pending work in all its states, and none of its steps processes (*serves*) that work. Returns:

    * the states on cycles of node steps where no move remains;
    * `unfair_cycles`, the number of SCCs that starve a slot when no move remains;
    * `waiting_cycles`, the number that starve no slot, while moves remain but all are disabled.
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
        if spent[min(scc)]:  # all states of an SCC agree on this
            on_final_cycles += scc
            unfair_cycles += bool(starved)
        elif not starved:
            kinds = {steps[step].kind for i in scc for step, _ in edges(i)}
            waiting_cycles += StepKind.ENVIRONMENT not in kinds
    return on_final_cycles, unfair_cycles, waiting_cycles
