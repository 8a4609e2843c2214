"""Firing the steps of many states at once: what they lead to, by the tables and the loops."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import numpy as np

from roamcheck.model.interface import Model

from .candidates import Candidates, Notes
from .kernels import expand as kernels
from .memory import Memory
from .state_graph import Explored
from .store import Chunk
from .workers import FEW, QUICK

NO_STEPS = np.empty(0, np.uint16)
# numbers have 32 bits, and a batch needs some more than it has states
MEMORY_CHECK_INTERVAL = 256  # evaluated steps
MOST_STATES = (1 << 32) - (1 << 28)


class Expanding(Explored):
    """What is known, and what it takes to find out more."""

    def __init__(
        self,
        model: Model,
        workers: int,
        wide: bool,
        reduce: bool,
        folder: Path | None,
        max_memory: int | None,
        known: Explored | None = None,
    ) -> None:
        super().__init__(model, workers, wide, reduce, folder, known)
        self.max_states, self.first = MOST_STATES, False  # where it ends
        # Searches that share their interned values also share the limit on them.
        shared = known.memory if isinstance(known, Expanding) and known.memory.limit else None
        self.memory: Memory = shared or Memory(max_memory, workers)
        self.candidates = Candidates(1 << 9, 1 << 12, self.width)
        self.fired_by = np.zeros((1, len(model.steps)), np.int64)  # of each share of the last batch
        self.view = 0  # of the tables: that of the thread that settles
        pieces, sets = range(self.threads.most), self.tables.blocks.width
        self.notes = [Notes(kernels.CACHED_KEYS_PER_STEP * len(model.steps)) for _ in pieces]
        self.scratch = [
            kernels.make_scratch(notes.keys, notes.answers, sets) for notes in self.notes
        ]
        self._numbers = np.arange(FEW, dtype=np.uint32)
        # [piece, step]: how often it fires
        self.tally = kernels.aligned_zeros(
            (
                len(pieces),
                -(-len(model.steps) // kernels.CACHE_LINE_WORDS) * kernels.CACHE_LINE_WORDS,
            ),
            np.int64,
        )
        self.settling = [Notes(len(self.tables.looks.items)) for _ in pieces]

    def expand(self, batch: Chunk, full: Any, only: Any = NO_STEPS) -> Any:
        """Candidates of all rows, of the steps `only` if it is given; how often each step fired."""
        rows, steps = len(batch.rows), len(self.model.steps)
        # as where steps lead is written
        ranges = self.shares(rows, QUICK) if len(only) else self.shares(rows)
        c, every = self.room_for(rows, len(ranges)), self.numbers(rows)
        todo, ends = (
            [every[lo:hi] for lo, hi in ranges],
            [c.begin(w, lo) for w, (lo, _) in enumerate(ranges)],
        )
        fired = self.tally[: len(ranges), :steps]
        fired[:] = 0
        failures: list[int] = []
        while any(len(some) for some in todo):
            t, p = (
                self.tables.arrays(),
                None if self.reduction is None else self.reduction.arrays,
            )
            busy = [w for w, some in enumerate(todo) if len(some)]
            again = [np.empty(len(todo[w]), np.uint32) for w in busy]
            for w in busy:
                self.notes[w].begin(t)
            told: set[int] = set()

            def learn(
                k: int,
                answer: tuple[int, int, int, int],
                busy: list[int] = busy,
                told: set[int] = told,
            ) -> None:
                if answer[2]:
                    self.learn(batch, self.notes[busy[k]].missed(answer[2]).tolist(), told)

            done = self.each(
                kernels.expand,
                [
                    (
                        t,
                        p,
                        full,
                        batch.rows,
                        batch.prints,
                        batch.busy,
                        only,
                        todo[w],
                        ends[w],
                        c.prints[: c.begin(w + 1, ranges[w][1])],
                        c.step,
                        c.reaction,
                        c.start,
                        c.size,
                        c.moves,
                        fired[w],
                        self.notes[w].misses,
                        self.notes[w].seen,
                        left,
                        self.scratch[w],
                    )
                    for w, left in zip(busy, again, strict=True)
                ],
                learn if self.reduction is None else None,
            )
            learnt = False
            for k, (w, left, (end, unfinished, missed, failed)) in enumerate(
                zip(busy, again, done, strict=True)
            ):
                if self.reduction is not None:
                    learn(k, done[k])
                todo[w], ends[w], learnt = left[:unfinished], end, learnt or missed > 0
                failures.extend([failed] if failed >= 0 else [])
            if not learnt and any(len(some) for some in todo):
                c = self.room_for(rows, len(ranges), 2 * c.each)
                todo, ends = (
                    [every[lo:hi] for lo, hi in ranges],
                    [c.begin(w, lo) for w, (lo, _) in enumerate(ranges)],
                )
                fired[:] = 0
        if failures:  # what was enabled before it counts, and then the search ends
            row, step = divmod(min(failures), steps)
            self.failed = (batch.first + row, step)
            c.cut(row, step)
            return c.fired(rows, steps)
        self.fired_by = fired.copy()
        return self.fired_by.sum(axis=0)

    def learn(self, batch: Chunk, misses: list[list[int]], told: set[int]) -> None:
        """Evaluate what was missing: a row, a step and the key that had no answer;
        `told` are the keys that have one by now.
        """
        rows = batch.rows[[r for r, _, _ in misses]].tolist()
        for (r, s, key), row in zip(misses, rows, strict=True):
            if key in told:
                continue
            told.add(key)
            if not len(told) % MEMORY_CHECK_INTERVAL:  # one batch may intern many large values
                self.memory.require_room()
            if s < len(self.model.steps):
                self.tables.learn_step(row, s)
            elif self.reduction is not None:
                number = int(batch.rows[r, self.reduction.slot])
                self.reduction.learn(number, self.tables.values[number])

    def numbers(self, n: int) -> Any:
        """0…n-1; not to be written to."""
        numbers = self._numbers  # another thread may put others there
        if n > len(numbers):
            self._numbers = numbers = np.arange(2 * n, dtype=np.uint32)
        return numbers[:n]

    def spans(self, n: int) -> list[tuple[int, int]]:
        """The places of the candidates of n rows."""
        c = self.candidates
        begin = [c.begin(w, first) for w, (first, _) in enumerate(self.shares(n))]
        return [
            (at, at + int(c.size[first:last].sum()))
            for at, (first, last) in zip(begin, self.shares(n), strict=True)
        ]

    def room_for(self, rows: int, shares: int, each: int = 0) -> Candidates:
        """Room for the candidates of so many rows."""
        self.candidates = self.candidates.room_for(rows, shares, each, len(self.model.steps))
        return self.candidates
