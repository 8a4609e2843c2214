"""Caches whose keys are the classes and functions of models.

Every load of a model file creates its classes anew, and a class keeps its whole module alive. Weak
keys would not help, since most results refer to their key, and would slow down the lookups. So
these caches are emptied whenever a model is built. That may happen during another check, so
nothing may rely on getting the same object twice.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import lru_cache
from typing import Any, TypeVar, cast

Function = TypeVar("Function", bound=Callable[..., Any])

MAX_ENTRIES = 4096
_cleaners: list[Callable[[], None]] = []


def class_cache(function: Function) -> Function:
    """Cache a function's results until `forget_classes` is called."""
    cached = lru_cache(MAX_ENTRIES)(function)
    on_forget(cached.cache_clear)
    return cast(Function, cached)


def on_forget(cleaner: Callable[[], None]) -> None:
    """Make `forget_classes` call a function that empties a cache of another kind."""
    _cleaners.append(cleaner)


def forget_classes() -> None:
    """Let the garbage collector have the models that are no longer in use."""
    for cleaner in _cleaners:
        cleaner()
