"""Decide from a sample of states whether to use partial-order reduction.

Reduction doubles the cost of expanding a state. It prunes almost nothing if messages converge on a
few nodes, where their order matters, as happens when every node may move.
"""

from __future__ import annotations

from contextlib import suppress

from roamcheck.checker.engines.compiled.search import CompiledSearch
from roamcheck.checker.engines.reference import StopSearch

SAMPLE_STATES = 5_000  # rounded up to a whole level
MAX_FULLY_EXPANDED_RATIO = 0.93  # in the last sampled level


def is_reduction_worthwhile(search: CompiledSearch) -> bool:
    """Return whether partial-order reduction prunes enough to justify its cost.

    Samples whole BFS levels, so a resumed search makes the same decision.
    """
    search.initialize()
    with suppress(StopSearch):  # a step raised; the real search will report it
        search.run(None, SAMPLE_STATES)
    if search.states < SAMPLE_STATES:
        return True
    return float(search.full.read(*search.levels[-2:]).mean()) < MAX_FULLY_EXPANDED_RATIO
