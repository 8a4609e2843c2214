"""The base class of a node that runs on real sockets, shared by `LinkNode` and `TcpNode`.

The node accepts connections, queues its peers' messages, and obeys the driver. A served node may
also run without a driver.
"""

from __future__ import annotations

import asyncio
import json
from abc import abstractmethod
from collections.abc import Sequence
from typing import Any

from roamcheck.model.network import Change
from roamcheck.model.runtime.faults import has_faults
from roamcheck.nodes.support.parsing import LimitError, parse_json
from roamcheck.nodes.support.quoting import show

from .auth import dial
from .event_loop import NodeLoop
from .wire import ERROR_PREFIX, Connection, Link, error_text, json_line

# The most random latency to add, in seconds, so that faults can catch messages in flight.
MAX_JITTER = 0.01
DRIVER = "(driver)"  # the name in the driver's greeting
# A busy node stops reading from a peer once this many of the peer's messages are queued.
MAX_BACKLOG = 10_000
ACK_PREFIX = b'{"took":'
WELCOME_PREFIX = b'{"welcome":'
CONTROL_PREFIXES = ACK_PREFIX, WELCOME_PREFIX, ERROR_PREFIX


class SocketNode(NodeLoop):
    """A node with sockets. Subclasses decide what happens when one opens or closes."""

    secret: bytes | None = None

    @abstractmethod
    def attach(self, wire: Connection) -> bool:
        """Adopt a socket, and return whether its link is new to the node."""

    @abstractmethod
    def connection_lost(self, wire: Connection) -> None: ...

    def unlink(self, other: str) -> None:
        """Remove the link and close its connection."""
        link = self.links.pop(other, None)
        if link is not None and link.wire is not None:
            link.wire.ignore_input()
            link.wire.half_close()

    def all_links(self) -> list[Link]:
        return [*self.links.values()]

    def link_of(self, wire: Connection) -> Link:
        return self.link(wire.peer)

    def may_delay_input(self, peer: str) -> bool:
        """Return whether latency may be added to the messages from `peer`.

        It may not if the model declares a latency or either node has timers, since the delay could
        break the model's assumptions about time.
        """
        has_timers = any(self.layout.has_handler(name, "timers") for name in (self.name, peer))
        return not (self.latency or has_timers)

    def draw_delay(self, peer: str) -> float:
        """Return the latency to add to a new socket's input.

        In a test run with faults, half of the sockets get a random extra latency. Messages then
        stay in flight long enough for a fault to hit them.
        """
        may_vary = self.run and has_faults(self.layout) and self.may_delay_input(peer)
        is_slow = may_vary and self.rng.random() < 0.5
        return self.delay + (self.rng.uniform(0, MAX_JITTER) if is_slow else 0)

    # ---- Sockets ---------------------------------------------------------------------------------

    def new_connection(self) -> Connection:
        return Connection(self.receive_lines, self.connection_lost, self.report_rejection)

    def receive_lines(self, wire: Connection, lines: list[bytes]) -> None:
        """Queue messages or execute commands. Malformed input closes only its own connection."""
        try:
            # The first line is a greeting, which sets `peer` unless it is turned away.
            if not wire.peer:
                self.accept_greeting(wire, parse_json(lines.pop(0)))
            if wire.peer == DRIVER:
                for line in lines:
                    self.execute_command(wire, parse_json(line))
            elif wire.peer:
                self.receive_messages(wire, lines)
        except LimitError as error:
            wire.reject(f"a line {error}")
        except json.JSONDecodeError as error:
            wire.reject(f"invalid JSON at column {error.colno}: {error.msg}")
        except Exception as error:  # decoding runs the model's constructors
            wire.reject(" ".join(str(error).split()) or type(error).__name__)

    def receive_messages(self, wire: Connection, lines: list[bytes]) -> None:
        """Queue a peer's messages, apply its acknowledgements, and wake the handlers."""
        link = self.link_of(wire)
        try:
            for line in lines:
                if not line.startswith(CONTROL_PREFIXES):
                    link.inbox.append(self.codec.from_line(line))
                elif line.startswith(ACK_PREFIX):
                    if type(count := parse_json(line)["took"]) not in (int, float):
                        raise ValueError(f"took: expected a number, got {show(count)}")
                    link.on_ack(count)
                elif line.startswith(ERROR_PREFIX) and self.driver is None:
                    self.warn(f"{wire.peer} reports: {error_text(line)}")
        finally:  # handle the lines that came before a malformed line
            self.wake()
        self.limit_inbox(wire, link)

    def limit_inbox(self, wire: Connection, link: Link) -> None:
        """Pause reading from a fast sender, or reject it if too many messages are deferred.

        If `has_backlog` is set, the node is merely behind with its input. Otherwise, a long inbox
        consists of messages that the node defers.
        """
        if self.has_backlog and not self.has_raised and len(link.inbox) > MAX_BACKLOG:
            wire.transport.pause_reading()
            asyncio.get_running_loop().call_soon(self.limit_inbox, wire, link)
            return
        wire.transport.resume_reading()
        if len(link.inbox) > self.max_queued:
            wire.reject(f"queue overflow: more than {self.max_queued:,} messages are deferred")
            link.inbox.clear()

    def report_rejection(self, wire: Connection, reason: str) -> None:
        """Report a rejected connection. In a driven run, rejecting a peer is a fatal error."""
        if self.driver is not None and wire.peer in self.layout.nodes:
            self.notify_driver(failed=f"{self.name} disconnected {wire.peer}: {reason}")
        elif wire is not self.driver:
            self.warn(f"disconnected {wire.peer or 'a client'}: {reason}", "x-closed")

    def accept_greeting(self, wire: Connection, greeting: object) -> None:
        """Register an incoming connection. Raises ValueError for an unknown node or another run."""
        if not isinstance(greeting, dict) or not isinstance(other := greeting.get("hello"), str):
            raise ValueError('expected {"hello": NAME} as the first line')
        if other == DRIVER:
            wire.peer = other
            wire.on_close = self.driver_lost
            return
        if other == self.name or other not in self.layout.nodes:
            raise ValueError(f"expected the name of another node, got {show(other)}")
        # Refuse a peer's redial if a driver controls the links, or if this node closed the link on
        # purpose.
        if greeting.get("redial") and (self.run or other in self.closed_peers):
            wire.ignore_input()
            wire.transport.close()
            return
        if greeting.get("run", "") != self.run:
            raise ValueError("the peer belongs to another run")
        wire.peer = other
        self.closed_peers.discard(other)
        wire.send_line(json_line({"welcome": self.name}))
        # Tell the handlers of the new link. In a test run, the driver's `part` command does that.
        if self.attach(wire) and not self.run:
            self.catching(self.apply_move, Change(opens=((other, self.name, None),)))

    async def connect(self, host: str, port: int) -> Connection:
        """Open an authenticated socket. Raises OSError."""
        wire = Connection(self.receive_lines, self.connection_lost)
        await dial(wire, (host, port), self.secret)
        wire.on_reject = self.report_rejection
        return wire

    def greet(self, wire: Connection, other: str) -> None:
        """Send the greeting on a socket that this node has dialled, and adopt it for `other`."""
        wire.peer = other
        wire.send_line(json_line({"hello": self.name, "run": self.run}))
        self.closed_peers.discard(other)
        self.attach(wire)

    def apply_move(self, change: Any, moves: str = "") -> bool:
        """Apply this node's share of a move, such as a link change, and resume the node.

        Return False if the move brings a message that the node's handler postpones. `change` is a
        `Change`, `Crash` or `Restart`. `moves` is the move's name if this node makes the move, else
        empty.
        """
        closed = [peer for _, peer in change.falls] if isinstance(change, Change) else []
        in_flight = {other: link.unacknowledged for other, link in self.links.items()}
        effects = self.node.apply_move(change, in_flight, moves, self.rng.choice)
        # A node that restarts without its state does not get its undelivered messages back.
        if isinstance(change, Change) and change.forgets and self.node.state.up:
            self.undelivered.clear()
        self.closed_peers.update(closed)
        for other in closed:
            self.unlink(other)
        self.is_paused = False
        is_accepted = self.apply(effects)
        self.process_inboxes()
        return is_accepted

    # ---- Commands of the driver ------------------------------------------------------------------

    def driver_lost(self, wire: Connection) -> None:
        if wire is self.driver:
            self.is_paused = True  # without the driver, nobody would collect the node's log

    def adopt_driver(self, wire: Connection, do: str, arguments: dict[str, Any]) -> None:
        """Hand the node to a driver. Raises ValueError unless its first command begins a run.

        `do` is the name of that command, and `arguments` are its parameters.
        """
        types = {"initial": int, "seed": str, "loses": int | float, "delay": int | float}
        is_typed = all(isinstance(value, types.get(key, ())) for key, value in arguments.items())
        is_known = arguments.get("initial") in range(len(self.config.initial))
        if not (do == "begin" and is_typed and is_known):
            raise ValueError("expected `begin` with an initial state of this model")
        if self.driver is not None:
            self.driver.reject("another driver has taken over")
        self.driver = wire
        self.collects_log = True

    def execute_command(self, wire: Connection, arguments: Any) -> None:
        """Run a driver's command, `{"do": NAME, ...}`, by calling `on_NAME`, and send the result.

        The other keys become keyword arguments, so parameter names are part of the protocol.
        """
        do = arguments.pop("do", "") if isinstance(arguments, dict) else ""
        if not hasattr(self, f"on_{do}"):
            raise ValueError(f"unknown command {show(do)}")
        if wire is not self.driver:
            self.adopt_driver(wire, do, arguments)
        reply = getattr(self, f"on_{do}")(**arguments)
        # "re" marks a reply. An asynchronous command sends it when it has finished.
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
        # An empty list of timers cancels all that are running.
        self.timers.update({})
        if self.journal is not None:
            self.journal.begin_run()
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
            self.catching(self.update_timers)
        self.wake()

    def on_block(self, directions: Sequence[Sequence[str]]) -> None:
        """Set the (sender, receiver) pairs that a partition blocks, and pause the node.

        The driver resumes it once all nodes know the pairs.
        """
        self.blocked = {sender for sender, receiver in directions if receiver == self.name}
        self.is_paused = True

    def on_part(self, change: Any, moves: str) -> bool:
        """Decode `change` and pass it to `apply_move`. Return whether the node accepted the move.

        A handler that raises counts as accepting. `moves` is the move's name if this node makes the
        move, else empty.
        """
        return bool(
            self.catching(self.apply_move, self.control_codec.decode(change), moves)
            or self.has_raised
        )

    def on_act(self) -> bool:
        """Perform an application action, and return whether one was possible."""
        has_acted = bool(self.catching(lambda: self.apply(self.node.act(self.rng))))
        self.defers_actions = not has_acted
        self.wake()
        return has_acted or self.has_raised

    def on_report(self) -> dict[str, Any]:
        """Return whether work is pending, and the message counts of each link.

        By peer, `sent` and `came` count the messages sent and arrived. `waits` counts those that
        have arrived but are not handled yet, and `lost` the injected losses.
        """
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
        """Pause the node and return its log. An `end` line marks the log as complete."""
        self.is_paused = True
        if is_complete:
            self.record({"do": "end"})
        return b"".join(self.log).decode()
