"""TR19 Algorithm 5: migration of broker b_i (lines 1–12); WN23 Algorithm 3 (lines 57–72).

TR19 is a 2019 report on publish/subscribe, and WN23 its journal version. A broker that moves to a
new parent sends it a BMIG message with two sets of subscribers. C has the subscribers in the
broker's own subtree, and O has the others. Routing entries are (filter, next hop, subscriber),
though line 4 prints another order. Where the text is unclear, an option in `rules.readings` (a
reading) picks the meaning.
"""

from __future__ import annotations

from roamcheck.spec.messages import Bmig, BrokerId, Interface, Stamped, SubscriberId
from roamcheck.spec.rules import Reaction, Rules
from roamcheck.spec.state import Broker, Send

from .alg2_replay import send_queued_messages

NOT_MODELLED: dict[str, str] = {
    "WN23 66–67": "ends of blocks",
    "WN23 71–72": "ends of blocks",
}


def migrate(  # l.1 | WN23 l.57
    i: Broker, b_o: BrokerId | None, b_n: BrokerId, rules: Rules
) -> Reaction:
    """Move broker i from parent b_o to b_n: send BMIG, and replay the events queued for O.

    The link to b_n is already up. The options announce, old-set and children affect lines 4, 5 and
    8.
    """
    C, O = set(), set()  # l.2–3 | WN23 l.58–59
    # Line 7 changes routes during the loop, so classify subscribers by the original state.
    before = i
    # Lines 6 and 9 add the same triple, so `stamped` builds it once.
    for s, z in announced(i, rules):  # l.4 | WN23 l.60
        stamped = Stamped(s, *i.stamp(s))
        if is_old(before, s, z, b_o, b_n, rules):  # l.5 | WN23 l.61
            O.add(stamped)  # l.6 | WN23 l.62
            i = i.rerouted(s, b_n)  # l.7 | WN23 l.63
        elif is_child(before, s, z, b_n, rules):  # l.8 | WN23 l.64
            C.add(stamped)  # l.9 | WN23 l.65
    sends = [Send(b_n, Bmig(tuple(sorted(C)), tuple(sorted(O)), 0))]  # l.10 | WN23 l.68
    for s, _, _ in sorted(O):  # l.11 | WN23 l.69
        i, replayed = send_queued_messages(i, s, b_n, rules)  # l.12 | WN23 l.70
        sends += replayed
    return Reaction(i, tuple(sends))


def announced(i: Broker, rules: Rules) -> list[tuple[SubscriberId, Interface | None]]:
    """Return the distinct (subscriber, next hop) pairs of the routing table, for line 4.

    The reading announce = known adds (s, None) for subscribers with a timestamp but no entry.
    """
    pairs: list[tuple[SubscriberId, Interface | None]] = [
        (s, z) for s, z in dict.fromkeys((s, z) for _, z, s in i.routing)
    ]
    # The paper omits subscribers that have no filters left. This option announces them too.
    if rules.readings.announce == "known":
        pairs += [(s, None) for s, _ in i.timestamps if not i.entries(s)]
    return pairs


def is_old(
    i: Broker,
    s: SubscriberId,
    z: Interface | None,
    b_o: BrokerId | None,
    b_n: BrokerId,
    rules: Rules,
) -> bool:
    """Return whether s, with next hop z, is outside the moving subtree, and so in O (line 5)."""
    # z is None if s has no routing entry, so nothing places s in the subtree.
    if z is None:
        return True
    # In the paper, s is outside the subtree only if its next hop z is the old parent. The
    # alternative puts s outside unless z is s itself or a neighbour other than the new parent.
    if rules.readings.old_set == "parent":
        return z == b_o
    return not has_live_hop(i, s, z, b_n)


def is_child(i: Broker, s: SubscriberId, z: Interface | None, b_n: BrokerId, rules: Rules) -> bool:
    """Return whether s is announced as part of the moving subtree, the set C (line 8).

    The caller has already ruled out the set O.
    """
    # The paper (`case _`) puts in C everything that is not in O. The other cases are stricter.
    match rules.readings.children:
        case "neither-old-nor-new":
            return z != b_n
        case "live":
            return z is not None and has_live_hop(i, s, z, b_n)
        case _:
            return True


def has_live_hop(i: Broker, s: SubscriberId, z: Interface, b_n: BrokerId) -> bool:
    """Return whether next hop z is s itself (even if detached), or a neighbour other than b_n."""
    return z == s or (z in i.neighbours and z != b_n)
