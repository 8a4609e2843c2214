"""Open and close the connections of a node that the `serve` command runs on its own.

This stops when a driver connects and takes over the links.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import replace

from roamcheck.model.compiler.dialling import serve
from roamcheck.model.network import Change

from .auth import AuthenticationError
from .node import WELCOME_PREFIX, SocketNode
from .peers_file import Address, format_address
from .tcp_node import TcpNode
from .wire import ERROR_PREFIX, Connection, error_text, json_line

CONNECT_TIMEOUT = 5  # these four constants are in seconds
RETRY_INTERVAL = 0.2
MAX_RETRY_INTERVAL = 1.0
POLL_INTERVAL = 0.005


async def manage_links(node: SocketNode, addresses: Mapping[str, Address]) -> None:
    """Keep the node's initial links connected, and carry out its `Open` and `Close` requests.

    The node dials only the neighbours that come before it in `addresses`.
    """
    names = [*addresses]
    peers = filter(node.node.state.linked, names[: names.index(node.name)])
    await asyncio.gather(
        *(maintain_link(node, peer, addresses[peer]) for peer in peers),
        serve_requests(node, addresses),
    )


async def try_connect(node: SocketNode, address: Address) -> Connection | None:
    """Return an authenticated connection, or None. Only a failed handshake is reported."""
    try:
        async with asyncio.timeout(CONNECT_TIMEOUT):  # `wait_for` can swallow a cancellation
            return await node.connect(*address)
    except OSError as error:
        if isinstance(error, AuthenticationError):
            node.warn(f"cannot connect to {format_address(address)}: {error}")
        return None


def awaits_socket(node: SocketNode, peer: str) -> bool:
    """Return whether an initial link has not been connected yet."""
    is_linked = peer != node.name and node.node.state.linked(peer)
    return node.driver is None and is_linked and node.link(peer).wire is None


def should_dial(node: SocketNode, peer: str) -> bool:
    """Return whether to dial `peer`, a neighbour in the initial state.

    Dial if the link was never connected. Also redial a link that broke, unless the node has
    requests pending. Never dial if a driver is in charge, or if the link was closed on purpose.
    """
    is_lost = not (node.node.state.linked(peer) or peer in node.closed_peers or node.has_requests())
    return awaits_socket(node, peer) or (node.driver is None and is_lost)


async def maintain_link(node: SocketNode, peer: str, address: Address) -> None:
    """Dial a neighbour whenever its link is missing, with exponential back-off."""
    pause = RETRY_INTERVAL
    while node.driver is None:
        if not should_dial(node, peer):
            pause = RETRY_INTERVAL
        elif wire := await try_connect(node, address):
            await offer_link(node, peer, wire)
        await asyncio.sleep(pause)
        pause = min(1.25 * pause, MAX_RETRY_INTERVAL)


async def offer_link(node: SocketNode, peer: str, wire: Connection) -> None:
    """Greet `peer` on the new socket `wire`, and use the socket for their link.

    The peer refuses if it has closed that link on purpose.
    """

    def on_reply(wire: Connection, lines: list[bytes]) -> None:
        """Report the peer's error, or adopt the socket if it is welcome and still needed."""
        if lines[0].startswith(ERROR_PREFIX):
            node.warn(f"cannot connect to {peer}: {error_text(lines[0])}")
        elif lines[0].startswith(WELCOME_PREFIX) and should_dial(node, peer):
            wire.peer = peer
            wire.on_lines = node.receive_lines
            wire.on_close = node.connection_lost
            if node.attach(wire):
                node.catching(node.apply_move, Change(opens=((node.name, peer, None),)), "relink")
            node.receive_lines(wire, lines)
        replied.set()

    if awaits_socket(node, peer):  # the first connection of a link that is up
        node.greet(wire, peer)
        return
    replied = asyncio.Event()
    wire.on_lines = on_reply
    wire.on_close = lambda _: replied.set()
    if should_dial(node, peer):
        wire.send_line(json_line({"hello": node.name, "redial": True}))
        with suppress(TimeoutError):
            async with asyncio.timeout(CONNECT_TIMEOUT):
                await replied.wait()
    # `on_reply` sets `peer` when it adopts the socket.
    if not wire.peer:
        wire.transport.close()


async def serve_requests(node: SocketNode, addresses: Mapping[str, Address]) -> None:
    """Carry out the node's `Open` and `Close` requests until a driver takes over."""
    while node.driver is None and node.layout.policy.has_dialling:
        if not node.has_requests():
            has_failed = False
        elif isinstance(node, TcpNode):
            has_failed = not await serve_first_over_tcp(node, addresses)
        else:
            has_failed = not await serve_first(node, addresses)
        await asyncio.sleep(RETRY_INTERVAL if has_failed else POLL_INTERVAL)


async def connect_all(
    node: SocketNode, peers: Iterable[str], addresses: Mapping[str, Address]
) -> dict[str, Connection]:
    """Return a new socket to each of the peers that can be reached."""
    return {
        peer: wire
        for peer in peers
        if peer in addresses and (wire := await try_connect(node, addresses[peer]))
    }


async def serve_first_over_tcp(node: TcpNode, addresses: Mapping[str, Address]) -> bool:
    """Carry out a TCP node's first `Open` or `Close` request.

    Return False if a peer is unreachable, or a link to close has not been connected yet.
    """
    planned = node.table.serve(node.name, unreachable=())[0]
    if any(awaits_socket(node, peer) for peer, *_ in planned.severed if peer in addresses):
        return False  # what was sent before `Close` must arrive
    wires = await connect_all(node, [peer for _, peer in planned.dials], addresses)
    has_succeeded = len(wires) == len(planned.dials)
    # The node kept running meanwhile. If that changed whom the request dials, try again.
    plans = node.table.serve(node.name, unreachable=()) if node.driver is None else []
    if plans and plans[0].dials == planned.dials:
        reached = {peer for peer, wire in wires.items() if not wire.transport.is_closing()}
        plan = node.table.serve(node.name, node.layout.nodes.keys() - reached)[0]
        for _, peer in plan.dials:
            node.greet(wires.pop(peer), peer)
        node.catching(node.follow, plan, "relink")
    for unused in wires.values():
        unused.transport.close()
    return has_succeeded


async def serve_first(node: SocketNode, addresses: Mapping[str, Address]) -> bool:
    """Carry out the node's first `Open` or `Close` request.

    Plan the change as if all peers were reachable, dial them, and apply what succeeded. Return
    False if a peer is unreachable, or a link to close has not been connected yet.
    """
    planned, _ = serve(node.name, node.requests, node.node.state.links, down=())
    if any(awaits_socket(node, peer) for _, peer in planned.falls if peer in addresses):
        return False  # what was sent before `Close` must arrive
    wires = await connect_all(node, [peer for _, peer in planned.opens], addresses)
    links = node.node.state.links
    has_succeeded = len(wires) == len(planned.opens)
    # The node kept running meanwhile. If that changed the request's effect, try again.
    if (
        node.driver is None
        and node.requests
        and planned == serve(node.name, node.requests, links, down=())[0]
    ):
        reached = {peer for peer, wire in wires.items() if not wire.transport.is_closing()}
        unreachable = node.layout.nodes.keys() - reached
        change, node.requests = serve(node.name, node.requests, links, unreachable)
        for peer in reached:
            node.greet(wires.pop(peer), peer)
        change = replace(change, falls=[end for end in change.falls if end[1] in links])
        if change != Change():
            node.catching(node.apply_move, change, "relink")
    for unused in wires.values():
        unused.transport.close()
    return has_succeeded
