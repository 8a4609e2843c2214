"""Queue a node's requests to open and close links, for both the checker and `roamcheck run`.

A handler sends `Open(peer)` or `Close(peer)`. A later step serves the request. By then the node may
have gained or lost connections, so that `Close(peer)` would close the wrong one. Over TCP, the
queue is therefore rewritten whenever the node learns that a connection has opened or ended.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Sequence
from dataclasses import dataclass
from itertools import chain
from typing import Any

from roamcheck.model.interface import Value
from roamcheck.model.network import Change
from roamcheck.nodes.interface import Close, Open

from .channels import payload, with_payload


@dataclass(frozen=True, slots=True)
class Crossing:
    """An `Open` that was pending when the node learned of another connection to that peer."""

    other: str


Dial = Open | Crossing | Close
# A request is (peers to close, peers to open). An optional third item has peers to close
# afterwards. Peers are stored as plain names, because the digests of stored traces depend on that.
# Only a `Crossing`, or a `Close` with a connection number, is stored as an object.
Request = tuple[tuple[Any, ...], ...]
Queue = tuple[Request, ...]
DIALLED = -1  # as the number in a `Close`: the connection that the preceding dial will make


def make_request(sends: Sequence[Dial]) -> Request:
    """Combine one handler's `Open` and `Close` sends into one request.

    The result is (peers to close first, peers to open), plus a third tuple if some opened peers
    must be closed again. The last send that names a peer decides whether its link ends up open.
    """
    closes: list[Dial] = []
    opens: list[Dial] = []
    last = {send.other: send for send in sends}
    for send in sends:
        if not isinstance(send, Close):
            opens.append(send)
        # A close after an open goes into the third group, unless the peer is then opened again.
        elif send.other not in map(peer_of, opens) or not isinstance(last[send.other], Close):
            closes.append(send)
    afterwards = [last[dial.other] for dial in opens if isinstance(last[dial.other], Close)]
    groups = closes, opens, *([afterwards] if afterwards else [])
    return tuple(tuple(map(entry_of, group)) for group in groups)


def make_requests(sends: Sequence[Open | Close], connections: float) -> list[Request]:
    """Return the requests for one handler call's sends. `connections` is `Network.connections`.

    Usually that is one request. If the order and number of the sends matter, a new request begins
    after each `Open`.
    """
    if connections == 1 and all(type(entry_of(send)) is str for send in sends):
        return [make_request(sends)]
    dials = sum(isinstance(send, Open) for send in sends)
    if dials < 2 and len({send.other for send in sends}) == len(sends):
        return [make_request(sends)]
    groups: list[list[Dial]] = [[]]
    dialled = set()
    for send in sends:
        if isinstance(send, Open):
            dialled.add(send.other)
            groups[-1].append(send)
            groups.append([])
        elif send.connection is None and send.other in dialled:
            groups[-1].append(Close(send.other, DIALLED))
        else:
            groups[-1].append(send)
    return [make_request(group) for group in groups if group]


def entry_of(send: Dial) -> Any:
    """Return how a request stores a send: usually as just the peer's name.

    A `Crossing`, or a `Close` with a connection number, is stored as it is.
    """
    is_plain = send.connection is None if isinstance(send, Close) else type(send) is Open
    return send.other if is_plain else send


def peer_of(entry: str | Dial) -> str:
    return entry if isinstance(entry, str) else entry.other


def peers_of(request: Request) -> list[str]:
    """Return the peers that a request names."""
    return [*map(peer_of, chain(*payload(request)))]


def parts_of(request: Request) -> Request:
    """Return the peers to close, to open, and to close afterwards."""
    return (*payload(request), ())[:3]


def sends_of(request: Request) -> list[Dial]:
    """Return the sends that a request stands for; the inverse of `make_request`."""
    return [
        kind(entry) if isinstance(entry, str) else entry
        for kind, group in zip((Close, Open, Close), parts_of(request), strict=True)
        for entry in group
    ]


def enqueue(queue: Value, requests: Iterable[Request], connections: float = 1) -> Queue:
    """Return the queue with each request appended, unless it only repeats a pending request.

    `connections` is `Network.connections`.
    """
    assert isinstance(queue, tuple)
    for request in requests:
        if not is_repeat(queue, request, connections):
            queue = (*queue, request)
    return queue


def is_repeat(queue: Queue, request: Request, connections: float) -> bool:
    """Return whether a request only repeats what is already queued for its peers.

    It is compared with the latest request that names one of those peers. For an `Open`, the latest
    `connections` such requests must all equal it. Deadlines are ignored.
    """
    if not queue:
        return False
    request = payload(request)
    peers = set(peers_of(request))
    related = [payload(other) for other in queue if not peers.isdisjoint(peers_of(other))]
    closes, opens, _ = parts_of(request)
    if any(isinstance(each, Open) and not each.is_idempotent for each in opens):
        return False
    # A connection can be closed only once, whatever is requested in between.
    if not opens and all(isinstance(each, Close) and each.connection != DIALLED for each in closes):
        return request in related
    copies = connections if opens else 1
    return len(related) >= copies and all(other == request for other in related[-int(copies) :])


def rewritten(queue: Queue, peer: str, rewrite: Callable[[Dial], Dial | None]) -> Queue:
    """Apply `rewrite` to each pending send that names `peer`, in order. None cancels the send."""
    kept = []
    for request in queue:
        sends = (rewrite(send) if send.other == peer else send for send in sends_of(request))
        if remaining := [send for send in sends if send is not None]:
            kept.append(with_payload(request, make_request(remaining)))
    return tuple(kept)


def without_close(queue: Queue, peer: str, connection: int | None = None) -> Queue:
    """Return the queue with each pending `Close(peer, connection)` cancelled."""
    return rewritten(queue, peer, lambda send: None if send == Close(peer, connection) else send)


def with_numbered_close(queue: Queue, peer: str, connection: int) -> Queue:
    """Return the queue in which each pending `Close(peer)` names this connection."""
    numbered = Close(peer, connection)
    return rewritten(queue, peer, lambda send: numbered if send == Close(peer) else send)


def with_answered_dial(queue: Queue, peer: str, connection: int | None) -> Queue:
    """Return the queue after a dial to `peer` was answered with `connection`.

    A pending `Close` that waits for that dial, marked DIALLED, now names the connection.
    """
    is_later_dial = False

    def rewrite(send: Dial) -> Dial | None:
        nonlocal is_later_dial
        is_later_dial |= not isinstance(send, Close)
        return (
            Close(peer, connection) if send == Close(peer, DIALLED) and not is_later_dial else send
        )

    return rewritten(queue, peer, rewrite)


def with_crossings(queue: Queue, peer: str, is_linked: bool) -> Queue:
    """Return the queue with its dials to `peer` turned into `Crossing`s.

    A `Crossing` still opens its own connection, although another has opened in the meantime. If the
    node `is_linked` to `peer`, dials before the first `Close` would open nothing, so they stay as
    they are.
    """
    has_dialled = False

    def rewrite(send: Dial) -> Dial:
        nonlocal is_linked, has_dialled
        if isinstance(send, Close):
            is_linked = False
            return Close(peer, DIALLED) if has_dialled and send.connection is None else send
        if is_linked and isinstance(send, Open):
            return send
        has_dialled = True
        return Crossing(peer)

    return rewritten(queue, peer, rewrite)


def serve(
    node: str, queue: Queue, links: Container[str], down: Container[str]
) -> tuple[Change, Queue]:
    """Return the link changes of the node's first Open/Close request, and the remaining queue.

    `links` holds its current peers and `down` the unreachable nodes. A link changes at most once
    per step; further changes to it stay at the head of the queue. The request holds only names.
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
    return change, with_head(queue, [*map(Open, redials), *map(Close, deferred)])


def with_head(queue: Queue, sends: Sequence[Dial]) -> Queue:
    """Return the queue with its first request replaced by `sends`, which keep its deadlines."""
    return (with_payload(queue[0], make_request(sends)), *queue[1:]) if sends else queue[1:]
