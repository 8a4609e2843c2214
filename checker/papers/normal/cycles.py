"""Recognize an endless loop of a protocol whose states repeat except for growing numbers.

Two nodes may answer each other for ever, each time with the next sequence number. No state repeats,
so an ordinary search for cycles finds nothing. But the steps can be repeated for ever if:

* the first and last state are equal once their numbers are made as small as their order allows;
* and the handlers on the way do not depend on the size of the numbers.

If the states also differ in counters that a user has added, `can_grow` tests whether the steps can
repeat.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import partial

from roamcheck.checker.engines.normal_form import NormalForm
from roamcheck.model.counters.growing_cycles import can_grow
from roamcheck.model.interface import Model, State, Step, fire
from roamcheck.model.papers.build import build
from roamcheck.model.papers.layout import ScenarioLayout
from roamcheck.nodes.counters.rewriting import Rewriter

from .calls import RecordingLayout
from .counters import may_count
from .form import Marks, NumberRules, Reduction
from .premises import Premises

NUMBERS = (Reduction.RANKS, Reduction.FRAMES)


def with_least_numbers(layout: ScenarioLayout, state: State) -> State:
    numbers = NumberRules(layout, NUMBERS, Marks())
    return NormalForm(rules=[*numbers.rules()], marks=numbers.marks).of(state)


def cycle_keys(layout: ScenarioLayout) -> Iterator[Callable[[State], State]]:
    """Yield functions that map a state to a key which ignores the size of its numbers.

    Two states with equal keys are candidates for the start and end of a loop.
    """
    yield partial(with_least_numbers, layout)
    if may_count(layout):
        yield lambda state: Rewriter(lambda n: 0, leaf=int).rewrite(tuple(state))


def same_steps(model: Model, steps: Sequence[Step]) -> list[Step]:
    by_key = {(step.action, step.arguments): step for step in model.steps}
    return [by_key[step.action, step.arguments] for step in steps]


def can_repeat(
    new_layout: Callable[[], ScenarioLayout], steps: Sequence[Step], first: State, last: State
) -> bool:
    """Return whether `steps`, which lead from `first` to `last`, can be taken for ever."""
    layout = RecordingLayout(new_layout())
    # Close the gaps between the numbers first. A loop that works with the smallest gaps also works
    # with larger ones, but the reverse need not hold.
    least = with_least_numbers(layout, first)
    if least != with_least_numbers(layout, last):
        if not may_count(layout):
            return False
        model = build(new_layout(), properties=())
        return can_grow(model, same_steps(model, steps), first, last)
    model = build(layout, properties=())
    layout.calls.clear()  # drop the calls that built the initial state
    layout.reactions.clear()
    state = least
    for step in same_steps(model, steps):
        after = fire(model, step, state)
        if not isinstance(after, tuple):
            return False
        state = after
    if with_least_numbers(layout, state) != least:
        return False
    premises = Premises(layout, new_layout())
    return not any(premises.failures(NUMBERS if layout.framed else NUMBERS[:1]))
