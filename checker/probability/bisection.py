"""Tighten the bounds on probabilities by bisection, where ordinary iteration is too slow.

Each state's value is its probability of reaching a goal. Iterations converge slowly in a strongly
connected component (SCC) that is rarely left.

So we guess values near the middle of the bounds, and iterate. If no value falls, the guess is a
lower bound, since more iterations would raise it to the solution. If none rises, it is an upper
bound. A few iterations suffice if the SCC's states mix quickly.

An iteration may move a value by only 1e-18. A float near 0.5 would lose that change, but a float
near 0 keeps it. The SCC's values are nearly equal, so we bring them near 0 by subtracting one
offset from all of them. The equations stay valid.

The offset is the value of an often visited state. It cannot be simply the median value, because
most states are reached only after several message losses. Their values differ by far more than an
iteration moves them.
"""

from __future__ import annotations

from copy import copy

import numpy as np

from .iteration import Bounds

MOST_GUESSES = 1200  # enough to come down from 1 to the smallest probabilities


def bisect_scc(bounds: Bounds, scc: int, patience: int) -> None:
    """Tighten an SCC's bounds until they are precise, or `patience` iterations are in vain."""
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
        # Make two different guesses, since a guess that equals the solution is never confirmed.
        low[:] = 0.55 * lower + 0.45 * upper
        high[:] = 0.45 * lower + 0.55 * upper
        low_shift = low[home]
        high_shift = high[home]
        low -= low_shift
        high -= high_shift
        guess.lower[exits] = np.nextafter(bounds.lower[exits] - low_shift, -np.inf)
        guess.upper[exits] = np.nextafter(bounds.upper[exits] - high_shift, np.inf)

        width = upper[home] - lower[home]
        for iteration in range(patience):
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
            # Rounding can keep moving a few values the wrong way, so that no guess is confirmed.
            # So late iterations only lower `low` and only raise `high`. If the guess was right,
            # the values soon stop moving, which confirms it.
            if 2 * iteration >= patience:
                np.minimum(low, old_low, out=low)
                np.maximum(high, old_high, out=high)
        if upper[home] - lower[home] >= 0.9 * width:
            return


def often_visited(bounds: Bounds, states: range) -> int:
    """Return an often visited state of an SCC, by following the likelier outcomes.

    The walk ends on a cycle, or at the state where it would leave the SCC.
    """
    mdp = bounds.mdp
    # Start at the state with the widest interval, which is far from the exits.
    state = states.start + int(np.argmax(bounds.upper[states] - bounds.lower[states]))
    visited = set()
    while state not in visited:
        visited.add(state)
        choices = range(mdp.first_choice[state], mdp.first_choice[state + 1])
        likely = (mdp.lost[c] if bounds.rate[c] > 0.5 else mdp.delivered[c] for c in choices)
        state = next((int(target) for target in likely if target >= states.start), state)
    return state
