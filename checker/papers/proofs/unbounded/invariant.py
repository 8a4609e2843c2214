"""The inductive invariant of the abstract protocol. Its conjuncts are in `*_invariant.py`."""

from __future__ import annotations

from .filter_invariant import (
    FILTERS,
    VERSIONS,
    listed_home_is_newest,
    requests_are_well_formed,
    versions_were_issued,
)
from .late_invariant import LATE_EFFECTS, LATE_NUMBERS
from .routing_invariant import ARROWS, COPIES, EVENT, HOMES, LINKS
from .state import Condition, State

Conjuncts = tuple[Condition, ...]

# Each row has some conjuncts, and the others that their proof needs. Z3 is much faster, and depends
# less on its seed, if it is not given the whole invariant. A premise must itself be in some row's
# first part, or it would be assumed without proof.
GROUPS: tuple[tuple[Conjuncts, Conjuncts], ...] = (
    (VERSIONS + LINKS, LATE_NUMBERS),
    (LATE_NUMBERS, (versions_were_issued, requests_are_well_formed, listed_home_is_newest, *LINKS)),
    (FILTERS + LATE_EFFECTS, VERSIONS + LINKS + LATE_NUMBERS + HOMES),
    (HOMES, VERSIONS + LINKS + LATE_NUMBERS + LATE_EFFECTS),
    (ARROWS, VERSIONS + LINKS + LATE_NUMBERS),
    (COPIES, ()),
    (EVENT, VERSIONS + LINKS + LATE_NUMBERS + FILTERS + COPIES),
)
INVARIANT = tuple(conjunct for conjuncts, _ in GROUPS for conjunct in conjuncts)


def name_of(condition: Condition) -> str:
    return condition.__name__.replace("_", " ")


def broken_conjuncts(state: State) -> list[str]:
    """Name the parts of the invariant that a concrete state violates."""
    return [name_of(conjunct) for conjunct in INVARIANT if not conjunct(state)]
