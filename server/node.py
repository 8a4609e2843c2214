"""A running node: its sockets and the driver's commands, as far as both transports share them."""

from __future__ import annotations

import asyncio
import json
from abc import abstractmethod
from collections.abc import Sequence
from typing import Any

from roamcheck.model.network import Change
from roamcheck.model.runtime.faults import has_faults

from .event_loop import NodeLoop
from .wire import Connection, Link, json_line

MAX_JITTER = 0.01  # seconds; the added latency that lets faults catch messages in flight
DRIVER = "(driver)"  # the name in the driver's greeting


class Node(NodeLoop):
    """Subclasses decide what happens when a socket opens or closes."""

    @abstractmethod
    def attach(self, wire: Connection) -> bool:
        """Adopt a socket, and return False if the node already knew of its link."""

    @abstractmethod
    def connection_lost(self, wire: Connection) -> None: ...

    @abstractmethod
    def unlink(self, other: str) -> None:
        """Give up the link to `other`."""

    def all_links(self) -> list[Link]:
        return [*self.links.values()]

    def link_of(self, wire: Connection) -> Link:
        return self.link(wire.peer)

    def may_delay_input(self, peer: str) -> bool:
        """Return whether delaying messages cannot break the model's assumptions about time."""
        has_timers = any(self.layout.has_handler(name, "timers") for name in (self.name, peer))
        return not (self.latency or has_timers)

    def draw_delay(self, peer: str) -> float:
        """Return the latency to add to a new socket's input."""
        may_vary = self.run and has_faults(self.layout) and self.may_delay_input(peer)
        is_slow = may_vary and self.rng.random() < 0.5
        return self.delay + (self.rng.uniform(0, MAX_JITTER) if is_slow else 0)

    # ---- Sockets ---------------------------------------------------------------------------------

    def receive_lines(self, wire: Connection, lines: list[bytes]) -> None:
        try:
            if self.parse_lines(wire, lines):
                self.wake()
        except Exception as error:
            self.report_failure(error)

    def parse_lines(self, wire: Connection, lines: list[bytes]) -> bool:
        """Queue messages or execute commands; return whether the lines came from a peer.

        Malformed input closes the connection.
        """
        try:
            if not wire.peer:
                self.accept_greeting(wire, **json.loads(lines.pop(0)))
            if wire.peer != DRIVER:
                link = self.link_of(wire)
                for line in lines:
                    if line.startswith(b'{"took":'):
                        link.on_ack(json.loads(line)["took"])
                    elif not line.startswith(b'{"welcome":'):
                        link.inbox.append(self.codec.from_line(line))
                return True
        except (ValueError, TypeError, KeyError, AttributeError, RecursionError) as error:
            reason = " ".join(str(error).split())
            self.log.append(json_line({"x-closed": f"{wire.peer or 'unknown peer'}: {reason}"}))
            wire.on_lines = lambda *_: None
            wire.transport.close()
            return False
        for line in lines:
            self.execute_command(**json.loads(line))
        return False

    def accept_greeting(self, wire: Connection, hello: str, run: str = "", **_: Any) -> None:
        """Register an incoming connection. Raises ValueError for an unknown node or another run."""
        wire.peer = other = hello
        if other == DRIVER:
            self.driver = wire
            return
        if other == self.name or other not in self.layout.nodes:
            raise ValueError(f"expected the name of another node, got {other!r}")
        if run != self.run:
            raise ValueError("the peer belongs to another run")
        wire.send_line(json_line({"welcome": self.name}))
        # In a driven run, the driver's `part` command opens the link.
        if self.attach(wire) and not self.run:
            self.guarded(self.apply_move, Change(opens=((other, self.name, None),)))

    async def connect(self, host: str, port: int) -> Connection:
        """Open a socket. Raises OSError."""
        _, wire = await asyncio.get_running_loop().create_connection(
            lambda: Connection(self.receive_lines, self.connection_lost), host, port
        )
        return wire

    def greet(self, wire: Connection, other: str) -> None:
        """Make a socket that this node has opened its link to `other`."""
        wire.peer = other
        wire.send_line(json_line({"hello": self.name, "run": self.run}))
        self.attach(wire)

    def apply_move(self, change: Any, moves: str = "") -> bool:
        """Apply this node's part in a move. Return False if it defers the injected message."""
        closed = [v for _, v in change.falls] if isinstance(change, Change) else []
        in_flight = {other: link.unacknowledged for other, link in self.links.items()}
        effects = self.node.apply_move(change, in_flight, moves, self.rng.choice)
        if isinstance(change, Change) and change.forgets and self.node.state.up:
            self.undelivered.clear()
        for other in closed:
            self.unlink(other)
        self.is_paused = False
        is_accepted = self.apply(effects)
        self.process_inboxes()
        return is_accepted

    # ---- Commands of the driver ------------------------------------------------------------------

    def execute_command(self, do: str, **arguments: Any) -> None:
        """Call `on_<do>` and send its result. Parameter names are keys of the control protocol."""
        reply = getattr(self, f"on_{do}")(**arguments)
        if asyncio.iscoroutine(reply):
            task = asyncio.ensure_future(reply)
            task.add_done_callback(lambda done: self.notify_driver(re=done.result()))
        else:
            self.notify_driver(re=reply)

    def on_begin(
        self, initial: int, seed: str = "", loses: float = 0.0, delay: float = 0.0
    ) -> None:
        """Reset to an initial state, and pause until the driver has connected the links.

        `loses` is the probability of losing a message, and `delay` the added latency in seconds.
        """
        for link in self.all_links():
            if link.wire is not None:
                link.wire.ignore_input()
                link.wire.transport.close()
        self.timers.update({})
        self.reset(initial, seed, loses, delay)
        self.is_paused = True

    async def on_dial(self, other: str, host: str, port: int) -> None:
        """Connect to the node `other`."""
        wire = await self.connect(host, port)
        self.greet(wire, other)
        await wire.answered.wait()  # so that the greeting cannot arrive after a later move

    def on_hold(self) -> None:
        """Pause the node."""
        self.is_paused = True

    def on_go(self) -> None:
        """Resume the node."""
        self.is_paused = False
        if self.latency:  # the initial timers start before the first message is handled
            self.guarded(self.update_timers)
        self.wake()

    def on_block(self, directions: Sequence[Sequence[str]]) -> None:
        """Replace the blocked (sender, receiver) pairs, and pause until all nodes have done so."""
        self.blocked, self.is_paused = {u for u, v in directions if v == self.name}, True

    def on_part(self, change: Any, moves: str) -> bool:
        """Apply this node's part in a move, and return whether it was accepted."""
        return bool(
            self.guarded(self.apply_move, self.control_codec.decode(change), moves)
            or self.has_raised
        )

    def on_act(self) -> bool:
        """Perform an application action, and return whether one was possible."""
        has_acted = bool(self.guarded(lambda: self.apply(self.node.act(self.rng))))
        self.defers_actions = not has_acted
        self.wake()
        return has_acted or self.has_raised

    def on_report(self) -> dict[str, Any]:
        """Return whether work is pending, and the message counts of each link."""
        connected = {other: link for other, link in self.links.items() if link.wire and link.up}
        return {
            "busy": bool(self.undelivered or self.timers.is_busy or self.has_backlog),
            "sent": {other: link.sent for other, link in connected.items()},
            "came": {other: link.delivered + len(link.inbox) for other, link in connected.items()},
            "waits": sum(len(link.inbox) for link in self.all_links()),
            "longest_timer": self.timers.longest,
            "steps": self.steps,
            "lost": self.lost,
        }

    def on_end(self, is_complete: bool = True) -> str:
        """Pause the node and return its log. One without an `end` line counts as a prefix."""
        self.is_paused = True
        return b"".join([*self.log, json_line({"do": "end"}) * is_complete]).decode()
