"""Decide what a broker does with an event that it has sent, but that was not delivered.

The messages PUB (publish) and REP (replay) carry an event, and return to the sending broker if
their link fails. The 2019 report (TR19 §5) says only: "if an error occurs, the broker will store
the message as undelivered". Two options fill in the details: `readings.return_to` selects the
subscribers for whom the event is kept, and `readings.on_return` chooses between queueing and
rerouting. The protocols of 2016 have no queues and lose the event.

The defaults follow that sentence. With return-to = table, a change of route can drop an event that
the report stores. That rule and rerouting are ours, and in no paper.
"""

from __future__ import annotations

from roamcheck.spec.messages import Interface, Message, Pub, Rep, SubscriberId
from roamcheck.spec.rules import Reaction, Rules
from roamcheck.spec.state import Broker, Send

from .alg2_replay import on_rep


def on_return(i: Broker, y: Interface, m: Message, rules: Rules) -> Reaction:
    """Queue or reroute the event in message m, which could not be delivered to y."""
    if not rules.queues or not isinstance(m, Pub | Rep):
        return Reaction(i)
    sends: list[Send] = []
    for s in concerned(i, y, m, rules):
        # The paper only stores the event, although s may have a new route by now.
        if rules.readings.on_return == "reroute":
            i, resent = on_rep(i, y, Rep(m.event, s), rules)
            sends += resent
        else:
            i = i.enqueued(m.event, s)
    return Reaction(i, tuple(sends))


def concerned(i: Broker, y: Interface, m: Pub | Rep, rules: Rules) -> tuple[SubscriberId, ...]:
    """Return the sorted, distinct subscribers that an undelivered message was meant for."""
    if isinstance(m, Rep):
        return (m.subscriber,)
    # Use the recipients recorded in the PUB, since routes may have changed since it was sent. A
    # user's own `Pub(e)` records none, and would be dropped if the routes did not decide.
    if rules.readings.return_to == "original" and m.sent_for:
        return m.sent_for
    return tuple(sorted({s for f, hop, s in i.routing if hop == y and rules.matches(f, m.event)}))
