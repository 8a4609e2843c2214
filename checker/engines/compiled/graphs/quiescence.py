"""Find the quiescent states during a search, and check the properties that apply only there.

A state is quiescent if no step of a node can change it. This module serves users' models, where
only a state's successors show that. The bundled protocols declare their quiescent states instead.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

import numpy as np

from roamcheck.checker.engines.compiled.storage.arrays import U8
from roamcheck.checker.engines.compiled.storage.store import Chunk
from roamcheck.checker.engines.compiled.tables.predicates import BatchPredicates
from roamcheck.checker.engines.liveness.properties import LIVENESS, Path, finite_counterexample
from roamcheck.checker.verdicts.verdict import Counterexample
from roamcheck.model.interface import Model, PropertyKind, State
from roamcheck.native.extension import IS_FAIR, IS_NODE_STEP

from .recording import RecordedGraph


class QuiescenceChecker:
    """Counts quiescent states and records the first violation of each property checked there."""

    def __init__(self, model: Model) -> None:
        self.model = model
        self.states = 0  # the number of quiescent states
        self.expanded = 0  # the number of states whose successors are all known
        self.bounded = False  # whether the state constraint has pruned a step
        # The first violating state, by property name.
        self.violations: dict[str, int] = {}
        needs_graph = any(prop.kind in LIVENESS for prop in model.properties)
        self.recording = RecordedGraph(model) if needs_graph else None

    def check_batch(self, predicates: BatchPredicates, batch: Chunk, enabled_flags: U8) -> bool:
        """Check the quiescent states of an expanded batch: those with no enabled step of a node.

        Returns whether a property that affects the exit code failed for the first time.
        `enabled_flags` has, for each state, the union of its enabled steps' flags. Properties of
        kind RUN are checked only where an execution may end, that is, where no fair step is
        enabled.
        """
        quiescent = np.flatnonzero(enabled_flags & IS_NODE_STEP == 0)
        terminal = quiescent[enabled_flags[quiescent] & IS_FAIR == 0]
        self.expanded += len(batch)
        self.states += len(quiescent)
        checked_in = {PropertyKind.QUIESCENT: quiescent, PropertyKind.RUN: terminal}
        required_failed = False
        for prop in self.model.properties:
            indices = checked_in.get(prop.kind, ())
            if len(indices) and prop.name not in self.violations:
                rows = batch.rows[indices]
                failures = [np.flatnonzero(predicates.failing(p, rows)) for p in prop.predicates]
                first = min((int(hits[0]) for hits in failures if len(hits)), default=None)
                if first is not None:
                    self.violations[prop.name] = batch.first + int(indices[first])
                    required_failed |= prop.required
        return required_failed

    def counterexamples(
        self, path: Callable[[int], Path], vector: Callable[[int], State]
    ) -> Iterator[tuple[str, Counterexample]]:
        """Yield the name and replayed counterexample of each violated property."""
        for prop in self.model.properties:
            if prop.name in self.violations:
                state = self.violations[prop.name]
                yield prop.name, finite_counterexample(path(state), vector(state), prop.predicates)
