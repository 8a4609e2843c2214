"""Dial and hang up for a node that `serve` runs, until a driver takes over."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from dataclasses import replace

from roamcheck.model.compiler.dialling import serve
from roamcheck.model.network import Change

from .control import Address
from .node import Node
from .wire import Connection

CONNECT_TIMEOUT = 5  # seconds, as are the following
RETRY_INTERVAL = 0.2
POLL_INTERVAL = 0.005


async def manage_links(node: Node, addresses: Mapping[str, Address]) -> None:
    """Dial the initial neighbours that are listed before the node, and serve its requests."""
    names = [*addresses]
    peers = filter(node.node.state.linked, names[: names.index(node.name)])
    await asyncio.gather(
        *(dial_until_connected(node, peer, addresses[peer]) for peer in peers),
        serve_requests(node, addresses),
    )


async def try_connect(node: Node, address: Address) -> Connection | None:
    try:
        return await asyncio.wait_for(node.connect(*address), CONNECT_TIMEOUT)
    except OSError:
        return None


def awaits_socket(node: Node, peer: str) -> bool:
    """Return whether an initial link has not been connected yet."""
    is_linked = peer != node.name and node.node.state.linked(peer)
    return node.driver is None and is_linked and node.link(peer).wire is None


async def dial_until_connected(node: Node, peer: str, address: Address) -> None:
    while awaits_socket(node, peer):
        if (wire := await try_connect(node, address)) is None:
            await asyncio.sleep(RETRY_INTERVAL)
        elif awaits_socket(node, peer):
            node.greet(wire, peer)
        else:
            wire.transport.close()


async def serve_requests(node: Node, addresses: Mapping[str, Address]) -> None:
    while node.driver is None and node.layout.policy.has_dialling:
        has_failed = node.requests and not await serve_first(node, addresses)
        await asyncio.sleep(RETRY_INTERVAL if has_failed else POLL_INTERVAL)


async def serve_first(node: Node, addresses: Mapping[str, Address]) -> bool:
    """Serve the first `Open` and `Close` request. Return False if a peer could not be reached."""
    before, _ = serve(node.name, node.requests, node.node.state.links, ())
    if any(awaits_socket(node, peer) for _, peer in before.falls if peer in addresses):
        return False  # what was sent before `Close` must arrive
    wires = {
        peer: wire
        for _, peer in before.opens
        if peer in addresses and (wire := await try_connect(node, addresses[peer]))
    }
    links, has_succeeded = node.node.state.links, len(wires) == len(before.opens)
    # The node kept running meanwhile. If that changed the request's effect, try again.
    if (
        node.driver is None
        and node.requests
        and before == serve(node.name, node.requests, links, ())[0]
    ):
        reached = {peer for peer, wire in wires.items() if not wire.transport.is_closing()}
        unreachable = node.layout.nodes.keys() - reached
        change, node.requests = serve(node.name, node.requests, links, unreachable)
        for peer in reached:
            node.greet(wires.pop(peer), peer)
        change = replace(change, falls=[end for end in change.falls if end[1] in links])
        if change != Change():
            node.guarded(node.apply_move, change, "relink")
    for unused in wires.values():
        unused.transport.close()
    return has_succeeded
