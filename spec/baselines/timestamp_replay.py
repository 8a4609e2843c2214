"""Phoenix's original replay (TR19 §5), selected by the reading replay = since-timestamp.

Phoenix is a protocol for mobile subscribers that a 2019 report (TR19) builds on. A reading is an
option for interpreting that report. A subscriber that has moved sends a MIG message with the
timestamp of the last event that it received. Its previous broker then resends all newer events. No
broker learns whether a delivery failed. These functions run before and after the handlers of TR19
Algorithms 1–2.

The papers leave three points open. We resolve them so that a single move neither repeats nor omits
an event:

* A subscriber's broker stamps each event as it sends it, with a Lamport clock that MIG advances.
  Timestamps therefore increase in the order of reception. A queued event counts as the newest.
* A broker sends no event to a returning subscriber before it has handled its MIG.
* Sent events never expire.
"""

from __future__ import annotations

from dataclasses import replace

from roamcheck.spec.messages import Interface, Mig, Pub, Rep, SubscriberId
from roamcheck.spec.rules import Reaction, Rules
from roamcheck.spec.state import Broker, Delivery, History, Send


def await_mig(i: Broker, s: SubscriberId) -> Broker:
    """Hold back the events of subscriber s, whose link is up again, until its MIG arrives."""
    return i.with_history(i.history(s)._replace(awaits_mig=True)) if s in i.next_hops(s) else i


def requeue_newer(i: Broker, z: Interface, m: Mig, rules: Rules) -> Broker:
    """Queue again the events that the subscriber missed: those sent after timestamp `m.since`.

    The MIG handler then replays them. Normally only the subscriber's previous broker requeues
    events. With the option mig-stop = routing-table, so does the last broker of the old route.
    """
    s = m.subscriber
    history = i.history(s)
    if z == s:
        history = history._replace(clock=max(history.clock, m.since), awaits_mig=False)
    ends_route = rules.readings.mig_stop == "routing-table" and s in i.next_hops(s)
    if m.previous == i.me or ends_route:
        i = i.with_queue(s, (*(e for t, e in history.sent if t > m.since), *i.queue(s)))
        history = history._replace(sent=tuple(d for d in history.sent if d.timestamp <= m.since))
    return i.with_history(history)


def stamp_deliveries(reaction: Reaction) -> Reaction:
    """Give each event sent to a local subscriber a timestamp, and store it for replay."""
    i, sends = reaction.broker, []
    for to, m in reaction.sends:
        s = SubscriberId(to)
        history = i.history(s)
        if s not in i.subscribers or not isinstance(m, Pub | Rep):
            sends.append(Send(to, m))
        elif history.awaits_mig:
            i = i.enqueued(m.event, s)
        else:
            t = history.clock + 1
            i = i.with_history(History(s, t, (*history.sent, Delivery(t, m.event))))
            sends.append(Send(s, replace(m, timestamp=t)))
    return Reaction(i, tuple(sends))
