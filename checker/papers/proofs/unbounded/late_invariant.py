"""The conjuncts of the invariant about late requests, on connections that the subscriber left.

Each docstring says why the conjunct is needed.
"""

from __future__ import annotations

from collections.abc import Callable

from .filter_invariant import adds_f, is_well_formed, keeps_f
from .filter_steps import is_late
from .state import MIG, SUBSCRIBER, Node, State


def every_late(s: State, condition: Callable[[Node, int, int], bool]) -> bool:
    """Return whether the broker, number and kind of each late request meet the condition."""
    return s.every(lambda x, t: not s.read[x] < t <= s.end[x] or condition(x, t, s.up[t]))


def late_numbers_are_their_own(s: State) -> bool:
    """No request is on two connections, so no two brokers make the same version."""

    def are_disjoint(x: Node, y: Node) -> bool:
        return s.end[x] <= s.read[y] or s.end[y] <= s.read[x]

    return s.every(
        lambda x: not is_late(s, x) or (s.deserted[x] and s.read[x] >= 0 and s.end[x] <= s.handled)
    ) and s.every(
        lambda x, y: x == y or not (is_late(s, x) and is_late(s, y)) or are_disjoint(x, y)
    )


def late_requests_are_well_formed(s: State) -> bool:
    """A late request makes a version that does not exist yet, as it would have done in time."""

    def is_unused(x: Node, t: int, k: int) -> bool:
        is_mig_after_list = k == MIG and 0 < s.old_listed[x] <= t
        return not s.made[t] and is_well_formed(s, t, k, s.read[x]) and not is_mig_after_list

    return every_late(s, is_unused)


def unlisted_changes_follow_their_base(s: State) -> bool:
    """A late request without a list must build on the one before it, or be ignored by line 36."""

    def follows(x: Node) -> bool:
        needs_base = s.read[x] < s.first or 0 < s.old_listed[x] <= s.read[x]
        is_safe = s.version[x] == s.read[x] or s.version[x] > s.end[x]
        return s.first <= s.end[x] and (is_safe or not needs_base)

    return s.every(lambda x: not is_late(s, x) or follows(x))


def late_requests_respect_rests(s: State) -> bool:
    """A late request must neither drop a filter that must be known, nor add one that is gone."""
    keeps = s.every(lambda u: not s.must[u]) or every_late(
        s, lambda x, t, k: keeps_f(t, k, s.old_listed[x])
    )
    return keeps and ((s.asked and not s.gone) or every_late(s, lambda x, t, k: not adds_f(k)))


def late_numbers_are_older(s: State) -> bool:
    """A late request makes a home, whose number must be unique and lose to the true home's."""

    def is_apart(x: Node, y: Node) -> bool:
        return s.end[x] < s.arrival[y] or (s.at != y and s.arrival[y] <= s.read[x])

    return s.every(
        lambda x, y: x == y or not is_late(s, x) or s.next_hop[y] != SUBSCRIBER or is_apart(x, y)
    )


LATE_NUMBERS = (late_numbers_are_their_own, late_requests_are_well_formed)
LATE_EFFECTS = (
    unlisted_changes_follow_their_base,
    late_requests_respect_rests,
    late_numbers_are_older,
)
