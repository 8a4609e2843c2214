"""Collect the constraints that bound a search, such as a channel's capacity.

The search does not go beyond a state that violates one. The report names the constraints that have
pruned a state.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from functools import partial

from roamcheck.model.interface import Predicate, Value
from roamcheck.nodes.violation import Violation

OUTSIDE_CONSTRAINT = Violation("outside the state constraint")


class StateConstraints:
    """Collects named state constraints."""

    def __init__(self) -> None:
        self.predicates: list[Predicate] = []
        self.exceeded: dict[str, set[str]] = {}  # for each constraint, where it pruned a state

    def add(self, name: str, predicates: Iterable[Predicate], place: str = "") -> None:
        """Add a constraint. `name` completes the phrase "bounded by".

        A state that violates one of the `predicates` is not expanded. `place`, such as a channel's
        label, is then recorded in `exceeded`.
        """
        places = self.exceeded.setdefault(name, set())

        def check(predicate: Predicate, values: tuple[Value, ...]) -> Violation | None:
            if (violation := predicate.check(values)) is not None:
                places.add(place)
            return violation

        # Remove each predicate's fast path, `test`, so that `check` records every violation.
        self.predicates += [replace(p, check=partial(check, p), test=None) for p in predicates]

    def describe(self) -> str:
        """Return the names of the constraints that pruned a state, as one phrase.

        If nothing is recorded here, the pruning happened in another process. All constraints are
        then named.
        """
        # A constraint that pruned without naming a place has recorded "", which `any` skips.
        used = {name: places for name, places in self.exceeded.items() if places} or self.exceeded
        return " and ".join(
            f"{name} (exceeded on {', '.join(sorted(places))})" if any(places) else name
            for name, places in used.items()
        )
