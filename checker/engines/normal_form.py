"""Define rewrites that map states which behave alike to one state, their *normal form*.

A search then stores only normal forms. For example, states may differ only in the size of their
sequence numbers. There are two kinds of rewrite:

* A `Rule` changes single values: a 4 may become a 3, if no slot holds a 3. Rules test *marks*,
  which are facts about one value, such as "holds a 3". A search can cache each value's marks and
  rewrites.
* A `Renumbering` then changes all numbers of a state together. It may keep only that two numbers
  are "far apart". After a step brings them closer, they may be near or still far apart. So one step
  can have several successors: `form.all(fire(model, step, state))`.

Whoever supplies a normal form must show that it preserves the steps and the properties.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

from roamcheck.model.interface import Slot, State, Value
from roamcheck.nodes.values.identity import ExactTuple

# These two marks belong to a whole state, never to a value. They say whether its pending work has
# reached `NormalForm.limit`. `native/kernels/normal.pxi` defines them too.
LOADED = 1
NOT_LOADED = 2


class Rule(NamedTuple):
    """If no slot has a mark of `unless`, rewrite each value that has a mark of `needs`."""

    needs: int
    unless: int
    rewrite: Callable[[Slot, Any], Value]


class Renumbering(NamedTuple):
    """The functions that find and replace the numbers, such as counters, in a state.

    A number is any hashable value.
    """

    numbers: Callable[[Slot, Any], tuple[Any, ...]]
    # Takes the set of a state's numbers, and returns one mapping from old to new numbers for each
    # normal form. The numbers of a normal state map to themselves.
    forms: Callable[[frozenset[Any]], Sequence[Mapping[Any, Any]]]
    renumbered: Callable[[Slot, Any, Mapping[Any, Any]], Value]
    # Called if renumbering undoes a step's changes, so that the step leads back to its source
    # state. The arguments are the numbers in the changed values, before and after the step.
    on_return: Callable[[frozenset[Any], frozenset[Any]], None] = lambda old, new: None
    verify: Callable[[], None] = lambda: None  # is called often, and may raise to end the search

    def numbers_at(self, state: State, slots: Iterable[Slot]) -> frozenset[Any]:
        return frozenset(number for slot in slots for number in self.numbers(slot, state[slot]))

    def applied(self, state: State, mapping: Mapping[Any, Any]) -> State:
        values = [*state]
        for slot, value in enumerate(state):
            if any(mapping[number] != number for number in self.numbers(slot, value)):
                values[slot] = self.renumbered(slot, value, mapping)
        return ExactTuple(values)


@dataclass(frozen=True, kw_only=True)
class NormalForm:
    """The rewrite rules that make a state normal. Applying them repeatedly must terminate.

    A set of marks is an integer with one bit per mark.
    """

    rules: Sequence[Rule] = ()
    marks: Callable[[Slot, Any], int] = lambda slot, value: 0
    load: Callable[[Slot, Any], int] = lambda slot, value: 0
    limit: int = 1  # a state is LOADED if the loads of its values add up to this
    # For symmetry reduction: the number of node renamings under which states count as equal. If it
    # exceeds 1, `keys` returns a value's eight-byte hash (Zobrist) key under each renaming.
    renamings: int = 1
    keys: Callable[[Slot, Any], bytes] = lambda slot, value: b""
    # Runs after the rules. It must produce states to which no rule applies.
    renumbering: Renumbering | None = None

    def all(self, state: State) -> list[State]:
        """Return a state's normal forms. This is the reference for the compiled search."""
        state = self.of(state)
        if (renumbering := self.renumbering) is None:
            return [state]
        numbers = renumbering.numbers_at(state, range(len(state)))
        return [renumbering.applied(state, mapping) for mapping in renumbering.forms(numbers)]

    def of(self, state: State) -> State:
        """Return the state after applying the rules until none applies."""
        while True:
            marks = [self.marks(slot, value) for slot, value in enumerate(state)]
            load = sum(self.load(slot, value) for slot, value in enumerate(state))
            total = LOADED if load >= self.limit else NOT_LOADED
            for each in marks:
                total |= each
            rule = next((r for r in self.rules if total & r.needs and not total & r.unless), None)
            if rule is None:
                return ExactTuple(state)
            state = tuple(
                rule.rewrite(slot, value) if marks[slot] & rule.needs else value
                for slot, value in enumerate(state)
            )
