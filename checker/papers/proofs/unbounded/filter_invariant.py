"""The conjuncts of the invariant about requests, versions and filters.

Each version is made once, by the broker that reads the request with its number. So the ghost
`holds[t]` says whether any copy of version t has f. Each docstring says why the conjunct is needed.
"""

from __future__ import annotations

from collections.abc import Callable

from .filter_steps import applied, mig_is_pending
from .state import LISTS, LOST, MIG, NONE, OMITS, SUB, SUBSCRIBER, UNS, Node, State


def exists(s: State, t: int) -> bool:
    return t == 0 or s.made[t]


def every_request(s: State, condition: Callable[[int, int], bool]) -> bool:
    """Return whether the number and kind of each request in flight meet the condition."""
    return s.every(lambda t: not s.handled < t <= s.sent or condition(t, s.up[t]))


def is_well_formed(s: State, t: int, k: int, previous: int) -> bool:
    """Return whether request t can be of kind k, if its broker has read up to number `previous`."""
    if k == MIG:
        return t == previous + 1 and t > s.first
    if t <= s.first:
        return k in (SUB, OMITS) or (k == UNS and t == 1)
    return SUB <= k <= OMITS and t <= s.last


def adds_f(k: int) -> bool:
    return k in (SUB, LISTS)


def keeps_f(t: int, k: int, listed: int) -> bool:
    """Return whether request t yields a version with f, if request `listed` before it did."""
    return k != UNS and (k != OMITS or 0 < listed < t)


# ---- equal versions have equal filters -----------------------------------------------------------


def versions_were_issued(s: State) -> bool:
    """A request in flight is newer than every version, so it makes no version a second time."""
    return (
        0 <= s.handled <= s.sent
        and 0 <= s.first <= s.sent
        and s.told <= s.sent
        and (s.last == 0 or s.first < s.last <= s.sent)
        and s.at != SUBSCRIBER
        and (s.at != LOST or s.handled == s.sent)
        and not s.holds[0]
        and s.every(lambda t: not s.made[t] or (0 < t <= s.handled and t <= max(s.first, s.last)))
    )


def requests_are_well_formed(s: State) -> bool:
    """Only a connection's first request is a MIG, so `mig_is_pending` need look at no other."""
    return every_request(s, lambda t, k: is_well_formed(s, t, k, s.handled))


def messages_are_counted(s: State) -> bool:
    """A negative count would hide the next message that is sent."""
    return (
        s.every_in(s.replies, lambda t, h: s.replies[t, h] > 0 and s.at != LOST)
        and s.every_in(s.changes, lambda x, y, t, b, k: s.changes[x, y, t, b, k] > 0)
        and s.every_in(s.bsubs, lambda x, y, t, h: s.bsubs[x, y, t, h] > 0)
        and s.every_in(s.queries, lambda x, y, t: s.queries[x, y, t] > 0)
        and s.every(lambda x, y: s.turns[x, y] >= 0 and NONE <= s.bmig[x, y] <= s.version[x])
    )


def brokers_hold_versions(s: State) -> bool:
    """A broker's version decides whether it has f, so equal versions have equal filters."""
    return s.every(lambda x: exists(s, s.version[x]) and s.has[x] == s.holds[s.version[x]])


def bsubs_hold_versions(s: State) -> bool:
    """A broker that adopts a BSUB must get the true contents of that version."""
    return s.every_in(
        s.bsubs, lambda x, y, t, h: s.made[t] and t <= s.version[x] and h == s.holds[t]
    )


def changes_lead_to_versions(s: State) -> bool:
    """A broker that applies a change to its base must get the true contents of the new version."""

    def is_true(x: Node, y: Node, t: int, b: int, k: int) -> bool:
        is_recorded = s.made[t] and exists(s, b) and b == s.base[t] and k == s.kind[t]
        return is_recorded and b < t <= s.version[x] and s.holds[t] == applied(k, s.holds[b])

    return s.every_in(s.changes, is_true)


# ---- filters converge ----------------------------------------------------------------------------


def queries_get_answers(s: State) -> bool:
    """Line 67 never ignores a BQUERY, so the newer version stays on its way."""
    return s.every_in(s.queries, lambda x, y, t: 0 <= t < s.version[y])


def newer_version_is_on_its_way(s: State) -> bool:
    """The two ends of a link have the same version once nothing is in flight."""

    def is_on_its_way(x: Node, y: Node) -> bool:
        version = s.version[x]
        return (
            s.bmig[y, x] != NONE
            or s.bmig[x, y] == version
            or s.bsubs[x, y, version, s.has[x]] > 0
            or s.changes[x, y, version, s.base[version], s.kind[version]] > 0
            or s.some(lambda t: s.queries[y, x, t] > 0)
        )

    return s.every(
        lambda x, y: not s.link[x, y] or s.version[x] <= s.version[y] or is_on_its_way(x, y)
    )


def last_word_is_true(s: State) -> bool:
    """The last SUB(f) or UNS(f) in flight corrects the home, and no later request undoes that."""

    def is_true(t: int, k: int) -> bool:
        if t == s.told:
            return k == (SUB if s.wants else UNS)
        return t < s.told or k in (MIG, OMITS) or (k == LISTS and s.wants)

    return every_request(s, is_true)


def wrong_home_gets_corrected(s: State) -> bool:
    """The home has f exactly if the subscriber wants f, once nothing is in flight."""
    is_wrong = s.at != LOST and s.has[s.at] != s.wants
    return (
        not is_wrong
        or s.told > s.handled
        or mig_is_pending(s)
        or s.some(lambda t: s.replies[t, s.has[s.at]] > 0)
    )


def home_gets_a_version(s: State) -> bool:
    """Only a version creates routes, so a subscriber that has dropped all filters needs one too."""
    lacks_version = s.at != LOST and s.asked and s.sent > 0 and s.version[s.at] == 0
    return not lacks_version or s.handled < s.sent or s.replies[0, False] > 0


# ---- what a rest has settled stays so ------------------------------------------------------------


def old_home_gets_renewed(s: State) -> bool:
    """At a rest, no partition may hide a listed change that is newer than the home's version."""
    is_old = s.at != LOST and s.wants and s.version[s.at] < s.last
    return (
        not is_old
        or s.handled < s.sent
        or s.some(lambda t, h: s.replies[t, h] > 0 and (not h or 0 < t < s.last))
    )


def first_versions_grow(s: State) -> bool:
    """The first requests list no filters, so each must build on the one before it to keep f."""
    return (s.handled >= s.first or s.version[s.at] == s.handled) and s.every(
        lambda t, n: not (s.made[t] and s.made[n] and t < n <= s.first and s.holds[t]) or s.holds[n]
    )


def listed_home_is_newest(s: State) -> bool:
    """A request may omit its list only because it builds on the version that had the list."""
    if s.listed == 0:
        return True
    if s.at == LOST or not 0 < s.listed <= s.sent:
        return False
    if s.listed <= s.handled:
        return s.version[s.at] == s.handled and not mig_is_pending(s)
    return s.up[s.listed] != MIG


def later_versions_keep_f(s: State) -> bool:
    """A broker that must know f adopts any newer version, so all of them must have f."""

    def is_safe(x: Node) -> bool:
        return (
            s.wants
            and every_request(s, lambda t, k: keeps_f(t, k, s.listed))
            and s.every(lambda t: not exists(s, t) or t < s.version[x] or s.holds[t])
        )

    return s.every(lambda x: not s.must[x] or is_safe(x))


def nothing_brings_f_back(s: State) -> bool:
    """A filter that is gone would return if any broker or message still had it."""
    return not s.gone or (
        not s.wants
        and every_request(s, lambda t, k: not adds_f(k))
        and s.every(lambda x: not s.has[x])
        and s.every_in(s.bsubs, lambda x, y, t, h: not h)
        and s.every_in(s.changes, lambda x, y, t, b, k: not adds_f(k))
    )


def only_asked_filters_are_held(s: State) -> bool:
    """A broker that matches the event shows that `home_gets_a_version` applies."""
    return s.asked or (
        not s.wants
        and s.every(lambda t: not s.holds[t])
        and every_request(s, lambda t, k: not adds_f(k))
    )


VERSIONS = (
    versions_were_issued,
    requests_are_well_formed,
    messages_are_counted,
    brokers_hold_versions,
    bsubs_hold_versions,
    changes_lead_to_versions,
    queries_get_answers,
)
FILTERS = (
    newer_version_is_on_its_way,
    last_word_is_true,
    wrong_home_gets_corrected,
    home_gets_a_version,
    old_home_gets_renewed,
    first_versions_grow,
    listed_home_is_newest,
    later_versions_keep_f,
    nothing_brings_f_back,
    only_asked_filters_are_held,
)
