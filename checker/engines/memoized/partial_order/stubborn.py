"""Choose which steps a search with partial-order reduction must explore in each state.

A stubborn set grows from one *seed* step, and contains every step that conflicts with a member.
Conflicts are judged by the record as it stands so far.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence
from functools import cache

from roamcheck.checker.engines.memoized.memo_tables import Row
from roamcheck.model.interface import Model, Predicate, Slot, Value

from .accesses import CONFLICTS, MODES, AccessTable, Visibility, set_bits


class StubbornSets:
    """The record of a model's accesses, from which stubborn sets are computed.

    Sets of steps and sets of accesses are bit masks.
    """

    def __init__(self, model: Model, values: list[Value], predicates: Sequence[Predicate]) -> None:
        self.model = model
        # By step: a cache of the accesses that it makes in a given state.
        self.tables = [AccessTable(model, step, values) for step in model.steps]
        # `visibility` makes two steps conflict if both change what one of the `predicates` reads.
        self.visibility = Visibility(model.layout, values, predicates)
        self.is_node_step = [step.kind.is_node_step for step in model.steps]
        self.recorded = [0] * len(model.steps)  # each step's accesses so far
        # (slot, mode) -> the steps that have been seen to make this access.
        self.steps_by_access: dict[tuple[Slot, int], int] = defaultdict(int)
        self.version = 0  # increases whenever the record grows
        self.conflicts = cache(self.find_conflicts)

    def select(self, row: Row, successors: Mapping[int, Row]) -> list[int]:
        """Return the enabled steps of the state's smallest stubborn set, and extend the record.

        `successors` holds the result of every enabled step.
        """
        accesses = self.record(row, successors)
        best = enabled = sum(1 << step for step in successors)
        tried = 0  # the seeds so far
        for seed, after in successors.items():
            # A seed must be a node's step that changes the state, or quiescent states could be
            # missed.
            if self.is_node_step[seed] and after != row and best.bit_count() > 1:
                if members := self.closure(seed, accesses, tried):
                    best = min(best, members & enabled, key=int.bit_count)
                tried |= 1 << seed
        return [*set_bits(best)]

    def record(self, row: Row, successors: Mapping[int, Row]) -> list[int]:
        """Add each step's accesses in this state to the record, and return them."""
        # A predicate that reads a new slot adds dependencies too.
        self.version += self.visibility.learn_reads(row)
        result = []
        for step, table in enumerate(self.tables):
            # `mask` holds the accesses to the step's inputs. `outputs` lists the slots that the
            # step may change, each with the access to record if it does.
            mask, outputs = table.look_up(row)
            if (after := successors.get(step)) is not None:
                for slot, change in outputs:
                    if after[slot] != row[slot]:
                        mask |= change | self.visibility.changes(slot, row[slot], after[slot])
            if unrecorded := mask & ~self.recorded[step]:
                self.recorded[step] |= mask
                # An access has the bit number slot * len(MODES) + mode.
                for bit in set_bits(unrecorded):
                    self.steps_by_access[divmod(bit, len(MODES))] |= 1 << step
                self.version += 1
                self.conflicts.cache_clear()
            result.append(mask)
        return result

    def closure(self, seed: int, accesses: Sequence[int], tried: int) -> int:
        """Return the stubborn set that grows from the step `seed`, as a bit mask.

        Return 0 if the set reaches an earlier seed in `tried`, since it cannot then be smaller than
        that seed's set. `accesses` gives each step's accesses in the current state.
        """
        members = pending = 1 << seed
        while pending:
            step = pending.bit_length() - 1
            added = self.conflicts(step, accesses[step]) & ~members
            if added & tried:
                return 0
            members |= added
            pending ^= added | 1 << step  # removes `step`, and adds the new members
        return members

    def find_conflicts(self, step: int, accesses: int) -> int:
        """Return the steps whose record conflicts with these accesses of `step`."""
        steps = self.model.steps
        commute = self.model.hints.commute
        result = 0
        # If the step has a cost, `cost[0]` is the slot of the budget that it charges.
        cost = steps[step].cost
        for bit in set_bits(accesses):
            slot, mode = divmod(bit, len(MODES))
            # CONFLICTS lists the modes whose order relative to this one matters.
            for other_mode in CONFLICTS[mode]:
                others = self.steps_by_access[slot, other_mode]
                if cost is not None and slot == cost[0]:  # charges to one budget may commute
                    others -= sum(
                        1 << k for k in set_bits(others) if commute(slot, steps[step], steps[k])
                    )
                result |= others
        return result
