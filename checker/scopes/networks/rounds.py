"""Schedule the searches of a scope's groups.

One group may have infinitely many states while the next fails in three steps. So each group first
gets 1,000 states, those still open get 16,000, and so on. A search cannot pause, so each round
starts afresh, but the steep growth keeps the repeated work small. Limits count states, not seconds,
so results do not depend on the machine.
"""

from __future__ import annotations

import sys
from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass, field

from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.checker.core.results.result import PropertyResult, Result
from roamcheck.checker.graphs.adjacency import Graph

FIRST_LIMIT = 1_000  # states, which take about as long as compiling the model
GROWTH = 16
# A group's search may use this many times the states of the largest finished search. Graphs are
# sorted by their number of links, so the next search is seldom much larger. Most finite models thus
# need only one round.
HEADROOM = 8


@dataclass
class Group:
    """Graphs that share a search, and what its latest attempt has shown."""

    graphs: Sequence[Graph]
    limit: int = 0  # the state limit of the last round that did not finish the group
    is_begun: bool = False
    is_closed: bool = False
    why_open: str | None = None  # why it is unfinished, once no further round can help
    result: Result | None = None
    verdicts: dict[str, PropertyResult] = field(default_factory=dict)


class Rounds:
    """The groups of one scope."""

    def __init__(self, groups: Sequence[Sequence[Graph]]) -> None:
        self.groups = [*map(Group, groups)]
        self.waiting = deque(self.groups)
        self.largest_closed = 0
        self.spent = 0  # the states explored in all attempts
        self.wasted = 0  # the states explored in attempts that must be repeated

    @property
    def is_in_first_round(self) -> bool:
        return bool(self.waiting) and not self.waiting[0].is_begun

    def next_limit(self) -> int:
        return max(FIRST_LIMIT, GROWTH * self.waiting[0].limit, HEADROOM * self.largest_closed)

    def limit_below(self, most: int) -> int | None:
        """Return the state limit for the next search. None means the full limit, `most`."""
        # Stop using rounds once many states are wasted. If every graph has infinitely many states,
        # another round would only delay that report.
        is_hopeless = self.wasted > NetworkSystem.default_max_states and not self.is_in_first_round
        limit = self.next_limit()
        return None if is_hopeless or 2 * limit > most else limit

    def record(self, group: Group, limit: int | None) -> None:
        assert group.result is not None
        states = group.result.stats.states
        self.spent += states
        if group.is_closed:
            self.largest_closed = max(self.largest_closed, states)
        elif group.why_open is None:
            assert limit is not None
            # If another limit, such as `--max-depth`, stopped the search, give the group just one
            # more attempt, with the full state limit.
            group.limit = limit if states >= limit else sys.maxsize
            self.wasted += states
            self.waiting.append(group)


def next_turn(scopes: Sequence[Rounds]) -> int:
    """Return the index of the scope to search next.

    The turns are shared so that each scope explores twice as many states as the one after it.
    """
    shares = {
        index: (each.spent + each.next_limit()) * 2**index
        for index, each in enumerate(scopes)
        if each.waiting
    }
    return min(shares, key=shares.__getitem__)
