"""Rebuild a read-only NumPy array from a saved state.

Saved states name this function by its module path, so moving it would break stored traces.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any


def read_only_array(constructor: Callable[..., Any], arguments: Any, state: Any) -> Any:
    """Rebuild a NumPy array from its pickled parts, and forbid writing to it."""
    value = constructor(*arguments)
    value.__setstate__(state)
    value.flags.writeable = False
    return value
