"""Hold what the compiled engine's breadth-first search (BFS) has found so far.

That is the visited set, each state's parent and incoming step, the edges, and the violations.
States are numbered in order of discovery. The visited set keeps only their fingerprints, so a state
is recovered by replaying its path. Most of the data is in logs, which can spill to disk.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterator
from itertools import pairwise
from pathlib import Path
from time import monotonic

import numpy as np
from numpy.typing import DTypeLike

from roamcheck.checker.engines.context import SearchContext
from roamcheck.checker.support.options import EngineOptions
from roamcheck.checker.verdicts.verdict import (
    Counterexample,
    Progress,
    StepFailed,
    is_outcome_decided,
)
from roamcheck.model.interface import Model, State, fire, state_after

from .estimate import estimate_total_states
from .graphs import scc
from .graphs.quiescence import QuiescenceChecker
from .storage.arrays import U64, Integers, Mask
from .storage.manifest import LOGS
from .storage.store import Chunk, SpillableLog, SpilledChunk
from .storage.visited import VisitedSet
from .tables.model_tables import Tables, tables_for
from .tables.stubborn import Reduction
from .tables.value_table import Memos
from .workers import Workers

BLOCK_STATES = 1 << 16  # the states in a block: few enough for their edges to fit the CPU cache
EDGE_BLOCK_SIZE = 1 << 22  # large, so that a block of states rarely spans two blocks of edges


class StateGraph:
    """The states found so far, identified by their order of discovery."""

    def __init__(
        self,
        model: Model,
        options: EngineOptions,
        *,
        folder: Path | None,
        previous: StateGraph | None,
        memos: Memos | None,
        context: SearchContext,
    ) -> None:
        """Create an empty graph for a search on `options.workers` threads.

        Spilled data goes to `folder`, or to the temporary folder if that is None. The memo tables,
        context and start time of `previous`, an earlier search of the same model, are reused.
        Otherwise new tables are built on `memos`.
        """
        assert len(model.steps) < 1 << 16, "steps are numbered with 16 bits"
        self.began: float = monotonic() if previous is None else previous.began
        self.model = model
        self.context: SearchContext = context if previous is None else previous.context
        self.folder = folder
        self.threads = Workers(options.workers)
        self.starmap = self.threads.starmap
        self.split = self.threads.split
        # With several workers, the thread that stores new states needs its own copy of the tables.
        copies = 2 if options.workers > 1 else 1
        wide = options.fingerprint_bits == 128
        self.tables: Tables = (
            tables_for(model, context.cache, memos, wide, copies)
            if previous is None
            else previous.tables
        )
        self.width = self.tables.width  # 64-bit words per fingerprint
        self.reduction: Reduction | None = None
        if options.reduce:
            self.reduction = (previous and previous.reduction) or Reduction(model)
        self.visited = VisitedSet(self.width, folder, self.starmap)
        # Per state: its BFS parent and incoming step (0 for initial states).
        self.parent = SpillableLog(np.uint32, folder)
        self.arrival = SpillableLog(np.uint16, folder)
        # Three logs have data for each expanded state. `degree` counts its recorded edges, and
        # `edges` has their targets. `full` says whether partial-order reduction kept all its steps.
        self.degree = SpillableLog(np.uint16, folder)
        self.edges = SpillableLog(np.uint32, folder, EDGE_BLOCK_SIZE)
        self.full = SpillableLog(np.uint8, folder)
        # The logs that a checkpoint saves, by file name.
        logs = self.parent, self.arrival, self.degree, self.edges, self.full
        self.logs = dict(zip(LOGS, logs, strict=True))
        # Per edge: the id of its step's memoized effect (*patch*), or UNKNOWN_PATCH. These
        # ids are unavailable after resuming, because a checkpoint does not save the memo tables.
        self.edge_patches = SpillableLog(np.uint16, folder, EDGE_BLOCK_SIZE)
        self.has_edge_patches = True
        # Caches a mask of the step effects that may lie on a cycle. The memo tables' sizes are kept
        # with it, because the mask is stale once they grow.
        self.reversible_cache: tuple[tuple[int, int], Mask] | None = None
        # The edges (sources, targets) of the states that partial-order reduction had to expand
        # again with all steps, because they lay on a cycle.
        self.reexpanded: list[tuple[Integers, Integers]] = []
        # The index in `model.initial_states` of each state at depth 0.
        self.initial: list[int] = []
        self.levels = [0]  # the first state of each depth
        # The counts of all states and of quiescent ones, and the XOR of their fingerprints.
        self.states = self.quiescent = self.digest = 0
        self.fired = np.zeros(len(model.steps), np.int64)  # by step: its transitions
        self.violations: dict[int, tuple[int, int]] = {}  # by property: state id, predicate id
        # By property, with one spare entry: whether it is still checked.
        self.active = np.ones(len(model.properties) + 1, np.uint8)
        self.failed: tuple[int, int] | None = None  # (state, step), if a step has raised
        self.frontier: list[Chunk | SpilledChunk] = []
        self.quiescence: QuiescenceChecker | None = None  # None if the model declares quiescence

    def is_outcome_decided(self) -> bool:
        """Return whether the violations and reached goals found so far suffice to stop early."""
        traced = {self.model.properties[prop].name for prop in self.violations}
        if self.quiescence is None:
            return is_outcome_decided(self.model, traced)
        # Use the full model: `self.model` lacks some properties, and has goals as invariants.
        return is_outcome_decided(self.quiescence.model, {*traced, *self.quiescence.violations})

    def row_type(self) -> DTypeLike:
        """Return the narrowest dtype that holds every value id."""
        return np.uint16 if len(self.tables.values) <= 1 << 16 else np.uint32

    def fingerprint(self, state: State) -> tuple[int, ...]:
        """Compute a state's fingerprint from scratch, as the XOR of its values' Zobrist keys."""
        keys = self.tables.key.array[self.tables.row(state)]
        return tuple(np.bitwise_xor.reduce(keys, axis=0).tolist())

    def update_digest(self, fingerprints: U64) -> None:
        """XOR new states' fingerprints into the digest that validates a checkpoint."""
        if len(fingerprints):
            self.digest ^= int(np.bitwise_xor.reduce(fingerprints[:, 0]))

    def extents(self) -> list[tuple[int, int, int, int]]:
        """Return (first state, end state, first edge, end edge) for each block of states."""
        extents = []
        end = 0
        for first in range(0, len(self.degree), BLOCK_STATES):
            last = min(first + BLOCK_STATES, len(self.degree))
            begin = end
            end += int(self.degree.read(first, last).sum(dtype=np.int64))
            extents.append((first, last, begin, end))
        return extents

    def graph(self) -> scc.BlockGraph:
        """Return the edges of the nodes' steps, or of all steps under partial-order reduction."""
        extents = self.extents()

        def blocks(backwards: bool) -> Iterator[scc.AdjacencyBlock]:
            for first, last, begin, end in reversed(extents) if backwards else extents:
                yield scc.AdjacencyBlock(
                    first, self.degree.read(first, last), self.edges.read(begin, end)
                )

        return scc.BlockGraph(blocks, *self.extra_edges())

    def extra_edges(self) -> tuple[Integers, Integers]:
        """Return the sources and targets of the edges in `reexpanded`, which the logs lack."""
        if not self.reexpanded:
            return np.empty(0, np.int64), np.empty(0, np.int64)
        sources, targets = zip(*self.reexpanded, strict=True)
        return np.concatenate(sources), np.concatenate(targets)

    def progress(self, frontier: int, depth: int, now: float) -> Progress:
        """Return a report at monotonic time `now`, with `frontier` states left to expand."""
        return Progress(
            states=self.states,
            transitions=int(self.fired.sum()),
            frontier=frontier,
            depth=depth,
            seconds=now - self.began,
            values=len(self.tables.values),
            answers=self.tables.entry_count,
            expected=estimate_total_states(np.diff(self.levels).tolist()),
        )

    def depth(self, i: int) -> int:
        """Return the depth of state i in the BFS tree."""
        if self.reexpanded:  # re-expansion can put a state at any depth, whatever its level
            _, steps = self.path(i)
            return len(steps)
        return bisect_right(self.levels, i) - 1

    def deepest_level(self) -> int:
        """Return the greatest depth of any state."""
        if not self.reexpanded:
            return max(0, self.depth(self.states - 1))
        # Partial-order reduction re-expanded some states, so a level's parents may be at any depth.
        depth = np.zeros(self.states, np.int32)
        for lo, hi in pairwise([*self.levels[1:], self.states]):
            depth[lo:hi] = depth[self.parent.read(lo, hi)] + 1
        return int(depth.max())

    def path(self, i: int) -> tuple[int, tuple[int, ...]]:
        """Return the path to state i in the BFS tree: an initial state's index, and steps."""
        steps = []
        # The initial states have the first ids.
        while i >= len(self.initial):
            steps.append(self.arrival[i])
            i = self.parent[i]
        return self.initial[i], tuple(reversed(steps))

    def vector(self, i: int) -> State:
        """Return state i, by replaying its path in Python."""
        return state_after(self.model, *self.path(i))

    def counterexample(self, prop: int) -> Counterexample:
        """Return a violated property's counterexample, replayed without the memo tables."""
        i, check = self.violations[prop]
        initial, steps = self.path(i)
        predicate = self.tables.checks.predicates[check]
        state = self.vector(i)
        violation = predicate.check(tuple(state[slot] for slot in predicate.reads))
        assert violation is not None, "the memoized violation did not replay"
        # None: the path is finite, so it has no loop.
        return Counterexample(initial, steps, None, violation)

    def failure(self) -> StepFailed:
        """Replay the failed step without the memo tables, and return its error."""
        assert self.failed is not None
        i, step = self.failed
        initial, steps = self.path(i)
        # Use the recorded error if the replay succeeds, as it does if only hashing a value failed.
        cause = self.tables.causes[step]
        try:
            fire(self.model, self.model.steps[step], self.vector(i))
        except Exception as raised:
            cause = raised
        return StepFailed(self.model.steps[step], step, initial, steps, cause)
