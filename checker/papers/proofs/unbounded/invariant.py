"""The inductive invariant of the abstract protocol. Its conjuncts are in `*_invariant.py`."""

from __future__ import annotations

from .filter_invariant import FILTERS, VERSIONS
from .late_invariant import LATE
from .routing_invariant import ARROWS, COPIES, EVENT, HOMES, LINKS
from .state import SUB, Condition, State

Conjuncts = tuple[Condition, ...]

# Each row has some conjuncts, and the others that their proof needs. Z3 is much faster, and depends
# less on its seed, if it is not given the whole invariant.
GROUPS: tuple[tuple[Conjuncts, Conjuncts], ...] = (
    (VERSIONS + LINKS, LATE),
    (FILTERS + LATE, VERSIONS + LINKS + HOMES),
    (HOMES, VERSIONS + LINKS + LATE),
    (ARROWS, VERSIONS + LINKS + LATE),
    (COPIES, ()),
    (EVENT, VERSIONS + LINKS + LATE + FILTERS + COPIES),
)
INVARIANT = tuple(conjunct for conjuncts, _ in GROUPS for conjunct in conjuncts)


def name_of(condition: Condition) -> str:
    return condition.__name__.replace("_", " ")


def broken_conjuncts(state: State) -> list[str]:
    """Name the parts of the invariant that a concrete state violates."""
    return [name_of(conjunct) for conjunct in INVARIANT if not conjunct(state)]


def is_initial(state: State) -> bool:
    """Return whether the theorems apply to a scenario that starts in `state`, which has no ghosts.

    They apply from any state that satisfies the invariant. A scenario starts with its first SUBs in
    flight, or at the rest after them, so that is the history which the ghosts are given.
    """
    s = state.copy()
    s.first = s.sent
    s.told = max((t for t, k in s.up.items() if k == SUB), default=0)
    for x, t in s.version.items():
        s.made[t], s.holds[t], s.must[x] = True, s.has[x], s.wants
    return not broken_conjuncts(s)
