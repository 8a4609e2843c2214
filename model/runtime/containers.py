"""Read and replace the items of lists, dicts and other containers, bypassing subclass methods."""

from __future__ import annotations

from collections import OrderedDict, deque
from typing import Any

CONTAINERS = (OrderedDict, dict, list, set, deque, bytearray)


def container_base(value: object) -> Any:
    return next(base for base in CONTAINERS if isinstance(value, base))


def content_of(container: Any) -> tuple[Any, ...] | bytes:
    """Return a container's items, without calling the methods of a subclass."""
    base = container_base(container)
    if base is bytearray:
        return bytes(container)
    return tuple(base.items(container) if issubclass(base, dict) else base.__iter__(container))


def refill(container: Any, items: Any) -> None:
    """Replace a container's items by those that `content_of` returned."""
    base = container_base(container)
    base.clear(container)
    if issubclass(base, dict):
        for key, value in items:
            base.__setitem__(container, key, value)
    else:
        (base.update if base is set else base.extend)(container, items)
