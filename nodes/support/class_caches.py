"""Cache facts about the user's classes and functions, without keeping old models alive.

Every load of a model file creates its classes anew, and a cached class keeps its whole module
alive. Weak keys would not help: most results refer to their key, and lookups would be slower. So
the caches are emptied whenever a model is built. That may happen during another check, so a caller
must not rely on getting the same object twice.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import lru_cache
from typing import Any, cast

MAX_ENTRIES = 4096
_cleaners: list[Callable[[], None]] = []


def class_cache[Function: Callable[..., Any]](function: Function) -> Function:
    """Cache a function's results until `forget_classes` is called."""
    cached = lru_cache(MAX_ENTRIES)(function)
    on_forget(cached.cache_clear)
    return cast(Function, cached)


def on_forget(cleaner: Callable[[], None]) -> None:
    """Register `cleaner`, a function that empties some cache, for `forget_classes` to call."""
    _cleaners.append(cleaner)


def forget_classes() -> None:
    """Empty all registered caches, so that unused models can be garbage-collected."""
    for cleaner in _cleaners:
        cleaner()
