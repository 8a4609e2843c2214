"""Cache the results of safety predicates in tables that the native search code can read.

Each check has a trie of its cached results, keyed by the ids in the slots that it reads. Three
things save work:

* After a step, only the invariants that read a changed slot are checked.
* Predicates that read the same slots are looked up together, as one bundle.
* A predicate on several slots often uses only part of a value, such as one field. Values that agree
  on the used parts form an *equivalence class*, and share their cached results.

The kernels in `native/kernels/predicates.pxi` make the lookups.
"""

from __future__ import annotations

from collections.abc import Hashable, Sequence
from threading import Lock
from typing import NamedTuple

import numpy as np

from roamcheck.checker.engines.memoized.predicate_memo import PredicateMemos
from roamcheck.model.interface import Model, Predicate, Projection, PropertyKind, Slot
from roamcheck.native.extension import HOLDS_BITS
from roamcheck.nodes.violation import Violation

from .column import Column
from .lookup import LookupTrie

SlotSet = frozenset[Slot]
BUDGET_SPENT = Violation("the budget is spent")  # lets `Model.spent` be cached as a check


class CheckGroup(NamedTuple):
    """A check, or a bundle of checks on the same slots, that is memoized as one lookup."""

    slots: tuple[Slot, ...]
    predicates: list[Predicate]
    node: int
    # For two slots, the root of a trie that takes them in reverse order; otherwise -1.
    reversed_node: int


class AffectedChecks(NamedTuple):
    """The invariants to check again after a given set of slots has changed."""

    leading_slots: list[Slot]  # the slots with which a multi-slot lookup can start
    several: list[tuple[int, tuple[Slot, ...]]]  # each multi-slot check, and the slots it reads
    single: list[tuple[int, ...]]  # the single-slot checks, as rows of `CheckTables.triggered`


class CheckTables:
    """The checks and bundles of one model.

    `add_value` must be called for each value id in turn.
    """

    def __init__(self, model: Model, memos: PredicateMemos, lookup: LookupTrie, lock: Lock) -> None:
        """Register a check for each predicate of the model.

        `memos` holds the values and earlier results. `lock` guards the shared trie `lookup`.
        """
        self.values = memos.values
        self.lookup = lookup
        self._lock = lock
        # A row has the trie root, a range of `slots`, the property or -1, and a range of `members`.
        self.table = Column(np.int32, 6)  # by check
        # Lookups to make after a step. A row has the check, the trie node to continue from, a range
        # of `slots`, and the only slot left to look up or -1.
        self.triggered = Column(np.int32, 5)
        self.slots = Column(np.uint32)  # the slots that the checks read
        self.members = Column(np.int32)  # the checks in each bundle
        self.may_violate = Column(np.uint8)  # by value
        self.index_in_slot = Column(np.int32)  # by value
        self.predicates: list[Predicate] = []  # by check
        self.by_kind: dict[PropertyKind, list[int]] = {kind: [] for kind in PropertyKind}
        # Predicates that may read any slot bypass the kernels: (check, property, predicate).
        self.lazy: list[tuple[int, int, Predicate]] = []
        self._memos = memos
        self._groups: list[CheckGroup] = []  # by check, followed by the bundles
        self._affected: dict[SlotSet, AffectedChecks] = {}  # by set of changed slots
        # The cached results of `trigger`, by changed slots and newly written values.
        self._trigger_ranges: dict[tuple[SlotSet, tuple[int, ...]], tuple[int, int, int]] = {}
        # By slot: the checks and bundles of the invariants that read it.
        self._invariants_by_slot: dict[Slot, list[int]] = {}
        # By slot: the invariants that read only that slot.
        self._single: list[list[Predicate]] = [[] for _ in model.layout.slots]
        self._constant: list[int] = []  # invariants that read no slot
        self._add_properties(model)
        # Cache "the environment has no moves left" like a check, though it belongs to no property.
        # The check "fails" if that is true.
        has_budget = Predicate(
            model.budget, lambda values: BUDGET_SPENT if model.spent(values) else None
        )
        self.budget_check = self._add_check(prop=-1, predicate=has_budget)
        self._index_invariants()
        # By slot: the functions that extract the parts of its value that multi-slot checks use.
        self._projections = common_projections(self.predicates)
        # For each slot, maps a class's key to the class's index and first value id.
        self._classes: list[dict[Hashable, tuple[int, int]]] = [{} for _ in model.layout.slots]
        self._aliases: dict[int, int] = {}  # maps the later values of a class to its first

    def _add_properties(self, model: Model) -> None:
        for index, prop in enumerate(model.properties):
            for predicate in prop.predicates:
                check = self._add_check(index, predicate)
                if predicate.reads_lazily:
                    self.lazy.append((check, index, predicate))
                else:
                    self.by_kind[prop.kind].append(check)

    def _index_invariants(self) -> None:
        """List the invariants by slot, and bundle those that read the same slots."""
        by_reads: dict[tuple[Slot, ...], list[int]] = {}
        for check in self.by_kind[PropertyKind.EVERY_STATE]:
            reads = self.predicates[check].reads
            if not reads:
                self._constant.append(check)
            elif len(reads) == 1:
                self._single[reads[0]].append(self.predicates[check])
                self._invariants_by_slot.setdefault(reads[0], []).append(check)
            else:
                by_reads.setdefault(reads, []).append(check)
        for reads, checks in by_reads.items():
            check = checks[0] if len(checks) == 1 else self._add_bundle(checks)
            for slot in reads:
                self._invariants_by_slot.setdefault(slot, []).append(check)

    def _add_check(self, prop: int, predicate: Predicate) -> int:
        """Register a predicate of the property with this index, and return its check id."""
        # A predicate that reads nothing has its result in place of a trie.
        node = self.lookup.new_node() if predicate.reads else int(predicate.fails(()))
        self.predicates.append(predicate)
        return self._add_group(node, prop, [predicate], members=(0, 0))

    def _add_bundle(self, checks: list[int]) -> int:
        """Register one check that fails if any of `checks`, which read the same slots, fails."""
        predicates = [self.predicates[check] for check in checks]
        node = self.lookup.new_node()
        members = self.members.extend(checks)
        return self._add_group(node, prop=-1, predicates=predicates, members=members)

    def _add_group(
        self, node: int, prop: int, predicates: list[Predicate], members: tuple[int, int]
    ) -> int:
        """Add the row of a check or bundle whose trie starts at `node`, and return its id.

        `prop` is the index of the check's property, or -1 if there is no single property. `members`
        is a bundle's range in `self.members`, and empty for a plain check.
        """
        slots = predicates[0].reads
        reversed_node = -1
        lo, hi = self.slots.extend(slots)
        if len(slots) == 2:
            self.slots.append(slots[0])  # for the lookup in reverse order
            reversed_node = self.lookup.new_node()
        self._groups.append(CheckGroup(slots, predicates, node, reversed_node))
        return self.table.append((node, lo, hi, prop, *members))

    def add_value(self, slot: Slot, value_id: int) -> None:
        """Record a new value's class, and whether the value may violate a single-slot invariant."""
        value = self.values[value_id]
        classes = self._classes[slot]
        projections = self._projections.get(slot)
        # Values form a class if the parts that checks read (projections) are equal. If the slot has
        # no projections, each value is its own class.
        key = tuple([project(value) for project in projections]) if projections else value_id
        index, first = classes.setdefault(key, (len(classes), value_id))
        if first != value_id:
            self._aliases[value_id] = first
        # `index` numbers the value's class among the classes of its slot.
        self.index_in_slot.append(index)
        self.may_violate.append(self._may_violate(slot, value_id))

    def _may_violate(self, slot: Slot, value_id: int) -> bool:
        """Return whether a single-slot invariant is false or raises for this value."""
        if not (predicates := self._single[slot]):
            return False
        try:
            return self._fails(predicates, [value_id] * (slot + 1))  # only `slot` is read
        # The value may never occur in a state. If it does, the check runs again and raises.
        except Exception:
            return True

    def trigger(self, touched: set[Slot], new_ids: dict[Slot, int]) -> tuple[int, int, int]:
        """Append to `triggered` the invariants to recheck after a step changes the slots `touched`.

        Returns the indices (start, middle, end) of these rows. The checks from `middle` on read
        only one slot. `new_ids` has the written value ids that are known in advance.
        """
        slots = frozenset(touched)
        if slots not in self._affected:
            self._affected[slots] = self._checks_reading(slots)
        # A leading slot is one with which the lookup of a multi-slot check can start.
        leading_slots, several, single = self._affected[slots]
        # Step effects share their rows if they change the same slots and write equivalent values to
        # the leading slots. Values of one class are equivalent.
        written = [new_ids.get(slot, -1) for slot in leading_slots]
        key = (slots, tuple([self._aliases.get(value, value) for value in written]))
        if key not in self._trigger_ranges:
            start, middle = self.triggered.extend(
                [self._specialize_check(check, reads, slots, new_ids) for check, reads in several]
            )
            _, end = self.triggered.extend(single)
            self._trigger_ranges[key] = (start, middle, end)
        return self._trigger_ranges[key]

    def _checks_reading(self, slots: SlotSet) -> AffectedChecks:
        """Return the invariants that read any of `slots`, split by how many slots they read."""
        checks = {check for slot in slots for check in self._invariants_by_slot.get(slot, ())}
        leading_slots: set[Slot] = set()
        several = []
        single = []
        for check in sorted(checks):
            reads = self._groups[check].slots
            if len(reads) == 1:
                # The check, its trie root, its range of `self.slots`, and its only slot.
                single.append((check, *self.table[check][:3], reads[0]))
            else:
                several.append((check, reads))
                # A lookup of two slots can start with either. A longer one starts with its first.
                leading_slots.update(reads if len(reads) == 2 else reads[:1])
        return AffectedChecks(sorted(leading_slots), several, single)

    def _specialize_check(
        self, check: int, reads: tuple[Slot, ...], touched: SlotSet, new_ids: dict[Slot, int]
    ) -> tuple[int, int, int, int, int]:
        """Do part of a check's trie lookup in advance, using a value that a step always writes.

        Returns a row for `triggered`: the check, the trie node to continue from, and the range of
        `self.slots` left to look up. If one of two slots was looked up, the row ends with the other
        slot. Otherwise it ends with -1.

        If no value is known and the step changes only one of two slots, the unchanged slot comes
        first. Adjacent states often share its value.
        """
        node, lo, hi, *_ = self.table[check]
        reversed_node = self._groups[check].reversed_node
        is_pair = len(reads) == 2  # `self.slots` then has first, second, first: both orders
        if reads[0] in new_ids:
            after_first = self._walk(node, [new_ids[reads[0]]])
            return check, after_first, lo + 1, hi, reads[1] if is_pair else -1
        if is_pair and reads[1] in new_ids:
            after_second = self._walk(reversed_node, [new_ids[reads[1]]])
            return check, after_second, hi, hi + 1, reads[0]
        if is_pair and reads[1] not in touched:
            return check, reversed_node, lo + 1, hi + 1, -1
        return check, node, lo, hi, -1

    def trigger_all(self) -> tuple[int, int, int]:
        """Append all invariants to `triggered`, to check an initial state.

        Returns the indices (start, middle, end). The checks from `middle` on read only one slot.
        """
        all_slots = set(range(len(self._single)))
        first, middle, last = self.trigger(all_slots, new_ids={})
        # The rows are copied, since a step that changes every slot also uses the originals.
        # Invariants that read no slot go first, as (check, result, empty range, -1).
        constant = [(check, *self.table[check][:3], -1) for check in self._constant]
        start, end = self.triggered.extend(constant + self.triggered.items[first:last])
        return start, end - (last - middle), end

    def memoize(self, row: Sequence[int], check: int) -> None:
        """Memoize whether state `row` fails a check or bundle. Exceptions propagate."""
        with self._lock:
            slots, predicates, node, reversed_node = self._groups[check]
            *path, last = [row[slot] for slot in slots]
            node = self._walk(node, path)
            result = self.lookup.get(node, last)
            if result is None:
                result = int(self._fails(predicates, row))
                # Whether the result holds for the value's whole class. It may not for a single-slot
                # check, since only multi-slot checks define the classes.
                covers_class = bool(path) or slots[0] not in self._projections
                self._store(node, last, result, covers_class)
            # A check of two slots has a second trie, which takes them in reverse order.
            if reversed_node >= 0:
                self._store(self._walk(reversed_node, (last,)), path[0], result, covers_class=True)

    def _fails(self, predicates: list[Predicate], row: Sequence[int]) -> bool:
        """Return whether a state fails any of the predicates, which read the same slots."""
        for predicate in predicates:
            memo = self._memos[predicate]
            # `memo` may know the result, from a state with the same projections (the parts that the
            # predicate reads) or from the Python engine's earlier search.
            if predicate.projections is not None or memo.results:
                fails = memo.fails(row)
            else:  # the memo would only duplicate the trie
                fails = predicate.fails(memo.arguments(row))
            if fails:
                return True
        return False

    def _walk(self, node: int, path: Sequence[int]) -> int:
        """Follow the value ids `path` from trie node `node`, and return the last node.

        Missing nodes are created. All values of one class lead to the same node.
        """
        lookup = self.lookup
        # `_aliases` maps a value to the first value of its class. It is empty if no class has two.
        if not self._aliases:
            return lookup.walk(node, path)
        for value in path:
            child = lookup.get(node, value)
            if child is None:
                child = lookup.walk(node, (self._aliases.get(value, value),))
                if value in self._aliases:
                    # Add an entry under the value's own id too, since the kernels do not read
                    # `_aliases`.
                    lookup.put(node, value, child)
            node = child
        return node

    def _store(self, node: int, value: int, result: int, covers_class: bool) -> None:
        """Store a check's result for `value` at the trie node `node`: 1 if it fails, else 0.

        `covers_class` says that all values in the class of `value` have this result. If they pass,
        the class's bit is also set in `lookup.holds[node]`. Only a slot's first HOLDS_BITS classes
        have a bit.
        """
        if self.lookup.get(node, value) is None:
            self.lookup.put(node, value, result)
        if covers_class and not result and (bit := self.index_in_slot.items[value]) < HOLDS_BITS:
            self.lookup.holds[node] |= 1 << bit


def common_projections(predicates: list[Predicate]) -> dict[Slot, list[Projection]]:
    """Return, by slot, the projections through which the multi-slot checks read that slot.

    A projection is a function that extracts the part of a value that a predicate uses. A slot is
    left out if one of these checks reads its whole value.
    """
    by_slot: dict[Slot, set[Projection | None]] = {}  # None stands for the whole value
    for predicate in predicates:
        if len(predicate.reads) > 1 and not predicate.reads_lazily:
            for slot, projection in predicate.observed.items():
                by_slot.setdefault(slot, set()).add(projection)
    return {slot: [*filter(None, used)] for slot, used in by_slot.items() if None not in used}
