"""A node's queue of `Close` and `Open` requests, shared by the checker and by `run`."""

from __future__ import annotations

from collections.abc import Container, Iterable, Sequence
from itertools import chain

from roamcheck.model.interface import Value
from roamcheck.model.network import Change
from roamcheck.nodes.interface import Close, Open

from .channels import payload, with_payload

# The peers to close, the peers to open and, only if there are any, the peers to close afterwards.
# Plain tuples, because requests enter the digests of stored traces.
Request = tuple[tuple[str, ...], ...]
Queue = tuple[Request, ...]


def make_request(sends: Sequence[Open | Close]) -> Request:
    """Combine one handler's sends. The last send that names a peer decides how its link ends up.

    The result is (peers to close first, peers to open), plus a third tuple if some of the opened
    peers must be closed again.
    """
    closes: list[str] = []
    opens: list[str] = []
    last = {send.other: send for send in sends}
    for send in sends:
        if isinstance(send, Open):
            opens.append(send.other)
        # A close after an open goes into the third group, unless the peer is then opened again.
        elif send.other not in opens or isinstance(last[send.other], Open):
            closes.append(send.other)
    afterwards = tuple(peer for peer in opens if isinstance(last[peer], Close))
    return (tuple(closes), tuple(opens), *([afterwards] if afterwards else []))


def enqueue(queue: Value, requests: Iterable[Request]) -> Queue:
    """Append each request, unless it equals the latest pending one that names any of its peers.

    A request is a tuple of groups of peers to close or open. `payload` strips the deadlines that it
    has in timed mode.
    """
    assert isinstance(queue, tuple)
    for request in requests:
        peers = set(chain(*payload(request)))
        pending = map(payload, reversed(queue))
        related = (other for other in pending if not peers.isdisjoint(chain(*other)))
        if next(related, None) != payload(request):
            queue = (*queue, request)
    return queue


def parts_of(request: Request) -> Request:
    """Return the peers to close, to open, and to close afterwards."""
    return (*payload(request), ())[:3]


def without_close(queue: Queue, peer: str) -> Queue:
    """Return the queue with each pending `Close(peer)` cancelled."""
    kept = []
    for request in queue:
        closes, opens, afterwards = parts_of(request)
        sends: list[Open | Close] = [
            *map(Close, closes),
            *map(Open, opens),
            *map(Close, afterwards),
        ]
        if remaining := [send for send in sends if send != Close(peer)]:
            kept.append(with_payload(request, make_request(remaining)))
    return tuple(kept)


def serve(
    node: str, queue: Queue, links: Container[str], down: Container[str]
) -> tuple[Change, Queue]:
    """Return the link changes of the node's first Open/Close request, and the remaining queue.

    `links` holds its current peers and `down` the unreachable nodes. A link changes at most once
    per step; further changes to it stay at the head of the queue.
    """
    closes, opens, afterwards = (tuple(dict.fromkeys(peers)) for peers in parts_of(queue[0]))
    # A redial closes a link now and opens it in a later step. A deferred close waits for its open.
    redials = [peer for peer in opens if peer in closes and peer in links]
    dials = [peer for peer in opens if peer not in links and peer != node]
    deferred = [peer for peer in afterwards if peer in (*redials, *dials)]
    closes += tuple(peer for peer in afterwards if peer not in deferred)
    # `falls` are the links to close. Dialling an unreachable peer fails.
    change = Change(
        falls=[(node, peer) for peer in closes],
        opens=[(node, peer) for peer in dials if peer not in down],
        failed_opens=[(node, peer) for peer in dials if peer in down],
    )
    # What must wait replaces the request at the head, and keeps its deadlines in timed mode.
    rest = make_request([*map(Open, redials), *map(Close, deferred)])
    return change, (with_payload(queue[0], rest), *queue[1:]) if any(rest) else queue[1:]
