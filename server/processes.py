"""A process for each node, which ends with the one that started it, however that ends."""

from __future__ import annotations

import asyncio
import os
import signal
import socket
from collections.abc import Mapping
from multiprocessing import get_context
from threading import Thread
from typing import Any

from roamcheck.model.runtime.log import NodeConfig

from .driver import Address
from .node import Node
from .wire import Wire

HERE = ("127.0.0.1", 0)
TASKS = set[Any]()  # which nobody else keeps


def start(settings: Mapping[str, NodeConfig]) -> dict[str, Address]:
    """A process for each, and where it listens."""
    end, mine = os.pipe()  # which nobody writes to: it closes with this process
    found: dict[str, Address] = {}
    for name, setting in settings.items():
        listens = socket.create_server(HERE)
        fork: Any = get_context("fork")
        fork.Process(target=child, args=(name, setting, listens, end, mine), daemon=True).start()
        found[name] = listens.getsockname()
        listens.close()
    return found


def start_tasks(settings: Mapping[str, NodeConfig]) -> dict[str, Address]:
    """A task for each, in the process that runs already."""
    found: dict[str, Address] = {}
    for name, setting in settings.items():
        listens = socket.create_server(HERE)
        found[name] = listens.getsockname()
        TASKS.add(asyncio.ensure_future(serve(Node(name, setting), listens)))
    return found


def child(name: str, setting: NodeConfig, listens: socket.socket, end: int, mine: int) -> None:
    """The life of such a process."""
    for number in (signal.SIGINT, signal.SIGHUP):  # the command heeds them
        signal.signal(number, signal.SIG_IGN)
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    os.close(mine)
    Thread(target=lambda: os.read(end, 1) or os._exit(0), daemon=True).start()
    asyncio.run(serve(Node(name, setting), listens))


async def serve(node: Node, listens: socket.socket) -> None:
    """The node takes connections, as long as somebody wants it."""
    loop = asyncio.get_running_loop()
    loop.set_exception_handler(lambda _, what: node.fails(what.get("exception") or what["message"]))
    server = await loop.create_server(lambda: Wire(node.hears, node.gone), sock=listens)
    await server.serve_forever()
