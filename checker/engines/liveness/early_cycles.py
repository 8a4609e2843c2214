"""Look for fair cycles before a network's search has ended, which it may never do.

A *look* checks the liveness properties on the first states, all of which have been expanded. Every
step that is enabled in them has an edge, also if that leads to a later state, so a cycle that is
fair there is fair in the whole graph. To find none proves nothing, and is not recorded.

Each look covers twice the states of the one before, so all of them cost twice the last. Most wait
for the clock. Their paths are therefore provisional: they yield to those of the search's result,
which stays the same on every machine.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from functools import partial
from time import process_time
from typing import TypeAlias

from roamcheck.checker.verdicts.findings import NO_FINDINGS, Findings
from roamcheck.checker.verdicts.verdict import is_outcome_decided
from roamcheck.model.interface import Model

from .graph import ListGraph, Search
from .properties import LIVENESS, ExploredGraph, check_liveness

GraphOf: TypeAlias = Callable[[int], ExploredGraph]  # the graph of the first so many states
FIRST_LOOK_STATES = 64
# Whatever the clock says, a search with this many expanded states looks at one in LAG of them.
LONG_SEARCH_STATES = 10_000
LAG = 32
QUIET_CPU_SECONDS = 0.5  # a shorter check leaves its cycles to the end
CPU_SHARE = 0.04  # of the search, for the looks that the clock allows
LAST_LOOKS_CPU_SECONDS = 2.0  # whoever stops a search is waiting for its result


class EarlyCycleSearch:
    """Decides when one search looks for cycles, and records what it finds."""

    def __init__(self, model: Model, findings: Findings, first: bool) -> None:
        """With `first`, a cycle ends the search. To do so reproducibly, only counts decide."""
        self.findings = findings
        self.first = first
        # A scenario must terminate only after its last move, so its cycles need the whole graph.
        is_wanted = (first or findings is not NO_FINDINGS) and not model.semantics.has_move_budget
        self.sought = {p.name for p in model.properties if p.kind in LIVENESS and is_wanted}
        self.found: set[str] = set()
        self.is_decided = False  # whether the search should end
        self.seen = 0  # the states of the latest look
        self.began = process_time()
        self.spent = self.latest_cost = 0.0  # CPU seconds

    @property
    def next_size(self) -> int:
        return max(FIRST_LOOK_STATES, 2 * self.seen)

    def is_due(self, expanded: int, starts_level: bool) -> bool:
        """Return whether to look now. The engines have the same counts where a level starts."""
        if self.found == self.sought or expanded < self.next_size:
            return False
        if starts_level and expanded >= max(LONG_SEARCH_STATES, LAG * self.next_size):
            return True
        now = process_time()
        if self.first or now - self.findings.began < QUIET_CPU_SECONDS:
            return False
        return self.spent + 2 * self.latest_cost <= CPU_SHARE * (now - self.began)

    def look(self, graph_of: GraphOf, size: int) -> None:
        """Check the first `size` states, for the properties that have no counterexample yet."""
        began = process_time()
        graph = graph_of(size)
        paths = check_liveness(graph, NO_FINDINGS, skipped=self.found).counterexamples
        self.findings.record(graph.model, paths, are_provisional=True)
        self.found.update(paths)
        self.is_decided = self.first and is_outcome_decided(graph.model, self.found)
        self.seen = size
        self.latest_cost = process_time() - began
        self.spent += self.latest_cost

    def take_last_looks(self, graph_of: GraphOf, expanded: int) -> None:
        """Look at as many states as a short time allows, after Ctrl-C or a lack of resources."""
        deadline = process_time() + LAST_LOOKS_CPU_SECONDS
        # No error may replace the reason for stopping, or have the search start again.
        with suppress(KeyboardInterrupt, Exception):
            while self.found != self.sought and self.seen < expanded:
                if process_time() + 2 * self.latest_cost > deadline:
                    return
                self.look(graph_of, min(self.next_size, expanded))


class ListLookout(EarlyCycleSearch):
    """The lookout of a search in Python. It keeps no reference to that, which would be a cycle."""

    def watch(self, search: Search, starts_level: bool) -> bool:
        """Take the looks that are due, and return whether they decide the outcome."""
        while not self.is_decided and self.is_due(len(search.expanded_states()), starts_level):
            self.look(partial(first_states, search), self.next_size)
        return self.is_decided

    def look_at_all(self, search: Search) -> bool:
        """Look at every expanded state, and return whether that decides the outcome."""
        if self.sought and (expanded := len(search.expanded_states())):
            self.look(partial(first_states, search), expanded)
        return self.is_decided

    def finish(self, search: Search) -> None:
        self.take_last_looks(partial(first_states, search), len(search.expanded_states()))


def first_states(search: Search, count: int) -> ListGraph:
    return ListGraph(search, range(count))
