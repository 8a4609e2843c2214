"""Apply faults and link changes to the processes that run a model's nodes in a test run.

This code runs in the driver. In the model, each move, fault or link change is one atomic step. So
the driver pauses the nodes involved until it has informed them all.

The driver sends `{"do": COMMAND, ...}` on a node's control connection, and the node calls its
method `on_COMMAND`. Replies come in the order of the commands, so they need no identifiers. A node
also sends notifications, which keep the driver's view of the network up to date.
"""

from __future__ import annotations

import asyncio
import os
from collections import deque
from collections.abc import Callable, Iterable, Mapping, Sequence
from random import Random
from typing import Any

from roamcheck.model.compiler.dialling import Queue, enqueue, serve
from roamcheck.model.network import Change, Heal, Partition
from roamcheck.model.runtime.environment import Environment, local_change
from roamcheck.model.runtime.log import NodeConfig
from roamcheck.model.runtime.moves import ACT, RuntimeMove
from roamcheck.nodes.errors import ModelError, UsageError
from roamcheck.nodes.support.parsing import parse_json

from .auth import dial
from .event_loop import control_codec
from .node import DRIVER
from .peers_file import Address, format_address
from .wire import ERROR_PREFIX, Connection, error_text, json_line

DETECTION_DELAY = 0.005  # seconds; the default maximum
MAX_REPLY_BYTES = 1 << 30  # a node's whole log is one reply


class ControlConnection:
    """The driver's connection to a node."""

    def __init__(self, name: str, on_notification: Callable[[str, str, Any], None]) -> None:
        """`on_notification` gets (node name, kind, data) for each line that is not a reply."""
        self.name = name
        self.on_notification = on_notification
        self.error = ""  # the first failure
        self.replies = deque[asyncio.Future[Any]]()  # awaited, in the order of the commands
        self.wire = Connection(
            self.on_lines,
            lambda _: self.fail(f"the process of node {name} exited"),
            lambda _, reason: self.fail(f"node {name}: {reason}"),
        )
        self.wire.max_line_bytes = MAX_REPLY_BYTES

    def on_lines(self, wire: Connection, lines: list[bytes]) -> None:
        for line in lines:
            try:
                self.on_line(line)
            except ValueError, TypeError, LookupError, AttributeError:
                wire.reject("malformed reply; expected `roamcheck serve` with the same model")

    def on_line(self, line: bytes) -> None:
        """Handle a reply or notification of the node."""
        # A line is a JSON object whose first key is its kind. "re" answers the oldest command.
        (kind, data), *_ = parse_json(line).items()
        if kind == "re":
            reply = self.replies.popleft()
            if not reply.done():  # an interrupt may have cancelled the future
                reply.set_result(data)
        elif kind == "failed":
            self.fail(data)
        elif line.startswith(ERROR_PREFIX):
            self.fail(f"node {self.name}: {error_text(line)}")
        else:
            self.on_notification(self.name, kind, data)

    def fail(self, reason: str) -> None:
        """Fail every pending and future request."""
        self.error = self.error or reason
        while self.replies:
            reply = self.replies.popleft()
            if not reply.done():
                reply.set_exception(ModelError(self.error))

    def request(self, command: str, **arguments: Any) -> asyncio.Future[Any]:
        """Send a command and return its future reply. Raises ModelError if the node has failed."""
        if self.error:
            raise ModelError(self.error)
        self.replies.append(asyncio.get_running_loop().create_future())
        self.wire.send_line(json_line({"do": command, **arguments}))
        return self.replies[-1]


class Cluster:
    """The running nodes of a network on the default transport, and the driver's view of them."""

    view_class = Environment

    def __init__(
        self, config: NodeConfig, addresses: Mapping[str, Address], detection_delay: float | None
    ) -> None:
        """Prepare a control connection to each of `addresses`, without opening it.

        `detection_delay` is the longest time in seconds until a node notices a disconnect. None
        selects `DETECTION_DELAY`.
        """
        self.config = config
        self.addresses = addresses
        self.detection_delay = detection_delay
        self.codec = control_codec(config.layout)
        self.notified = asyncio.Event()  # set whenever a node reports something unasked
        self.nodes = {name: ControlConnection(name, self.on_notification) for name in addresses}
        self.reset(0, Random(0))

    def reset(self, initial: int, rng: Random) -> None:
        """Reset the driver's view to the initial state with index `initial`."""
        self.has_raised = False  # a handler has raised, which ends the run
        self.view = self.view_class(self.config.layout, self.config.initial[initial], self.nodes)
        self.rng = rng
        self.connected = set[frozenset[str]]()  # the pairs of nodes that have a socket
        # Each node's pending requests to open or close links. The initial state holds the first
        # requests under the key "wish".
        self.requests: dict[str, Queue] = {
            name: self.config.initial[initial].get(("wish", name, ""), ()) for name in self.nodes
        }

    def on_notification(self, node: str, kind: str, data: Any) -> None:
        """Update the driver's view with what a node reports unasked."""
        if kind == "noticed":
            self.view.record_detection(node, data)
        elif kind == "has_actions":
            self.view.has_actions[node] = data
        elif kind == "raised":
            self.has_raised = True
        else:  # "wish": requests to open or close links
            self.requests[node] = enqueue(self.requests[node], self.codec.decode(data))
        self.notified.set()

    async def connect(self, secret: bytes | None) -> None:
        """Open a control connection to every node. Raises UsageError."""
        for name, control in self.nodes.items():
            try:
                await dial(control.wire, self.addresses[name], secret)
            except OSError as error:
                reason = os.strerror(error.errno) if error.errno and error.errno > 0 else error
                address = format_address(self.addresses[name])
                raise UsageError(f"cannot connect to {name} at {address}: {reason}") from None
            control.wire.send_line(json_line({"hello": DRIVER}))

    async def broadcast(
        self, command: str, names: Iterable[str], **arguments: Any
    ) -> dict[str, Any]:
        """Send a command to several nodes, and return their replies by name."""
        targets = [*names]
        replies = await asyncio.gather(
            *(self.nodes[name].request(command, **arguments) for name in targets)
        )
        return dict(zip(targets, replies, strict=True))

    async def open_socket(self, node: str, other: str) -> None:
        host, port = self.addresses[other][:2]
        await self.nodes[node].request("dial", other=other, host=host, port=port)

    async def dial(self, pairs: Iterable[Sequence[str]]) -> None:
        """Connect each pair of nodes that has no connection yet."""
        for u, v in pairs:
            if frozenset((u, v)) not in self.connected:
                self.connected.add(frozenset((u, v)))
                await self.open_socket(u, v)

    async def is_quiescent(self, reports: Mapping[str, Any]) -> bool:
        """Return whether the nodes' reports show no pending work and no message in flight.

        A report counts, for each peer, the messages that the node has sent ("sent") and that have
        arrived ("came").
        """
        return not any(report["busy"] for report in reports.values()) and all(
            reports[to]["came"].get(sender) == number
            for sender, report in reports.items()
            for to, number in report["sent"].items()
        )

    async def try_move(self, move: RuntimeMove) -> bool:
        """Apply a move. Return False if it is disabled, or if a node postpones the move's
        message.
        """
        change = self.view.effect_of(move)
        if change is None:
            return False
        # Record the move before waiting for the nodes, and undo that if they refuse the move.
        self.view.record(move)
        self.view.faults.record(change, move.fault)
        done = await self.apply(change, move.actor, move.action)
        if not done:
            self.view.undo(move)
        return done

    def has_request(self, node: str) -> bool:
        """Return whether the node has a pending request to open or close a link."""
        return bool(self.requests[node])

    def would_fail(self, node: str) -> bool:
        """Return whether the node's oldest request asks for a link that cannot be opened now."""
        return bool(self.first_request(node)[0].failed_opens)

    def first_request(self, node: str) -> tuple[Change, Queue]:
        """Return (the link changes that the node's oldest request asks for, its later requests)."""
        view = self.view
        return serve(node, self.requests[node], view.links[node], view.unreachable_from(node))

    async def relink(self, node: str) -> bool:
        """Serve a node's first request to open or close a link. Return False if it has to wait."""
        # Pause the node. Its earlier notifications arrive before the reply, so the driver then
        # knows all its requests and links.
        await self.nodes[node].request("hold")
        change, rest = self.first_request(node)
        if is_enabled := not self.view.must_wait(change):
            self.requests[node] = rest
            await self.apply_change(change, node, "relink")
        await self.nodes[node].request("go")
        return is_enabled

    async def apply(self, effect: Any, actor: str, action: str) -> bool:
        """Apply a move's effect to the nodes, and return whether all of them accepted it.

        `actor` is the node that logs the move, under the name `action`. The effect `ACT` makes that
        node perform an action of its application.
        """
        if effect is ACT:
            return bool(await self.nodes[actor].request("act"))
        if isinstance(effect, Change):
            return await self.apply_change(effect, actor, action)
        if isinstance(effect, Partition | Heal):
            await self.update_partitions()
            return True
        self.view.down ^= {actor}  # any other effect is a crash or a restart
        is_done = await self.send_parts({actor: effect}, actor, action)
        if actor in self.view.down:
            self.requests[actor] = ()
        return is_done

    async def update_partitions(self) -> None:
        """Tell every node which directions are blocked, and resume them once all know."""
        await self.broadcast("block", self.nodes, directions=[*self.view.faults.blocked])
        await self.broadcast("go", self.nodes)

    def split(self, change: Change) -> dict[str, Change]:
        """Split `change` into one part for each node that it affects.

        If a link is to go down but the node has already lost it, the node is not told again.
        """
        falls = [pair for pair in change.falls if pair[1] in self.view.links[pair[0]]]
        parts = {name: local_change(change, falls, name) for name in self.nodes}
        return {name: part for name, part in parts.items() if part != Change()}

    async def send_parts(self, parts: Mapping[str, Any], actor: str, action: str) -> bool:
        """Send each node its part of a move and resume it. Return whether all nodes accepted.

        Only the node `actor` is told the move's name, `action`.
        """
        done = await asyncio.gather(
            *(
                self.nodes[name].request(
                    "part", change=self.codec.encode(part), moves=action if name == actor else ""
                )
                for name, part in parts.items()
            )
        )
        return all(done)

    def draw_detection_delay(self) -> float:
        longest = self.detection_delay
        return self.rng.uniform(0, DETECTION_DELAY if longest is None else longest)

    async def apply_change(self, change: Change, actor: str, action: str) -> bool:
        """Close and open the links of a change, and then run the nodes' handlers for it.

        Return whether all nodes accepted the change. `actor` is the node that logs the move, under
        the name `action`.
        """
        parts = self.split(change)
        only_injects = change == Change(tells=change.tells)
        # Pause the participants so that the change is atomic. Merely handing messages to nodes
        # (`tells`) needs no pause.
        if not only_injects:
            await self.broadcast("hold", parts)
        self.requests |= dict.fromkeys(change.forgets, ())  # these nodes lose their state
        # The links that go down, and the (node, peer) ends that notice it only later.
        closed, undetected = self.view.apply_change(change)
        ends = [end for u, v in closed for end in ((u, v), (v, u))]
        self.connected -= {frozenset(end) for end in ends}
        # Each receiver stops first, so that its sender learns exactly which messages arrived.
        taken = await asyncio.gather(*(self.nodes[v].request("unplug", of=u) for u, v in ends))
        for (u, v), number in zip(ends, taken, strict=True):
            delay = self.draw_detection_delay() if (u, v) in undetected else None
            await self.nodes[u].request("falls", of=v, taken=number, after=delay)
        # `change.parts` lists the links that close gracefully. Tell each end how many messages its
        # peer sent before the close.
        for u, v in [end for pair in change.parts for end in (pair, pair[::-1])]:
            sent = (await self.nodes[u].request("report"))["sent"].get(v, 0)
            await self.nodes[v].request("parts", of=u, sent=sent)
        await self.dial([pair[:2] for pair in (*change.opens, *change.meets)])
        is_done = await self.send_parts(parts, actor, action)
        if is_done and change.environment is not None:  # the environment's new state
            self.view.ground = change.environment
        return is_done
