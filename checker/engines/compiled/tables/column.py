"""Growable Python lists with a NumPy copy, which the native search code can read."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import chain
from typing import Any

import numpy as np
from numpy.typing import DTypeLike, NDArray

INITIAL_CAPACITY = 1024


def tuples_to_array(
    tuples: Sequence[tuple[int, ...]], width: int, dtype: DTypeLike
) -> NDArray[Any]:
    """Convert tuples of length `width` to a 2-D array, twice as fast as `np.array`."""
    return np.fromiter(chain.from_iterable(tuples), dtype, width * len(tuples)).reshape(-1, width)


class Column:
    """A growable list with a lazily synchronized array copy."""

    def __init__(self, dtype: DTypeLike, width: int | None = None) -> None:
        """Create an empty column of tuples of `width` numbers, or of numbers if `width` is None."""
        self.width = 1 if width is None else width
        self.items: list[Any] = []  # numbers, or tuples of them
        shape = (INITIAL_CAPACITY,) if width is None else (INITIAL_CAPACITY, width)
        self._array = np.zeros(shape, dtype)
        self._synced = 0  # the number of items already copied to the array

    def append(self, value: Any) -> int:
        """Append a value and return its index."""
        self.items.append(value)
        return len(self.items) - 1

    def extend(self, values: Sequence[Any]) -> tuple[int, int]:
        """Append values and return the start and end of their indices."""
        start = len(self.items)
        self.items.extend(values)
        return start, len(self.items)

    def __getitem__(self, index: int) -> Any:
        return self.items[index]

    def __setitem__(self, index: int, value: Any) -> None:
        self.items[index] = value
        if index < self._synced:
            self._array[index] = value

    @property
    def array(self) -> NDArray[Any]:
        """The items as an array, followed by unused capacity."""
        if self._synced < len(self.items):
            while len(self.items) > len(self._array):
                self._array = np.concatenate([self._array, np.zeros_like(self._array)])
            new = self.items[self._synced :]
            if self.width > 1:
                self._array[self._synced : len(self.items)] = tuples_to_array(
                    new, self.width, self._array.dtype
                )
            else:
                self._array[self._synced : len(self.items)] = new
            self._synced = len(self.items)
        return self._array
