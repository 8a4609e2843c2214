"""Drive a compiled search with partial-order reduction, which skips equivalent orders of steps.

Reduction doubles the cost of expanding a state, so a sample first tests whether it pays. It prunes
almost nothing if many messages go to a few nodes, since their order then matters. That happens when
every node may move.

A step could be skipped forever around a cycle. To prevent that, every cycle must contain a *fully
expanded* state, in which no step was skipped. The search expands states again until this is so.

An endless run closes no cycle, and a search that a limit stops may have postponed any step. In both
cases a `Rival` searches without reduction.

Reduction may lengthen the path to a state that still has enabled steps. So a small search without
reduction finally shortens the counterexamples to invariants.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import suppress
from weakref import proxy

import numpy as np

from roamcheck.checker.engines import DEEP_LEVELS
from roamcheck.checker.engines.reference import StopSearch
from roamcheck.checker.verdicts.verdict import Counterexample, Progress
from roamcheck.model.interface import PropertyKind

from . import cycle_candidates
from .expand import MAX_STATES
from .reconstruct import rebuild
from .search import CompiledSearch
from .storage.store import StoreError

SAMPLE_STATES = 5_000  # the size of the sample, which is rounded up to a whole BFS level
# Reduction is used only if the fraction of fully expanded states in the sample's last level is
# below this.
MAX_FULLY_EXPANDED_RATIO = 0.93
MAX_SHORTENING_STATES = 100_000
TURN_LEVELS = 64  # the levels of a deep reduced search between two turns of its rival
# Once its rival has reached a limit, a reduced search with more levels is taken to be endless.
MAX_LEVELS = 4_096


class Rival:
    """A search without reduction, which takes turns with a deep reduced search.

    It is the `before_batch` callback of `reduced`. `search` is the unreduced search, which begins
    at its first turn. `publish` reports that search's violations.
    """

    def __init__(
        self,
        reduced: CompiledSearch,
        search: CompiledSearch,
        publish: Callable[[CompiledSearch], None],
    ) -> None:
        self.reduced = proxy(reduced)  # a reference cycle would keep a discarded search in memory
        self.search = search
        self.publish = publish
        self.levels = 0  # the levels that the reduced search has begun
        self.is_stopped = False  # whether a limit, a violation or a failed step has ended `search`

    def __call__(self, expanded: int, starts_level: bool) -> None:
        """Take a turn if one is due. Raises StopSearch if the reduced search is of no more use."""
        self.levels += starts_level
        if not starts_level or self.levels < DEEP_LEVELS or self.levels % TURN_LEVELS:
            return
        self.reduced.drain()  # the two searches share their tables
        # An endless run may lengthen a channel at each step, so its cost grows with the square of
        # the levels.
        self.advance(None, self.reduced.states + self.levels**2 // 4)
        self.publish(self.search)
        is_exhausted = not self.is_stopped and not self.search.frontier
        is_endless = self.is_stopped and self.levels > (self.reduced.max_depth or MAX_LEVELS)
        if is_exhausted or is_endless or is_decided(self.search):
            raise StopSearch

    def advance(
        self, observe: Callable[[Progress], None] | None, states: int = MAX_STATES + 1
    ) -> None:
        """Continue the unreduced search until it ends, or has at least `states` states."""
        try:
            if not self.search.states:
                self.search.initialize()
            if not self.is_stopped:
                self.search.run(observe, states)
        except StopSearch:
            self.is_stopped = True


def is_decided(search: CompiledSearch) -> bool:
    """Return whether a step has raised, or the search has traces at which it should stop."""
    return search.failed is not None or (search.first and search.is_outcome_decided())


def is_reduction_worthwhile(search: CompiledSearch) -> bool:
    """Return whether partial-order reduction prunes enough to justify its cost.

    The sample consists of whole BFS levels, so that a resumed search makes the same decision.
    """
    search.initialize()
    search.max_depth = DEEP_LEVELS
    with suppress(StopSearch):  # too deep, or a step raised, which the real search will report
        search.run(observe=None, states=SAMPLE_STATES)
    # The search ended within the sample, or its levels are narrow. Reducing it costs little.
    if search.states < SAMPLE_STATES:
        return True
    # `full` marks the states in which the reduction pruned no step.
    lo, hi = search.levels[-2:]  # the last level that was expanded
    return float(search.full.read(lo, hi).mean()) < MAX_FULLY_EXPANDED_RATIO


def run_to_completion(search: CompiledSearch, observe: Callable[[Progress], None] | None) -> None:
    """Start or continue a search until no state is left. Raises StopSearch if it ends early.

    Under partial-order reduction, it also expands states fully until every cycle contains such a
    state, so that no step is postponed forever.
    """
    if not search.states:
        search.initialize(observe)
    search.run(observe)
    while search.reduction is not None:
        # By state: 1 if some enabled step was pruned and it has not been re-expanded since.
        is_reduced = 1 - search.full.read(0, len(search.full))
        for state_ids, _ in search.reexpanded:
            is_reduced[state_ids] = 0
        cyclic = cycle_candidates.cyclic_states(search, is_reduced)
        if not len(cyclic.states):
            break
        # Fully expand one state of each cyclic SCC, then explore what that discovers.
        _, first_of_each_scc = np.unique(cyclic.component, return_index=True)
        chosen = np.sort(cyclic.states[first_of_each_scc])
        search.expand_fully(chosen, rebuild(search, chosen))
        search.run(observe)


def shorten(
    reduced: CompiledSearch, counterexamples: Mapping[str, Counterexample]
) -> tuple[dict[str, Counterexample], frozenset[str]]:
    """Look for shortest counterexamples to the violated invariants, with a small unreduced search.

    `reduced` is the reduced search that found `counterexamples`. Returns the shortest
    counterexamples found, and the names of the properties whose counterexample may still not be
    shortest. Counterexamples that end in a cycle (lassos) are never shortened.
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
    search = CompiledSearch(
        model,
        max_states=MAX_SHORTENING_STATES,
        max_depth=0,
        workers=reduced.workers,
        fingerprint_bits=64 * reduced.width,
        previous=reduced,
    )
    search.active[:-1] = 0  # check only the sought properties
    search.active[[*sought]] = 1
    longest = max(counterexamples[name].length for name in sought.values())
    # When states or memory run out, the longer counterexamples are kept.
    with suppress(StopSearch, StoreError):
        search.initialize()
        # Go one level deeper at a time. Beyond `longest`, no path would be an improvement.
        while len(search.violations) < len(sought) and (search.max_depth or 0) < longest:
            search.max_depth = len(search.levels)
            is_exhausted = explore_next_level(search)
            if is_exhausted:
                break
    shortest = {sought[prop]: search.counterexample(prop) for prop in search.violations}
    # This search has ruled out violations only in the levels that it completed. A longer
    # counterexample may still not be the shortest.
    unproved = {
        name
        for name in sought.values()
        if name not in shortest and counterexamples[name].length >= len(search.levels)
    }
    return shortest, frozenset(lassos | unproved)


def explore_next_level(search: CompiledSearch) -> bool:
    """Search up to `search.max_depth`, and return whether that exhausts the state space.

    Raises StopSearch at MAX_SHORTENING_STATES, or if a step fails.
    """
    try:
        search.run(observe=None)
    except StopSearch:
        # The search stopped. Unless the state limit or a failed step caused that, it has merely
        # reached `max_depth`.
        if search.states < MAX_SHORTENING_STATES and search.failed is None:
            return False
        raise
    return True
