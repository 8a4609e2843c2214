"""Decide after which steps of a random run the invariants and goals are evaluated.

Most are called after every step. But a property that reads the whole network, or every pair of
nodes, gets slower as the network grows. In a large network of N nodes, such a property is thinned:
it is called only every N steps, and at `catch_up`. The scheduler calls `catch_up` when the network
is quiescent, before a move, before much time passes, and at the end. In some runs it does so after
every step, so that a brief violation is not always missed.

A thinned `acyclic` (no routing loops) is usually called only when `loops.py` suspects a loop.
"""

from __future__ import annotations

from collections.abc import Sequence

from roamcheck.checker.hunts.networks.sparse.slots import SparseState

from .judgement import Judgement
from .loops import loop_watches
from .properties import Part, WatchedProperty


class Invariants:
    def __init__(
        self, properties: Sequence[WatchedProperty], judgement: Judgement, is_large: bool
    ) -> None:
        self.judgement = judgement
        self.thinned = [prop for prop in properties if is_large and prop.is_costly]
        self.exact = [prop for prop in properties if prop not in self.thinned]
        self.loop_watches = loop_watches(self.thinned)
        self.unseen: set[Part] = set()  # what has changed since the thinned ones were called

    def observe(self, state: SparseState, changed: set[Part]) -> None:
        """Check the state after a step. Thinned properties wait, unless the run ends or a loop is
        suspected.
        """
        judgement = self.judgement
        if self.exact:
            judgement.watch(self.exact, state, changed)
        if self.thinned:
            self.unseen |= changed
            if judgement.ending:  # a thinned property may have failed in the same step
                judgement.watch(self.thinned, state)
            for watch in self.loop_watches:
                if not judgement.ending and watch.suspects(state, changed):
                    judgement.watch([watch.prop], state)

    def catch_up(self, state: SparseState) -> None:
        if self.unseen and not self.judgement.ending:
            self.judgement.watch(self.sampled(), state, self.unseen)
            self.unseen = set()

    def sampled(self) -> list[WatchedProperty]:
        """Return the thinned properties, except those that a `LoopWatch` tracks at every step."""
        followed = [watch.prop for watch in self.loop_watches if watch.has_seen_all]
        return [prop for prop in self.thinned if prop not in followed]
