"""Narrow the intervals of a rarely left SCC by guessing values near their middle.

Values that a sweep lowers nowhere are lower bounds, since further sweeps would raise them to the
solution; likewise for upper bounds. If the states mix quickly, a guess soon moves the same way in
all of them, however rarely the SCC is left.

It may move by only 1e-18, which would be lost in a float near 0.5. But the states of such an SCC
have nearly the same value, and the equations still hold if one number is subtracted from all
values. So a guess is stored as its difference from that of an often visited state. The median
would not do: most states need several losses, and differ by far more than the guess moves.
"""

from __future__ import annotations

from copy import copy

import numpy as np

from .iteration import Bounds

MOST_GUESSES = 1200  # enough to come down from 1 to the smallest probabilities


def bisect_scc(bounds: Bounds, scc: int, patience: int) -> None:
    """Tighten the bounds of an SCC until they are precise, or `patience` sweeps confirm nothing."""
    states = bounds.states(scc)
    inside = slice(states.start, states.stop)
    exits = bounds.exits(scc)
    guess = copy(bounds)
    guess.is_guess = True
    guess.lower = np.empty(states.stop)
    guess.upper = np.empty(states.stop)
    lower, upper = bounds.lower[inside], bounds.upper[inside]
    low, high = guess.lower[inside], guess.upper[inside]
    home = often_visited(bounds, states) - states.start
    for _ in range(MOST_GUESSES):
        if bounds.is_precise(scc, bounds.tolerance * len(states)):
            return
        # The guesses differ, because one that equals the solution is never confirmed.
        low[:] = 0.55 * lower + 0.45 * upper
        high[:] = 0.45 * lower + 0.55 * upper
        low_shift = low[home]
        high_shift = high[home]
        low -= low_shift
        high -= high_shift
        guess.lower[exits] = np.nextafter(bounds.lower[exits] - low_shift, -np.inf)
        guess.upper[exits] = np.nextafter(bounds.upper[exits] - high_shift, np.inf)

        width = upper[home] - lower[home]
        for sweep in range(patience):
            bounds.poll()
            old_low = low.copy()
            old_high = high.copy()
            guess.iterate(scc, scc + 1, 0)
            if has_risen := (low >= old_low).all():
                np.maximum(lower, np.nextafter(low + low_shift, -np.inf), out=lower)
            if has_fallen := (high <= old_high).all():
                np.minimum(upper, np.nextafter(high + high_shift, np.inf), out=upper)
            if has_risen or has_fallen:
                break
            # While a guess drifts, rounding keeps moving a few states the other way. So in the end
            # only those may move, which soon stops if the drift is stronger.
            if 2 * sweep >= patience:
                np.minimum(low, old_low, out=low)
                np.maximum(high, old_high, out=high)
        if upper[home] - lower[home] >= 0.9 * width:
            return


def often_visited(bounds: Bounds, states: range) -> int:
    """Return a state on the cycle that an SCC is likely to follow, or else where it is left."""
    mdp = bounds.mdp
    # The widest interval is that of a state from which the exits are far.
    state = states.start + int(np.argmax(bounds.upper[states] - bounds.lower[states]))
    visited = set()
    while state not in visited:
        visited.add(state)
        choices = range(mdp.first_choice[state], mdp.first_choice[state + 1])
        likely = (mdp.lost[c] if bounds.rate[c] > 0.5 else mdp.delivered[c] for c in choices)
        state = next((int(target) for target in likely if target >= states.start), state)
    return state
