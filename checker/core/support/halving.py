"""The cuts that delta debugging tries, for any list that is to be shrunk."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import TypeVar

T = TypeVar("T")


def blocks(current: Callable[[], Sequence[T]]) -> Iterator[Sequence[T]]:
    """Yield the halves of a list that shrinks meanwhile, then its quarters, down to its items."""
    size = len(current())
    while size:
        size = (min(size, len(current())) + 1) // 2
        for end in range(len(current()), 0, -max(size, 1)):
            if block := current()[max(end - size, 0) : end]:
                yield block
        if size == 1:
            return
