"""Helpers for using Hypothesis as a quiet generator of random inputs, rather than to run tests."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import cache
from pathlib import Path
from typing import Any

from hypothesis import HealthCheck, Phase, Verbosity, currently_in_test_context, given, settings
from hypothesis import strategies as st
from hypothesis.configuration import set_hypothesis_home_dir, storage_directory
from hypothesis.database import ExampleDatabase

# Hypothesis favours integers that are among its own constants or those of loaded modules. Adding
# this offset moves a range away from them, and so avoids that bias.
DRAW_OFFSET = 1_700_000_000_000


def quiet_settings(
    examples: int, phases: Sequence[Phase], database: ExampleDatabase | None = None
) -> settings:
    """Return settings under which Hypothesis prints nothing and never gives up.

    Any setting left out here would come from the user's profile, which is meant for other tests.
    """
    newer: dict[str, Any] = {"observability": False} if hasattr(settings, "observability") else {}
    return settings(
        backend="hypothesis",
        derandomize=False,
        max_examples=examples,
        database=database,
        deadline=None,
        phases=phases,
        verbosity=Verbosity.quiet,
        suppress_health_check=list(HealthCheck),
        report_multiple_bugs=False,
        print_blob=False,
        **newer,
    )


def nestable_given(strategy: st.SearchStrategy[Any]) -> Callable[[Any], Callable[[], None]]:
    """Return `given(strategy)`, even if this is called inside a user's own Hypothesis test.

    Hypothesis refuses nested tests to avoid shrinking within shrinking, but ours never shrink. Its
    check is per thread, so the decorator is created on another thread. The examples still run in
    this one.
    """
    if not currently_in_test_context():
        return given(strategy)
    with ThreadPoolExecutor(1) as pool:
        return pool.submit(lambda: given(strategy)).result()


@contextmanager
def without_cache_folder() -> Iterator[None]:
    """Keep Hypothesis from creating its `.hypothesis` folder within this block.

    The setting is restored afterwards, since the caller's own tests may need that folder.
    """
    home = storage_directory(intent_to_write=False)
    set_hypothesis_home_dir(os.devnull)
    try:
        yield
    finally:
        # The type of `home` depends on the version of Hypothesis.
        set_hypothesis_home_dir(home if isinstance(home, Path) else home.path)


def draw_item[T](draw: st.DrawFn, items: Sequence[T]) -> T:
    """Draw one of `items`, shrinking towards the first. A single item needs no draw."""
    return items[draw(offset_integers(len(items))) - DRAW_OFFSET] if len(items) > 1 else items[0]


@cache
def offset_integers(n: int) -> st.SearchStrategy[int]:
    """Return a strategy for the `n` integers that start at `DRAW_OFFSET`."""
    return st.integers(DRAW_OFFSET, DRAW_OFFSET + n - 1)
