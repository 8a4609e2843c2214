"""Parse JSON that comes from outside, and word the refusal of any input that is beyond a limit.

This module and `toml.py` lie in the lowest layer because both the checker and the server use them.
Every limit on input is listed in docs/verdicts.md.
"""

from __future__ import annotations

import json
from typing import Any

# Python's default recursion limit, which also bounds the values that a node can log or send.
MAX_JSON_NESTING = 1_000


class LimitError(ValueError):
    """An input is beyond a limit. The message continues a sentence that names the input."""

    @classmethod
    def of_nesting(cls, levels: int) -> LimitError:
        return cls(f"is nested too deeply; at most {levels:,} levels are read")

    @classmethod
    def of_size(cls, size: int, unit: str = "bytes") -> LimitError:
        return cls(f"has over {size:,} {unit}, the most that are read")

    @classmethod
    def of_memory(cls) -> LimitError:
        return cls("does not fit in the available memory")


def parse_json(text: str | bytes, levels: int = MAX_JSON_NESTING, **options: Any) -> Any:
    """Return the data of JSON text, whose size the caller has bounded. Raises ValueError.

    `options` are those of `json.loads`.
    """
    try:
        data = json.loads(text, **options)
    except RecursionError:
        raise LimitError.of_nesting(levels) from None
    except MemoryError:
        raise LimitError.of_memory() from None
    if len(text) > 2 * levels:  # a level takes two brackets, so most lines need no test
        limit_nesting(data, levels)
    return data


def limit_nesting(data: object, levels: int) -> None:
    """Raise LimitError if lists and dicts are nested more than `levels` deep in `data`."""
    containers: list[Any] = [[data]]
    for _ in range(levels + 1):
        containers = [
            item
            for container in containers
            for item in (container.values() if isinstance(container, dict) else container)
            if isinstance(item, dict | list)
        ]
        if not containers:
            return
    raise LimitError.of_nesting(levels)
