"""The `serve` command, which runs one node of a model, so that a run can span several machines."""

from __future__ import annotations

import asyncio
import signal
import socket
import sys
from collections.abc import Callable, Coroutine, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

import click

from roamcheck.app.cli.options.common import (
    common_options,
    load_target,
    refuse,
    reject_options,
    warn_of_params,
)
from roamcheck.app.cli.options.declared import flags_of
from roamcheck.app.cli.options.flags import question_of
from roamcheck.app.cli.terminal import report
from roamcheck.checker.core.system import System
from roamcheck.checker.logs.marker import reject_newer_log
from roamcheck.checker.logs.writer import LogWriter
from roamcheck.checker.questions.sockets import MODEL_OPTIONS, OnSockets, ServedNode
from roamcheck.checker.support.storage.filenames import log_file_name
from roamcheck.checker.support.storage.files import FileError
from roamcheck.checker.support.storage.outputs import NODE_LOG, claim_file
from roamcheck.checker.support.windows import refuse_on_windows
from roamcheck.model.papers.layout import ScenarioLayout
from roamcheck.model.runtime.live import stub_names
from roamcheck.model.runtime.log import NodeConfig
from roamcheck.nodes.errors import ModelError, RoamcheckError
from roamcheck.nodes.guards.barrier import uncontained
from roamcheck.server.broker.peers import read_peers
from roamcheck.server.broker.service import BrokerService
from roamcheck.server.listener import open_listener, require_secret
from roamcheck.server.node import SocketNode
from roamcheck.server.peers_file import Address, format_address, read_addresses
from roamcheck.server.processes import make_node
from roamcheck.server.processes import serve as listen
from roamcheck.server.secret import read_secret
from roamcheck.server.standalone import manage_links
from roamcheck.server.wire import json_line
from roamcheck.spec.readings import REPAIRED

NO_SECRET = (
    "warning: no secret is set, so anyone who can connect controls a node;"
    " use --secret-file or ROAMCHECK_SECRET"
)


@click.command()
@click.argument("name", metavar="MODEL")
@click.argument("node", metavar="NODE")
@flags_of(ServedNode)
@common_options
def serve(name: str, node: str, json_to: str | None, **flags: Any) -> None:
    """Run one NODE of a MODEL until it is interrupted.

    \b
    Examples:
      echo 'b1 = "127.0.0.1:7001"' > peers.toml
      roamcheck serve mft-pubsub-r b1 --peers peers.toml

    Once all nodes are up, `roamcheck run MODEL --peers FILE` plays the moves and faults. A client
    in any language can connect, send {"hello": "s1"}, and then one JSON message per line.

    With mft-pubsub-r as the MODEL, NODE is a broker for applications: its clients, filters and
    events need no declaration (see roamcheck.server.broker.Client).

    Exit code: 0 interrupted, 2 bad input.
    """
    refuse_on_windows("`serve`")
    lines = report.JsonLines(json_to)
    # This protocol name selects a standalone broker for applications, instead of a model's node.
    if name == REPAIRED:
        serve_broker(node, flags["peers"], flags["secret_file"], flags["data"], lines)
        return
    try:
        reject_options(["data"], f"applies only to an {REPAIRED} broker")
        question = question_of(ServedNode, name, flags)
        system = load_for_sockets(question)
        click.get_current_context().with_resource(uncontained())
        configs = with_stubs(system.deployment.node_configs(question.mutant), question.stubs)
        addresses = read_addresses(question.peers, configs)
        if node not in configs:
            raise ModelError(f"{name} has no node {node!r}, only {', '.join(configs)}")
        server = make_node(node, configs[node], read_secret(question.secret_file))
        path = None if question.log is None else Path(question.log) / log_file_name(node)
        if path is not None:
            reject_newer_log(path)
            claim_file(path, NODE_LOG)
            path.parent.mkdir(parents=True, exist_ok=True)
        listener = open_listener(addresses[node], server.secret)
        # Open the log only after the port: a second process for this node fails before it can write
        # to the same file.
        journal = None if path is None else RequiredLog(server, path)
        server.log_to(journal)
        lines.add({"node": node, "at": list(addresses[node])})
        lines.close()
    except RoamcheckError as error:
        lines.add({"name": name, "error": str(error)})
        sys.exit(refuse(error))
    serve_until_signal(
        serve_forever(server, listener, addresses), node, addresses[node], lines.quiet
    )
    if journal is not None:
        journal.close()


def serve_broker(
    name: str, peers_file: str, secret_file: str | None, data: str | None, lines: report.JsonLines
) -> None:
    """Run the broker `name` until it is interrupted. Exits with code 2 on bad input."""
    try:
        reject_options(
            [*MODEL_OPTIONS.split(), "log"], f"applies to a model, not to an {REPAIRED} broker"
        )
        peers = read_peers(peers_file)
        secret = read_secret(secret_file)
        host, port = peers.address(name)
        for address in peers.addresses.values():  # the broker also dials its parent
            require_secret(address, secret)
        listener = open_listener((host, port), secret)
        click.get_current_context().call_on_close(listener.close)
        service = BrokerService(
            name, peers, secret, lambda text: report.warn(f"{name}: {text}"), data
        )
        lines.add({"node": name, "at": [host, port]})
        lines.close()
    except RoamcheckError as error:
        lines.add({"name": REPAIRED, "error": str(error)})
        sys.exit(refuse(error))
    serve_until_signal(service.serve(listener), name, (host, port), lines.quiet)


def load_for_sockets(question: OnSockets) -> System:
    """Load the model, and keep its own modules importable until the command ends."""
    system = load_target(question).on_sockets()
    warn_of_params(system)
    click.get_current_context().with_resource(system.imports())
    return system


def with_stubs(configs: Mapping[str, NodeConfig], uses_stubs: bool) -> dict[str, NodeConfig]:
    """Return each node's configuration, set to call either its stubs or the real functions.

    A stub is a function that the model substitutes for a real one. Raises UsageError if `--stubs`
    was given but no node has any.
    """
    if not any(stub_names(config.layout) for config in configs.values()):
        reject_options(["stubs"], "does not apply: no node of this model has `stubs`")
    return {name: replace(config, uses_stubs=uses_stubs) for name, config in configs.items()}


async def serve_forever(
    node: SocketNode, listener: socket.socket, addresses: Mapping[str, Address]
) -> None:
    """Accept connections and dial the node's peers."""
    if node.secret is None:
        report.warn(NO_SECRET)
    node.on_go()  # unpause the node, so that it handles messages and timers
    await asyncio.gather(listen(node, listener), manage_links(node, addresses))


class RequiredLog:
    """A node's log file. A failed write ends the command, so that no step goes unlogged."""

    def __init__(self, node: SocketNode, path: Path) -> None:
        """Open the log at `path` for the entries of `node`. Raises FileError."""
        self.node = node
        # `ScenarioLayout` is the layout of a publish/subscribe scenario, as opposed to a user's
        # network.
        is_scenario = isinstance(node.layout, ScenarioLayout)
        # The line that separates this process's entries from those of an earlier one.
        restart = {"do": "crash", "memory": "volatile"} if is_scenario else {"do": "restart"}
        try:
            self.writer = LogWriter(path, json_line(restart))
        except OSError as error:
            raise FileError(f"{path}: cannot write the log: {error.strerror}") from None

    def write(self, line: bytes) -> None:
        self.require(lambda: self.writer.write(line))

    def begin_run(self) -> None:
        self.require(self.writer.begin_run)

    def close(self) -> None:
        self.require(self.writer.close)

    def require(self, action: Callable[[], None]) -> None:
        """Perform an operation on the log, and exit with an error if it fails."""
        try:
            action()
        except OSError as error:
            self.node.has_raised = True  # stops the node's steps while the event loop closes
            self.node.journal = None
            text = f"{self.writer.path}: cannot write the log: {error.strerror}"
            sys.exit(refuse(FileError(text)))


def serve_until_signal(
    server: Coroutine[Any, Any, None], node: str, address: Address, is_quiet: bool
) -> None:
    """Announce that the node listens, and run it until SIGINT, SIGTERM or SIGHUP."""
    with suppress(KeyboardInterrupt, asyncio.CancelledError), asyncio.Runner() as runner:
        task = runner.get_loop().create_task(server)
        with cancelled_by_signals(task):
            if not is_quiet:
                text = f"{node} listens at {format_address(address)}; Ctrl-C stops it"
                report.say(text, flush=True)
            runner.get_loop().run_until_complete(task)


@contextmanager
def cancelled_by_signals(task: asyncio.Task[None]) -> Iterator[None]:
    """Make a signal cancel `task` once the node's current step has finished.

    If that step is stuck, a second signal interrupts it.
    """
    numbers = signal.SIGINT, signal.SIGTERM, signal.SIGHUP
    # The handlers to restore. A signal that is ignored, as under nohup, stays ignored.
    previous = {n: handler for n in numbers if (handler := signal.getsignal(n)) != signal.SIG_IGN}

    def restore() -> None:
        for number, handler in previous.items():
            signal.signal(number, handler)

    def cancel(*_: object) -> None:
        restore()  # so that a second signal has its usual effect
        task.get_loop().call_soon_threadsafe(task.cancel)

    for number in previous:
        signal.signal(number, cancel)
    try:
        yield
    finally:
        restore()
