"""Try every outcome of a link handler, such as `opened` or `returned`, that iterates over a set.

The checker explores each iteration order of a set, so the handler may have several outcomes. But a
step of the model calls it in the middle of changing links, and cannot branch there. So the whole
step is repeated for each choice sequence, which says which outcome to take at each of these calls.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any

from roamcheck.nodes.values.set_order import order_error
lazy from roamcheck.nodes.calls.built_sets import untried_sequences

MAX_SEQUENCES = 5_000  # per step


class LinkOrders:
    def __init__(self) -> None:
        self.prefix: tuple[int, ...] = ()  # calls beyond its end take their first outcome
        self.widths: list[int] | None = None  # the number of outcomes of each call, during `run`

    def pick(self, count: int) -> int:
        """Return which of `count` outcomes to take. A simulated or real run takes the first."""
        if self.widths is None or count == 1:
            return 0
        position = len(self.widths)
        self.widths.append(count)
        return self.prefix[position] if position < len(self.prefix) else 0

    def run[T](self, step: Callable[..., Iterable[T]], *arguments: Any) -> list[tuple[T, ...]]:
        """Return the results of `step(*arguments)` for each choice sequence. Raises ModelError."""
        outer = self.prefix, self.widths
        sequences: list[tuple[int, ...]] = [()]
        results = []
        try:
            for prefix in sequences:  # the list grows during the loop
                widths: list[int] = []
                self.prefix, self.widths = prefix, widths
                results.append(tuple(step(*arguments)))
                if not widths:  # nearly always
                    break
                sequences += untried_sequences(prefix, widths)
                if len(sequences) > MAX_SEQUENCES:
                    raise order_error(
                        "a link handler", f"in over {MAX_SEQUENCES:,} ways in one step"
                    )
        finally:
            self.prefix, self.widths = outer
        return results
