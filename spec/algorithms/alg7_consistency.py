"""TR19 Algorithm 7: messages to fix inconsistent routing tables (lines
48–63); WN23 Algorithm 5 (lines 116–138).

TR19 is a 2019 report on publish/subscribe, and WN23 its journal version. The message BQUERY asks a
neighbouring broker for the filters of a subscriber s, and BSUB carries them. T_i(s) is broker i's
timestamp for s. Of two timestamps, the fresher has the higher sequence number or, on a tie, fewer
hops. Where the papers are unclear, an option in `rules.readings` (a reading) picks the meaning.
"""

from __future__ import annotations

from roamcheck.spec.messages import (
    Bquery,
    BrokerId,
    Bsub,
    Interface,
    SubscriberId,
    Timestamp,
    fresher,
)
from roamcheck.spec.rules import Reaction, Rules, broadcast
from roamcheck.spec.state import Broker, Send

from .alg2_replay import send_queued_messages

NOT_MODELLED: dict[str, str] = {
    "WN23 119": "end of block",
    "WN23 122": "end of block",
    "WN23 126": "end of block",
    "WN23 128": "end of block",
    "WN23 131": "end of block",
    "WN23 136": "end of block",
    "WN23 138": "end of block",
}


def on_bsub(i: Broker, z: BrokerId, m: Bsub, rules: Rules) -> Reaction:
    """Handle BSUB: if it is fresher, replace the routing entries of s and flood it (lines 48–56).

    The condition of line 48 is read as T_j(s) > T_i(s).
    """
    s, S_j, T_j, h = m.subscriber, m.filters, m.stamp, m.h
    # The paper ignores a stale BSUB. `answer_stale` can correct its sender instead.
    if not fresher(T_j, i.stamp(s)):  # l.48 | WN23 l.116
        return answer_stale(i, z, s, T_j.t, rules)
    i = i.without_entries(s)  # l.49–50 | WN23 l.117–118
    for f in S_j:  # l.51 | WN23 l.120
        i = i.with_entry(f, z, s)  # l.52 | WN23 l.121
    i = i.with_stamp(s, T_j.t, T_j.h + h + 1)  # l.53 | WN23 l.123
    forwarded = broadcast(i, z, Bsub(s, S_j, T_j, h + 1))  # l.54–55 | WN23 l.124–125
    i, replayed = send_queued_messages(i, s, z, rules)  # l.56 | WN23 l.127
    return Reaction(i, (*forwarded, *replayed))


def on_bquery(i: Broker, z: BrokerId, m: Bquery, rules: Rules) -> Reaction:
    """Handle BQUERY(s, t, h): reply with BSUB if the local timestamp is fresher (lines 57–58)."""
    # The paper runs this handler only if the local timestamp is fresher, hence the early return.
    if not fresher(i.stamp(m.subscriber), Timestamp(m.t, m.h)):  # l.57 | WN23 l.129
        return Reaction(i)
    return Reaction(i, tuple(send_subscriptions(i, m.subscriber, z, rules)))  # l.58 | WN23 l.130


def send_subscriptions(  # l.59 | WN23 l.132
    i: Broker, s: SubscriberId, z: BrokerId, rules: Rules
) -> list[Send]:
    """Return a BSUB to z with all filters of s (the paper's sendSubscriptions, lines 59–63).

    With the reading split-horizon = on, nothing is sent if z is the next hop for s.
    """
    # A BSUB to the next hop for s could make the two brokers route to each other.
    if rules.readings.split_horizon == "on" and z in i.next_hops(s):
        return []
    S_i = i.filters(s)  # l.60–62 | WN23 l.133–135
    return [Send(z, Bsub(s, S_i, i.stamp(s), 0))]  # l.63 | WN23 l.137


def answer_stale(i: Broker, z: Interface, s: SubscriberId, t: int, rules: Rules) -> Reaction:
    """Ignore a message with an old timestamp for s, or correct its sender z with a BSUB.

    Only the option stale-mig = answer sends the correction.
    """
    # The paper never answers, which leaves the sender with its outdated route.
    if rules.readings.stale_mig == "answer" and t < i.stamp(s).t:
        # Only a neighbouring broker can take a BSUB, and z may be a client.
        for b in i.neighbours:
            if b == z:
                return Reaction(i, tuple(send_subscriptions(i, s, b, rules)))
    return Reaction(i)
