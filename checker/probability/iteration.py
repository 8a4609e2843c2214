"""Bound the probability of reaching a goal in a Markov decision process (MDP), by iteration.

Each state has a lower and an upper bound. Each iteration applies the Bellman equations to both,
until the bounds meet (interval iteration). Every result is rounded outwards, so the bounds are
sound at any moment.

Strongly connected components (SCCs) are solved one at a time. An SCC's *exits* are the outside
states that it leads to.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

import numpy as np

from roamcheck.checker.engines.compiled.storage.arrays import I64, Integers, Mask
from roamcheck.native.extension import iterate_intervals

from .interval import Interval
from .mdp import Mdp

type Poll = Callable[[], None]  # called often in slow work; it may raise KeyboardInterrupt

# native/kernels/probability.pxi has the same constants.
ROUNDING = 2.0**-50  # exceeds the relative error of (1 - p) * a + p * b, with outward rounding
UNDERFLOW = 1e-300  # a bound on the absolute error where floats underflow
NEGLIGIBLE = 1e-280  # a width that counts as 0; far enough above UNDERFLOW to be reached
# A limit on the relative width of intervals. Below it, an SCC counts as solved once its intervals
# are as narrow as those of its exits.
WIDEST = 1e-7


class Bounds:
    """A lower and an upper bound on the optimal probability of each state of an MDP.

    The MDP must have no end components, in which a scheduler could stay forever. SCC i has the
    states from `first_state[i]` up to `first_state[i + 1]`, and leads only to lower SCCs. Only the
    states with `is_entry` are read from outside their SCC, and must become precise.
    """

    def __init__(
        self,
        mdp: Mdp,
        first_state: I64,
        is_entry: Mask,
        rates: Sequence[float],
        maximize: bool,
        poll: Poll,
    ) -> None:
        self.mdp = mdp
        self.first_state = first_state
        self.is_entry = is_entry
        self.maximize = maximize
        self.poll = poll
        self.rate = np.zeros(len(mdp.rate_index))  # by choice
        is_lossy = mdp.delivered != mdp.lost
        self.rate[is_lossy] = used = np.asarray(rates, float)[mdp.rate_index[is_lossy]]
        if not ((used > 0) & (used < 1)).all():
            raise ValueError(f"expected rates strictly between 0 and 1, found {rates}")
        self.lower = np.zeros(mdp.states)
        self.upper = np.ones(mdp.states)
        self.is_guess = False  # if so, the values need not be bounds, and iterating may loosen them
        # The relative width that an SCC may add for each of its states. Widths add up along a path.
        self.tolerance = min(1e-13, WIDEST / mdp.states)

    def interval(self, state: int) -> Interval:
        return Interval(float(self.lower[state]), float(self.upper[state]))

    def iterate(self, first_scc: int, end_scc: int, patience: int) -> int:
        """Solve a range of SCCs. Return the first that converges too slowly, or else `end_scc`.

        An SCC is too slow if `patience` iterations do not halve its widest interval. With a
        patience of 0, each SCC gets one iteration. A state's value is a weighted average of the
        exits' values. So it starts within their range, and need not become more precise than they
        are.
        """
        return iterate_intervals(
            self.mdp.first_choice,
            self.mdp.delivered,
            self.mdp.lost,
            self.rate,
            self.first_state,
            self.is_entry,
            self.lower,
            self.upper,
            self.maximize,
            self.tolerance,
            first_scc,
            end_scc,
            patience,
            self.is_guess,
        )

    def is_precise(self, scc: int, relative_width: float) -> bool:
        states = self.states(scc)
        inside = slice(states.start, states.stop)
        lower, upper = self.lower[inside], self.upper[inside]
        is_narrow = upper - lower <= relative_width * upper + NEGLIGIBLE
        return bool(is_narrow[self.is_entry[inside]].all())

    def states(self, scc: int) -> range:
        return range(self.first_state[scc], self.first_state[scc + 1])

    def exits(self, scc: int) -> Integers:
        """Return the states outside an SCC that it leads to, in order."""
        start, stop = self.first_state[scc : scc + 2]
        choices = slice(self.mdp.first_choice[start], self.mdp.first_choice[stop])
        targets = np.concatenate([self.mdp.delivered[choices], self.mdp.lost[choices]])
        return np.unique(targets[targets < start])
