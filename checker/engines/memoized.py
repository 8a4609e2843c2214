"""The reference explorer's search over rows of numbers (`rows.py`).

It loads nothing, so no engine is quicker where there are few states, as there mostly are.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

from roamcheck.checker.verdict import Exploration, Growth, StepFailed
from roamcheck.model.interface import (
    Model,
    Predicate,
    Step,
    fire,
)
from roamcheck.spec.violation import Violation

from . import reference
from .memo_tables import Question, Row, Rows, question
from .reference import EVERYWHERE

NEW = 5  # one transition in so many at least sees what none has seen
# Of the states that are found, the share that wait to be explored, where there will be many more
# by far; and when that is asked, as a share of the states with which it would end otherwise.
WAITING, EARLY = 0.45, 0.3


class MemoizedSearch(Rows, reference.ReferenceSearch):
    """The graph as far as it is known."""

    def __init__(
        self, model: Model, max_states: int | None, max_depth: int | None, first: bool
    ) -> None:
        reference.ReferenceSearch.__init__(self, model, max_states, max_depth, first)
        Rows.__init__(self, model)
        self.most = max_states  # it may go on up to there
        self.few = 0  # beyond so many states others are quicker
        self.asked = self.taken = 0  # reactions and transitions when `goes_on` was asked last
        predicates = [
            *model.constraints,
            *(p for prop in model.properties for p in prop.predicates),
        ]
        self.memoized = {id(p): question(p.reads, p.check) for p in predicates}
        # by slot: what is asked of every state, and looks there
        self.asked_at: list[list[tuple[str, Question]]] = [[] for _ in self.numbers]
        for of in model.properties:
            for predicate in of.predicates if of.kind in EVERYWHERE else ():
                one = self.memoized[id(predicate)]
                for slot in set(one.reads):
                    self.asked_at[slot].append((of.name, one))

    def hand_over(self, few: int) -> None:
        """Have it end where others are quicker, at so many states or so."""
        self.few, self.max_states = few, int(EARLY * few)

    def add(self, state: Any, origin: int, arrival: int) -> None:
        """As always, but for the end."""
        if len(self.states) == self.max_states != self.most and self.goes_on(origin):
            self.max_states = min(max(self.few, 2 * self.max_states), self.most or sys.maxsize)
        super().add(state, origin, arrival)

    def goes_on(self, exploring: int) -> bool:
        """Others would be no quicker: it is nearly done, or most steps see something new, and then
        there is little to look up.
        """
        states, asked, taken = len(self.states), sum(self.evaluated), sum(self.fired)
        news = (asked - self.asked) * NEW > taken - self.taken
        self.asked, self.taken = asked, taken
        return news or (states < self.few and states - exploring < WAITING * states)

    def successors(self, i: int) -> Iterator[tuple[int, Row]]:
        """Each step that is enabled in state i, and where it leads."""
        row: Row = self.states[i]
        try:
            yield from self.onward(row, bool(self.quiescent[i]))
        except MemoryError:
            raise
        except Exception as cause:
            step = self.model.steps[self.firing]
            raise StepFailed(
                step, self.firing, *self.path(i), self.by_definition(step, row, cause)
            ) from cause

    def by_definition(self, step: Step, row: Row, cause: Exception) -> Exception:
        """What is raised where a step is fired by definition; `cause` if nothing is."""
        try:
            fire(self.model, step, self.state(row))
        except Exception as raised:
            return raised
        return cause

    def ask(self, i: int) -> None:
        """Ask of state i what the properties ask there."""
        if self.quiescent[i] or self.is_news(i):
            super().ask(i)

    def is_news(self, i: int) -> bool:
        """Something is said of state i that was said of no state before it: what looks only at
        slots that have not changed was said of the state that it was found from.
        """
        row, origin = self.states[i], self.origin[i]
        return origin < 0 or any(
            name not in self.found and self.answer(question, row) is not None
            for value, before, asked in zip(row, self.states[origin], self.asked_at, strict=True)
            if value != before
            for name, question in asked
        )

    def evaluate(self, predicate: Predicate, row: Row, /) -> Violation | None:
        violation: Violation | None = self.answer(self.memoized[id(predicate)], row)
        return violation

    def is_at_limit(self) -> bool:
        hands_over = self.full and self.max_states != self.most
        return super().is_at_limit() and (self.first or not hands_over)

    def busy(self, i: int) -> frozenset[int]:
        """The slots that are not idle in state i."""
        return self.busy_in(self.states[i])

    def spent(self, i: int) -> bool:
        """The environment's budget is spent in state i."""
        return bool(self.answer(self.over, self.states[i]))

    def result(
        self, complete: bool, interrupted: bool, failed: StepFailed | None = None
    ) -> Exploration:
        """What is known now."""
        slots, steps = self.model.layout.slots, self.model.steps
        values = {
            spec.name: len(numbers) for spec, numbers in zip(slots, self.numbers, strict=True)
        }
        reactions = {str(step): times for step, times in zip(steps, self.evaluated, strict=True)}
        return replace(
            super().result(complete, interrupted, failed),
            growth=Growth(values, reactions, sum(self.evaluated)),
        )
