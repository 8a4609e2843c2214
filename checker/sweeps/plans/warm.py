"""Speeds up random searches of one configuration by reusing models and memo tables between seeds.

A short search spends nearly all its time on building the model and memoizing its steps. But a
seed's result must not depend on the seeds that the process ran before. Steps are pure, so the memo
tables are safe to share. Three other things are not:

* Visited states are counted in the result, so each seed starts with none.
* A search rebuilds the model when it meets something new, and the same seed gives different runs in
  a rebuilt model. So each seed starts on the first model, and goes through its own rebuilds.
* Some warnings report what the user's code did under any seed so far. Once such a warning or an
  error appears, that seed and all later seeds are searched from scratch.
"""

from __future__ import annotations

import gc
import sys
from dataclasses import replace
from time import monotonic

from roamcheck.checker.core.results.result import Result
from roamcheck.checker.core.system import ModelBuilder, Uses
from roamcheck.checker.engines.memoized.memo_tables import MemoTables
from roamcheck.checker.executions.lazy_graph import LazyGraph
from roamcheck.checker.hunts.sampling.live_runs import Memory
from roamcheck.checker.hunts.sampling.search import search_with
from roamcheck.checker.support.options import SamplingOptions
from roamcheck.model.interface import Model
from roamcheck.nodes.errors import RoamcheckError

MAX_NEW_OBJECTS = 2_000_000  # about 200 MB
SECONDS_BETWEEN_COUNTS = 0.1


class WarmSearch:
    """Runs random searches of one system. `builder` must give the same models every time.

    The constructor builds the model, so it raises the model's errors.
    """

    def __init__(self, builder: ModelBuilder) -> None:
        self.builder = builder
        self.graphs: dict[int, LazyGraph] = {}  # by the address of the model
        self.memory = Memory(executors={})
        builder.prepare(Uses(widening=True))
        # The warnings before any run. If a seed adds none, its result is the same as in a new
        # process.
        self.warnings = builder.with_model(lambda model: (*builder.review().warnings(model, None),))

    def search(self, options: SamplingOptions) -> Result | None:
        """Return one seed's result, or None if earlier seeds may have affected the result."""
        self.memory = replace(self.memory, layout=None, lengths={})
        try:
            result = search_with(self.builder, options, self.memory, self.graph_of)
        except RoamcheckError:
            return None
        return result if result.warnings == self.warnings else None

    def graph_of(self, model: Model) -> LazyGraph:
        if id(model) not in self.graphs:
            tables = self.make_tables(model)
            self.graphs[id(model)] = LazyGraph(model, self.builder.measures(), tables)
        graph = self.graphs[id(model)]
        graph.forget_states()
        return graph

    def make_tables(self, model: Model) -> MemoTables:
        return MemoTables(model)


class MemoryLimit:
    """Detects when a process's caches have grown too large.

    It counts all allocated objects, which covers every cache, including those of nodes and guards.
    """

    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        self.objects_before = sys.getallocatedblocks()
        self.next_count = 0.0

    def is_exceeded(self) -> bool:
        if monotonic() < self.next_count:
            return False
        self.next_count = monotonic() + SECONDS_BETWEEN_COUNTS
        if self.new_objects() <= MAX_NEW_OBJECTS:
            return False
        gc.collect()  # the CLI collects rarely, so the objects may be garbage of earlier seeds
        return self.new_objects() > MAX_NEW_OBJECTS // 2

    def new_objects(self) -> int:
        objects = sys.getallocatedblocks()
        self.objects_before = min(self.objects_before, objects)
        return objects - self.objects_before
