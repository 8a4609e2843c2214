"""Bound the probabilities in a rarely left part of a Markov decision process, by policy iteration.

Ordinary iteration is too slow in such a strongly connected component (SCC). A *policy* fixes one
choice in each state. Its probability, from `elimination.py`, is a lower bound on the maximum. (To
minimize, we maximize the negation.)

An upper bound must show that no policy is better. Rounding can hide a tiny gain, which may be
collected 1e18 times before the SCC is left. So each visit to a state with several choices earns a
tiny bonus reward. We improve the policy until its value, with bonuses, beats every other choice by
more than the rounding error. That value is an upper bound.

The bonuses must be well above the rounding error, yet add up to less than the tolerance. So we use
decimals with enough digits, which also avoids underflow.
"""

from __future__ import annotations

from collections.abc import Iterable
from decimal import MAX_EMAX, MIN_EMIN, Context, Decimal, localcontext
from itertools import pairwise

import numpy as np

from roamcheck.checker.support.collector import gc_disabled

from .elimination import Budget, EliminatedChain, OutOfWork
from .iteration import ROUNDING, UNDERFLOW, Bounds

FIRST_DIGITS = 57  # the initial precision; these digits fill three machine words
MOST_DIGITS = 4000
LOST_DIGITS = 15  # digits that an elimination may lose to rounding; enough for 1e12 units of work
# The work allowed for one SCC: a fixed part, and a part for each choice.
WORK = 20_000_000
WORK_PER_CHOICE = 100

ZERO = Decimal(0)

# The successor if delivered, the successor if lost, and the loss rate.
Choice = tuple[int, int, float]


def solve_scc(bounds: Bounds, scc: int) -> bool:
    """Tighten the bounds of an SCC. Return False if that ran out of work or digits."""
    unbounded = Context(prec=FIRST_DIGITS, Emin=MIN_EMIN, Emax=MAX_EMAX)
    with localcontext(unbounded) as context, gc_disabled(may_collect=False):
        try:
            return _PolicyIteration(bounds, scc, context).run()
        except OutOfWork:
            return False


class _PolicyIteration:
    """Policy iteration on one SCC.

    Its states are numbered from 0, followed by its *exits*: the outside states that it leads to.
    """

    def __init__(self, bounds: Bounds, scc: int, context: Context) -> None:
        self.bounds = bounds
        self.scc = scc
        self.states = states = bounds.states(scc)
        self.context = context
        self.sign = 1 if bounds.maximize else -1
        self.entries = np.flatnonzero(bounds.is_entry[states.start : states.stop])

        first = bounds.mdp.first_choice[states.start : states.stop + 1]
        span = slice(first[0], first[-1])
        rate = bounds.rate[span]
        targets = np.array([bounds.mdp.delivered[span], bounds.mdp.lost[span]])
        is_exit = targets < states.start
        exits = bounds.exits(scc)
        local = targets - states.start
        local[is_exit] = len(states) + np.searchsorted(exits, targets[is_exit])

        worst, best = (bounds.lower, bounds.upper)[:: self.sign]
        self.worst_exits = list(map(Decimal, (self.sign * worst[exits]).tolist()))
        self.best_exits = list(map(Decimal, (self.sign * best[exits]).tolist()))

        # Start from the choices that interval iteration has found best so far.
        scores = self.sign * ((1 - rate) * worst[targets[0]] + rate * worst[targets[1]])
        order = np.lexsort((-scores, bounds.mdp.source[span]))
        choices: list[Choice] = list(
            zip(*local[:, order].tolist(), rate[order].tolist(), strict=True)
        )
        ends = (first - first[0]).tolist()
        self.choices = [tuple(dict.fromkeys(choices[i:j])) for i, j in pairwise(ends)]
        self.policy = [choices[0] for choices in self.choices]

        self.budget = Budget(WORK + WORK_PER_CHOICE * len(rate), bounds.poll)
        self.choice_count = len(rate)
        self.rates = set(rate.tolist())
        self.set_digits(FIRST_DIGITS)

    def set_digits(self, digits: int) -> None:
        self.context.prec = digits
        self.error = Decimal(10) ** (LOST_DIGITS - digits)  # the relative error of any value
        self.weights = {rate: (1 - Decimal(rate), +Decimal(rate)) for rate in self.rates}
        self.budget.price = 1 + (digits // 200) ** 2

    def run(self) -> bool:
        has_choice = [len(choices) > 1 for choices in self.choices]
        tolerance = Decimal(self.bounds.tolerance * len(self.states))
        # A state's bonus is `fraction` of its best value so far, from `records`. `fraction` only
        # falls and `records` only rise, or else the policies could cycle.
        fraction = tolerance
        records: list[Decimal] = []
        has_paid = False
        while True:
            chain = self.eliminate()
            values = chain.solve(self.rewards(self.worst_exits))
            self.store(values, is_attained=True)
            if self.bounds.is_precise(self.scc, float(tolerance)):
                return True
            if self.best_exits != self.worst_exits:
                values = chain.solve(self.rewards(self.best_exits))
            if not any(has_choice):
                break

            records = list(map(max, records or values, values))
            sizes = [abs(r) if pays else ZERO for r, pays in zip(records, has_choice, strict=True)]
            totals = chain.solve(sizes)
            scales = map(abs, records if self.bounds.maximize else values)  # the greater magnitudes
            visits = max((t / s for t, s in zip(totals, scales, strict=True) if s), default=ZERO)
            needed = tolerance / visits / 100 if fraction * visits > tolerance else fraction
            if needed < 100 * self.error:
                # Improve before adding digits: a poor policy may stay in the SCC far longer.
                if not has_paid and self.improve(values, [ZERO] * len(values), doubt=-1):
                    continue
                digits = max(2 * self.context.prec, 2 * LOST_DIGITS - needed.adjusted())
                if digits > MOST_DIGITS:
                    return False
                self.set_digits(digits)
                continue

            fraction = needed
            has_paid = True
            values = [v + fraction * t for v, t in zip(values, totals, strict=True)]
            if not self.improve(values, [fraction * size for size in sizes], doubt=1):
                break
        self.store(values, is_attained=False)
        return True

    def eliminate(self) -> EliminatedChain:
        """Return the Markov chain of the policy."""
        count = len(self.states)
        rows: list[dict[int, Decimal]] = []
        leaving = []
        for delivered, lost, rate in self.policy:
            delivery, loss = self.weights[rate]
            row = {lost: loss, delivered: delivery}  # a certain choice has a rate of 0
            rows.append(row)
            leaves = row.pop(delivered) if delivered >= count else ZERO
            leaves += row.pop(lost, ZERO) if lost >= count else ZERO
            leaving.append(leaves)
        return EliminatedChain(rows, leaving, self.budget)

    def rewards(self, exits: list[Decimal]) -> list[Decimal]:
        """Return what each state gains by leaving the SCC in one step of the policy."""
        count = len(self.states)
        rewards = [ZERO] * count
        for state, (delivered, lost, rate) in enumerate(self.policy):
            if delivered >= count:
                rewards[state] += self.weights[rate][0] * exits[delivered - count]
            if lost >= count:
                rewards[state] += self.weights[rate][1] * exits[lost - count]
        return rewards

    def improve(self, values: list[Decimal], bonuses: list[Decimal], doubt: int) -> bool:
        """Switch the policy to better choices, and return whether there were any.

        `doubt` settles ties within the rounding error: 1 switches, and -1 keeps the old choice.
        """
        values = values + self.best_exits
        margin = 1 - doubt * self.sign * 10 * self.error
        states = range(len(self.states))
        if not self.switch(states, values, bonuses, margin):
            return False
        self.switch(reversed(states), values, bonuses, margin)
        return True

    def switch(
        self, states: Iterable[int], values: list[Decimal], bonuses: list[Decimal], margin: Decimal
    ) -> bool:
        """Switch each of `states` to its best choice, and return whether any has switched.

        Each switch raises `values` in place, so that one pass can improve a whole path.
        """
        self.budget.spend(self.choice_count)
        weights = self.weights
        # No value can exceed the best exit's. Do not switch states that have that value, or the
        # policy would loop among them to collect bonuses.
        ceiling = max(self.best_exits)
        has_switched = False
        for state in states:
            choices = self.choices[state]
            if len(choices) == 1 and not has_switched:
                continue
            best = values[state] * margin
            if best >= ceiling:
                continue
            for choice in choices:
                delivered, lost, rate = choice
                value = values[delivered]
                if rate:
                    delivery, loss = weights[rate]
                    value = delivery * value + loss * values[lost]
                if value > best:
                    best = value
                    self.policy[state] = choice
                    values[state] = value + bonuses[state]
                    has_switched = True
        return has_switched

    def store(self, values: list[Decimal], *, is_attained: bool) -> None:
        """Tighten `bounds` with `values`.

        If `is_attained`, some policy achieves these values. Otherwise no policy beats them.
        """
        states = self.entries + self.states.start
        found = np.abs([float(values[entry]) for entry in self.entries.tolist()])
        lower, upper = self.bounds.lower, self.bounds.upper
        if is_attained == self.bounds.maximize:
            lower[states] = np.maximum(lower[states], found * (1 - ROUNDING) - UNDERFLOW)
        else:
            upper[states] = np.minimum(upper[states], found * (1 + ROUNDING) + UNDERFLOW)
