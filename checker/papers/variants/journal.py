"""Tell cheaply whether a user's changes to a protocol made any difference in one run.

Each call of a function that the variant replaces is recorded, and later repeated on the original
function. If all results agree, as they often do, the base would have made the same run. That test
costs much less than running the base.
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

MAX_CALLS = 50_000  # limits memory, since each recorded call keeps node states alive
Call = tuple[Function, tuple[Any, ...], Mapping[str, Any], Any]  # ends with the call's result


class Journal:
    """A record of one run's calls to the user's functions, with their arguments and results.

    A call that raises, or comes after MAX_CALLS, is only counted.
    """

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
    # Give up on a mutable argument or result, such as a list of sends inside a `Reaction`. It may
    # have changed since the call.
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
