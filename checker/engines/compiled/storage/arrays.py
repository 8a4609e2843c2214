"""Type aliases for NumPy arrays, named after their element type."""

from __future__ import annotations

from typing import Any

import numpy as np
from numpy.typing import NDArray

type U8 = NDArray[np.uint8]
type U16 = NDArray[np.uint16]
type U32 = NDArray[np.uint32]
type U64 = NDArray[np.uint64]
type I32 = NDArray[np.int32]
type I64 = NDArray[np.int64]
type Mask = NDArray[np.bool_]
type Integers = NDArray[np.integer[Any]]  # of any width
# One row per state, with the id of each state variable's value. Ids have 16 bits, or 32 if needed.
type StateVectors = NDArray[np.unsignedinteger[Any]]
