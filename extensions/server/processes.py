"""Start a process for each node of a run. Each exits when its parent ends, even by SIGKILL."""

from __future__ import annotations

import asyncio
import os
import signal
import socket
from collections.abc import Mapping
from multiprocessing import get_context
from threading import Thread

from roamcheck.model.runtime.faults import uses_tcp
from roamcheck.model.runtime.log import NodeConfig

from .auth import accept
from .link_node import LinkNode
from .listener import open_listener, start_accepting
from .node import SocketNode
from .peers_file import Address
from .tcp_node import TcpNode

LOOPBACK = ("127.0.0.1", 0)
TASKS = set[asyncio.Task[None]]()  # asyncio holds only weak references to tasks


def make_node(name: str, config: NodeConfig, secret: bytes | None = None) -> SocketNode:
    """Return a node that uses the network's transport."""
    node = TcpNode(name, config) if uses_tcp(config.layout) else LinkNode(name, config)
    node.secret = secret
    return node


def start(configs: Mapping[str, NodeConfig], secret: bytes | None = None) -> dict[str, Address]:
    """Fork a process for each node, and return their listening addresses."""
    read_end, write_end = os.pipe()  # never written; the children wait for end of file
    addresses: dict[str, Address] = {}
    for name, config in configs.items():
        listener = open_listener(LOOPBACK, secret)
        get_context("fork").Process(
            target=run_child,
            args=(name, config, secret, listener, read_end, write_end),
            daemon=True,
        ).start()
        addresses[name] = listener.getsockname()
        listener.close()
    return addresses


def start_tasks(
    configs: Mapping[str, NodeConfig], secret: bytes | None = None
) -> dict[str, Address]:
    """Start each node as a task in this process, and return their listening addresses."""
    addresses: dict[str, Address] = {}
    for name, config in configs.items():
        listener = open_listener(LOOPBACK, secret)
        addresses[name] = listener.getsockname()
        TASKS.add(asyncio.ensure_future(serve(make_node(name, config, secret), listener)))
    return addresses


def run_child(
    name: str,
    config: NodeConfig,
    secret: bytes | None,
    listener: socket.socket,
    read_end: int,
    write_end: int,
) -> None:
    """Serve one node until the parent's end of the pipe closes.

    `read_end` and `write_end` are the inherited descriptors of that pipe, which is never written.
    """
    for number in (signal.SIGINT, signal.SIGHUP):  # the parent handles them
        signal.signal(number, signal.SIG_IGN)
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    os.close(write_end)

    def exit_with_parent() -> None:
        os.read(read_end, 1)  # blocks until the end of file
        os._exit(0)

    Thread(target=exit_with_parent, daemon=True).start()
    asyncio.run(serve(make_node(name, config, secret), listener))


async def serve(node: SocketNode, listener: socket.socket) -> None:
    """Accept connections for `node` until cancelled."""
    loop = asyncio.get_running_loop()
    loop.set_exception_handler(
        lambda _, context: node.report_failure(context.get("exception") or context["message"])
    )
    server = await start_accepting(
        listener, node.secret, lambda: accept(node.new_connection(), node.secret)
    )
    try:
        await loop.create_future()
    finally:
        server.close()  # `serve_forever` would also wait for every client to leave
