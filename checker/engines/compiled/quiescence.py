"""What is asked where everything is at rest, of a model that does not say which slots are idle.

Whether a state is at rest is known once it was expanded: no step of a node is enabled.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any

import numpy as np

from roamcheck.checker.liveness.properties import (
    Path,
    finite_counterexample,
)
from roamcheck.checker.verdict import Counterexample
from roamcheck.model.interface import Model, PropertyKind

from .kernels.expand import IS_FAIR, IS_NODE_STEP
from .predicates import failing
from .store import Chunk


class Resting:
    """Asks the states at rest of each batch, and keeps the first breach of each property."""

    def __init__(self, model: Model) -> None:
        self.model, self.states = model, 0
        self.expanded = 0  # states whose successors are all known
        self.bounded = False  # whether the state constraint has pruned a step
        # by property: the state
        self.found: dict[str, int] = {}

    def ask(self, values: list[Any], batch: Chunk, moves: Any) -> bool:
        """Whether a property that decides fails there for the first time; `moves` tells of each
        state which kinds of step are enabled.
        """
        at_rest = np.flatnonzero(moves & IS_NODE_STEP == 0)
        ended = at_rest[moves[at_rest] & IS_FAIR == 0]
        self.expanded += len(batch)
        self.states += len(at_rest)
        decided = False
        for of in self.model.properties:
            asked = {PropertyKind.QUIESCENT: at_rest, PropertyKind.RUN: ended}.get(of.kind, ())
            if len(asked) and of.name not in self.found:
                rows = batch.rows[asked]
                wrong = [failing(values, rows, predicate) for predicate in of.predicates]
                first = min((int(some[0]) for some in wrong if len(some)), default=None)
                if first is not None:
                    self.found[of.name] = batch.first + int(asked[first])
                    decided |= of.required
        return decided

    def counterexamples(self, path: Callable[[int], Path]) -> Iterator[tuple[str, Counterexample]]:
        """By property, the run to the breach, fired by definition; `path` leads to a state."""
        for of in self.model.properties:
            if of.name in self.found:
                steps = path(self.found[of.name])
                yield of.name, finite_counterexample(self.model, steps, of.predicates)
