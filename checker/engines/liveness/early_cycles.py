"""Look for liveness violations while a search is still running, since it may never end.

The liveness properties are checked on the first n states, all of which have been expanded. All
steps enabled in them are known, so a cycle that is fair among them is fair in the whole graph. An
early check that finds nothing proves nothing, and is not recorded.

Each check covers twice as many states as the one before, so all checks together cost twice as much
as the last. Most are scheduled by CPU time, so what they find varies between machines. Their
counterexamples are therefore provisional, and the search's final, reproducible result replaces
them.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from functools import partial
from time import process_time

from roamcheck.checker.verdicts.recorder import NO_RECORDER, PathRecorder
from roamcheck.checker.verdicts.verdict import is_outcome_decided
from roamcheck.model.interface import Model

from .graph import ListGraph, Search
from .properties import LIVENESS, ExploredGraph, check_liveness

type GraphOf = Callable[[int], ExploredGraph]  # maps n to the graph of the first n states
FIRST_CHECK_STATES = 64
# A search that has expanded this many states is checked regardless of CPU time. Such a check covers
# at most 1/LAG of the expanded states.
LONG_SEARCH_STATES = 10_000
LAG = 32
QUIET_CPU_SECONDS = 0.5  # no check is scheduled by CPU time in a run shorter than this
CPU_SHARE = 0.04  # the fraction of the search's CPU time that early checks may take
LAST_CHECKS_CPU_SECONDS = 2.0  # for checks after a search is stopped, while the user waits


class EarlyCycleSearch:
    """Decides when one search looks for cycles, and records what it finds."""

    def __init__(self, model: Model, recorder: PathRecorder, first: bool) -> None:
        """Set up the schedule of early checks. With `first`, a violation may end the search.

        To keep that end reproducible, checks are then scheduled by state counts only, not by CPU
        time.
        """
        self.recorder = recorder
        self.first = first
        # Make no early checks if the environment's moves are limited. Termination is then
        # required only after the last move, and judging that needs the whole graph.
        is_wanted = (first or recorder is not NO_RECORDER) and not model.semantics.has_move_budget
        self.sought = {p.name for p in model.properties if p.kind in LIVENESS and is_wanted}
        self.found: set[str] = set()
        self.is_decided = False  # whether the search should end
        self.seen = 0  # the number of states that the latest check covered
        self.began = process_time()
        self.spent = self.latest_cost = 0.0  # CPU seconds

    @property
    def next_size(self) -> int:
        return max(FIRST_CHECK_STATES, 2 * self.seen)

    def is_due(self, expanded: int, starts_level: bool) -> bool:
        """Return whether a check is due, now that `expanded` states have been expanded.

        A check is due by CPU time or by the number of states. The number is tested only at the
        start of a BFS level, where it is the same in all engines.
        """
        if self.found == self.sought or expanded < self.next_size:
            return False
        if starts_level and expanded >= max(LONG_SEARCH_STATES, LAG * self.next_size):
            return True
        now = process_time()
        if self.first or now - self.recorder.began < QUIET_CPU_SECONDS:
            return False
        return self.spent + 2 * self.latest_cost <= CPU_SHARE * (now - self.began)

    def check_prefix(self, graph_of: GraphOf, size: int) -> None:
        """Check the first `size` states, for the properties that have no counterexample yet."""
        began = process_time()
        graph = graph_of(size)
        paths = check_liveness(graph, NO_RECORDER, skipped=self.found).counterexamples
        self.recorder.record(graph.model, paths, are_provisional=True)
        self.found.update(paths)
        self.is_decided = self.first and is_outcome_decided(graph.model, self.found)
        self.seen = size
        self.latest_cost = process_time() - began
        self.spent += self.latest_cost

    def check_after_stop(self, graph_of: GraphOf, expanded: int) -> None:
        """Check as many states as a short time allows, after Ctrl-C or a lack of resources."""
        deadline = process_time() + LAST_CHECKS_CPU_SECONDS
        # An error here must not hide why the search stopped, or cause it to be restarted.
        with suppress(KeyboardInterrupt, Exception):
            while self.found != self.sought and self.seen < expanded:
                if process_time() + 2 * self.latest_cost > deadline:
                    return
                self.check_prefix(graph_of, min(self.next_size, expanded))


class ListCycleSearch(EarlyCycleSearch):
    """The early cycle search of the Python engines.

    Its methods take the search as an argument, since storing it would create a reference cycle.
    """

    def watch(self, search: Search, starts_level: bool) -> bool:
        """Run the checks that are due, and return whether the search can end."""
        while not self.is_decided and self.is_due(len(search.expanded_states()), starts_level):
            self.check_prefix(partial(first_states, search), self.next_size)
        return self.is_decided

    def check_expanded(self, search: Search) -> bool:
        """Check every expanded state, and return whether the search can end."""
        if self.sought and (expanded := len(search.expanded_states())):
            self.check_prefix(partial(first_states, search), expanded)
        return self.is_decided

    def finish(self, search: Search) -> None:
        self.check_after_stop(partial(first_states, search), len(search.expanded_states()))


def first_states(search: Search, count: int) -> ListGraph:
    return ListGraph(search, range(count))
