"""How a step accesses the slots of one state, as a bit mask with one bit per slot and mode."""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator, Sequence
from typing import NamedTuple

from roamcheck.checker.engines.memoized.memo_tables import Row, projection
from roamcheck.model.interface import Disabled, Footprint, Model, Slot, Step, Value, extend

# TAKE and APPEND use opposite ends of a FIFO channel, and nothing else of it. WAIT finds it empty.
READ, WRITE, TAKE, APPEND, WAIT = MODES = range(5)
# By mode, the accesses that a step must not overtake. A waiting step is disabled, so it is on no
# path and cannot be overtaken: nothing depends on whether WAIT has been recorded.
CONFLICTS = {
    READ: (WRITE, TAKE, APPEND),
    WRITE: (READ, WRITE, TAKE, APPEND),
    TAKE: (READ, WRITE, TAKE),
    APPEND: (READ, WRITE, APPEND),
    WAIT: (WRITE, APPEND),
}


def access(mode: int, slots: Iterable[Slot]) -> int:
    """Return the mask for accessing `slots` in one mode."""
    return sum(1 << slot * len(MODES) + mode for slot in set(slots))


def set_bits(mask: int) -> Iterator[int]:
    """Yield the positions of the bits that are set, in ascending order."""
    while mask:
        lowest = mask & -mask
        yield lowest.bit_length() - 1
        mask ^= lowest


class Accesses(NamedTuple):
    """The accesses of a step that are known before its handler runs."""

    inputs: int
    outputs: tuple[tuple[Slot, int], ...] = ()  # the access that a change of each slot implies


class AccessTable:
    """One step's accesses, memoized by the slots that can disable it before its handler runs."""

    def __init__(self, model: Model, step: Step, values: Sequence[Value]) -> None:
        self.slots, self.step, self.values = model.layout.slots, step, values
        self.selector = model.hints.dynamic_footprints.get((step.action, step.arguments))
        gates = [gate[0] for gate in (step.cost, self.selector) if gate is not None]
        if step.footprint.takes is not None:
            gates.append(step.footprint.takes)
        self.project = projection(tuple(gates))
        self.cache: dict[Hashable, Accesses] = {}

    def look_up(self, row: Row) -> Accesses:
        if (accesses := self.cache.get(key := self.project(row))) is None:
            accesses = self.cache[key] = self.compute(row)
        return accesses

    def compute(self, row: Row) -> Accesses:
        """Follow the stages of a step (cost, footprint, dequeue) until one disables it."""
        reads, footprint = set(), self.step.footprint
        for gate in (self.step.cost, self.selector):
            if gate is not None:
                slot, evaluate = gate
                reads.add(slot)
                if isinstance(result := evaluate(self.values[row[slot]]), Disabled):
                    return Accesses(access(READ, reads))
                if isinstance(result, Footprint):
                    footprint = result
        takes = set() if footprint.takes is None else {footprint.takes}
        if any(not self.values[row[slot]] for slot in takes):
            return Accesses(access(READ, reads) | access(TAKE, takes) | access(WAIT, takes))
        appends = set(footprint.appends)
        reads |= {*footprint.reads, *(takes & appends)}
        reads |= {slot for slot in takes | appends if self.slots[slot].append is not extend}
        modes = dict.fromkeys(takes, TAKE) | dict.fromkeys(appends, APPEND)
        modes |= dict.fromkeys(reads, WRITE)
        outputs = tuple((slot, access(mode, [slot])) for slot, mode in modes.items())
        return Accesses(access(READ, reads) | access(TAKE, takes), outputs)
