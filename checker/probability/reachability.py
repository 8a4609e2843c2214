"""Bound the greatest probability of reaching a goal in a Markov decision process (MDP).

First, graph analysis finds the states whose probability is exactly 0 or 1. It also merges each
maximal end component into one state. The equations then have one solution, which can be approached
from above and below.

Next, `iteration.py` solves the strongly connected components (SCCs), successors first. That takes
about 1/p iterations if a cycle is left with probability p. So a slow SCC is handed to
`bisection.py` and `policy_iteration.py`. If these give up too, the bounds stay wide.

The least probability of missing the goal is solved separately, since 1 minus a large probability
would lose its digits.
"""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np

from roamcheck.checker.engines.compiled.storage.arrays import Mask

from .bisection import bisect_scc
from .interval import Interval
from .iteration import WIDEST, Bounds, Poll
from .mdp import Mdp, attractor, end_components, sccs
from .policy_iteration import solve_scc

# The first three states of the simplified MDP. MISS and HIT have no choices.
MISS, HIT, START = range(3)

# How many iterations may pass without halving an SCC's intervals. Policy iteration costs thousands.
PATIENCE = 24
GUESS_PATIENCE = 512
LAST_PATIENCE = 4096  # when policy iteration has given up

SMALL_SCC = 500  # up to this many states, elimination is cheap for any shape of SCC


class SolveInterrupted(KeyboardInterrupt):
    """Raised on Ctrl-C while solving. `interval` holds sound bounds, which may be wide."""

    def __init__(self, interval: Interval) -> None:
        super().__init__()
        self.interval = interval


class Reachability:
    """The problem of reaching `goal` from `initial` with only the `allowed` choices.

    A state without an allowed choice misses the goal. The graph is analysed once, for all loss
    rates.
    """

    def __init__(self, mdp: Mdp, initial: int, goal: Mask, allowed: Mask) -> None:
        mdp = mdp.quotient(np.arange(mdp.states), allowed & ~goal[mdp.source])
        may_hit = attractor(mdp, goal, by_every_choice=False)
        self._initial = HIT if goal[initial] else MISS
        if goal[initial] or not may_hit[initial]:
            return

        is_open = may_hit[mdp.source]
        component, stays = end_components(mdp, is_open)
        block = START + np.where(component < 0, np.arange(mdp.states), mdp.states + component)
        block[~may_hit] = MISS
        block[goal] = HIT
        mdp = mdp.quotient(block, is_open & ~stays)
        initial = block[initial]

        # Without end components, a scheduler that can avoid MISS is certain to reach HIT.
        may_miss = attractor(mdp, np.arange(mdp.states) == MISS, by_every_choice=True)
        if not may_miss[initial]:
            self._initial = HIT
            return
        block = np.where(may_miss, START + np.cumsum(may_miss), HIT)
        block[[MISS, initial]] = MISS, START
        self._sort(_without_self_loops(mdp.quotient(block, may_miss[mdp.source])))

    def _sort(self, mdp: Mdp) -> None:
        """Keep the states that START reaches, and number them SCC by SCC, successors first."""
        scc, rank = sccs(mdp)
        is_reached = scc <= scc[START]
        order = np.flatnonzero(is_reached)
        order = order[np.argsort(scc[order] * mdp.states + rank[order])]
        position = np.zeros(mdp.states, np.int64)
        position[order] = np.arange(len(order))
        self._mdp = mdp = mdp.quotient(position, is_reached[mdp.source])
        self._initial = int(position[START])
        scc = scc[order]
        self._first_state = np.searchsorted(scc, np.arange(scc[-1] + 2))
        self._is_entry = np.arange(mdp.states) == self._initial
        for target in (mdp.delivered, mdp.lost):
            self._is_entry[target[scc[target] != scc[mdp.source]]] = True

    def greatest_hit(self, rates: Sequence[float], poll: Poll) -> Interval:
        """Bound the greatest probability of reaching the goal. Only an exact 0 or 1 has width 0."""
        return self._solve(rates, poll, maximize=True)

    def least_miss(self, rates: Sequence[float], poll: Poll) -> Interval:
        """Bound the least probability of missing the goal, accurately even if it is tiny."""
        return self._solve(rates, poll, maximize=False)

    def _solve(self, rates: Sequence[float], poll: Poll, *, maximize: bool) -> Interval:
        counted = HIT if maximize else MISS
        if self._initial in (MISS, HIT):
            return Interval(float(self._initial == counted), float(self._initial == counted))
        bounds = Bounds(self._mdp, self._first_state, self._is_entry, rates, maximize, poll)
        bounds.lower[counted] = 1
        bounds.upper[MISS + HIT - counted] = 0
        scc = START  # MISS and HIT are SCCs of their own
        end = len(self._first_state) - 1
        try:
            while (scc := bounds.iterate(scc, end, PATIENCE)) < end:
                _solve_slow_scc(bounds, scc)
                scc += 1
            poll()
        except KeyboardInterrupt:
            bounds.iterate(scc, end, 0)  # carries what is known to the initial state
            raise SolveInterrupted(bounds.interval(self._initial)) from None
        return bounds.interval(self._initial)


def _solve_slow_scc(bounds: Bounds, scc: int) -> None:
    """Tighten the bounds of an SCC on which ordinary iteration is too slow.

    Bisection suits an SCC whose states mix quickly. Policy iteration suits a small or narrow one.
    """
    if len(bounds.states(scc)) > SMALL_SCC:
        bisect_scc(bounds, scc, GUESS_PATIENCE)
        bounds.iterate(scc, scc + 1, PATIENCE)
        if bounds.is_precise(scc, WIDEST):
            return
    if not solve_scc(bounds, scc):
        bisect_scc(bounds, scc, LAST_PATIENCE)
        bounds.iterate(scc, scc + 1, LAST_PATIENCE)


def _without_self_loops(mdp: Mdp) -> Mdp:
    """Return the MDP with each self-loop replaced by its choice's other outcome.

    A scheduler could repeat the choice until that outcome occurs.
    """
    delivered = np.where(mdp.delivered == mdp.source, mdp.lost, mdp.delivered)
    lost = np.where(mdp.lost == mdp.source, mdp.delivered, mdp.lost)
    return Mdp(mdp.first_choice, delivered, lost, mdp.rate_index)
