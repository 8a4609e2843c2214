"""The cycles of node steps in a model whose environment has a budget of moves."""

from __future__ import annotations

from roamcheck.model.interface import StepKind

from .graph import Search
from .sccs import cyclic_sccs


def count_cycles(search: Search) -> tuple[list[int], int, int]:
    """Return the states on cycles where no move remains, `unfair_cycles` and `waiting_cycles`.

    A slot (a state variable, such as a channel) is *busy* while it holds pending work, and the
    step that processes that work *serves* it. A *move* is a step of the environment.
    A strongly connected component (SCC) of the nodes' steps *starves* a slot that is busy in
    all its states and served by none of its steps. It adds to `unfair_cycles` if it starves one
    and no move remains, and to `waiting_cycles` if it starves none and the remaining moves are
    all disabled.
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
