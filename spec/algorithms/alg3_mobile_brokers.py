"""TR19 Algorithm 3: Simple Routing with mobile brokers (lines 1–27).

TR19 is a 2019 report on publish/subscribe. In it, a broker that has moved announces its attached
subscribers, C_i, in a BMIG message. Its new parent replies with its routing table (BTAB). The
broker then sends FMIG, which forces its other neighbours to send a BMIG too.
"""

from __future__ import annotations

from roamcheck.spec.messages import BmigModular, BrokerId, Btab, Fmig, Interface, Sub, Uns
from roamcheck.spec.rules import Reaction, Rules, broadcast
from roamcheck.spec.state import Broker, Send

from .alg2_replay import send_queued_messages

NOT_MODELLED: dict[str, str] = {}


def migrate(i: Broker, b_o: BrokerId | None, b_n: BrokerId, rules: Rules) -> Reaction:
    """Send BMIG with the attached subscribers to the new parent b_n (TR19 §5)."""
    # The paper describes this first message only in prose.
    return Reaction(i, (Send(b_n, BmigModular(i.subscribers, i.me)),))


def on_bmig(i: Broker, z: Interface, m: BmigModular, rules: Rules) -> Reaction:  # l.1
    """Handle BMIG: route its subscribers through z, and notify their old next hops (lines 1–12).

    If z itself has moved, reply with the routing table.
    """
    X = set()  # l.2
    # A pure handler cannot send, so it collects its messages and returns them.
    sends = []
    for s in m.attached:  # l.3
        X |= {b for b in i.neighbours if b in i.next_hops(s) and b != z}  # l.4
        i = i.rerouted(s, z)  # l.5–6
    sends += [Send(y, m) for y in sorted(X)]  # l.7–8
    if z == m.migrated:  # l.9
        sends.append(Send(m.migrated, Btab(i.routing)))  # l.10
    for s in m.attached:  # l.11
        i, replayed = send_queued_messages(i, s, z, rules)  # l.12
        sends += replayed
    return Reaction(i, tuple(sends))


def on_btab(i: Broker, z: BrokerId, m: Btab, rules: Rules) -> Reaction:  # l.13
    """Handle BTAB: merge z's routing table, and send FMIG to the other neighbours (lines 13–25)."""
    sends = []
    # Lines 14, 16 and 24 are each written as a loop and a condition.
    for s in i.known():
        if s not in i.subscribers:  # l.14
            i = i.without_entries(s)  # l.15
    for f, _, s in m.table:
        if s not in i.subscribers:  # l.16
            i = i.with_entry(f, z, s)  # l.17
    # Lines 18–21 compare entries without their next hops, which differ between brokers.
    local, remote = {(f, s) for f, _, s in i.routing}, {(f, s) for f, _, s in m.table}
    sends += [Send(z, Sub(f, s)) for f, s in sorted(local - remote)]  # l.18–19
    sends += [Send(z, Uns(f, s)) for f, s in sorted(remote - local)]  # l.20–21
    sends += broadcast(i, z, Fmig())  # l.22–23
    for s in sorted({s for _, _, s in m.table}):
        if s not in i.subscribers:  # l.24
            i, replayed = send_queued_messages(i, s, z, rules)  # l.25
            sends += replayed
    return Reaction(i, tuple(sends))


def on_fmig(i: Broker, z: BrokerId, m: Fmig, rules: Rules) -> Reaction:  # l.26
    """Handle FMIG, a forced migration, by replying with BMIG (lines 26–27)."""
    return Reaction(i, (Send(z, BmigModular(i.subscribers, i.me)),))  # l.27
