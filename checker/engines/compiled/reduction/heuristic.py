"""Whether a partial order reduction is worth its while, tried on the first states.

A state that is explored with a reduction takes twice as long.  Where messages meet at the same few
nodes, as they do where everybody may move, their order matters and next to nothing is left out.
"""

from __future__ import annotations

from contextlib import suppress

from roamcheck.checker.engines.compiled.search import CompiledSearch, Enough

TRIED = 5_000  # states that are tried, and the rest of the level
MOST = 0.93  # of the last level that is tried: the share that is explored in full all the same


def pays(search: CompiledSearch) -> bool:
    """It does, to judge by the first levels of a search with a reduction.

    They are tried as a whole, so that it says the same again when a search is resumed.
    """
    search.begin()
    with suppress(Enough):  # something fails
        search.run(None, TRIED)
    if search.states < TRIED:
        return True
    return float(search.full.read(*search.levels[-2:]).mean()) < MOST
