"""Record the calls of a variant's replacements, to tell later whether they changed anything.

Most replacements differ from their originals only in a rare case. A run without that case is a run
of the base too. To call the originals again costs much less than to repeat the run with the base.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import is_dataclass
from enum import Enum
from types import NoneType
from typing import Any

from roamcheck.checker.papers.coverage.substitution import Function
from roamcheck.nodes.support.class_caches import class_cache
from roamcheck.nodes.values.identity import is_copy, is_same
from roamcheck.spec.protocols import MODULES

MAX_CALLS = 50_000  # each keeps the states of a node alive
Call = tuple[Function, tuple[Any, ...], Mapping[str, Any], Any]  # the last is the result


class Journal:
    """The calls of one run. A call that has raised, or has found no room, is only counted."""

    def __init__(self) -> None:
        self.started = 0
        self.calls: list[Call] = []

    def add(self, call: Call) -> None:
        if len(self.calls) < MAX_CALLS:
            self.calls.append(call)

    def matches_originals(self) -> bool:
        """Return whether every replacement is known to have returned what its original returns."""
        return self.started == len(self.calls) and all(map(matches_original, self.calls))


def matches_original(call: Call) -> bool:
    (module, name), arguments, keywords, result = call
    # A list or an iterator may have changed since the call, also as the sends of a `Reaction`.
    parts = result if isinstance(result, tuple) else ()
    if not all(map(is_frozen, map(type, (*arguments, *keywords.values(), result, *parts)))):
        return False
    try:
        expected = vars(MODULES[module])[name](*arguments, **keywords)
    except Exception:  # the replacement handles a case in which the original raises
        return False
    return is_copy(result, expected) or is_same(result, expected)


@class_cache
def is_frozen(kind: Any) -> bool:
    if issubclass(kind, (NoneType, str, int, Enum, tuple, frozenset)):
        return True
    return is_dataclass(kind) and kind.__dataclass_params__.frozen  # type: ignore[union-attr]
