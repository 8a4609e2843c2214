"""Single matching (PF12 §4.2), selected by the reading matching = first-broker.

PF12 is a 2012 paper on publish/subscribe, and a reading is an option for interpreting the papers.
With this option, only the publisher's broker tests an event against the filters. It lists the
matching subscribers in the PUB message, and the other brokers route by that list. The result
differs from matching at every broker only while a change of subscription is in flight.
"""

from __future__ import annotations

from dataclasses import replace

from roamcheck.spec.messages import Interface, Pub, SubscriberId
from roamcheck.spec.rules import Reaction, Rules
from roamcheck.spec.state import Broker, Send

NOT_MODELLED: dict[str, str] = {}


def on_pub(i: Broker, z: Interface, m: Pub, rules: Rules) -> Reaction:
    """Forward an event towards its subscribers S, or queue it for those whose link is down.

    The first broker computes S. Otherwise this follows TR19 Algorithm 1, lines 11–21.
    """
    e, sends = m.event, []
    S = m.matched or matching(i, m, rules)
    for y in sorted({y for _, y, s in i.routing if s in S and y != z}):
        via_y = [s for s in S if y in i.next_hops(s)]
        if not i.is_up(y):
            for s in via_y:
                i = i.enqueued(e, s)
        else:
            sends.append(Send(y, replace(rules.pub(e, via_y), matched=S)))
    return Reaction(i, tuple(sends))


def matching(i: Broker, m: Pub, rules: Rules) -> tuple[SubscriberId, ...]:
    """Return the sorted subscribers with a routing entry that matches the event."""
    return tuple(sorted({s for f, _, s in i.routing if rules.matches(f, m.event)}))
