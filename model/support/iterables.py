"""Copy the iterators that users pass to `Network` and `Change` into lists that can be reread."""

from __future__ import annotations

import sys
from collections.abc import Iterable, Iterator, Mapping
from itertools import islice
from typing import Any

from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.support.class_caches import on_forget

from .text import stable_repr

MAX_ITEMS = 100_000
MAX_DRAINED = 1024
# Each consumed iterator with its items, keyed by the iterator's `id`. The latest used comes last.
_drained: dict[int, tuple[Iterator[object], tuple[object, ...]]] = {}


def materialize(value: Any, where: str, depth: int = 1) -> Any:
    """Return `value` with lazy iterables replaced by lists, `depth` levels deep.

    Anything else is returned as it is, and validated when the network is compiled. That includes
    callables, which are moves or properties. A set is sorted if `depth` is above 1. `where` names
    the argument in errors.
    """
    # Most keywords keep their default, and a hunt makes several networks for each run.
    if not depth or value is None or (type(value) is tuple and not value):
        return value
    if isinstance(value, str | Mapping) or not isinstance(value, Iterable) or callable(value):
        return value
    if isinstance(value, set | frozenset):  # traces need the same order under every hash seed
        return (
            value
            if depth == 1
            else sorted(value, key=lambda v: getattr(v, "__name__", stable_repr(v)))
        )
    items = value if isinstance(value, list | tuple) else drain(iter(value))
    if items is not value and len(items) > MAX_ITEMS:
        raise ModelError(f"{where} yields more than {MAX_ITEMS:,} items; pass a finite iterable")
    copies = [materialize(item, where, depth - 1) for item in items]
    # A list or tuple in which nothing was replaced keeps its identity and type.
    if items is value and all(a is b for a, b in zip(copies, items, strict=True)):
        return value
    return copies


def drain(iterator: Iterator[object]) -> tuple[object, ...]:
    """Return the iterator's items, even if another keyword or network has just consumed them."""
    entry = _drained.pop(id(iterator), None) or (iterator, (*islice(iterator, MAX_ITEMS + 1),))
    _drained[id(iterator)] = entry
    for oldest in [*_drained][:-MAX_DRAINED]:
        _drained.pop(oldest, None)
    return entry[1]


def forget_unused_iterators() -> None:
    """Drop cached iterators that nothing else refers to, since their items keep a model alive."""
    # Measure the reference count of an object that only a tuple holds: it varies between Pythons.
    probe = (object(),)
    for address, entry in [*_drained.items()]:
        if sys.getrefcount(entry[0]) == sys.getrefcount(probe[0]):
            _drained.pop(address, None)


on_forget(forget_unused_iterators)
