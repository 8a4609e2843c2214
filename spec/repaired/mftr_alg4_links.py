"""MFTR Algorithm 4: one BMIG handshake synchronizes the two ends of a new link (lines 72–96).

MFTR is our repaired publish/subscribe protocol. The joiner opens a link and sends a BMIG message to
the other end, the host. BMIG lists the subscribers that the joiner can reach (C) and cannot reach
(O). P(s) is the next hop for subscriber s, and T(s) the version of its filters. A claim says that s
is reached through the sender. To greet a broker is to add it to N, the neighbours that have
completed a handshake, and to record my role on that link until it goes down. Nothing is sent.

    72  when I have opened a link to b_n:
    73    foreach s with T(s) > 0:
    74      if P(s) = lost:
    75          add (s, T(s)) to O
    76          P(s) := b_n
    77      else
    78          add (s, T(s)) to C
    79    send BMIG(C, O) to b_n
    80    greet b_n (I am joiner)
    81    foreach s in O:
    82        flush(s)
    83  when receive BMIG(C, O) from z:
    84    greet z (I am host)
    85    foreach (s, t) ∈ C:
    86        turn(s, z, 1)
    87    foreach (s, t) ∈ O unknown to i:
    88        P(s) := lost
    89    foreach (s, t) ∈ C ∪ O:
    90      if t > T(s):
    91          send BQUERY(s, T(s)) to z
    92      if t < T(s):
    93          sendFilters(s, z, no claim)
    94    foreach s with T(s) > 0:
    95      if s is in neither:
    96          sendFilters(s, z, claim)

No message is needed if the two ends of an existing link merely swap parent and child.
"""

from __future__ import annotations

from roamcheck.spec.messages import LOST, BmigOnce, BqueryNumber, BrokerId, Numbered
from roamcheck.spec.rules import Reaction, Rules
from roamcheck.spec.state import Send

from .mftr_alg1_turns import flush, merge_turns, turn
from .mftr_alg3_filters import send_filters
from .state import HOST, JOINER, ArrowBroker

NOT_MODELLED: dict[str, str] = {}


def migrate(i: ArrowBroker, b_o: BrokerId | None, b_n: BrokerId, rules: Rules) -> Reaction:  # l.72
    """Send BMIG to the new parent b_n, and replace each lost next hop with b_n (lines 72–82)."""
    C, O, sends = list[Numbered](), list[Numbered](), list[Send]()
    for s in i.numbered():  # l.73
        y = i.direction(s)
        if y is None or not i.is_up(y):  # l.74
            O.append(Numbered(s, i.number(s)))  # l.75
            i = i.with_direction(s, b_n)  # l.76
        else:  # l.77
            C.append(Numbered(s, i.number(s)))  # l.78
    sends.append(Send(b_n, BmigOnce(tuple(C), tuple(O))))  # l.79
    i = i.with_role(b_n, JOINER)  # l.80
    for s, _ in O:  # l.81
        i, replayed = flush(i, s)  # l.82
        sends += replayed
    return Reaction(i, tuple(sends))


def on_bmig(i: ArrowBroker, z: BrokerId, m: BmigOnce, rules: Rules) -> Reaction:  # l.83
    """Handle the BMIG of joiner z, and bring both brokers' filters up to date (lines 83–96).

    The subscribers in C are routed through z. For unlisted ones, this broker claims the route.
    """
    sends = list[Send]()
    i = i.with_role(z, HOST)  # l.84
    for s, _ in m.children:  # l.85
        i, turns = turn(i, s, z, 1)  # l.86
        sends += turns
    for s, _ in m.others:
        if i.direction(s) is None:  # l.87
            i = i.with_direction(s, LOST)  # l.88
    for s, t in sorted((*m.children, *m.others)):  # l.89
        if t > i.number(s):  # l.90
            sends.append(Send(z, BqueryNumber(s, i.number(s))))  # l.91
        if t < i.number(s):  # l.92
            sends.append(send_filters(i, s, z, False))  # l.93
    named = {s for s, _ in (*m.children, *m.others)}
    for s in i.numbered():  # l.94
        if s not in named:  # l.95
            sends.append(send_filters(i, s, z, True))  # l.96
    return Reaction(i, merge_turns(sends))
