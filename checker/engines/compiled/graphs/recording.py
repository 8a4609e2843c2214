"""Keep the states and edges that a search expands, so that the liveness check can reuse them."""

from __future__ import annotations

import numpy as np

from roamcheck.checker.engines.compiled.storage.arrays import I32, U16, Integers, StateVectors
from roamcheck.checker.engines.compiled.storage.candidates import Candidates
from roamcheck.checker.engines.compiled.storage.store import Chunk, byte_view
from roamcheck.checker.support.system_memory import available
from roamcheck.model.interface import Model
from roamcheck.native import extension as kernels

from .edge_arrays import EdgeArrays

MAX_MEMORY_SHARE = 0.25  # the fraction of the initially free memory; the search needs the rest


class RecordedGraph:
    """The first `count` states of a search, as vectors of value ids, and their edges.

    They are stored in bytearrays, which grow without being copied.
    """

    def __init__(self, model: Model) -> None:
        self.model = model
        self.max_bytes = MAX_MEMORY_SHARE * available()
        # By step: whether it counts as enabled only if it changes the state.
        self.needs_effect = np.array([step.needs_effect for step in model.steps], bool)
        self.row_type: np.dtype[np.integer] = np.dtype(np.uint16)
        self.clear()

    def clear(self) -> None:
        self.count = 0
        self._rows = bytearray()
        self._edges = bytearray(), bytearray(), bytearray()  # degrees, targets and steps

    def record(self, batch: Chunk, candidates: Candidates, first_new: int) -> None:
        """Add the states of an expanded batch, and their edges.

        The successors must already be in the visited set, where the new ones have ids from
        `first_new` on. The whole recording is dropped if earlier batches are missing, as after
        resuming, or if it takes too much memory.
        """
        if batch.first != self.count or sum(map(len, (self._rows, *self._edges))) > self.max_bytes:
            self.clear()
            return
        if batch.rows.itemsize > self.row_type.itemsize:  # value ids have outgrown 16 bits
            self._rows = bytearray(byte_view(self.rows().astype(batch.rows.dtype)))
            self.row_type = batch.rows.dtype
        self._rows += byte_view(np.ascontiguousarray(batch.rows, self.row_type))
        target, step = list_edges(self.model, candidates, len(batch), first_new)
        self.add_edges(len(batch), candidates, target, step)

    def add_edges(self, count: int, candidates: Candidates, target: I32, step: U16) -> None:
        """Add the edges of the next `count` states, whose `target` and `step` are sorted by source.

        A target of -1 is outside the graph. A step with `needs_effect` gets no edge if it changes
        nothing. A step that its own constraint prunes gets an edge to -1.
        """
        degree = candidates.size[:count].copy()
        if self.needs_effect.any():
            row = np.repeat(np.arange(count), degree)
            # Drop the self-loops of the steps that count only if they change the state.
            kept = (row + self.count != target) | ~self.needs_effect[step]
            if candidates.has_effect is not None:
                kept |= candidates.has_effect[: len(kept)]
            degree[:] = np.bincount(row[kept], minlength=count)
            target, step = target[kept], step[kept]
        # A pruned step gets an edge to -1 from each state in which it was pruned.
        for index, rows in candidates.pruned.items():
            if len(rows := rows[rows < count]):
                ends = np.cumsum(degree, dtype=np.int64)[rows]
                target = np.insert(target, ends, -1)
                step = np.insert(step, ends, index)
                degree[rows] += 1
        columns: list[Integers] = [degree, target, step]
        for buffer, column in zip(self._edges, columns, strict=True):
            buffer += byte_view(column)
        self.count += count

    def rows(self) -> StateVectors:
        shape = self.count, len(self.model.layout.slots)
        rows: StateVectors = np.frombuffer(self._rows, self.row_type).reshape(shape)
        return rows

    def copy(self, count: int) -> RecordedGraph:
        """Return a copy of the first `count` states and their edges, so recording can continue."""
        part = RecordedGraph(self.model)
        part.count = count
        part.row_type = self.row_type
        part._rows = self._rows[: count * len(self.model.layout.slots) * self.row_type.itemsize]
        degree, target, step = self._edges
        degree = degree[: 2 * count]  # degrees and steps take 2 bytes each, and targets 4
        edges = int(np.frombuffer(degree, np.uint16).sum(dtype=np.int64))
        part._edges = degree, target[: 4 * edges], step[: 2 * edges]
        return part

    def edges(self) -> EdgeArrays:
        """Return the graph. No batch can be added afterwards."""
        degree, target, step = self._edges
        return EdgeArrays(
            np.frombuffer(degree, np.uint16),
            np.frombuffer(target, np.int32),
            np.frombuffer(step, np.uint16),
        )


def list_edges(model: Model, candidates: Candidates, rows: int, first_new: int) -> tuple[I32, U16]:
    """Return the target and step of each transition of a batch's first `rows` states.

    The batch's new states have the ids from `first_new` on. A transition that leaves the state
    constraint has the target -1.
    """
    start = candidates.start[:rows]
    size = candidates.size[:rows]
    count = int(size.sum(dtype=np.int64))
    target = np.empty(count, np.uint32)
    step = np.empty(count, np.uint16)
    all_steps = np.ones(len(model.steps), np.uint8)
    # `write_edges` copies one label to each edge, normally the id of its effect. Here the labels
    # are the steps.
    end = int((start + size).max(initial=0))
    labels = candidates.step[:end].astype(np.int32)
    degree = np.empty(rows, np.uint16)
    kernels.write_edges(
        all_steps,
        candidates.target,
        candidates.step,
        labels,
        start,
        size,
        0,
        rows,
        first_new,
        candidates.id_translation,
        degree,
        target,
        step,
    )
    # Steps that violate the state constraint were disguised as self-loops. Give them the target -1.
    for origin, indices in candidates.outside:
        # By row: what to add to a candidate's index to get that of its edge.
        shift: Integers = np.cumsum(size, dtype=np.int64) - size - start
        listed = origin < rows
        target.view(np.int32)[shift[origin[listed]] + indices[listed]] = -1
    return target.view(np.int32), step
