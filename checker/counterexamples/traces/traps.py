"""Tell whether the cycle of one execution refutes a liveness property, or needs endless bad luck.

A cycle that repeats an unlucky draw has probability 0. It counts only within a *trap*: a set of
states in which a fair scheduler can stay whatever is drawn, and which violates the property. One
execution does not show that, since the scheduler may need other steps to undo a lucky draw. So a
bounded search looks for the trap, by the rule of the engines (`engines/liveness/luck.py`).
"""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from roamcheck.checker.engines.liveness.graph import ListGraph
from roamcheck.checker.engines.liveness.luck import Luck
from roamcheck.checker.engines.liveness.properties import Refutation
from roamcheck.checker.engines.memoized.engine import MemoizedSearch
from roamcheck.checker.verdicts.verdict import (
    Counterexample,
    Holds,
    Reliance,
    Suspected,
    Verdict,
    Violated,
)
from roamcheck.model.interface import Model, Predicate, Property, PropertyKind, State, step_input
from roamcheck.nodes.errors import RebuildModel
from roamcheck.nodes.violation import Violation

from .deadlines import is_disturbance
from .lassos import drawn_timers_in_cycle, unmet_premises
from .spaces import ReferenceGraph, ReferenceSpace, StateGraph, StateSpace

if TYPE_CHECKING:
    from .trace import Trace

MAX_STATES = 10_000
ELSEWHERE = Violation("the search began in another state")
UNDECIDED = (
    "it fails in a run that may only be unlucky or unfair, and the model is too large to tell;"
    " try `check`, or fewer nodes"
)


class TrapSearch:
    """Searches one model for traps, and remembers the answers. Raises RebuildModel."""

    def __init__(self, model: Model) -> None:
        self.model = model
        self.properties = {prop.name: prop for prop in model.properties}
        self.search = MemoizedSearch(model, MAX_STATES, None, False)
        self.answers: dict[Hashable, Violated | Holds | None] = {}

    def explore(self, prop: Property, starts: Sequence[State]) -> Violated | Holds | None:
        """Return the verdict on the executions from `starts`, or None beyond the bound."""
        properties = (replace(prop, deadline=None),)  # the run itself has judged the deadline
        self.search.model = replace(self.model, initial_states=(*starts,), properties=properties)
        self.search.start_afresh(MAX_STATES, None, False)
        found = self.search.explore(None)
        if found.interrupted:
            raise KeyboardInterrupt
        if found.failed is not None and isinstance(found.failed.cause, RebuildModel):
            raise found.failed.cause
        if isinstance(verdict := found.verdicts[prop.name], Violated):
            return verdict
        is_cut_short = isinstance(verdict, Holds) and verdict.reliance is Reliance.DEAD_ENDS
        return Holds() if found.complete and not is_cut_short else None

    def from_start(self, name: str) -> Violated | Holds | None:
        """Search the whole model. If it is small, that answers for all of its runs at once."""
        if name not in self.answers:
            self.answers[name] = self.explore(self.properties[name], self.model.initial_states)
        return self.answers[name]

    def from_end[S: Hashable](
        self,
        space: StateSpace[S],
        name: str,
        initial: int,
        steps: Sequence[int],
        nodes: Sequence[S],
    ) -> Verdict:
        """Search on from the end of a run, which visits `nodes`, and in which `name` is unmet."""
        prop = self.properties[name]
        last = space.state(nodes[-1])
        awaited: list[Predicate] = []
        if prop.kind is PropertyKind.LEADS_TO:  # a premise that held earlier still awaits its goal
            is_last = Predicate((*range(len(last)),), lambda s: None if s == last else ELSEWHERE)
            for _, goal in unmet_premises(space, prop, nodes, len(nodes) - 1):
                awaited += is_last, goal
        key = prop.name, last, *map(id, awaited[1::2])
        if key not in self.answers:
            resumed = replace(prop, predicates=(*awaited, *prop.predicates))
            self.answers[key] = self.explore(resumed, [last])
        match self.answers[key]:
            case Violated(path):
                loop = None if path.loop is None else len(steps) + path.loop
                return Violated(
                    Counterexample(initial, (*steps, *path.steps), loop, path.violation)
                )
            case Holds():
                return Holds()
        return suspicion(self.model, initial, steps)


def suspicion(model: Model, initial: int, steps: Sequence[int]) -> Suspected:
    """Return the verdict on a run whose failure no search has confirmed or ruled out."""
    moves = (k for k, step in enumerate(steps, 1) if is_disturbance(model.steps[step]))
    fault_free_start = max(moves, default=0)
    return Suspected(
        UNDECIDED, initial, (*steps,), fault_free_start, len(steps) - fault_free_start, 0
    )


def may_be_left[S: Hashable](
    graph: StateGraph[S], steps: Sequence[int], nodes: Sequence[S]
) -> bool:
    """Return whether a draw in a cycle can lead out of its states, against the scheduler's will.

    `steps[i]` is taken in `nodes[i]`. If not, the cycle is a trap by itself. Raises if a handler
    does.
    """
    drawing = graph.fairness.drawing
    luck = Luck(drawing)
    inside = {*nodes}
    for step, node in dict.fromkeys(zip(steps, nodes, strict=True)):
        if (action := drawing.action.get(step)) is not None:
            leaving = (other for other, to in graph.successors(node) if to not in inside)
            if exits := frozenset(each for each in leaving if drawing.action.get(each) == action):
                context = step_input(graph.model.steps[step], graph.state(node))
                if luck.is_needed(step, drawing.tree_number(step, context), exits):
                    return True
    return False


def luck_note(trace: Trace) -> str | None:
    """Return whether luck can end the cycle of an unfolded lasso, in a model with draws."""
    model, prop, loop = trace.model, trace.prop, trace.loop_start
    if prop is None or loop is None:
        return None
    if drawn_timers_in_cycle(trace):  # the search leaves their lengths to the scheduler
        return None
    steps = [step.index for step in trace.steps[loop:]]
    states = trace.vectors[loop:-1]
    if not may_be_left(ReferenceGraph(model), steps, states):
        return "luck does not help: whatever is drawn, the run can stay in the states of this cycle"
    traps = TrapSearch(model)
    traps.explore(prop, states[:1])
    search = traps.search
    graph = ListGraph(search, search.expanded_states())
    among = graph.states
    if prop.kind is PropertyKind.LEADS_TO:
        _, goal = next(unmet_premises(ReferenceSpace(model), prop, trace.vectors, loop))
        among = graph.failing_from(goal, graph.subset([0]))
    is_internal = prop.kind in (PropertyKind.TERMINATION, PropertyKind.RUN)
    region = Refutation(graph).end_components(among, graph.subset([0]), is_internal)
    ids = (search.ids.get(search.encode(state)) for state in states)
    inside = {
        (state, edge.step) for scc in region.sccs for state in scc for edge in region.edges(state)
    }
    if inside.issuperset(zip(ids, steps, strict=True)):
        return (
            "luck does not help: a draw can leave this cycle, but a fair scheduler can always lead"
            f" the run back to it, within {len(region.sccs[0]):,} states"
        )
    if not graph.is_complete:
        return "a draw can leave this cycle; the model is too large to tell whether it can return"
    return "this cycle needs endless bad luck, which has probability 0; check the model again"
