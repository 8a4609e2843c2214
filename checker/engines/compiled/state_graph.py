"""What a search knows: the states that it has found, and how they hang together."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterator
from itertools import pairwise
from pathlib import Path
from time import monotonic
from typing import Any

import numpy as np

from roamcheck.checker.verdict import Counterexample, Progress, StepFailed
from roamcheck.model.interface import Model, State, fire, state_after

from . import scc
from .estimate import expected
from .quiescence import Resting
from .reduction.stubborn import Reduction
from .store import Chunk, Distant, Log
from .tables import Tables
from .visited import VisitedSet
from .workers import Workers

BLOCK = 1 << 16  # states whose edges are read at once: few enough to stay in a cache
MANY = 1 << 22  # edges in one piece, so that few blocks lie in two


class Explored:
    """The graph as far as it is known."""

    def __init__(
        self,
        model: Model,
        workers: int,
        wide: bool,
        reduce: bool,
        folder: Path | None,
        known: Explored | None = None,
    ) -> None:
        assert len(model.steps) < 1 << 16, "steps are numbered with 16 bits"
        self.began: float = monotonic() if known is None else known.began
        self.model, self.folder = model, folder
        self.threads = Workers(workers)
        self.each, self.shares = self.threads.each, self.threads.shares
        views = 2 if workers > 1 else 1
        self.tables: Tables = Tables(model, wide, views) if known is None else known.tables
        self.width = self.tables.width
        self.reduction: Reduction | None = None
        if reduce:
            self.reduction = (known and known.reduction) or Reduction(model)
        self.visited = VisitedSet(self.width, folder, self.each)
        # By state: from which it was found, and by which step; the initial ones have no parent.
        self.parent, self.arrival = Log(np.uint32, folder), Log(np.uint16, folder)
        # By state that was explored: how many of its steps may lie on a cycle, where they lead, and
        # whether all that is enabled was fired.
        self.degree, self.edges, self.full = (
            Log(np.uint16, folder),
            Log(np.uint32, folder, MANY),
            Log(np.uint8, folder),
        )
        self.logs = {
            "parents": self.parent,
            "steps": self.arrival,
            "degrees": self.degree,
            "edges": self.edges,
            "full": self.full,
        }
        # By edge: the reaction, or UNTOLD.  Reactions are numbered anew when a search is resumed,
        # and what was learnt before is not known then.
        self.reacted, self.told = Log(np.uint16, folder, MANY), True
        # which reactions may lie on a cycle, as long as there are as many reactions and answers
        self.returns: tuple[tuple[int, int], Any] | None = None
        # states that were explored again, and where each leads
        self.besides: list[tuple[Any, Any]] = []
        # of the first states: which of the model's initial states they are
        self.initial: list[int] = []
        self.levels = [0]  # the first state of each depth
        self.states = self.quiescent = self.digest = 0
        self.fired = np.zeros(len(model.steps), np.int64)
        self.found: dict[int, tuple[int, int]] = {}  # by property: the state and the check
        self.active = np.ones(len(model.properties) + 1, np.uint8)
        self.failed: tuple[int, int] | None = None  # the state and the step
        self.frontier: list[Chunk | Distant] = []
        self.resting: Resting | None = None  # of a model that does not say which slots are idle

    def row_type(self) -> Any:
        """Rows are as narrow as the numbers of the values allow."""
        return np.uint16 if len(self.tables.values) <= 1 << 16 else np.uint32

    def print_of(self, state: State) -> tuple[int, ...]:
        """The fingerprint of a state."""
        return tuple(
            np.bitwise_xor.reduce(self.tables.key.array[self.tables.row(state)], axis=0).tolist()
        )

    def take_note(self, prints: Any) -> None:
        """New states' fingerprints change that of the search."""
        self.digest ^= int(np.bitwise_xor.reduce(prints[:, 0])) if len(prints) else 0

    def extents(self) -> list[tuple[int, int, int, int]]:
        """Of each block of states that were explored: its states and its edges, from and to."""
        extents, end = [], 0
        for first in range(0, len(self.degree), BLOCK):
            last, begin = min(first + BLOCK, len(self.degree)), end
            end += int(self.degree.read(first, last).sum(dtype=np.int64))
            extents.append((first, last, begin, end))
        return extents

    def graph(self) -> scc.Graph:
        """Where the steps lead that may lie on a cycle."""
        extents = self.extents()

        def blocks(backwards: bool) -> Iterator[scc.Block]:
            for first, last, begin, end in reversed(extents) if backwards else extents:
                yield scc.Block(first, self.degree.read(first, last), self.edges.read(begin, end))

        return scc.Graph(blocks, *self.fired_again())

    def fired_again(self) -> tuple[Any, Any]:
        """Where the states that were explored again lead: the edges' sources and targets."""
        none = [(np.empty(0, np.int64), np.empty(0, np.int64))]
        source, target = (
            np.concatenate(some) for some in zip(*(self.besides or none), strict=True)
        )
        return source, target

    def progress(self, frontier: int, now: float) -> Progress:
        """How far the search has come."""
        seconds, tables = now - self.began, self.tables
        sizes = np.diff(self.levels).tolist()
        found = self.states, int(self.fired.sum()), frontier, len(self.levels) - 2
        return Progress(*found, seconds, len(tables.values), tables.answers, expected(sizes))

    def depth(self, i: int) -> int:
        """How many steps state i is away."""
        return len(self.path(i)[1]) if self.besides else bisect_right(self.levels, i) - 1

    def farthest(self) -> int:
        """How many steps the farthest state is away."""
        if not self.besides:
            return max(0, self.depth(self.states - 1))
        depth = np.zeros(self.states, np.int32)
        for lo, hi in pairwise([*self.levels[1:], self.states]):
            depth[lo:hi] = depth[self.parent.read(lo, hi)] + 1
        return int(depth.max())

    def path(self, i: int) -> tuple[int, tuple[int, ...]]:
        """A shortest run to state i: the number of an initial state, and steps."""
        steps = []
        while i >= len(self.initial):
            steps.append(self.arrival[i])
            i = self.parent[i]
        return self.initial[i], tuple(reversed(steps))

    def counterexample(self, of: int) -> Counterexample:
        """The run to the breach of a property, fired by definition."""
        i, check = self.found[of]
        initial, steps = self.path(i)
        _, function, slots = self.tables.questions[check]
        state = state_after(self.model, initial, steps)
        breach = function(tuple(state[slot] for slot in slots))
        assert breach is not None, "the tables say what the check says"
        return Counterexample(initial, steps, None, breach)

    def failure(self) -> StepFailed:
        """What a failed reaction raises when it is fired by definition."""
        assert self.failed is not None
        i, step = self.failed
        initial, steps = self.path(i)
        # of the step's first failure: a value without a key fails here alone
        cause = self.tables.causes[step]
        try:
            fire(self.model, self.model.steps[step], state_after(self.model, initial, steps))
        except Exception as raised:
            cause = raised
        return StepFailed(self.model.steps[step], step, initial, steps, cause)
