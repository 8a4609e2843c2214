"""TR19 Algorithm 2: Simple Routing with mobile clients, message replay (lines 35–48); WN23
Algorithm 2 (lines 39–56).

A broker queues the events for an unreachable subscriber, and later replays them as REP messages.
TR19 is a 2019 report, and WN23 its journal version. They differ if the link is down during a
replay: TR19 stops (line 40), and WN23 loops forever. The option `readings.flush` chooses between
them.
"""

from __future__ import annotations

from roamcheck.spec.messages import Interface, Rep, SubscriberId
from roamcheck.spec.rules import EndlessStep, Reaction, Rules
from roamcheck.spec.state import Broker, Send

NOT_MODELLED: dict[str, str] = {
    "WN23 46–48": "ends of blocks",
    "WN23 55–56": "ends of blocks",
}


def send_queued_messages(  # l.35 | WN23 l.39
    i: Broker, s: SubscriberId, y: Interface, rules: Rules
) -> Reaction:
    """Send the events queued for subscriber s to peer y (the paper's sendQueuedMessages).

    Raises EndlessStep if the link to y is down and `readings.flush` is "spin".
    """
    # A pure handler cannot send, so it collects its messages and returns them.
    sends = []
    while i.queue(s):  # l.36 | WN23 l.40
        e, *rest = i.queue(s)  # l.37 | WN23 l.41
        if not i.is_up(y):  # l.38 | WN23 l.42
            if rules.readings.flush == "spin":
                # WN23 has no return here, and would loop forever. Raise instead of hanging.
                raise EndlessStep(
                    f"{i.me}: sendQueuedMessages({s}, {y}) never terminates: {y} is down"
                )
            return Reaction(i)  # l.39–40 | WN23 l.43
        # Remove e only now, so that line 39 need not put it back.
        i = i.with_queue(s, rest)
        sends.append(Send(y, Rep(e, s)))  # l.41–42 | WN23 l.44–45
    return Reaction(i, tuple(sends))


def on_rep(i: Broker, z: Interface, m: Rep, rules: Rules) -> Reaction:  # l.43 | WN23 l.49
    """Handle REP(e, s): forward the replayed event towards s, or queue it.

    The event is queued if the next hop for s is missing or down (reading rep-route). Otherwise it
    is forwarded, even back to its sender.
    """
    y = next(iter(i.next_hops(m.subscriber)), None)  # l.44 | WN23 l.50
    if y is None or not i.is_up(y):  # l.45 | WN23 l.51
        return Reaction(i.enqueued(m.event, m.subscriber))  # l.46 | WN23 l.52
    return Reaction(i, (Send(y, m),))  # l.47–48 | WN23 l.53–54
