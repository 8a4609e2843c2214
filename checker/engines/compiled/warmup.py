"""Load the compiled loops before a search that is timed, or compile them, which
is done once on a machine and takes some seconds.
"""

from __future__ import annotations

from functools import cache
from io import BytesIO

import numpy as np

from roamcheck.checker.interrupts import defer_interrupts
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

from .kernels import visited
from .kernels.jit import compiling
from .reduction.proviso import run
from .search import CompiledSearch
from .store import where
from .termination import judge_cycles


@cache
def load() -> None:
    """Have every loop ready: all are used on a model of two states that lead to each other."""
    search = CompiledSearch(TWO_STATES, None, None, False)
    parts, c = search.visited.parts, search.candidates
    with compiling(), defer_interrupts():  # the compiler may lose an interrupt
        run(search, None)
        run(CompiledSearch(TWO_STATES, None, None, False, reduce=True), None)
        for part in parts:
            part.grow()
            part.file = BytesIO()  # there may be no room on a disk
            part.file.name = "memory"
            part.put_away()
        search.visited.insert(c, 1, [(0, 1)], 0)  # part by part
        visited.refresh_positions(
            where(parts),
            np.zeros(visited.SHARDS, np.uint8),
            c.prints,
            c.start,
            c.size,
            0,
            1,
            0,
            c.target,
            c.place,
        )
        for told in (True, False):
            search.told = told
            judge_cycles(search)


def _turn(at: StepContext) -> None:
    at[0] = 1 - at[0]


TURN = Step("turn", (), StepKind.PROTOCOL, _turn, Footprint(reads=(0,)), serves=0)
SMALL = Property("small", PropertyKind.EVERY_STATE, (Predicate((0,), lambda values: None),))
TWO_STATES = Model(
    "two states", Layout((SlotSpec("bit"),)), ((0,),), (TURN,), (SMALL,), lambda slot, value: False
)
