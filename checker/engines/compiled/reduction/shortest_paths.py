"""Shorten a reduced search's counterexamples: it preserves distances only to quiescent states."""

from __future__ import annotations

from collections.abc import Mapping

from roamcheck.checker.engines.compiled.search import CompiledSearch
from roamcheck.checker.engines.compiled.storage.store import StoreError
from roamcheck.checker.engines.reference import StopSearch
from roamcheck.checker.verdicts.verdict import Counterexample
from roamcheck.model.interface import PropertyKind

MAX_STATES = 100_000  # for the unreduced search


def shorten(
    reduced: CompiledSearch, counterexamples: Mapping[str, Counterexample]
) -> tuple[dict[str, Counterexample], frozenset[str]]:
    """Search for shortest invariant counterexamples with a bounded, unreduced BFS.

    Returns those found, and the names of the properties whose counterexample may not be shortest.
    """
    model = reduced.model
    sought = {
        index: prop.name
        for index, prop in enumerate(model.properties)
        if prop.kind is PropertyKind.EVERY_STATE and prop.name in counterexamples
    }
    lassos = {name for name, path in counterexamples.items() if path.loop is not None}
    if not sought:
        return {}, frozenset(lassos)
    wide = reduced.width > 1
    search = CompiledSearch(model, MAX_STATES, 0, False, reduced.workers, wide, previous=reduced)
    search.active[:-1] = 0
    search.active[[*sought]] = 1
    longest, complete = max(counterexamples[name].length for name in sought.values()), False
    try:
        search.initialize()
        while (
            len(search.violations) < len(sought)
            and (search.max_depth or 0) < longest
            and not complete
        ):
            search.max_depth = len(search.levels)
            complete = explore_next_level(search)
    except (StopSearch, StoreError):  # out of memory: keep the longer counterexamples
        pass
    shortest = {sought[prop]: search.counterexample(prop) for prop in search.violations}
    # Invariants are checked on discovery, so only fully discovered levels rule out a shorter path.
    proved_shortest = {
        name
        for name in sought.values()
        if name in shortest or counterexamples[name].length <= len(search.levels) - 1
    }
    return shortest, frozenset(lassos | {*sought.values()} - proved_shortest)


def explore_next_level(search: CompiledSearch) -> bool:
    """Return whether one more level exhausts the search. Raises StopSearch at MAX_STATES."""
    try:
        search.run(None)
    except StopSearch:
        if search.states < MAX_STATES and search.failed is None:
            return False
        raise
    return True
