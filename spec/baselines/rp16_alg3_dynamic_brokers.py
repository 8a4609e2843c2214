"""RP16 Algorithm 3: Simple Routing with dynamic brokers (lines 30–52).

RP16 is a 2016 paper on publish/subscribe. In it, a broker that has moved announces its attached
subscribers in a BMIG message. Its new parent replies with its routing table (BTAB), and the two
tables are compared by (filter, subscriber). The broker then sends FMIG, which forces its other
neighbours to send a BMIG too.
"""

from __future__ import annotations

from roamcheck.spec.messages import BmigModular, BrokerId, Btab, Fmig, Interface, Sub, Uns
from roamcheck.spec.rules import Reaction, Rules, broadcast
from roamcheck.spec.state import Broker, Send

NOT_MODELLED: dict[str, str] = {}


def migrate(i: Broker, b_o: BrokerId | None, b_n: BrokerId, rules: Rules) -> Reaction:
    """Send BMIG with the attached subscribers to the new parent b_n (RP16 §3.3)."""
    return Reaction(i, (Send(b_n, BmigModular(i.subscribers, i.me)),))


def on_bmig(i: Broker, z: Interface, m: BmigModular, rules: Rules) -> Reaction:  # l.30
    """Handle BMIG: route its subscribers through z, and notify their old next hops (lines 30–39).

    If z itself has moved, reply with the routing table.
    """
    X = set()  # l.31
    sends = []
    for s in m.attached:  # l.32
        X |= {b for b in i.neighbours if b in i.next_hops(s) and b != z}  # l.33
        i = i.rerouted(s, z)  # l.34–35
    sends += [Send(y, m) for y in sorted(X)]  # l.36–37
    if z == m.migrated:  # l.38
        sends.append(Send(m.migrated, Btab(i.routing)))  # l.39
    return Reaction(i, tuple(sends))


def on_btab(i: Broker, z: BrokerId, m: Btab, rules: Rules) -> Reaction:  # l.40
    """Handle BTAB: merge z's routing table, and send FMIG to the other neighbours (lines 40–50)."""
    sends = []
    for s in i.known():
        if s not in i.subscribers:  # l.41
            i = i.without_entries(s)  # l.42
    for f, _, s in m.table:
        if s not in i.subscribers:  # l.43
            i = i.with_entry(f, z, s)  # l.44
    local, remote = {(f, s) for f, _, s in i.routing}, {(f, s) for f, _, s in m.table}
    sends += [Send(z, Sub(f, s)) for f, s in sorted(local - remote)]  # l.45–46
    sends += [Send(z, Uns(f, s)) for f, s in sorted(remote - local)]  # l.47–48
    sends += broadcast(i, z, Fmig())  # l.49–50
    return Reaction(i, tuple(sends))


def on_fmig(i: Broker, z: BrokerId, m: Fmig, rules: Rules) -> Reaction:  # l.51
    """Handle FMIG, a forced migration, by replying with BMIG (lines 51–52)."""
    return Reaction(i, (Send(z, BmigModular(i.subscribers, i.me)),))  # l.52
