"""The abstract protocol's steps of the subscriber, whose rules follow Algorithm 3.

The real subscriber is `spec/algorithms/clients.py`. Its requests stay in order.
"""

from __future__ import annotations

from .state import LISTS, LOST, MIG, OMITS, SUB, UNS, Node, State, when


def send(s: State, k: int) -> None:
    s.sent += 1
    s.up[s.sent] = k
    if k in (SUB, UNS):
        s.told = s.sent
    if s.at == LOST:  # the subscriber has yet to notice that its link failed
        s.handled = s.sent


def send_change(s: State, is_about_f: bool) -> None:
    """Send a SUB or UNS, of f or of another filter, that lists the other wanted filters."""
    if is_about_f:
        send(s, SUB if s.wants else UNS)
    else:
        send(s, LISTS if s.wants else OMITS)
    s.last = s.sent
    if s.listed == 0 and s.at != LOST:
        s.listed = s.sent


def set_wants(s: State, h: bool) -> None:
    s.wants = h
    if h:
        s.asked, s.gone = True, False
    else:
        s.clear(s.must)


# ---- attaching -----------------------------------------------------------------------------------


def may_attach(s: State, i: Node) -> bool:
    return s.at == LOST and not s.deserted[i]


@when(lambda s, i: may_attach(s, i) and s.sent == 0 and not s.wants, is_move=True)
def attach_first(s: State, i: Node) -> None:
    """Attach without MIG. The subscriber's filters count as wanted from their SUBs on."""
    s.at = i


def may_send_first(s: State, k: int) -> bool:
    has_no_list = k in (SUB, OMITS) or (k == UNS and s.sent == 0)
    return s.sent == s.first and s.handled == 0 and has_no_list


@when(may_send_first, is_move=True)
def send_first(s: State, k: int) -> None:
    """Send one of the very first requests, which list no filters."""
    if k != OMITS:
        set_wants(s, k == SUB)
    send(s, k)
    s.first = s.sent


@when(may_attach, is_move=True)
def attach(s: State, i: Node) -> None:
    s.at = i
    send(s, MIG)


@when(lambda s, i: s.at == i, is_move=True)
def detach(s: State, i: Node) -> None:
    """Leave broker i, which may read the requests in flight until it notices the departure."""
    s.deserted[i] = True
    s.read[i], s.end[i], s.old_listed[i] = s.handled, s.sent, s.listed
    s.at, s.handled, s.listed = LOST, s.sent, 0
    s.clear(s.replies)


# ---- changing filters ----------------------------------------------------------------------------


@when(lambda s, h: s.at == LOST, is_move=True)
def change_while_away(s: State, h: bool) -> None:
    set_wants(s, h)


@when(lambda s, h: True, is_move=True)
def change_f(s: State, h: bool) -> None:
    """Take or drop f, or repeat its SUB or UNS."""
    set_wants(s, h)
    send_change(s, True)


@when(lambda s: True, is_move=True)
def change_another(s: State) -> None:
    send_change(s, False)


def may_omit_list(s: State) -> bool:
    return 0 < s.listed < s.sent and s.handled < s.sent and s.up[s.sent] == LISTS


@when(may_omit_list, is_move=True)
def omit_list(s: State) -> None:
    """Take the list out of the last request. `broker/session.py` sends one list per connection."""
    s.up[s.sent] = OMITS


@when(lambda s, t, h, k: s.replies[t, h] > 0)
def receive_filters(s: State, t: int, h: bool, k: int) -> None:
    """Answer FILTERS with version t, which has f if h.

    The other filters decide whether a repeated request names f, so that is the free choice k.
    The requests that correct other filters are steps of `change_another`.
    """
    s.replies[t, h] -= 1
    is_old = s.wants and 0 < t < s.last
    needs_version = s.asked and t == 0  # since only a version creates routes
    if h != s.wants:
        send_change(s, True)
    elif is_old or needs_version:
        send_change(s, k == SUB)
    elif s.asked and not s.wants and k == UNS:  # neither side has any filter
        send_change(s, True)
