"""Load the kernels ahead of a search, compiling them if they are not cached yet."""

from __future__ import annotations

from collections.abc import Callable
from functools import cache
from io import BytesIO
from time import monotonic

import numpy as np

from roamcheck.checker.interrupts import defer_interrupts
from roamcheck.checker.verdicts.verdict import Progress
from roamcheck.model.interface import (
    Footprint,
    Layout,
    Model,
    Predicate,
    Property,
    PropertyKind,
    SlotSpec,
    Step,
    StepContext,
    StepKind,
)

from .cycles.termination import check_termination
from .kernels import visited
from .kernels.jit import compiling, reporting_progress
from .reduction.reduced_search import run_to_completion
from .search import CompiledSearch
from .storage.shard import shard_addresses


def compile_with_progress(observe: Callable[[Progress], None] | None) -> None:
    """Load or compile the kernels, reporting to `observe` how many have been compiled."""
    began = monotonic()

    def report(finished: int) -> None:
        if observe is not None:
            observe(Progress(0, 0, 0, 0, monotonic() - began, compiled=finished))

    with reporting_progress(report):
        load()


@cache
def load() -> None:
    """Load or compile the kernels by running them on a two-state cycle."""
    search = CompiledSearch(TWO_STATES, None, None, False)
    shards, candidates = search.visited.shards, search.candidates
    with compiling(), defer_interrupts():  # the compiler may lose an interrupt
        run_to_completion(search, None)
        run_to_completion(CompiledSearch(TWO_STATES, None, None, False, reduce=True), None)
        # Reach the kernels that only large searches use: rehashing, and insertion after a spill.
        for shard in shards:
            shard.grow()
            shard.file = BytesIO()  # the disk may be full
            shard.file.name = "memory"
            shard.spill()
        search.visited.insert(candidates, 1, [(0, 1)], 0)  # the path for spilled shards
        # No shard is selected, so this call only compiles the kernel.
        visited.refresh_positions(
            shard_addresses(shards),
            np.zeros(visited.SHARDS, np.uint8),
            candidates.fingerprints,
            candidates.start,
            candidates.size,
            0,
            1,
            0,
            candidates.target,
            candidates.position,
        )
        # The cycle search uses other kernels if the edges are not labelled with their effects.
        for has_reactions in (True, False):
            search.has_edge_reactions = has_reactions
            check_termination(search)


def _toggle(context: StepContext) -> None:
    context[0] = 1 - context[0]


TOGGLE = Step("turn", (), StepKind.PROTOCOL, _toggle, Footprint(reads=(0,)), serves=0)
TRIVIAL_INVARIANT = Property(
    "small", PropertyKind.EVERY_STATE, (Predicate((0,), lambda values: None),)
)
TWO_STATES = Model(
    "two states",
    Layout((SlotSpec("bit"),)),
    ((0,),),
    (TOGGLE,),
    (TRIVIAL_INVARIANT,),
    lambda slot, value: False,
)
