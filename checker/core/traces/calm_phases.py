"""Which steps a trace leaves out although they bring news: the middle of a long calm phase.

In a count to infinity, a withdrawal may chase the stale route, so that every message is news. To
see that a network does not settle, a reader needs only how that begins and how it ends. A
violation of safety may depend on any one step, so its trace keeps them all.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import pairwise

from roamcheck.model.interface import Property, PropertyKind

from .news import Truths, grouped, liveness_properties, may_be_routine, phases
from .trace import Trace

# In steps with news, each of which takes about four lines.
LONG_PHASE = 40
FIRST_STEPS = 15  # the cause is mostly here
LAST_STEPS = 8


def long_middles(trace: Trace, news: set[int]) -> Iterator[range]:
    """Yield the numbers of the steps in the middle of each long phase without a disturbance."""
    if not liveness_properties(trace):
        return
    routine = (number for number in sorted(news) if may_be_routine(trace.steps[number - 1]))
    for numbers in grouped(routine, phases(trace).__getitem__):
        if len(numbers) > LONG_PHASE:
            yield range(numbers[FIRST_STEPS], numbers[-LAST_STEPS])


def without_middles(trace: Trace, news: set[int], truths: Truths) -> set[int]:
    """Return the steps to show. In a middle, those are the ones that change a property's truth."""
    middles = {number for middle in long_middles(trace, news) for number in middle}
    if not middles:
        return news
    shown = {n for n in news if n not in middles or not may_be_routine(trace.steps[n - 1])}
    return shown | middles.intersection(truth_steps(trace, truths))


def truth_steps(trace: Trace, truths: Truths) -> Iterator[int]:
    """Yield the number of each step that makes a whole property of liveness true or false."""
    for prop in liveness_properties(trace):
        values = pairwise(whole_truths(prop, truths))
        yield from (number for number, (old, new) in enumerate(values, 1) if old != new)


def whole_truths(prop: Property, truths: Truths) -> Iterator[bool]:
    """Yield for each state whether the property holds for all nodes, or awaits no response.

    Its truth for one node would not do: in a count to infinity, that changes with every message.
    """
    pairs = [*zip(prop.predicates[::2], prop.predicates[1::2], strict=False)]
    is_open = [False] * len(pairs)
    for position in range(len(truths.states)):
        if prop.kind is PropertyKind.LEADS_TO:
            for index, (premise, goal) in enumerate(pairs):
                is_owed = is_open[index] or bool(truths[premise, position])
                is_open[index] = is_owed and not truths[goal, position]
            yield not any(is_open)
        else:
            yield all(truths[predicate, position] for predicate in prop.predicates)
