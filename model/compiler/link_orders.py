"""Try every outcome of a link handler, such as `opened` or `returned`, that iterates over a set.

The checker explores each iteration order of a set, so the handler may have several outcomes. But a
step of the model calls it in the middle of changing links, and cannot branch there. So the whole
step is repeated for each *tape*: a tuple that says which outcome to take at each of these calls.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any

from roamcheck.nodes.values.set_order import order_error

MAX_TAPES = 5_000  # per step


class LinkOrders:
    def __init__(self) -> None:
        self.tape: tuple[int, ...] = ()  # calls beyond the tape's end take their first outcome
        self.widths: list[int] | None = None  # the number of outcomes of each call, during `run`

    def pick(self, count: int) -> int:
        """Return which of `count` outcomes to take. A simulated or real run takes the first."""
        if self.widths is None or count == 1:
            return 0
        position = len(self.widths)
        self.widths.append(count)
        return self.tape[position] if position < len(self.tape) else 0

    def run[T](self, step: Callable[..., Iterable[T]], *arguments: Any) -> list[tuple[T, ...]]:
        """Return the results of `step(*arguments)` under each tape. Raises ModelError."""
        outer = self.tape, self.widths
        tapes: list[tuple[int, ...]] = [()]
        results = []
        try:
            for tape in tapes:  # the list grows during the loop
                widths: list[int] = []
                self.tape, self.widths = tape, widths
                results.append(tuple(step(*arguments)))
                if not widths:  # nearly always
                    break
                taken = tape + (0,) * len(widths)
                for position in range(len(tape), len(widths)):
                    tapes += [(*taken[:position], other) for other in range(1, widths[position])]
                if len(tapes) > MAX_TAPES:
                    raise order_error("a link handler", f"in over {MAX_TAPES:,} ways in one step")
        finally:
            self.tape, self.widths = outer
        return results
