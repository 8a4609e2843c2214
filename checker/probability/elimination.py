"""Solve a Markov chain accurately, even if it leaves some cycle only very rarely.

Subtracting nearly equal numbers loses digits. So this is the Gaussian elimination of Grassmann,
Taksar and Heyman, which never subtracts. It computes the probability of leaving a state as the sum
of its other transitions, not as 1 minus its self-loop.

By the matrix-tree theorem, each unknown is a ratio of sums of products with at most one factor from
each row. So a relative error e in one row changes any unknown by about 2e at most. In all, the
relative error is below 10 rounding errors per unit of work that `Budget` counts.
"""

from __future__ import annotations

from decimal import Decimal

from .iteration import Poll

# An elimination may add FILL transitions, plus FILL_PER_STATE per state, of about 250 bytes each.
FILL = 1_000_000
FILL_PER_STATE = 10


class OutOfWork(Exception):
    """A `Budget` is used up, or an elimination needs too much memory."""


class Budget:
    """A limit on the transitions left to compute. Unlike a time limit, it is repeatable."""

    def __init__(self, work: int, poll: Poll) -> None:
        self.work = work
        self.poll = poll
        self.price = 1  # the work charged for one transition

    def spend(self, transitions: int) -> None:
        self.poll()
        self.work -= self.price * transitions
        if self.work < 0:
            raise OutOfWork


class EliminatedChain:
    """A Markov chain with its states eliminated, ready to be solved for any rewards.

    Every path must leave the chain with probability 1. `rows[s]` maps each other state to the
    probability of going there from s, and `leaving[s]` is the probability of leaving the chain.
    Both arguments are overwritten. The arithmetic uses the current decimal context.
    """

    def __init__(
        self, rows: list[dict[int, Decimal]], leaving: list[Decimal], budget: Budget
    ) -> None:
        self._rows = rows
        self._pivots: list[tuple[int, Decimal]] = []  # a state, and the chance that it is left
        # Each entry is (source, state, the fraction of that state's reward which the source gets).
        self._shares: list[tuple[int, int, Decimal]] = []
        self._room = FILL + FILL_PER_STATE * len(rows)
        sources: list[set[int]] = [set() for _ in rows]
        for state, row in enumerate(rows):
            for target in row:
                sources[target].add(state)

        # Eliminating a state joins each source to each target. Cheap states go first, which keeps
        # the rows short.
        remaining = list(reversed(range(len(rows))))
        limit = 2
        while remaining:
            postponed = []
            work = len(remaining)
            for state in remaining:
                joins = len(sources[state]) * len(rows[state])
                if joins > limit:
                    postponed.append(state)
                    continue
                self._eliminate(state, sources, leaving)
                work += joins + len(sources[state]) + len(rows[state])
                if work > 10_000:
                    budget.spend(work)
                    work = 0
            budget.spend(work)
            if 8 * len(postponed) > 7 * len(remaining):
                limit += limit // 2
            remaining = postponed

    def _eliminate(self, state: int, sources: list[set[int]], leaving: list[Decimal]) -> None:
        row = self._rows[state]
        pivot = leaving[state]
        for target, weight in row.items():
            pivot += weight
            sources[target].remove(state)
        self._pivots.append((state, pivot))
        for source in sources[state]:
            joined = self._rows[source]
            share = joined.pop(state) / pivot
            self._shares.append((source, state, share))
            leaving[source] += share * leaving[state]
            for target, weight in row.items():
                if target in joined:
                    joined[target] += share * weight
                elif target != source:
                    joined[target] = share * weight
                    sources[target].add(source)
                    self._room -= 1
        if self._room < 0:
            raise OutOfWork

    def solve(self, rewards: list[Decimal]) -> list[Decimal]:
        """Return each state's expected total of `rewards`, which must not differ in sign."""
        values = rewards.copy()
        for source, state, share in self._shares:
            if values[state]:
                values[source] += share * values[state]
        for state, pivot in reversed(self._pivots):
            total = values[state]
            for target, weight in self._rows[state].items():
                total += weight * values[target]
            values[state] = total / pivot
        return values
