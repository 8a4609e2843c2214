"""Expand a sweep's parameter values, such as `--set n=1..4`, into all their combinations."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence, Set
from itertools import islice, product
from math import prod
from typing import Any

from roamcheck.checker.core.loading.arguments import value_text
from roamcheck.nodes.errors import UsageError

RANGE = re.compile(r"\s*([-+]?\d+(?:_\d+)*)\s*\.\.\s*([-+]?\d+(?:_\d+)*)\s*")
MAX_COMBINATIONS = 100_000
MAX_RANGE_LENGTH = 100  # characters
Combination = dict[str, str]  # parameter name -> unparsed value


def expand_grid(params: Mapping[str, str]) -> list[Combination]:
    """Return every combination of values such as 1..4 and a,b. Raises UsageError."""
    return combine({name: parse_axis(name, text) for name, text in params.items()})


def expand_values(params: Mapping[str, object]) -> list[Combination]:
    """Return every combination of lists of Python values. Raises UsageError."""
    return combine(
        {
            name: [value_text(name, value) for value in as_axis(name, values)]
            for name, values in params.items()
        }
    )


def combine[T](params: Mapping[str, Sequence[T]]) -> list[dict[str, T]]:
    """Return the Cartesian product of the values. Raises UsageError if it is too large."""
    axes = params.values()
    if (size := prod(map(len, axes))) > MAX_COMBINATIONS:
        raise UsageError(
            f"the values of {', '.join(params)} give {size:,} combinations; at most"
            f" {MAX_COMBINATIONS:,} are allowed"
        )
    return [dict(zip(params, values, strict=True)) for values in product(*axes)]


def parse_axis(name: str, text: str) -> list[str]:
    """Return the values of a comma-separated list of values and ranges. Raises UsageError.

    `text` is what follows `--set name=`. For example, "1..3,7" gives "1", "2", "3" and "7".
    """
    values: list[str] = []
    items = [text] if "(" in text else split_values(text)  # commas in parentheses separate nothing
    for item in items:
        if (match := RANGE.fullmatch(item)) is None:
            values.append(item)
            continue
        if len(item) > MAX_RANGE_LENGTH:
            raise UsageError(f"--set {name}: a range has at most {MAX_RANGE_LENGTH} characters")
        first, last = int(match[1]), int(match[2])
        if first > last:
            raise UsageError(f"--set {name}={item} is an empty range; write {last}..{first}")
        if (size := len(values) + last - first + 1) > MAX_COMBINATIONS:
            raise UsageError(
                f"--set {name}={text} has {size:,} values; at most {MAX_COMBINATIONS:,} are allowed"
            )
        values += map(str, range(first, last + 1))
    return values


def split_values(text: str) -> list[str]:
    """Split at the commas that are outside brackets and braces."""
    items: list[str] = []
    depth = 0
    for part in text.split(","):
        items.append(f"{items.pop()},{part}" if depth > 0 else part)
        depth += sum(map(part.count, "[{")) - sum(map(part.count, "]}"))
    return items


def as_axis(name: str, values: Any) -> list[Any]:
    """Return the list of values that the parameter `name` takes, or raise UsageError.

    A string, mapping or scalar is a single value. A set is sorted, for a reproducible order.
    """
    values = from_numpy(values)
    if isinstance(values, str | bytes | Mapping) or not isinstance(values, Iterable):
        return [values]
    axis = [*map(from_numpy, islice(values, MAX_COMBINATIONS + 1))]
    if not 0 < len(axis) <= MAX_COMBINATIONS:
        raise UsageError(f"{name} must have from 1 to {MAX_COMBINATIONS:,} values")
    return sorted(axis, key=repr) if isinstance(values, Set) else axis


def from_numpy(value: Any) -> Any:
    """Return a NumPy or pandas value as a Python value, and any other unchanged."""
    return value.tolist() if hasattr(type(value), "tolist") else value
