"""Serialize the results of `sweep --deviations` as JSON, for the sweep's output folder.

A `PlanOutcome` summarizes the execution of one plan.

A stored file is untrusted, so pickle is not used. The JSON can name only the records and
enumerations that outcomes are made of. `Point(3, None)` is stored as `["Point", 3, null]`.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Hashable, Iterable
from enum import EnumType
from typing import Any, NamedTuple

from roamcheck.checker.sweeps.jobs import signature
from roamcheck.model.support import formats
from roamcheck.nodes.support.parsing import parse_json
from roamcheck.programs.live.planned import known_states, plans
from roamcheck.programs.live.planned.plans import Plan

from . import outcomes
from .outcomes import PlanOutcome

CONTAINERS: dict[str, Callable[[Iterable[Any]], object]] = {
    kind.__name__: kind for kind in (tuple, list, frozenset, dict)
}
# The named tuples and enums that may be stored. Scanning the modules finds new ones too.
RECORDS: dict[str, Callable[..., object]] = {
    kind.__name__: kind
    for module in (plans, known_states, outcomes)
    for kind in vars(module).values()
    if isinstance(kind, EnumType) or (isinstance(kind, type) and issubclass(kind, tuple))
}


class Subtree(NamedTuple):
    """The result of one Spark job: the outcomes of a plan and of plans derived from it.

    `facts`, and the `news` of each outcome, hold hashes made by `fact_name`.
    """

    facts: frozenset[Hashable]  # what the worker knew before its first plan
    outcomes: dict[Plan, PlanOutcome | None]

    def to_text(self) -> str:
        parts = {name: encoded(value) for name, value in self._asdict().items()}
        return json.dumps({"format": formats.OUTCOMES, **parts}, separators=(",", ":"))

    @classmethod
    def from_text(cls, text: str) -> Subtree:
        """Parse the JSON of `to_text`. Raises ValueError if it is malformed."""
        try:
            data = parse_json(text)
            if data["format"] != formats.OUTCOMES:
                raise ValueError(f"expected the format {formats.OUTCOMES}")
            subtree = cls(frozenset(decoded(data["facts"])), dict(decoded(data["outcomes"])))
        except (LookupError, TypeError, RecursionError) as error:
            raise ValueError(f"{type(error).__name__}: {error}") from None
        if not all(isinstance(each, PlanOutcome | None) for each in subtree.outcomes.values()):
            raise ValueError("expected outcomes")
        return subtree


def fact_name(fact: Hashable) -> str:
    """Return a hash that stands for a *fact*, such as a warning that a worker has recorded.

    A fact may hold any user value, but is only ever compared, so a hash will do. If its `repr`
    differs between processes, the main process merely runs more plans itself.
    """
    return signature(repr(fact))


def encoded(value: object) -> object:
    """Return JSON data that is the same in all processes."""
    kind = type(value)
    if kind in (str, int, float, bool) or value is None:
        return value
    name = kind.__name__
    if kind not in (CONTAINERS.get(name), RECORDS.get(name)):
        raise TypeError(f"a {name} cannot be stored")
    if isinstance(value, frozenset):
        return [name, *sorted(map(encoded, value), key=repr)]
    if isinstance(value, dict):
        return [name, *map(encoded, value.items())]
    if isinstance(value, tuple | list):
        return [name, *map(encoded, value)]
    return [name, value.value]  # type: ignore[attr-defined]


def decoded(data: Any) -> Any:
    if not isinstance(data, list):
        return data
    name = data[0]
    parts = map(decoded, data[1:])
    return CONTAINERS[name](parts) if name in CONTAINERS else RECORDS[name](*parts)
