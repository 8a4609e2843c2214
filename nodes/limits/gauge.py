"""Measure whether the nodes in a check come near the limits in their code, such as a window size.

If a queue never gets near its limit, the code for a full queue is untested. A check that passes
lists such limits.

Tracing each comparison would slow every step. So for `len(self.queue) < 64`, we measure `queue` in
the nodes instead. In doubt a limit counts as near, so that no report is false. If we cannot tell
what to measure for a large limit, it is listed as uncertain.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Collection, Iterable, Iterator
from itertools import chain, compress, repeat
from math import inf
from operator import is_
from typing import Any

from roamcheck.nodes.analysis.origins import is_user_code, short_path
from roamcheck.nodes.recording import Recorder, WatchedFunction
from roamcheck.nodes.support.inspection import (
    DICTS,
    contents_of,
    is_a,
    own_dict,
    stored_attribute,
    tuple_fields,
)

from .reading import Limit
from .screening import LARGE

CONTAINERS = (list, tuple, set, frozenset, *DICTS, deque)
TEXTS = (str, bytes, bytearray)
DEPTH = 3  # the levels of nesting to inspect, enough for a table of rows that each have a queue
# Looking for an attribute searches the whole node. After this many failures, the attribute is
# assumed to belong to a message, and is no longer sought.
MAX_MISSES = 200


class Gauge:
    """Records which limits the observed nodes have come near.

    `seen` and `near` hold indices into `limits`, so that the results of several processes can be
    merged.
    """

    def __init__(self, limits: Iterable[Limit]) -> None:
        self.limits = [limit for limit in limits if limit.attributes or is_suspect(limit)]
        self.measured = [index for index, limit in enumerate(self.limits) if limit.attributes]
        self.seen: set[int] = set()  # the limits with an attribute that was found in a node
        self.near: set[int] = set()
        self.found: set[tuple[type, str]] = set()
        self.misses: Counter[tuple[type, str]] = Counter()

    def open_limits(self, kind: type) -> list[int]:
        """Return the indices of the limits that apply to a node class and are not yet `near`."""
        return [
            index
            for index in self.measured
            if index not in self.near and self.limits[index].owner in ("", kind.__name__)
        ]

    def observe(self, node: object) -> None:
        for index in self.open_limits(type(node)):
            limit = self.limits[index]
            total = 0.0  # the code may add its attributes up
            for name in limit.attributes:
                key = type(node), name
                if key not in self.found and self.misses[key] > MAX_MISSES:
                    continue
                if parts := [*named(node, name, DEPTH)]:
                    self.found.add(key)
                    self.seen.add(index)
                    total += max(progress(part, limit) for part in parts)
                else:
                    self.misses[key] += 1
            # One below the limit counts as near, since the step that reaches it may also reset the
            # count. If one step can add a lot (`is_budget`), half the limit is near. For example,
            # two messages of 600 bytes are one step from exceeding 1,400.
            if total >= (limit.value // 2 if limit.is_budget else limit.value - 1):
                self.near.add(index)

    def observations(self) -> list[tuple[str, ...]]:
        return [("limit", str(n), "near" if n in self.near else "far") for n in sorted(self.seen)]

    def merge(self, index: str, distance: str) -> None:
        """Record that another gauge has measured limit number `index`.

        `distance` is "near" if a node came near that limit.
        """
        self.seen.add(int(index))
        if distance == "near":
            self.near.add(int(index))

    def far(self, executed: Collection[tuple[str, int]] = ()) -> list[Limit]:
        """Return the limits that no node is known to have come near, one for each line and value.

        A limit whose attributes were never found in a node is returned without attributes.
        `executed` has the file and number of each line that is known to have run.
        """
        near = {self.limits[index].place for index in self.near}
        near.update(each.place for each in self.limits if (each.file, each.branch) in executed)
        far = {each.place: each._replace(attributes=()) for each in self.limits if is_suspect(each)}
        far |= {self.limits[index].place: self.limits[index] for index in sorted(self.seen)}
        return [far[place] for place in sorted(far.keys() - near)]


def is_suspect(limit: Limit) -> bool:
    """Return whether a limit is large and plausible enough to report without a measurement."""
    return limit.value >= LARGE and not limit.is_unrelated


def executed_lines(
    functions: Iterable[WatchedFunction], recorder: Recorder
) -> set[tuple[str, int]]:
    """Return the file and number of each line that has run, as `Gauge.far` takes them."""
    files = {function.key: short_path(function.code.co_filename) for function in functions}
    return {(files[key], line) for key, line in recorder.lines if key in files}


def progress(value: Any, limit: Limit) -> float:
    """Return how far the value of an attribute has come towards a limit."""
    if limit.is_countdown:
        return limit.value - value if type(value) is int else inf
    if limit.is_budget and type(value) is int:  # as in `self.size + len(message)`
        return abs(value)
    largest = extent(value, limit.is_size, DEPTH)
    return max(largest, weight(value, limit.is_size, DEPTH)) if limit.is_budget else largest


def weight(value: Any, is_size: bool, depth: int) -> int:
    """Return the total size of a value's parts. Ints add their magnitude, unless `is_size`."""
    if type(value) is int:
        return 0 if is_size else abs(value)
    if type(value) in TEXTS:
        return len(value)
    parts = [*(members(value) if is_a(value, CONTAINERS) else attributes(value).values())]
    return sum(max(weight(part, is_size, depth - 1), 1) if depth else 1 for part in parts)


def attributes(value: Any) -> dict[str, Any]:
    kind = type(value)
    if names := tuple_fields(kind):
        return dict(zip(names, value, strict=True))
    if kind.__module__ == "builtins":
        return {}
    slots = (name for base in kind.__mro__ for name in vars(base).get("__slots__", ()))
    return {name: stored_attribute(value, name) for name in slots} | {**own_dict(value)}


def members(container: Any) -> Iterable[Any]:
    if is_a(container, frozendict):
        return frozendict.values(container)
    return dict.values(container) if is_a(container, dict) else contents_of(container)


def named(value: Any, name: str, depth: int) -> Iterator[Any]:
    """Yield the attribute `name` of `value`, or else of the objects inside `value`."""
    own = attributes(value)
    if name in own:
        yield own[name]
    elif depth:
        for part in members(value) if is_a(value, CONTAINERS) else own.values():
            if type(part) not in (str, int):
                yield from named(part, name, depth - 1)


def extent(value: Any, is_size: bool, depth: int) -> float:
    """Return the greatest length (if `is_size`) or number in a value, or `inf` if it is unknown."""
    if is_a(value, CONTAINERS):
        parts = [*members(value)]
        return max(len(parts) if is_size else 0, greatest_extent(parts, is_size, depth - 1))
    if type(value) in TEXTS:
        return len(value) if is_size else 0
    if value is None or (is_size and (depth < DEPTH or type(value) is int)):
        return 0
    if is_size and is_user_code(type(value)) and (held := attributes(value)):  # it has a `__len__`
        return sum(extent(part, is_size, depth - 1) for part in held.values())
    return abs(value) if type(value) in (int, bool) else inf  # such as a time, or a symbolic number


def greatest_extent(parts: list[Any], is_size: bool, depth: int) -> float:
    """Return the greatest `extent` among the members of a container.

    A long run may measure a queue of a thousand messages after each step. So the usual members,
    which are tuples, ints and strings, are handled in bulk.
    """
    if depth < 0:
        return 0
    largest: float = 0
    kinds = [*map(type, parts)]
    for kind in {*kinds} - {str, *([int] if is_size else [])}:
        alike = [*compress(parts, map(is_, kinds, repeat(kind)))]
        if kind is int:
            largest = max(largest, max(map(abs, alike)))
        elif kind is tuple:
            inner = greatest_extent([*chain.from_iterable(alike)], is_size, depth - 1)
            largest = max(largest, inner, max(map(len, alike)) if is_size else 0)
        else:
            largest = max(largest, *(extent(part, is_size, depth) for part in alike))
    return largest
