"""Compute the successors of states in one executor process of the search on Spark.

The compiled engine (`checker/engines/compiled/`) does the work, in native kernels. Each successor
is then sent to the Spark partition that owns it, since only that partition knows whether it is new.
To send less, a task caches the fingerprints of the states that it has sent. The cache may forget an
entry, which only costs a duplicate.

The model and the memoized results of steps are kept between tasks.
"""

from __future__ import annotations

import gc
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

import numpy as np

from roamcheck.checker.engines.compiled.commit import build_new_states
from roamcheck.checker.engines.compiled.constraint import prune_candidates
from roamcheck.checker.engines.compiled.engine import invariants_only
from roamcheck.checker.engines.compiled.graphs.quiescence import QuiescenceChecker
from roamcheck.checker.engines.compiled.search import CompiledSearch
from roamcheck.checker.engines.compiled.storage.arrays import I64, U32, U64, StateVectors
from roamcheck.checker.engines.compiled.storage.store import Chunk
from roamcheck.checker.engines.context import NO_CACHE
from roamcheck.checker.engines.reference import PER_STATE_KINDS
from roamcheck.model.interface import Model, PropertyKind
from roamcheck.native import extension as kernels
from roamcheck.nodes.errors import ModelError

from .blocks import Block, decode_block, encode_block
from .codec import PortableFingerprints
from .files import Change
from .replica import NONDETERMINISM_HINT, ModelFactory, Replica
from .values import ValueIdMap

SENT_CACHE_BITS = range(10, 23)  # log2 of the size of a task's cache of sent fingerprints
CHANGE_BATCH_SIZE = 1 << 12
# A flag that is added to a violation's predicate number. It means that the last step of the
# violation's path is a dummy, which only affects sorting and must be dropped. It is used for
# violations in quiescent states that are found by expanding the state.
AFTER_EXPANSION = 1 << 32


class Expander:
    """Computes the successors of blocks of states, with this process's memo tables.

    A state's *label* encodes the path to it: `parent label * number of steps + step index`. A
    *change* is the effect of a step: (slot, old value's hash, new value's hash) for each state
    variable (slot) that it writes.
    """

    def __init__(self, replica: Replica) -> None:
        """Create empty tables for `replica`, this process's model."""
        model = replica.model
        self.replica = replica
        self.model = model
        self.derives_quiescence = not model.declares_quiescence
        self.search = CompiledSearch(
            checked_on_discovery(model) if self.derives_quiescence else model,
            context=replica.context._replace(cache=NO_CACHE),  # share no memoized tables
        )
        self.tables = self.search.tables
        # A user's model may have two classes with the same name. So hash its values with the codec,
        # which tells such classes apart.
        if model.semantics.runs_handlers:
            assert not self.tables.values
            self.tables.fingerprints = PortableFingerprints(replica.codec)
        self.value_ids = ValueIdMap(self.tables, replica.codec)
        self.loaded_value_files = 0  # how many of the driver's files of values have been read
        # By step: whether its effects are recorded for `cycles.py`. Only the node steps of a
        # bundled protocol are.
        self.is_protocol_step = np.array(
            [model.semantics.has_move_budget and step.kind.is_node_step for step in model.steps],
            np.uint8,
        )
        # Maps the process-local `firing_hash` of a step's effect to the effect's ID and content.
        self._change_by_firing: dict[int, tuple[int, Change]] = {}
        self.start_task(known_changes=(), violated=(), estimated_states=0)

    def start_task(
        self, known_changes: Iterable[int], violated: Sequence[int], estimated_states: int
    ) -> None:
        """Reset the per-task state. Properties whose index is in `violated` are skipped.

        `known_changes` holds the IDs of the step effects that the driver already has.
        `estimated_states` is the size of the task's input, and sizes the cache of sent
        fingerprints.
        """
        self.search.failed = None
        self.search.violations = {}
        # `active` says, by property index, whether the property is still checked.
        self.search.active[:] = 1
        self.search.active[list(violated)] = 0
        self.quiescence = self.search.quiescence = QuiescenceChecker(self.model)
        # `quiescence` skips each property in `violations`. The 0 is a dummy state ID.
        self.quiescence.violations = {self.model.properties[prop].name: 0 for prop in violated}
        self.fired = np.zeros(len(self.model.steps), np.int64)
        self.changes: dict[int, Change] = {}  # newly seen in this task, by change ID
        # Aim for at least four cache entries per input state, within the allowed sizes.
        wanted_bits = (4 * estimated_states).bit_length()
        bits = max(SENT_CACHE_BITS[0], min(SENT_CACHE_BITS[-1], wanted_bits))
        self.sent = np.zeros(1 << bits, np.uint64)  # a lossy cache of the shuffled fingerprints
        self.sent_shift = np.uint64(64 - bits)  # a fingerprint's top bits are its cache index
        self._known_changes = frozenset(known_changes)
        # Let the kernel skip only the step effects that the driver already has. This process may
        # know more, from a task that was abandoned before it reported them.
        known_firings = [
            firing
            for firing, (identifier, _) in self._change_by_firing.items()
            if identifier in self._known_changes
        ]
        self._index_firings(np.array(known_firings, np.uint64))

    def _index_firings(self, firings: U64) -> None:
        """Rebuild the hash set with which the kernel skips step effects already recorded.

        `firings` are the hashes of those effects. The set starts at most one eighth full.
        """
        # The capacity is a power of two, so that a hash's top bits are its index. 0 means empty.
        capacity = 1 << max(16, (8 * len(firings)).bit_length())
        self._firing_set = np.zeros(capacity, np.uint64)
        self._firing_shift = np.uint64(64 - (capacity.bit_length() - 1))
        kernels.insert_firings(firings, self._firing_set, self._firing_shift)
        self._recorded_firings = firings

    def to_chunk(self, block: Block) -> Chunk:
        """Decode a block into the compiled engine's batch format. Raises CorruptDataError."""
        rows = decode_block(block, self.value_ids)
        busy = np.empty(len(rows), np.uint16)
        kernels.count_busy(rows, self.tables.busy.array, busy)
        return Chunk(rows, block.fingerprints.reshape(-1, 1), busy, first=0)

    def expand(
        self, batch: Chunk, labels: U64, shared_counts: Sequence[int]
    ) -> tuple[Block, list[tuple[int, int, int]], int | None]:
        """Generate the successors of a batch of states, and check the safety properties on them.

        `labels` holds, for each state of `batch`, the integer that encodes the path to it.
        `shared_counts` holds, per slot, how many values have a cluster-wide ID. Returns:

        * a block of the successors that may be new;
        * (property, label, predicate) for the first violation of each property;
        * the label of the step that raised an exception, or None.
        """
        search = self.search
        steps = len(self.model.steps)
        # The array of ones asks for all enabled steps, without partial-order reduction.
        self.fired += search.expand(batch, np.ones(len(batch), np.uint8))
        failed = None
        if search.failed is not None:
            # `search.failed` is (row in the batch, step index).
            failed = int(labels[search.failed[0]]) * steps + search.failed[1]
        if self.model.constraints:
            prune_candidates(search, batch)
        indices, origin, new_labels = self._drop_sent_candidates(batch, labels)
        if self.model.constraints:  # drop pruned steps, which now look like self-loops
            kept = search.candidates.fingerprints[indices, 0] != batch.fingerprints[origin, 0]
            indices, origin, new_labels = indices[kept], origin[kept], new_labels[kept]
        candidates = search.candidates
        n = len(indices)
        already_violated = set(search.violations)
        # Treat every remaining successor as new. Building it also checks the invariants on it.
        candidates.new[:n] = indices
        candidates.origin[:n] = origin
        new = build_new_states(search, batch, candidates, n).states
        # `search.violations` maps a property to (row among the new states, predicate index).
        violations = [
            (prop, int(new_labels[search.violations[prop][0]]), search.violations[prop][1])
            for prop in search.violations
            if prop not in already_violated
        ]
        # A state is quiescent if `busy`, its number of nodes and channels with work, is 0.
        flags = np.where(new.busy == 0, kernels.QUIESCENT, 0).astype(np.uint8)
        if self.derives_quiescence:
            # In this model only expanding a state shows that it is quiescent. So check the states
            # of `batch`, and not their successors.
            flags[:] = 0
            violations += self._check_quiescent_states(batch, labels)
        block = encode_block(
            new.rows, new.fingerprints[:, 0], new_labels, flags, shared_counts, self.value_ids
        )
        return block, violations, failed

    def _check_quiescent_states(self, batch: Chunk, labels: U64) -> Iterator[tuple[int, int, int]]:
        """Count the quiescent states of an expanded batch, and yield the new violations in them.

        A violation is (property index, label, order among the state's checks). `labels` encodes the
        path to each state of `batch`. If a step raised, only earlier states are checked.
        """
        search = self.search
        checker = self.quiescence
        properties = self.model.properties
        # `search.failed` is (row in the batch, step index).
        count = len(batch) if search.failed is None else search.failed[0]
        known = set(checker.violations)
        flags = search.candidates.enabled_flags[:count]
        checker.check_batch(self.tables.batch, batch.part(0, count), flags)
        for index, prop in enumerate(properties):
            if prop.name in checker.violations and prop.name not in known:
                label = int(labels[checker.violations[prop.name]])
                # This violation must sort after those in the state's successors. So extend its path
                # by a dummy step with the highest index, and flag that with AFTER_EXPANSION.
                # Properties of kind RUN sort last.
                last_step = (label + 1) * max(1, len(self.model.steps)) - 1
                order = index + len(properties) if prop.kind is PropertyKind.RUN else index
                yield index, last_step, AFTER_EXPANSION + order

    def _drop_sent_candidates(self, batch: Chunk, labels: U64) -> tuple[U32, U32, U64]:
        """Return the indices, parents and path labels of the successors that still need shuffling.

        The effects of protocol steps are recorded for cycle detection, even for dropped successors.
        """
        candidates = self.search.candidates
        rows = len(batch)
        steps = len(self.model.steps)
        total = int(candidates.size[:rows].sum())
        kept = np.empty(total, np.uint32)
        origin = np.empty(total, np.uint32)
        label = np.empty(total, np.uint64)
        # The successors whose step effect is not yet recorded, and the rows of their parents.
        fresh, fresh_row = (
            np.empty(CHANGE_BATCH_SIZE + steps, np.uint32),
            np.empty(CHANGE_BATCH_SIZE + steps, np.uint32),
        )
        # The kernel returns early if `fresh` or `_firing_set` is full. The loop then calls it
        # again, to continue from `row`.
        counts = np.array([0, 0, len(self._recorded_firings)], np.int64)
        row = 0
        while True:
            row = kernels.drop_sent_candidates(
                row,
                rows,
                candidates.start,
                candidates.size,
                candidates.fingerprints,
                candidates.step,
                candidates.patch,
                self.is_protocol_step,
                batch.fingerprints,
                labels,
                steps,
                self.sent,
                self.sent_shift,
                self._firing_set,
                self._firing_shift,
                kept,
                origin,
                label,
                fresh,
                fresh_row,
                counts,
            )
            kept_count, fresh_count, _ = counts
            if fresh_count:
                self._record_changes(batch, fresh[:fresh_count], fresh_row[:fresh_count])
                counts[1:] = 0, len(self._recorded_firings)
            if row == rows:
                return kept[:kept_count], origin[:kept_count], label[:kept_count]

    def _record_changes(self, batch: Chunk, indices: U32, origin: U32) -> None:
        """Record how some successors differ from their parents, for cycle detection.

        `indices` selects the successors in `search.candidates`, and `origin` their parents in
        `batch`. Each difference is cached under `firing_hash`, a hash of the step's effect. A
        successor is built only on a cache miss.
        """
        candidates = self.search.candidates
        # By value ID: the 64-bit hash of the value, which is the same in every process.
        key = self.tables.key.array[:, 0]
        deltas = candidates.fingerprints[indices, 0] ^ batch.fingerprints[origin, 0]
        patches = candidates.patch[indices].tolist()
        firings = np.array([*map(kernels.firing_hash, deltas.tolist(), patches)], np.uint64)
        new = np.array([firing not in self._change_by_firing for firing in firings.tolist()], bool)
        after = self._candidate_rows(batch, indices[new], origin[new])
        for firing, parent, successor in zip(
            firings[new].tolist(), batch.rows[origin[new]], after, strict=True
        ):
            change = [
                (slot, int(key[parent[slot]]), int(key[successor[slot]]))
                for slot in np.flatnonzero(parent != successor).tolist()
            ]
            self._change_by_firing[firing] = change_id(change), change
        for identifier, change in (self._change_by_firing[firing] for firing in firings.tolist()):
            if identifier not in self._known_changes:
                self.changes[identifier] = change
        self._index_firings(np.concatenate([self._recorded_firings, firings]))

    def _candidate_rows(self, batch: Chunk, indices: U32, origin: U32) -> StateVectors:
        """Build the state vectors of the successors `indices` of `search.candidates`.

        `origin` holds the row of each one's parent in `batch`.
        """
        n = len(indices)
        tables = self.tables.arrays()
        candidates = self.search.candidates
        dtype = np.promote_types(self.search.row_type(), batch.rows.dtype)
        out = np.empty((n, batch.rows.shape[1]), dtype)
        fingerprints = np.empty((n, 1), np.uint64)
        busy = np.empty(n, np.uint16)
        # The kernel also fills these three arrays, but only the state vectors are needed.
        parent = np.empty(n, np.uint32)
        arrival = np.empty(n, np.uint16)
        suspect = np.empty(n, np.uint8)
        rows = batch.rows.astype(dtype, copy=False)
        # Build entries 0 to `n` of `indices`. The second 0 is a dummy ID for the batch's first
        # state, and affects only `parent`.
        kernels.materialise(
            tables,
            rows,
            batch.busy,
            indices,
            origin,
            0,
            n,
            candidates.fingerprints,
            candidates.step,
            candidates.patch,
            0,
            out,
            fingerprints,
            busy,
            parent,
            arrival,
            suspect,
        )
        return out

    def edges_with_deltas(self, batch: Chunk, deltas: U64) -> tuple[U32, U64]:
        """Return the protocol steps from `batch` that may lie on a cycle, as edges.

        An edge is selected if the XOR of the fingerprints of its two ends is in the sorted
        `deltas`. The result is the row of each edge's source, and the fingerprint of its target.
        """
        self.search.expand(batch, np.ones(len(batch), np.uint8))
        candidates = self.search.candidates
        total = int(candidates.size[: len(batch)].sum())
        # There is room for every successor. The kernel returns how many it selected.
        source, target = np.empty(total, np.uint32), np.empty(total, np.uint64)
        n = kernels.select_edges_by_delta(
            candidates.fingerprints,
            candidates.start,
            candidates.size,
            candidates.step,
            self.is_protocol_step,
            batch.fingerprints,
            len(batch),
            deltas,
            source,
            target,
        )
        return source[:n], target[:n]

    def rows_admitting(self, block: Block, changes: Iterable[Change]) -> I64:
        """Return the indices of the states of `block` in which one of `changes` could apply.

        A change (a step's effect) could apply if the state has all of its old values. Raises
        CorruptDataError.
        """
        # For the kernel: change i needs the value ids[j] in slots[j], for each j in
        # range(offsets[i], offsets[i + 1]).
        rows = decode_block(block, self.value_ids)
        offsets = [0]
        slots = []
        ids = []
        id_by_key = [dict(self._keys(slot)) for slot in range(rows.shape[1])]
        for change in changes:
            required = [(slot, id_by_key[slot].get(before, -1)) for slot, before, _ in change]
            # -1 is a value that this process has never seen, so no state of the block has it.
            if all(value_id >= 0 for _, value_id in required):
                slots += [slot for slot, _ in required]
                ids += [value_id for _, value_id in required]
                offsets.append(len(slots))
        out = np.zeros(len(rows), np.uint8)
        kernels.mark_matching_rows(
            rows,
            np.array(offsets, np.int64),
            np.array(slots, np.int64),
            np.array(ids, np.int64),
            out,
        )
        return np.flatnonzero(out)

    def _keys(self, slot: int) -> Iterator[tuple[int, int]]:
        """Yield (content key, local ID) for each interned value of a slot."""
        return (
            (self.tables.key[value_id][0], value_id)
            for value_id in self.tables.value_ids[slot].values()
        )


def change_id(change: Change) -> int:
    """Return a process-independent hash of a step's effect, distinct from that of its reverse.

    `change` lists (slot, hash of the old value, hash of the new value). The two hashes have
    different weights, so that swapping them changes the sum.
    """
    return sum(3 * before + 5 * after for _, before, after in change) & ((1 << 64) - 1)


def checked_on_discovery(model: Model) -> Model:
    """Return a copy of the model without the checks that need a state's successors.

    For example, in a user's model only the successors show whether a state is quiescent. A dropped
    property is replaced by an empty invariant, so that all properties keep their indices.
    """
    properties = tuple(
        prop
        if prop.kind in PER_STATE_KINDS
        else replace(prop, kind=PropertyKind.EVERY_STATE, predicates=())
        for prop in model.properties
    )
    # `invariants_only` turns each reachability goal into an invariant. A path that violates the
    # invariant reaches the goal.
    return invariants_only(replace(model, properties=properties))


_CURRENT: dict[str, Expander] = {}  # at most one entry, by search ID


def get_expander(search_id: str, model_factory: ModelFactory, signature: str) -> Expander:
    """Return this process's `Expander` for a search, and discard the one of any earlier search.

    Raises ModelError unless the model that is built here has the driver's `signature`.
    """
    if search_id not in _CURRENT:
        if _CURRENT:
            _CURRENT.clear()
            # Free the old search's tables, which its tasks hid from the collector with `gc.freeze`.
            # Spark reuses this process for many searches.
            gc.unfreeze()
            gc.collect()
        replica = Replica.build(model_factory)
        with replica.imports():
            if replica.signature() != signature:
                raise ModelError(f"an executor built a different model: {NONDETERMINISM_HINT}")
            _CURRENT[search_id] = Expander(replica)
    return _CURRENT[search_id]
