"""The abstract protocol's steps for filters and their versions: Algorithm 3, lines 33–71."""

from __future__ import annotations

from typing import Any

from .routing_steps import is_greeted, take_claim, turn
from .state import LISTS, MIG, OMITS, SUB, SUBSCRIBER, UNS, Node, State, Table, when


def applied(k: int, h: bool) -> bool:
    """Return whether a broker has f after a change of kind k. h says whether it had f before."""
    return k in (SUB, LISTS) or (h and k != UNS)


def flood(s: State, table: Table[Any, int], i: Node, z: Node, t: int, *rest: int) -> None:
    """Send version t to N without z, before i stores it. A broker's first version is a claim."""

    def is_told(y: Node) -> bool:
        return y != z and is_greeted(s, i, y)

    s.send_to_all(table, i, is_told, t, *rest)
    s.set_for_all(s.claim, i, lambda y: s.version[i] == 0 and is_told(y), t)


# ---- requests of the subscriber ------------------------------------------------------------------


def mig_is_pending(s: State) -> bool:
    return s.handled < s.sent and s.up[s.handled + 1] == MIG


def is_late(s: State, i: Node) -> bool:
    """Return whether i may still read a request from a connection that the subscriber has left."""
    return s.read[i] < s.end[i]


@when(lambda s, i, h: s.at == i and s.handled < s.sent)
def receive_request(s: State, i: Node, h: bool) -> None:
    s.handled += 1
    if s.up[s.handled] == MIG:
        s.replies[s.version[i], s.has[i]] += 1  # l.34
    handle_request(s, i, s.handled, h)


@when(lambda s, i, h: is_late(s, i))
def receive_late(s: State, i: Node, h: bool) -> None:
    s.read[i] += 1
    handle_request(s, i, s.read[i], h)  # the FILTERS of line 34 is lost


def handle_request(s: State, i: Node, t: int, h: bool) -> None:
    """Handle request t at broker i. h says whether it lists another filter that i lacks."""
    k, base, had = s.up[t], s.version[i], s.has[i]  # l.38
    if k == MIG:  # l.33
        s.run(turn, i, SUBSCRIBER, t)  # l.35
    elif t > base:  # l.36
        s.run(turn, i, SUBSCRIBER, t)  # l.37
        has = applied(k, had)
        if h or (k == LISTS and not had):  # l.41: M is not empty
            flood(s, s.bsubs, i, i, t, has)
        else:
            s.base[t], s.kind[t] = base, OMITS if k == LISTS else k
            flood(s, s.changes, i, i, t, base, s.kind[t])
        s.has[i], s.version[i] = has, t  # l.39–40
        s.holds[t], s.made[t] = has, True


# ---- messages between brokers --------------------------------------------------------------------


def is_next(s: State, z: Node, i: Node, t: int) -> bool:
    """Return whether i may read version t from z. No other version overtakes a claim."""
    return is_greeted(s, i, z) and (s.claim[z, i] == 0 or s.claim[z, i] == t)


def adopt(s: State, i: Node, t: int, h: bool) -> None:
    s.has[i], s.version[i] = h, t  # l.49–50, 61–62
    if s.at == i and s.next_hop[i] == SUBSCRIBER:  # l.52, 64
        s.replies[t, h] += 1  # l.53, 65


@when(lambda s, z, i, t, b, k: s.changes[z, i, t, b, k] > 0 and is_next(s, z, i, t))
def receive_change(s: State, z: Node, i: Node, t: int, b: int, k: int) -> None:  # l.42
    s.changes[z, i, t, b, k] -= 1
    s.run(take_claim, z, i, t)  # l.43–44
    if t > s.version[i]:  # l.45
        if b != s.version[i]:  # l.46
            s.queries[i, z, s.version[i]] += 1  # l.47
        else:
            flood(s, s.changes, i, z, t, b, k)  # l.51
            adopt(s, i, t, applied(k, s.has[i]))


@when(lambda s, z, i, t, h: s.bsubs[z, i, t, h] > 0 and is_next(s, z, i, t))
def receive_bsub(s: State, z: Node, i: Node, t: int, h: bool) -> None:  # l.54
    s.bsubs[z, i, t, h] -= 1
    s.run(take_claim, z, i, t)  # l.55–56
    s.knows[i] = True  # l.57–58
    if t > s.version[i]:  # l.59
        flood(s, s.bsubs, i, z, t, h)  # l.60, 63
        adopt(s, i, t, h)


@when(lambda s, z, i, t: s.queries[z, i, t] > 0 and is_greeted(s, i, z))
def receive_bquery(s: State, z: Node, i: Node, t: int) -> None:  # l.66
    s.queries[z, i, t] -= 1
    if s.version[i] > t:  # l.67
        send_filters(s, i, z)  # l.68


def send_filters(s: State, i: Node, z: Node) -> None:  # l.69
    s.bsubs[i, z, s.version[i], s.has[i]] += 1  # l.70–71
