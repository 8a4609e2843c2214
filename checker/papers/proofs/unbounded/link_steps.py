"""The abstract protocol's steps that open and break links: Algorithm 4, lines 72–96.

A link's failure, its detection by each end, and the return of each undelivered event are separate
steps. This also covers instant detection, which is these steps in a row.
"""

from __future__ import annotations

from .filter_steps import send_filters
from .routing_steps import flush, turn
from .state import LOST, NONE, Node, State, when


def may_open(s: State, i: Node, z: Node) -> bool:
    """Return whether i may link to z: both must have noticed any failure of their last link."""
    return i != z and not (s.link[i, z] or s.half_open[i, z] or s.half_open[z, i])


@when(may_open, is_move=True)
def open_link(s: State, i: Node, z: Node) -> None:  # l.72
    s.link[i, z] = s.link[z, i] = True
    s.bmig[i, z] = s.version[i]  # l.79
    s.joiner[i, z] = True  # l.80
    if s.version[i] > 0:  # l.73
        if s.next_hop[i] == LOST:  # l.74
            s.next_hop[i] = z  # l.76
            flush(s, i)  # l.82
        else:
            s.bmig_c[i, z] = True  # l.78


@when(lambda s, z, i: s.bmig[z, i] != NONE)
def receive_bmig(s: State, z: Node, i: Node) -> None:  # l.83
    t, is_reachable = s.bmig[z, i], s.bmig_c[z, i]
    s.bmig[z, i], s.bmig_c[z, i] = NONE, False  # l.84
    if is_reachable:  # l.85
        s.run(turn, i, z, 1)  # l.86
    if t > 0:  # l.87
        s.knows[i] = True  # l.88
    else:  # l.95
        s.claim[i, z] = s.version[i]  # l.96
    if t > s.version[i]:  # l.90
        s.queries[i, z, s.version[i]] += 1  # l.91
    elif t < s.version[i]:  # l.92, 94
        send_filters(s, i, z)  # l.93, 96


@when(lambda s, i, z: s.link[i, z], is_move=True)
def fail_link(s: State, i: Node, z: Node) -> None:
    """Lose the link's control messages. An event on it waits until its sender notices."""
    for x, y in ((i, z), (z, i)):
        s.half_open[x, y] = True
        s.link[x, y] = s.joiner[x, y] = s.bmig_c[x, y] = False
        s.turns[x, y] = s.claim[x, y] = 0
        s.bmig[x, y], s.turn_number[x, y] = NONE, 1
        s.clear(s.changes, x, y)
        s.clear(s.bsubs, x, y)
        s.clear(s.queries, x, y)
