"""Shortest runs to the breaches that a reduced search has found: a
reduction keeps them for quiescent states alone.
"""

from __future__ import annotations

from collections.abc import Mapping

from roamcheck.checker.engines.compiled.search import CompiledSearch, Enough
from roamcheck.checker.engines.compiled.store import StoreError
from roamcheck.checker.verdict import Counterexample
from roamcheck.model.interface import PropertyKind

MOST_STATES = 100_000  # that are looked at for it


def shorten(
    known: CompiledSearch, found: Mapping[str, Counterexample]
) -> tuple[dict[str, Counterexample], frozenset[str]]:
    """Shortest runs to the breaches of properties of every state, as far as a search of the first
    states without a reduction finds them; and which of all runs in `found` may not be the shortest.
    """
    model = known.model
    sought = {
        number: of.name
        for number, of in enumerate(model.properties)
        if of.kind is PropertyKind.EVERY_STATE and of.name in found
    }
    endless = {name for name, run in found.items() if run.loop is not None}
    if not sought:
        return {}, frozenset(endless)
    wide = known.width > 1
    search = CompiledSearch(model, MOST_STATES, 0, False, known.workers, wide, known=known)
    search.active[:-1] = 0
    search.active[[*sought]] = 1
    longest, complete = max(found[name].length for name in sought.values()), False
    try:
        search.begin()
        while (
            len(search.found) < len(sought) and (search.max_depth or 0) < longest and not complete
        ):
            search.max_depth = len(search.levels)
            complete = deeper(search)
    except (Enough, StoreError):  # out of memory: keep the longer counterexamples
        pass
    shortest = {sought[of]: search.counterexample(of) for of in search.found}
    # Breaches are asked for where a state is found, so those at the depth that was reached last are
    # all known only if its states are.
    told = {
        name
        for name in sought.values()
        if name in shortest or found[name].length <= len(search.levels) - 1
    }
    return shortest, frozenset(endless | {*sought.values()} - told)


def deeper(search: CompiledSearch) -> bool:
    """One level more; whether there is no other.  Raises Enough when there are too many states."""
    try:
        search.run(None)
    except Enough:
        if search.states < MOST_STATES and search.failed is None:
            return False
        raise
    return True
