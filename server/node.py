"""A running node: an asyncio loop that feeds messages, timeouts and link events to its handlers."""

from __future__ import annotations

import asyncio
import json
import logging
import traceback
from collections import deque
from collections.abc import Callable
from random import Random
from typing import Any

from roamcheck.model.compiler.layout import ORIGIN, NodeLayout
from roamcheck.model.network import Change, Crash, Restart
from roamcheck.model.pubsub.world import World
from roamcheck.model.runtime.codec import MessageCodec
from roamcheck.model.runtime.log import RAISED, NodeConfig
from roamcheck.model.runtime.node import NodeRunner, StepOutput, timer_durations
from roamcheck.model.runtime.object_codec import network_codec
from roamcheck.spec.errors import (
    HandlerError,
    ModelError,
)
from roamcheck.spec.identity import identity
from roamcheck.spec.pubsub import Wish

from .timers import Timers
from .wire import Connection, LineCodec, Link, json_line

BATCH_SIZE = 100  # rounds of deliveries before yielding to the event loop
DRIVER = "(driver)"  # the name in the driver's greeting


def control_codec(layout: NodeLayout) -> MessageCodec:
    """Return the codec for the values in the driver's commands."""
    types = Change, Crash, Restart, Wish
    return MessageCodec(types) if isinstance(layout, World) else network_codec(layout, *types)


class Node:
    """One node, its links, and its log."""

    def __init__(self, name: str, config: NodeConfig) -> None:
        self.name, self.config, self.layout = name, config, config.layout
        key = (lambda message: message) if isinstance(self.layout, World) else identity
        self.codec = LineCodec(config.codec.encode, config.codec.decode, key)
        self.control_codec = control_codec(config.layout)
        self.driver: Connection | None = None
        self.links: dict[str, Link] = {}
        self.timers = Timers(lambda seconds, name: self.schedule(seconds, self.fire_timer, name))
        self.log: list[bytes] = []
        self.has_actions: bool  # as last reported to the driver
        self.on_begin(0)
        self.is_paused = False

    def link(self, other: str) -> Link:
        """Return this node's end of the link to `other`, creating it on first use."""
        if other not in self.links:
            self.links[other] = Link()
        return self.links[other]

    # ---- Handlers --------------------------------------------------------------------------------

    def guarded(self, action: Callable[..., Any], *arguments: Any) -> Any:
        """Run code that calls handlers. Once one has raised, the node does nothing in this run."""
        try:
            if self.node.needs_launch and not self.is_paused:
                self.apply(self.node.launch(self.rng, self.config.uses_stubs))
            return None if self.has_raised else action(*arguments)
        except Exception as error:
            # A scenario's handlers are called directly, so their exceptions are not wrapped.
            is_direct = isinstance(self.layout, World) and not isinstance(error, ModelError)
            if isinstance(error, HandlerError) or is_direct:
                self.report_exception(self.config.format_error(error))
            else:
                self.report_failure(error)
            return None

    def report_exception(self, text: str) -> None:
        self.log.append(json_line({RAISED: text}))
        self.has_raised = self.driver is not None
        self.notify_driver(raised=True)
        if self.driver is None:
            logging.getLogger(__name__).error("%s: %s", self.name, text)

    def schedule(self, seconds: float, *call: Any) -> asyncio.TimerHandle:
        """Schedule a guarded call."""
        return asyncio.get_running_loop().call_later(seconds, self.guarded, *call)

    def handle(self, event: str, *arguments: Any) -> bool:
        """Call the handler for `event`, and return False if it defers the event."""
        return self.apply(self.node.handle(self.rng.choice, event, *arguments))

    def apply(self, effects: StepOutput | None) -> bool:
        """Send and log a handler's effects. Return False if there was no step."""
        if effects is None:
            return False
        for to, messages in effects.sends.items():
            for message in messages:
                self.send(to, message)
        self.undelivered.extend(effects.undelivered)
        if effects.link_requests:
            self.notify_driver(wish=self.control_codec.encode(tuple(effects.link_requests)))
        if effects.line is not None:
            self.log.append(json_line(effects.line))
        self.steps += 1
        self.timers.idle.clear()
        self.defers_actions = False
        return True

    def send(self, to: str, message: Any) -> None:
        """Send a message. One addressed to this node goes straight to its inbox."""
        self.reset_peer_timer(to)
        if (
            self.layout.policy.reports_losses and self.draws_loss()
        ):  # here, since the sender must learn of it
            self.lost += 1
            self.undelivered.append((to, message))
        elif to == self.name:
            self.link(to).inbox.append(message)
        else:
            self.link(to).send(message, self.codec)

    def draws_loss(self) -> bool:
        return bool(self.loss_rate) and self.rng.random() < self.loss_rate

    def process_inboxes(self) -> None:
        """Handle returned and received messages, then acknowledge them and update the timers."""
        for _ in range(BATCH_SIZE):
            if self.is_paused:
                return
            if self.undelivered:
                self.handle("returned", *self.undelivered.popleft())
            elif not sum(self.deliver_next(other, link) for other, link in [*self.links.items()]):
                break
        else:
            asyncio.get_running_loop().call_soon(self.guarded, self.process_inboxes)
        for link in self.links.values():
            link.send_ack()
        self.update_timers()
        has_actions = not self.defers_actions and bool(self.layout.actions(self.node.state))
        if has_actions != self.has_actions:
            self.has_actions = has_actions
            self.notify_driver(has_actions=has_actions)

    def deliver_next(self, other: str, link: Link) -> bool:
        """Deliver one message from `other`; return whether one was consumed.

        On an unordered channel, messages behind a deferred one are tried too.
        """
        available = (
            len(link.inbox)
            if link.up and not (self.undelivered and self.layout.policy.reports_losses)
            else 0
        )
        for position in range(min(available, 1) if self.layout.policy.is_fifo else available):
            message = link.inbox[position]
            if link.delivered < link.stale_count:
                message = self.layout.after_graceful_close(message)
            lost = not self.layout.policy.reports_losses and self.draws_loss()
            if lost or self.handle("receive", other, message):
                self.reset_peer_timer(other)
                self.lost += lost
                link.delivered += 1
                del link.inbox[position]
                return True
        return False

    # ---- Timers ----------------------------------------------------------------------------------

    def update_timers(self) -> None:
        """Start the timers that the node lists, and cancel the others."""
        durations = timer_durations(self.layout, self.node.state)
        for name in durations.keys() & self.links.keys():
            if name < self.name:  # stagger the timers of two peers that wait for each other
                durations[name] *= 1.5
        if self.node.is_live:
            self.timers.cancel(*self.node.state.node.take_started_timers())
        self.timers.update(durations, repeats_idle=self.node.is_live)

    def reset_peer_timer(self, other: str) -> None:
        """Cancel the timer named after `other`; `update_timers` restarts it."""
        if other in self.timers.running and other != self.name:
            self.timers.cancel(other)

    def fire_timer(self, name: str) -> None:
        self.timers.cancel(name)
        is_due = not self.is_paused and name in self.layout.timers(self.node.state)
        if is_due and not self.apply(self.node.fire_timer(self.rng.choice, name)):
            self.timers.idle.add(name)
        self.process_inboxes()

    # ---- Links -----------------------------------------------------------------------------------

    def receive_lines(self, wire: Connection, lines: list[bytes]) -> None:
        try:
            if self.parse_lines(wire, lines):
                self.guarded(self.process_inboxes)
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
                link = self.link(wire.peer)
                for line in lines:
                    if line.startswith(b'{"took":'):
                        link.on_ack(json.loads(line)["took"])
                    elif not line.startswith(b'{"welcome":'):
                        link.inbox.append(self.codec.from_line(line))
                return True
        except (ValueError, TypeError, KeyError, AttributeError, RecursionError) as error:
            reason = " ".join(str(error).split())
            self.log.append(json_line({"x-closed": f"{wire.peer or 'unknown peer'}: {reason}"}))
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
        if other in self.links and self.links[other].wire is not None:
            self.connection_lost(self.links[other].wire)  # it reconnected before we saw it leave
        wire.send_line(json_line({"welcome": self.name}))
        self.attach(wire)

    def attach(self, wire: Connection) -> None:
        """Attach a new connection to the link to its peer."""
        wire.delay = self.delay
        self.link(wire.peer).connect(wire, self.codec)
        # In a driven run, the driver's `part` order opens the link.
        if not self.run and not self.node.state.linked(wire.peer):
            self.guarded(self.apply_move, Change(opens=((wire.peer, self.name, None),)))

    def connection_lost(self, wire: Connection | None) -> None:
        """Take the link down if its connection closed without a command from the driver."""
        link = None if wire is None else self.links.get(wire.peer)
        if wire is not None and link is not None and link.wire is wire and link.up:
            link.up = False
            self.guarded(self.detect_disconnect, wire.peer, link)

    def detect_disconnect(self, other: str, link: Link) -> None:
        """Tell the node that the link to `other` is down, once it is not paused."""
        if self.links.get(other) is not link:  # the link belongs to an earlier run
            return
        if self.is_paused:
            self.schedule(0.001, self.detect_disconnect, other, link)
            return
        self.unlink(other)
        self.apply(self.node.detect_disconnect(other, link.unacknowledged))
        self.notify_driver(noticed=other)
        self.process_inboxes()

    def unlink(self, other: str) -> None:
        """Remove the link and close its connection."""
        link = self.links.pop(other, None)
        if link is not None and link.wire is not None:
            link.wire.peer = ""
            link.wire.transport.close()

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

    def notify_driver(self, **fields: Any) -> None:
        if self.driver is not None:
            self.driver.send_line(json_line(fields))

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
        for other in [*self.links]:
            self.unlink(other)
        self.links, self.run = {}, seed
        self.timers.update({})
        self.timers.idle.clear()
        state = self.config.initial[initial]
        terms = self.config.codec if self.config.keeps_log else None
        self.node = NodeRunner(self.name, self.layout, terms, state[self.name], state.get(ORIGIN))
        self.is_paused, self.has_raised, self.rng = True, False, Random(f"{seed} {self.name}")
        self.loss_rate, self.delay, self.steps, self.lost = loses, delay, 0, 0
        self.undelivered, self.log = deque[tuple[str, Any]](), list[bytes]()
        self.has_actions = self.defers_actions = False
        for channel, messages in state.items():
            for message in (
                messages
                if isinstance(channel, tuple) and len(channel) == 2 and channel[0] == self.name
                else ()
            ):
                self.send(channel[1], message)

    async def on_dial(self, other: str, host: str, port: int) -> None:
        """Connect to the node `other`."""
        loop, links = asyncio.get_running_loop(), self.links
        _, wire = await loop.create_connection(
            lambda: Connection(self.receive_lines, self.connection_lost), host, port
        )
        if links is not self.links:  # another run has begun meanwhile
            wire.transport.close()
            return
        wire.peer = other
        wire.send_line(json_line({"hello": self.name, "run": self.run}))
        self.attach(wire)
        await wire.answered.wait()  # so that the greeting cannot arrive after a later move

    def on_hold(self) -> None:
        """Pause the node."""
        self.is_paused = True

    def on_go(self) -> None:
        """Resume the node."""
        self.is_paused = False
        self.guarded(self.process_inboxes)

    def on_unplug(self, of: str) -> int:
        """Stop delivering messages from the peer `of`, and return how many were delivered."""
        self.link(of).up = False
        return self.link(of).delivered

    def on_falls(self, of: str, taken: int, after: float | None) -> None:
        """Acknowledge `taken` messages, and detect the disconnect from `of` in `after` seconds."""
        self.link(of).on_ack(taken)
        if after is not None:
            self.schedule(after, self.detect_disconnect, of, self.link(of))

    def on_parts(self, of: str, sent: int) -> None:
        """Mark the first `sent` messages from the peer `of` as sent before the two parted."""
        self.link(of).stale_count = sent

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
        self.guarded(self.process_inboxes)
        return has_acted or self.has_raised

    def on_report(self) -> dict[str, Any]:
        """Return whether work is pending, and the message counts of each link."""
        connected = {other: link for other, link in self.links.items() if link.wire and link.up}
        return {
            "busy": bool(self.undelivered or self.timers.is_busy)
            or not all(link.up for link in self.links.values()),
            "sent": {other: link.sent for other, link in connected.items()},
            "came": {other: link.delivered + len(link.inbox) for other, link in connected.items()},
            "waits": sum(len(link.inbox) for link in self.links.values()),
            "steps": self.steps,
            "lost": self.lost,
        }

    def on_end(self) -> str:
        """Pause the node and return its log."""
        self.is_paused = True
        return b"".join([*self.log, json_line({"do": "end"})]).decode()

    def report_failure(self, error: BaseException) -> None:
        """Report an error that is not a handler's exception; it ends the command."""
        text = " ".join(str(error).split())
        if not isinstance(error, ModelError):
            frame = traceback.extract_tb(error.__traceback__)[-1]
            text = f"{self.name}: {type(error).__name__}: {text} ({frame.filename}:{frame.lineno})"
        self.notify_driver(failed=text)
        if self.driver is not None:
            self.driver.flush()
        else:
            logging.getLogger(__name__).error("%s", text)
