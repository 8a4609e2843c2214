"""Breadth-first search over rows, batch by batch.

States get the numbers that the reference explorer gives them, whatever the number of workers:
candidates are numbered in the order of the rows that they come from and of the model's steps.  So
its counterexamples are those of the reference explorer too.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import partial
from time import monotonic
from typing import Any

import numpy as np

from roamcheck.checker.interrupts import check_interrupt
from roamcheck.checker.verdict import Progress
from roamcheck.model.interface import Model

from .candidates import Candidates, Expanded
from .checkpoint import Checkpoint
from .commit import Asking, New, settle
from .constraint import turn_back
from .debug import compare
from .expand import MOST_STATES, Expanding
from .kernels import visited
from .state_graph import Explored
from .store import Chunk, Distant, joined
from .tables import SETTLING

OFTEN = 0.1  # seconds between two reports of progress
AHEAD = 2  # batches that wait to be settled, while the next one is expanded


class Enough(Exception):
    """The search was told to stop here."""


class CompiledSearch(Expanding):
    """The loop, level by level.

    With several workers, one thread settles what batches lead to while the others expand the
    next ones.  `known` is another search of the same model: what it has learnt is not learnt anew.
    """

    def __init__(
        self,
        model: Model,
        max_states: int | None,
        max_depth: int | None,
        first: bool,
        workers: int = 1,
        wide: bool = False,
        reduce: bool = False,
        max_memory: int | None = None,
        checkpoint: Checkpoint | None = None,
        debug: bool = False,
        known: Explored | None = None,
    ) -> None:
        folder = None if checkpoint is None else checkpoint.folder
        super().__init__(model, workers, wide, reduce, folder, max_memory, known)
        self.max_states, self.first = max_states or MOST_STATES, first
        self.max_depth, self.workers = max_depth, workers
        self.checkpoint, self.debug = checkpoint, debug
        self.spare: list[Candidates] = []  # for the next batches, while these are looked up
        # the batches that are, and perhaps the first one is being settled
        self.waiting: deque[Expanded] = deque()
        # waits for the thread that settles, and says whether it has ended
        self.settled: Callable[[Callable[[], bool]], bool] = lambda enough: True
        self.last: Expanded | None = None  # the batch with which the search ended

    def run(
        self, observe: Callable[[Progress], None] | None, states: int = MOST_STATES + 1
    ) -> None:
        """Go on from the frontier until nothing new is found, or to the end of the level where so
        many states are known.

        Raises Enough when told to stop earlier.
        """
        try:
            self._run(observe, states)
        except BaseException:
            self.abandon()
            raise

    def _run(self, observe: Callable[[Progress], None] | None, states: int) -> None:
        due, explored = self.began, self.states - sum(map(len, self.frontier))
        at_once = self.checkpoint is None and states > MOST_STATES  # the next level begins
        while self.frontier and self.states < states:
            if self.checkpoint is not None:
                self.checkpoint.save(self)
            if self.max_depth is not None and len(self.levels) > self.max_depth:
                self.finish()
                raise Enough
            level, self.frontier, deepens = self.frontier, [], True
            for batch in self.batches(level):
                check_interrupt()
                if observe is not None and (now := monotonic()) >= due:
                    observe(self.progress(max(0, self.levels[-1] - explored), now))
                    due = monotonic() + OFTEN
                self.explore(batch, deepens)
                deepens, explored = False, explored + len(batch)
                self.memory.relieve(self)
            self.finish(self.frontier if at_once else None)

    def batches(self, level: list[Chunk | Distant]) -> Iterable[Chunk]:
        """The level in pieces of the right size, none of which is held longer than it is needed."""
        while level or any(e.children is level for e in [*self.waiting]):
            if not level:
                self.finish(level)
                continue
            chunk = level.pop(0).fetch()
            while level and len(chunk) + len(level[0]) <= self.memory.batch:
                chunk = joined(chunk, level.pop(0).fetch())
            pieces = max(1, round(len(chunk) / self.memory.batch))
            for piece in range(pieces):
                yield chunk.part(len(chunk) * piece // pieces, len(chunk) * (piece + 1) // pieces)

    def begin(self, observe: Callable[[Progress], None] | None = None) -> None:
        """The initial states, or those of the checkpoint."""
        if self.checkpoint is not None and self.checkpoint.open(self, observe):
            return
        rows = []
        seen = set()
        for i, initial in enumerate(self.model.initial_states):
            row = self.tables.row(initial)
            if tuple(row) not in seen and self.model.satisfies_constraints(initial):
                seen.add(tuple(row))
                self.initial.append(i)
                rows.append(row)
        table = np.array(rows, self.row_type()).reshape(len(rows), len(self.model.layout.slots))
        prints = np.bitwise_xor.reduce(self.tables.key.array[table], axis=1)
        busy = self.tables.busy.array[table].sum(axis=1, dtype=np.uint16)
        n = len(table)
        c = self.candidates = Candidates(n, n, self.width)
        c.prints[:n], c.new[:n], c.start[:n], c.size[:n] = prints, np.arange(n), np.arange(n), 1
        c.reaction[:n] = self.tables.origin()
        self.visited.insert(c, n, [(0, n)], 0)
        over = n > self.max_states
        n = min(n, self.max_states)
        new = New(Chunk(table, prints, busy, 0).part(0, n), np.ones(n, np.uint8), None, None, n)
        Asking(self, c, new).finish()
        n = new.kept
        self.parent.extend(np.zeros(n, np.uint32))
        self.arrival.extend(np.zeros(n, np.uint16))
        self.take_note(prints[:n])
        self.states, self.quiescent = n, int(np.count_nonzero(busy[:n] == 0))
        self.frontier = [new.states.part(0, n)]
        if over or new.breached:
            raise Enough

    def explore(self, batch: Chunk, deepens: bool) -> None:
        """Fire all that is enabled in the states of a batch, or a stubborn set of it; with
        several workers, what comes of it may be seen to later.
        """
        if self.threads.pool is None or self.debug or not self.visited.here:
            self.finish()
            self.waiting.append(self.expanded(batch, deepens))
            self.finish()
            return
        self.go_on()
        e, most = self.expanded(batch, deepens), AHEAD if self.memory.limit is None else 1
        while len(self.waiting) >= most:
            self.go_on()
            self.settled(lambda: len(self.waiting) < most)
        self.waiting.append(e)

    def go_on(self) -> None:
        """Have another thread settle the batches that wait.  Raises Enough."""
        if self.waiting and self.settled(lambda: True):
            self.settled = self.threads.begin(self.settle_waiting)

    def settle_waiting(self) -> None:
        """Settle the batches that wait, and those that come to it meanwhile; but one at a
        time where memory is limited, so that more can be moved.
        """
        self.view = SETTLING
        try:
            while self.waiting:
                self.settle_first()
                self.threads.news.set()
                if self.memory.limit is not None:
                    break
        finally:
            self.view = 0

    def settle_first(self) -> None:
        """Settle the first batch that waits."""
        e = self.waiting[0]
        try:
            self.settle_all(e)
        except Enough:
            self.last = e
            raise
        self.waiting.popleft()
        self.spare.append(e.candidates)

    def finish(self, into: list[Chunk | Distant] | None = None) -> None:
        """Settle all that waits, or until there are new states in a list."""
        while self.waiting and not into:
            if self.settled(lambda: bool(into)) and self.waiting and not into:
                self.settle_first()

    def abandon(self) -> None:
        """What is not being settled yet is left out."""
        while len(self.waiting) > 1:
            self.waiting.pop()
        with suppress(Exception):  # what led here is told
            self.settled(lambda: False)
        self.waiting.clear()
        self.failed = None if self.last is None else self.last.failed

    def expanded(self, batch: Chunk, deepens: bool) -> Expanded:
        """A batch's candidates."""
        full = (
            np.ones(len(batch), np.uint8)
            if self.reduction is None
            else np.zeros(len(batch), np.uint8)
        )
        self.candidates = (
            self.spare.pop() if self.spare else Candidates(1 << 9, 1 << 12, self.width)
        )
        fired = self.expand(batch, full)
        if self.debug and self.failed is None and (wrong := compare(self, batch)) is not None:
            row, step, self.tables.causes[wrong[1]] = wrong
            self.failed = (batch.first + row, step)
            self.candidates.cut(row, step - 1)
            fired = self.candidates.fired(len(batch), len(self.model.steps))
        if self.model.constraints:
            turn_back(self, batch)
        failed, self.failed = self.failed, None  # it counts if the search comes as far
        return Expanded(
            batch, full, self.candidates, fired, self.fired_by, failed, self.frontier, deepens
        )

    def settle_all(self, e: Expanded) -> None:
        """Keep what a batch leads to.  Raises Enough if the search ends here."""
        c, rows, fired = e.candidates, len(e.batch), e.fired
        fresh = self.visited.insert(c, rows, self.shares(rows), self.states)
        if e.deepens:
            self.levels.append(self.states)
        write_edges, keep_edges = self.edges_of(e)
        new = settle(self, e.batch, c, fresh, [*self.memory.ahead(self), *write_edges])
        kept, stop = new.kept, new.ends or e.failed is not None
        whole = rows  # so many states of the batch were explored to the end
        if e.failed is not None:
            whole = e.failed[0] - e.batch.first
        if new.ends:
            last = kept - 1 if new.breached else kept  # the candidate with which the search ends
            whole = int(c.origin[last])
            c.cut(whole, int(c.step[c.new[last]]))
            fired = c.fired(rows, len(self.model.steps))
        self.parent.extend(new.parents[:kept])
        self.arrival.extend(new.arrivals[:kept])
        if not stop:
            keep_edges()
            if self.reduction is not None:
                self.full.extend(e.full)
        if self.resting is not None:
            asked = e.batch.part(0, whole), c.moves[:whole]
            stop |= self.resting.ask(self.tables.values, *asked) and self.first
        if kept:
            e.children.append(states := new.states.part(0, kept))
            self.take_note(states.prints)
        self.states, self.quiescent, self.fired = (
            self.states + kept,
            self.quiescent + new.quiescent,
            self.fired + fired,
        )
        self.memory.put_edges_away(self)
        if stop:
            raise Enough

    def edges_of(self, e: Expanded) -> tuple[list[Callable[[], None]], Callable[[], None]]:
        """Where steps lead that may lie on a cycle: what writes it, piece
        by piece, and what keeps it then.
        """
        # The search ends here, and it was not counted what fired; or cycles are judged elsewhere.
        if e.failed is not None or (self.resting is not None and self.reduction is None):
            return [], lambda: None
        rows = len(e.batch)
        c, t, ranges, degree = (
            e.candidates,
            self.tables.arrays(self.view),
            self.shares(rows),
            self.degree.space(rows),
        )
        owed = t.is_protocol if self.reduction is None else np.ones_like(t.is_protocol)
        ends = np.cumsum(e.fired_by @ (owed[: e.fired_by.shape[1]] > 0)).tolist()
        out, by = self.edges.space(ends[-1]), self.reacted.space(ends[-1])

        def write(lo: int, hi: int, begin: int, end: int) -> None:
            where = degree, out[begin:end], by[begin:end]
            visited.write_edges(
                owed,
                c.target,
                c.step,
                c.reaction,
                c.start,
                c.size,
                lo,
                hi,
                self.states,
                c.numbers,
                *where,
            )

        def keep() -> None:
            self.degree.extend(degree)
            self.edges.extend(out)
            if self.told:
                self.reacted.extend(by)

        return [
            partial(write, lo, hi, begin, end)
            for (lo, hi), begin, end in zip(ranges, [0, *ends[:-1]], ends, strict=True)
        ], keep

    def explore_again(self, numbers: Any, batch: Chunk) -> None:
        """Fire all that is enabled in states that were explored but in part."""
        rows = len(numbers)
        before = self.expand(batch, np.zeros(rows, np.uint8))
        fired = self.expand(batch, np.ones(rows, np.uint8)) - before
        fresh = self.visited.insert(self.candidates, rows, self.shares(rows), self.states)
        c, new = self.candidates, settle(self, batch, self.candidates, fresh)
        self.parent.extend(numbers[new.parents[: new.kept]].astype(np.uint32))
        self.arrival.extend(new.arrivals[: new.kept])
        degree, out = np.empty(rows, np.uint16), np.empty(int(c.size[:rows].sum()), np.uint32)
        every, by = np.ones_like(self.tables.arrays().is_protocol), np.empty(len(out), np.uint16)
        visited.write_edges(
            every,
            c.target,
            c.step,
            c.reaction,
            c.start,
            c.size,
            0,
            rows,
            self.states,
            c.numbers,
            degree,
            out,
            by,
        )
        self.besides.append((np.repeat(numbers, degree), out.astype(np.int64)))
        self.frontier = [new.states.part(0, new.kept)] if new.kept else []
        self.take_note(new.states.prints[: new.kept])
        self.states, self.quiescent, self.fired = (
            self.states + new.kept,
            self.quiescent + new.quiescent,
            self.fired + fired,
        )
        if new.ends or self.failed is not None:
            raise Enough
