"""The conjuncts of the invariant about links, next hops and the event.

A *home* is a broker whose next hop is the subscriber itself. Each docstring says why the conjunct
is needed.
"""

from __future__ import annotations

from .filter_steps import mig_is_pending
from .routing_steps import is_greeted
from .state import LOST, NONE, SUBSCRIBER, Node, State


def arrows(s: State, x: Node, y: Node) -> int:
    """Count x's next hop if it is y, and x's messages that will make y route through x.

    Of two claims that cross, only the joiner's counts, since line 13 ignores the other.
    """
    claims = s.joiner[x, y] and s.claim[x, y] != 0
    return (s.next_hop[x] == y) + s.turns[x, y] + s.bmig_c[x, y] + claims


def held(s: State, x: Node) -> int:
    """Count the copies of the event at broker x, or between it and the subscriber."""
    return s.queued[x] + s.returned[x] + s.last_hop[x]


def believes_up(s: State, x: Node, y: Node) -> bool:
    return s.link[x, y] or s.half_open[x, y]


def believes_attached(s: State, x: Node) -> bool:
    return s.at == x or s.deserted[x]


def is_home(s: State, x: Node) -> bool:
    return s.next_hop[x] == SUBSCRIBER


# ---- links ---------------------------------------------------------------------------------------


def each_link_has_one_joiner(s: State) -> bool:
    """The ends of a link must agree on their roles, which decide between two claims."""
    return s.every(
        lambda x, y: (
            s.link[x, y] == s.link[y, x]
            and s.joiner[x, y] + s.joiner[y, x] == (1 if s.link[x, y] else 0)
            and (s.bmig[x, y] == NONE or s.joiner[x, y])
            and (s.bmig[x, y] > 0 or not s.bmig_c[x, y])
        )
    )


def only_failed_links_are_half_open(s: State) -> bool:
    """A broker that notices a failure must not drop a route over a link that is up."""
    return s.every(
        lambda x, y: not (s.link[x, y] and s.half_open[x, y]) and not (s.at == x and s.deserted[x])
    )


def messages_need_links(s: State) -> bool:
    """A new link starts without old messages, and none waits forever on a link that is down."""
    return (
        s.every_in(s.changes, lambda x, y, t, b, k: is_greeted(s, x, y))
        and s.every_in(s.bsubs, lambda x, y, t, h: is_greeted(s, x, y))
        and s.every_in(s.queries, lambda x, y, t: is_greeted(s, x, y))
        and s.every_in(s.claim, lambda x, y: is_greeted(s, x, y))
        and s.every_in(s.turns, lambda x, y: s.link[x, y])
    )


def next_hops_need_links(s: State) -> bool:
    """A new link or attachment starts without a next hop over it."""
    return s.every(lambda x, y: believes_up(s, x, y) or s.next_hop[x] != y) and s.every(
        lambda x: believes_attached(s, x) or not is_home(s, x)
    )


# ---- next hops -----------------------------------------------------------------------------------


def claims_carry_versions(s: State) -> bool:
    """A claim is in flight as a message that gives its receiver a version, if it has none."""

    def is_carried(x: Node, y: Node) -> bool:
        t = s.claim[x, y]
        if s.changes[x, y, t, s.base[t], s.kind[t]] > 0:
            return s.base[t] == 0
        return s.bsubs[x, y, t, s.holds[t]] > 0

    return s.every_in(s.claim, is_carried)


def one_arrow_once_the_joiner_has_a_version(s: State) -> bool:
    """This is `arrow`, extended to a joiner without a version, which awaits the host's claim."""

    def holds(x: Node, y: Node) -> bool:
        count = arrows(s, x, y) + arrows(s, y, x)
        if s.version[x] > 0:
            return count == 1
        host_has_claimed = s.version[y] > 0 and s.bmig[x, y] == NONE
        return count == 0 and (s.claim[y, x] != 0) == host_has_claimed

    return s.every(lambda x, y: not s.joiner[x, y] or holds(x, y))


def turns_find_the_subscriber_known(s: State) -> bool:
    """Line 16 ignores a TURN for an unknown subscriber, which would remove the link's arrow."""

    def may_be_unknown(x: Node, y: Node) -> bool:
        will_claim = s.version[x] == 0 or s.claim[x, y] != 0 or s.bmig[y, x] != NONE
        return s.bmig[x, y] > 0 or (s.turns[x, y] == 0 and s.next_hop[x] != y and will_claim)

    return s.every(
        lambda x: s.knows[x] or (s.version[x] == 0 and s.next_hop[x] == LOST)
    ) and s.every(lambda x, y: s.knows[y] or not s.link[x, y] or may_be_unknown(x, y))


def attached_broker_is_home(s: State) -> bool:
    """The subscriber's broker is a home from the first request on, since no later one may come."""
    return s.at == LOST or is_home(s, s.at) == (s.handled > 0 and not mig_is_pending(s))


def numbers_were_issued(s: State) -> bool:
    """A new attachment must get a higher number than every home and every TURN has."""
    return s.every(lambda x: not is_home(s, x) or 1 <= s.arrival[x] <= s.handled) and s.every(
        lambda x, y: s.turn_number[x, y] == 1 or s.turn_number[x, y] <= s.handled
    )


def attachment_has_newest_number(s: State) -> bool:
    """Line 3 then lets a home yield to a TURN only if the subscriber has left that home."""
    if s.at == LOST or not is_home(s, s.at):
        return True
    newest = s.arrival[s.at]
    return s.every(lambda x: not is_home(s, x) or s.arrival[x] <= newest) and s.every(
        lambda x, y: s.turn_number[x, y] <= newest
    )


def homes_have_distinct_numbers(s: State) -> bool:
    """Two homes with the same number would send a TURN back and forth forever."""
    return s.every(
        lambda x, y: x == y or not (is_home(s, x) and is_home(s, y)) or s.arrival[x] != s.arrival[y]
    )


# ---- the event -----------------------------------------------------------------------------------


def copies_are_counted(s: State) -> bool:
    """A negative count would hide a second copy of the event."""
    return s.received >= 0 and s.every(
        lambda x, y: (
            s.pubs[x, y] >= 0 and s.queued[x] >= 0 and s.returned[x] >= 0 and s.last_hop[x] >= 0
        )
    )


def at_most_one_copy(s: State) -> bool:
    """A second copy anywhere could become a duplicate, unless the subscriber discards it."""
    if s.is_layered and s.is_published:
        return s.received <= 1
    # First-order logic cannot sum over all brokers, so compare the copies' locations in pairs.
    limit = 1 if s.is_published else 0
    return (
        s.every(lambda x, y, u: s.pubs[x, y] + held(s, u) + s.received <= limit)
        and s.every(lambda x, u: x == u or held(s, x) == 0 or held(s, u) == 0)
        and s.every(
            lambda x, y, u, v: s.pubs[x, y] == 0 or s.pubs[u, v] == 0 or (x == u and y == v)
        )
    )


def received_event_is_recorded(s: State) -> bool:
    """On acknowledged links, the subscriber must discard every copy but the first."""
    return s.is_recorded == (s.is_layered and s.received > 0)


def at_least_one_copy(s: State) -> bool:
    """An event that was matched is never lost."""
    return not s.is_published or s.some(lambda x, y: s.pubs[x, y] + held(s, x) + s.received > 0)


def copies_travel_on_links(s: State) -> bool:
    """An event on a link that is down returns only if its sender has yet to notice the failure."""
    return s.every(
        lambda x, y: (
            (believes_up(s, x, y) or s.pubs[x, y] == 0)
            and (believes_attached(s, x) or s.last_hop[x] == 0)
        )
    )


def queued_only_without_route(s: State) -> bool:
    """No event stays queued once the routes have converged."""
    return s.every(lambda x: s.queued[x] == 0 or s.next_hop[x] == LOST)


def owed_event_is_matched(s: State) -> bool:
    """An owed event exists as a copy, and its subscriber is one for which routes converge."""
    return not s.owed or (s.is_published and s.asked and s.sent > 0)


LINKS = (each_link_has_one_joiner, only_failed_links_are_half_open, next_hops_need_links)
ARROWS = (
    messages_need_links,
    claims_carry_versions,
    one_arrow_once_the_joiner_has_a_version,
    turns_find_the_subscriber_known,
)
HOMES = (
    attached_broker_is_home,
    numbers_were_issued,
    attachment_has_newest_number,
    homes_have_distinct_numbers,
)
COPIES = (copies_are_counted, at_most_one_copy, received_event_is_recorded, at_least_one_copy)
EVENT = (copies_travel_on_links, queued_only_without_route, owed_event_is_matched)
