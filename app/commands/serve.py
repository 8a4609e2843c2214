"""`roamcheck serve`: one node as a process, so that several machines can take part."""

from __future__ import annotations

import asyncio
import re
import socket
import sys
import tomllib
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import click

from roamcheck.app import report
from roamcheck.app.options import (
    common_options,
    load_target,
    refuse,
    reject_options,
    set_option,
)
from roamcheck.checker.filenames import log_file_name
from roamcheck.checker.files import FileError, read_text, require_writable_folder
from roamcheck.checker.logs.marker import append_log, reject_newer_log
from roamcheck.model.runtime.live import stub_names
from roamcheck.model.runtime.log import NodeConfig
from roamcheck.server.control import Address
from roamcheck.server.node import Node
from roamcheck.server.processes import make_node
from roamcheck.server.processes import serve as listen
from roamcheck.server.standalone import manage_links
from roamcheck.server.wire import json_line
from roamcheck.spec.errors import (
    ModelError,
    RoamcheckError,
)

STUBS = click.option(
    "--stubs", is_flag=True, help="Apply the nodes' stubs (default: call the real functions)."
)
SECRET_FILE = click.option(
    "--secret-file", metavar="FILE",
    help="The file with the nodes' shared secret (default: the value of $ROAMCHECK_SECRET).",
)  # fmt: skip


@click.command(epilog="Example: roamcheck serve broker-migration b1 --peers peers.toml")
@click.argument("name", metavar="MODEL")
@click.argument("node", metavar="NODE")
@click.option(
    "--peers", required=True, metavar="FILE",
    help='Where each node listens, in TOML: b1 = "10.0.0.1:7001".',
)  # fmt: skip
@click.option("--protocol", metavar="NAME", help="The protocol (default: the scenario's).")
@click.option("--readings", metavar="SET", help="A named set of readings.")
@click.option("--reading", multiple=True, metavar="NAME=VALUE", help="One reading (repeatable).")
@click.option("--mutant", metavar="NAME", help="Inject a bug (see `roamcheck list mutants`).")
@set_option
@STUBS
@click.option("--log", metavar="DIR", help="Write what the node does to DIR/NODE.ndjson.")
@common_options
def serve(
    name: str,
    node: str,
    peers: str,
    protocol: str | None,
    readings: str | None,
    reading: tuple[str, ...],
    mutant: str | None,
    given: tuple[str, ...],
    stubs: bool,
    log: str | None,
    json_to: str | None,
) -> None:
    """Run one NODE of a MODEL until it is interrupted.

    Once all nodes are up, `roamcheck run MODEL --peers FILE` plays the moves and faults. A client
    in any language can connect, send {"hello": "s1"}, and then one JSON message per line.

    Exit code: 0 interrupted, 2 bad input.
    """
    lines = report.JsonLines(json_to)
    try:
        options = {"protocol": protocol, "readings": readings, "reading": reading}
        system = load_target(name, options, given).on_sockets()
        click.get_current_context().with_resource(system.imports())
        configs = with_stubs(system.node_configs(mutant), stubs)
        addresses = read_peers(peers, configs)
        if node not in configs:
            raise ModelError(f"{name} has no node {node!r}, only {', '.join(configs)}")
        path = None if log is None else Path(log) / log_file_name(node)
        if path is not None:
            reject_newer_log(path)
            require_writable_folder(path.parent)
            path.parent.mkdir(parents=True, exist_ok=True)
        listener = open_listener(addresses[node])
        lines.add({"node": node, "at": list(addresses[node])})
        lines.close()
    except RoamcheckError as error:
        lines.add({"name": name, "error": str(error)})
        sys.exit(refuse(error))
    if not lines.quiet:
        report.say(
            f"{node} listens at {addresses[node][0]}:{addresses[node][1]}; Ctrl-C stops it",
            flush=True,
        )
    server = make_node(node, configs[node])
    with suppress(KeyboardInterrupt):
        asyncio.run(serve_forever(server, listener, addresses, path))
    if path is not None:
        flush_log(server, path)
        append_log(path, json_line({"do": "end"}))


def with_stubs(configs: Mapping[str, NodeConfig], uses_stubs: bool) -> dict[str, NodeConfig]:
    """Apply `--stubs`. Raises UsageError if it would have no effect."""
    if not any(stub_names(config.layout) for config in configs.values()):
        reject_options(["stubs"], "does not apply: no node of this model has `stubs`")
    return {name: replace(config, uses_stubs=uses_stubs) for name, config in configs.items()}


def read_peers(path: str, nodes: Mapping[str, object]) -> dict[str, Address]:
    """Return each node's address from a TOML file. Raises FileError."""
    try:
        table = tomllib.loads(read_text(path))
    except tomllib.TOMLDecodeError as error:
        raise FileError(f'{path}: {error}; write b1 = "127.0.0.1:7001"') from None
    addresses = {}
    for node in nodes:
        address = re.fullmatch(r"(.+):(\d{1,5})", str(table.get(node, "")))
        if address is None:
            raise FileError(f'{path}: no valid address for {node}; add {node} = "127.0.0.1:7001"')
        addresses[node] = address[1], int(address[2])
    return addresses


def open_listener(address: Address) -> socket.socket:
    """Return a listening socket. Raises FileError."""
    try:
        return socket.create_server(address)
    except (OSError, OverflowError) as error:
        raise FileError(f"{address[0]}:{address[1]}: cannot listen there: {error}") from None


async def serve_forever(
    node: Node, listener: socket.socket, addresses: Mapping[str, Address], log: Path | None
) -> None:
    """Accept connections, dial the node's peers, and write the log."""

    async def write_log() -> None:
        while True:
            await asyncio.sleep(0.2)
            flush_log(node, log)

    node.on_go()
    await asyncio.gather(listen(node, listener), manage_links(node, addresses), write_log())


def flush_log(node: Node, path: Path | None) -> None:
    """Write the node's new log lines, unless a driver collects them."""
    if node.driver is None:
        lines, node.log = node.log, []
        if path is not None:
            append_log(path, b"".join(lines))
