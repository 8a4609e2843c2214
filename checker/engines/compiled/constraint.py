"""Steps that lead beyond a bound of the model: they are taken, and nobody looks where they lead."""

from __future__ import annotations

from typing import Any

import numpy as np

from .expand import Expanding
from .predicates import failing
from .reconstruct import written
from .store import Chunk


def turn_back(search: Expanding, batch: Chunk) -> None:
    """Have the candidates of a batch that lead beyond a bound lead back to where they come from, so
    that nothing new is found by them.
    """
    c, tables = search.candidates, search.tables
    origin, places = (column.astype(np.uint32) for column in c.by_row(len(batch)))
    near = tables.nears.array[c.reaction[places]] > 0
    origin, places = origin[near], places[near]
    for lo in range(0, len(places), search.memory.batch):
        rows, at = origin[lo : lo + search.memory.batch], places[lo : lo + search.memory.batch]
        out = beyond(search, written(search, batch, rows, at).rows)
        if len(out) and search.resting is not None:
            search.resting.bounded = True
        c.prints[at[out]] = batch.prints[rows[out]]


def beyond(search: Expanding, rows: Any) -> Any:
    """Which of these states are beyond a bound; who is beyond one is not asked of the next."""
    left = np.arange(len(rows))
    for bound in search.model.constraints:
        left = np.delete(left, failing(search.tables.values, rows[left], bound))
    return np.delete(np.arange(len(rows)), left)
