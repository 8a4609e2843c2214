"""Walk roamcheck's state graph and TLC's in step, and report where they part."""

from collections import Counter
from functools import cache
from typing import NamedTuple

from formal.case import PROPERTIES
from formal.views import View, roamcheck_view
from roamcheck.model.interface import Disabled, PropertyKind, fire
from roamcheck.model.papers.build import build


class Difference(NamedTuple):
    """A run that both checkers have, and what only one of them has at its end."""

    run: tuple[str, ...]
    lines: list[str]

    def __str__(self):
        steps = [f"{number:4}  {step}" for number, step in enumerate(self.run, 1)]
        return "\n".join([*(steps or ["   (no step)"]), *self.lines])


class Explorer:
    """Executes a case with `fire`, which defines roamcheck's semantics."""

    def __init__(self, case, algorithms=None):
        layout = case.system().config.layout(algorithms)
        self.names = layout.names
        self.model = build(layout, PROPERTIES[case.protocol])
        self.slot_view = cache(lambda name, value: View(roamcheck_view(name, value)))

    def view(self, state):
        return View().union(*map(self.slot_view, self.names, state))

    def successors(self, state):
        """Return a (step, state) pair for each transition from the state."""
        outcomes = ((step, fire(self.model, step, state)) for step in self.model.steps)
        return [(step, after) for step, after in outcomes if not isinstance(after, Disabled)]

    def facts(self, state):
        """Return whether the state is quiescent, and the properties that it violates."""
        is_quiescent = self.model.quiescent(state)
        violated = [
            ("violates", each.name)
            for each in self.model.properties
            if is_quiescent or each.kind is PropertyKind.EVERY_STATE
            if any(p.fails(tuple(state[slot] for slot in p.reads)) for p in each.predicates)
        ]
        return View([("quiescent", is_quiescent), *violated])


def fact_lines(prefix, facts):
    return sorted(f"{prefix} {' '.join(map(str, fact))}" for fact in facts)


def unequal_facts(ours, theirs):
    return fact_lines("only in roamcheck:", ours - theirs) + fact_lines(
        "only in TLC:", theirs - ours
    )


def unequal_steps(before, steps, theirs):
    """Describe the transitions from one state that only one side has, by the facts they change.

    `steps` has roamcheck's (step, view) pairs, and `theirs` the views of TLC's successors.
    """
    ours = Counter(view for _, view in steps)
    name = {view: step for step, view in steps}
    unmatched = [(f"only roamcheck has {name[view]}:", view) for view in ours - Counter(theirs)]
    unmatched += [("only TLC has a step:", view) for view in Counter(theirs) - ours]
    # Mostly, both sides have the step, and a few of its effects differ. Show only those.
    changes = [before ^ after for _, after in unmatched]
    common = View.intersection(*changes) if len({*changes}) > 1 else View()
    lines = []
    for (heading, _), changed in zip(unmatched, changes, strict=True):
        own = changed - common
        lines += [heading, *fact_lines("  -", own & before), *fact_lines("  +", own - before)]
    if common:
        lines.append(f"{len(common)} other facts change alike in these steps")
    return lines


def difference(case, graph, algorithms=None):
    """Return a shortest run after which the two sides differ, or None if their graphs are equal.

    `algorithms` replaces the handlers, as for a mutant. The walk is bounded even then, since it
    visits each of TLC's states at most once.
    """
    explorer = Explorer(case, algorithms)
    (initial,) = explorer.model.initial_states
    first = next(iter(graph.successors))
    if explorer.view(initial) != first:
        return Difference((), unequal_facts(explorer.view(initial), first))
    state_of = {first: initial}
    queue = [((), first)]
    for run, view in queue:
        state = state_of[view]
        if lines := unequal_facts(explorer.facts(state), graph.facts[view]):
            return Difference(run, lines)
        successors = explorer.successors(state)
        steps = [(step, explorer.view(after)) for step, after in successors]
        if lines := unequal_steps(view, steps, graph.successors[view]):
            return Difference(run, lines)
        for (step, after), (_, seen) in zip(successors, steps, strict=True):
            if seen not in state_of:
                state_of[seen] = after
                queue.append(((*run, str(step)), seen))
            elif state_of[seen] != after:
                pairs = zip(state_of[seen], after, strict=True)
                lines = [f"  {one}\n  {other}" for one, other in pairs if one != other]
                return Difference((*run, str(step)), ["only roamcheck tells apart:", *lines])
    return None
