"""Solve a Markov chain by eliminating its states, without ever subtracting.

This is Gaussian elimination in the manner of Grassmann, Taksar and Heyman: the chance to leave a
state is the sum of its other transitions, not 1 minus its self-loop. By the matrix-tree theorem,
each unknown is a ratio of sums of products with at most one factor from each row. So a relative
error e in one row changes any unknown by about 2e at most, however rarely a cycle is left. The
relative error of a solution is thus below 10 roundings for each unit of work.
"""

from __future__ import annotations

from decimal import Decimal

from .iteration import Poll

# The transitions that an elimination may add, at about 250 bytes each: a fixed number, and a number
# for each state.
FILL = 1_000_000
FILL_PER_STATE = 10


class OutOfWork(Exception):
    """A `Budget` is used up, or an elimination needs too much memory."""


class Budget:
    """How many more transitions may be computed. Counting, unlike timing, is repeatable."""

    def __init__(self, work: int, poll: Poll) -> None:
        self.work = work
        self.poll = poll
        self.price = 1  # of one transition

    def spend(self, transitions: int) -> None:
        self.poll()
        self.work -= self.price * transitions
        if self.work < 0:
            raise OutOfWork


class EliminatedChain:
    """A Markov chain that is certain to be left, ready to be solved for any rewards.

    By state, `rows` has the probability of each other successor in the chain, and `leaving` that of
    leaving the chain. Both are overwritten. The arithmetic is that of the current decimal context.
    """

    def __init__(
        self, rows: list[dict[int, Decimal]], leaving: list[Decimal], budget: Budget
    ) -> None:
        self._rows = rows
        self._pivots: list[tuple[int, Decimal]] = []  # a state, and the chance that it is left
        self._shares: list[tuple[int, int, Decimal]] = []  # who takes how much of whose reward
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
