"""Run a node's handlers in a real process, on incoming messages and timers, and log each step.

The log must be an execution of the model, so each handler call is one atomic step, as in the model.
Sockets and timers only record what has arrived or expired, and then wake `process_inboxes`, which
takes one event from each link in turn. A handler may *defer* a message, which then stays in its
inbox and is tried again in the next round.

In a test run, the driver injects faults and changes links. Meanwhile the node is paused, and its
input accumulates.
"""

from __future__ import annotations

import asyncio
import logging
import traceback
from abc import ABC, abstractmethod
from asyncio import TimerHandle, get_running_loop
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from itertools import zip_longest
from random import Random
from typing import Any, Protocol

from roamcheck.model.compiler.dialling import Request, enqueue
from roamcheck.model.compiler.layout import ORIGIN, NodeLayout
from roamcheck.model.network import Change, Crash, Restart
from roamcheck.model.papers.layout import ScenarioLayout
from roamcheck.model.runtime.codec import MessageCodec
from roamcheck.model.runtime.faults import latency_range
from roamcheck.model.runtime.log import RAISED, NodeConfig
from roamcheck.model.runtime.node import NodeRunner, StepOutput, timer_ranges
from roamcheck.model.runtime.object_codec import network_codec
from roamcheck.nodes.entropy.measuring import run_draw_seed
from roamcheck.nodes.errors import HandlerError, ModelError
from roamcheck.nodes.sends import Close
from roamcheck.nodes.support.quoting import printable, show
from roamcheck.nodes.values.identity import identity
from roamcheck.spec.pubsub import Wish

from .wire import MAX_QUEUED_MESSAGES, MAX_REASON_LENGTH, Connection, LineCodec, Link, json_line

BATCH_SIZE = 100  # rounds of deliveries before yielding to the event loop
MIN_IDLE_SECONDS = 0.01


def control_codec(layout: NodeLayout) -> MessageCodec:
    """Return the codec for the values in the driver's commands."""
    types = Change, Crash, Restart, Wish
    if isinstance(layout, ScenarioLayout):
        return MessageCodec(types)
    return network_codec(layout, *types, Close)


def line_codec(config: NodeConfig) -> LineCodec:
    """Return the codec for messages between nodes.

    For a scenario, it refuses any event that the scenario does not declare. A broker could
    otherwise queue such an event and fail on it later.
    """
    if not isinstance(config.layout, ScenarioLayout):
        return LineCodec(config.codec.encode, config.codec.decode, identity)
    events = config.layout.rules.matching

    def decode(data: Any) -> Any:
        message = config.codec.decode(data)
        while "message" in data:  # unwrap a frame
            data = data["message"]
        if "event" in data and data["event"] not in events:
            raise ValueError(
                f"the scenario declares no event {show(data['event'])};"
                " `serve mft-pubsub-r` carries undeclared events"
            )
        return message

    return LineCodec(config.codec.encode, decode, lambda message: message)


class Timers:
    """A node's timers, by name. An expired timer stays due until the node has handled it.

    A timer becomes *idle* if the node defers or ignores its timeout. It stays idle until the node's
    next step, and does not keep the run going.

    With `repeats_idle`, idle timers restart anyway. That is for nodes that read a real clock, and
    so may react differently later.
    """

    def __init__(self, on_due: Callable[[], object], rng: Random, repeats_idle: bool) -> None:
        """`on_due` is called when a timer expires, and `rng` draws the durations."""
        self.on_due = on_due
        self.rng = rng
        self.repeats_idle = repeats_idle
        self.running: dict[str, TimerHandle] = {}
        self.due: dict[str, float] = {}  # the deadline of each expired timer
        self.idle: set[str] = set()
        self.longest = 0.0  # the longest duration so far

    @property
    def is_busy(self) -> bool:
        """Whether a running timer keeps the run going. A timer whose timeout did nothing does not
        count.
        """
        return not self.idle.issuperset(self.running)

    def next_due(self) -> str | None:
        """Return the name of the earliest expired timer, or None. Idle timers are ignored."""
        names = self.running.keys() - self.idle
        first = min(names, key=lambda name: self.running[name].when(), default=None)
        return first if first in self.due else None

    def cancel(self, *names: str) -> None:
        """Stop these timers. The next `update` restarts any that the node still wants."""
        for name in self.running.keys() & names:
            self.running.pop(name).cancel()
            self.due.pop(name, None)

    def update(self, ranges: Mapping[str, tuple[float, float]], since: float | None = None) -> None:
        """Start the listed timers that are not running, at `since` or now; cancel all others.

        `ranges` lists each timer's (shortest, longest) duration in seconds.
        """
        self.cancel(*self.running.keys() - ranges.keys())
        for name, (low, high) in ranges.items():
            if name in self.running or (name in self.idle and not self.repeats_idle):
                continue
            loop = get_running_loop()
            seconds = self.rng.uniform(low, high) if low < high else low
            if name in self.idle:
                seconds = max(seconds, MIN_IDLE_SECONDS)
            since = since or loop.time()
            self.running[name] = loop.call_at(since + seconds, self.expire, name)
            self.longest = max(self.longest, high)

    def expire(self, name: str) -> None:
        """Mark a timer as due, and wake the node to handle it."""
        self.due[name] = self.running[name].when()
        self.idle.discard(name)
        self.on_due()


class Journal(Protocol):
    """The storage for the log of a node that the `serve` command runs."""

    def write(self, line: bytes) -> None: ...

    def begin_run(self) -> None: ...


class NodeLoop(ABC):
    """One node, its inboxes, its timers and its log. Subclasses add the sockets."""

    def __init__(self, name: str, config: NodeConfig) -> None:
        self.name = name
        self.config = config
        self.layout = config.layout
        self.codec = line_codec(config)
        self.control_codec = control_codec(config.layout)
        self.driver: Connection | None = None  # to the process that directs test runs, if any
        self.journal: Journal | None = None
        self.collects_log = True  # whether to keep the lines in `self.log`, for a driver
        self.max_queued = MAX_QUEUED_MESSAGES  # per link and direction
        self.last_warning = ""
        self.latency = latency_range(config.layout)  # (min, max) in seconds; None if not timed
        self.reset(0)
        self.is_paused = False

    def reset(self, initial: int, seed: str = "", loses: float = 0.0, delay: float = 0.0) -> None:
        """Return to the initial state with index `initial`, and forget the previous run.

        `loses` is the probability of losing a message, and `delay` the added latency in seconds.
        """
        state = self.config.initial[initial]
        terms = self.config.codec if self.config.keeps_log else None
        self.node = NodeRunner(
            self.name, self.layout, codec=terms, state=state[self.name], origin=state.get(ORIGIN)
        )
        self.run = seed  # identifies the run; empty without a driver
        self.has_raised = False
        self.rng = Random(f"{seed} {self.name}")
        self.loss_rate = loses
        self.steps = 0
        self.lost = 0
        self.delay = delay + (self.latency[0] if self.latency else 0)
        self.links: dict[str, Link] = {}  # by peer: the link on which to send
        self.closed_peers = set[str]()  # the peers whose link this node closed on purpose
        self.blocked = set[str]()  # the peers whose messages a partition stops
        self.timers = Timers(self.wake, self.rng, repeats_idle=self.node.is_live)
        self.undelivered = deque[tuple[str, Any]]()  # (receiver, message) to hand back to the node
        self.log = list[bytes]()
        self.has_actions = False  # as last told to the driver
        self.defers_actions = False  # the latest `act` did nothing, and no step has followed
        self.has_backlog = False  # the last batch did not handle everything
        # Requests to open or close links.
        self.requests = state.get(("wish", self.name, ""), ())  # used only without a driver
        # The messages that are in this node's outgoing channels in the initial state.
        self.initial_sends = deque(
            (to, message) for to in self.layout.nodes for message in state.get((self.name, to), ())
        )

    def log_to(self, journal: Journal | None) -> None:
        """Store the log in `journal`, if any, and keep none in memory until a driver connects."""
        self.journal = journal
        self.collects_log = False
        if journal is None:
            # Without a codec, the node builds no log lines. Nothing would store them, so this saves
            # work on every step.
            self.node.codec = None

    def record(self, data: dict[str, Any]) -> None:
        """Append a line to the log: in the journal, in memory, or both."""
        line = json_line(data)
        if self.journal is not None:
            self.journal.write(line)
        if self.collects_log:
            self.log.append(line)

    def link(self, other: str, connection: int | None = None) -> Link:
        """Return this node's end of the link to `other`, creating it on first use."""
        if other not in self.links:
            self.links[other] = Link(other)
        return self.links[other]

    @abstractmethod
    def poll_links(self) -> bool:
        """Handle at most one event of each link, and return whether there was any."""

    # ---- Handlers --------------------------------------------------------------------------------

    def catching(self, action: Callable[..., Any], *arguments: Any) -> Any:
        """Return `action(*arguments)`. If it raises, report the error and return None.

        An unpaused node first finishes starting up, which includes sending its initial messages. In
        a run with a driver, `action` is skipped once any handler has raised.
        """
        try:
            while self.initial_sends and not self.is_paused:
                self.send(*self.initial_sends.popleft())
            if self.node.needs_launch and not self.is_paused:
                draw_seed = run_draw_seed(self.run) if self.run else 0
                self.apply(self.node.launch(self.rng, self.config.uses_stubs, draw_seed))
            return None if self.has_raised else action(*arguments)
        except Exception as error:
            self.report_error(error)
            return None

    def schedule(self, seconds: float, *call: Any) -> asyncio.TimerHandle:
        """Make a call after `seconds`, with `catching` to report its exceptions."""
        return asyncio.get_running_loop().call_later(seconds, self.catching, *call)

    def wake(self) -> None:
        self.catching(self.process_inboxes)

    def apply(self, effects: StepOutput | None, since: float | None = None) -> bool:
        """Send and log a handler's effects. Return False if `effects` is None, meaning no step.

        With a `latency`, the timers that the handler starts count from `since`, by default from
        now.
        """
        if effects is None:
            return False
        # Log first, so that no peer sees the effect of an unlogged step.
        if effects.line is not None:
            self.record(effects.line)
        for to, messages in effects.sends.items():
            for message, number in zip_longest(messages, effects.connections.get(to, ())):
                self.send(to, message, number)
        self.undelivered.extend(effects.undelivered)
        if effects.link_requests and self.driver is None:
            self.enqueue(effects.link_requests)
        elif effects.link_requests:
            self.notify_driver(wish=self.control_codec.encode(tuple(effects.link_requests)))
        self.steps += 1
        # The step may have changed the node, so a timeout that did nothing may now have an effect.
        self.timers.idle.clear()
        if self.timers.running:
            self.timers.cancel(
                *self.timers.running if effects.has_restarted else effects.reset_timers
            )
        if self.latency or self.timers.running:
            self.update_timers(since)
        self.defers_actions = False
        return True

    def enqueue(self, requests: Sequence[Request]) -> None:
        """Keep requests to open or close links, for a node without a driver."""
        self.requests = enqueue(self.requests, requests)

    def has_requests(self) -> bool:
        return bool(self.requests)

    def send(self, to: str, message: Any, connection: int | None = None) -> None:
        """Send a message. One addressed to this node goes straight to its inbox."""
        self.reset_peer_timer(to)
        # If the model tells senders of lost messages, decide on the loss here. Otherwise the
        # receiver decides, in `deliver_next`.
        if self.layout.policy.reports_losses and self.draws_loss(self.name, to):
            self.lost += 1
            self.undelivered.append((to, message))
            return
        link = self.link(to, connection)
        if to != self.name:
            link.send(message, self.codec)
            # A sent message is kept until the peer acknowledges it.
            if len(link.unacknowledged) > self.max_queued:
                link.drop_oldest()
                self.report_overflow(link)
        elif len(link.inbox) < self.max_queued:
            link.inbox.append(message)
        else:
            self.report_overflow(link)

    def draws_loss(self, sender: str, receiver: str) -> bool:
        """Decide at random whether to lose a message, at the run's injected loss rate."""
        if not self.loss_rate or not self.layout.may_lose(sender, receiver):
            return False
        return self.rng.random() < self.loss_rate

    def process_inboxes(self) -> None:
        """Handle the pending messages and timeouts, then send acknowledgements.

        Undelivered messages are handed back to the node first. After `BATCH_SIZE` rounds it yields
        to the event loop. The driver is told whether the application now has an action to perform.
        """
        self.has_backlog = False
        for _ in range(BATCH_SIZE):
            if self.is_paused:
                return
            if self.undelivered:
                returned = self.undelivered.popleft()
                self.apply(self.node.handle(self.rng.choice, "returned", *returned))
                continue
            has_progressed = self.poll_links()
            if self.timers.due and (name := self.timers.next_due()) is not None:
                self.fire_timer(name)
            elif not has_progressed:
                break
        else:
            self.has_backlog = True
            asyncio.get_running_loop().call_soon(self.wake)
        for link in self.links.values():
            link.send_ack()
        self.update_timers()
        has_actions = not self.defers_actions and bool(self.layout.actions(self.node.state))
        if has_actions != self.has_actions:
            self.has_actions = has_actions
            self.notify_driver(has_actions=has_actions)

    def deliver_next(self, link: Link) -> bool:
        """Deliver one message from a link's inbox, and return whether a message left the inbox.

        The message may be dropped instead, by a partition or a random loss. On an unordered
        channel, a deferred message does not hold up those behind it.
        """
        # A link that is down delivers nothing, even before the node has detected that.
        if not link.inbox or not link.up:
            return False
        policy = self.layout.policy
        if self.undelivered and policy.reports_losses:
            return False  # the node first learns of its own lost messages
        is_blocked = link.peer in self.blocked
        for position in range(1 if policy.is_fifo else len(link.inbox)):
            message = link.inbox[position]
            if link.delivered < link.stale_count:
                message = self.layout.after_graceful_close(message)
            is_drawn_here = not (is_blocked or policy.reports_losses)
            lost = is_drawn_here and self.draws_loss(link.peer, self.name)
            if lost or is_blocked or self.receive(link, message):
                if not is_blocked:
                    self.reset_peer_timer(link.peer)
                self.lost += lost
                link.delivered += 1
                del link.inbox[position]
                return True
        return False

    def receive(self, link: Link, message: Any) -> bool:
        """Pass a message to the node's `receive` handler. Return False if the handler defers it.

        If the handler raises and there is no driver, the message is discarded, since it would
        otherwise block the node.
        """
        try:
            return self.apply(
                self.node.handle(
                    self.rng.choice, "receive", link.peer, message, connection=link.number
                )
            )
        except Exception as error:
            if self.driver is not None:
                raise
            self.report_error(error)
            if link.wire is not None:
                cause = error.error if isinstance(error, HandlerError) else error
                reason = f"message {link.delivered + 1} was discarded: {type(cause).__name__}"
                link.wire.send_line(json_line({"$error": reason}))
            return True

    # ---- Timers ----------------------------------------------------------------------------------

    def update_timers(self, since: float | None = None) -> None:
        """Start the timers that the node lists, and cancel the others."""
        ranges = timer_ranges(self.layout, self.node.state)
        if not self.latency:
            for name in ranges.keys() & self.links.keys():
                if name < self.name:  # stagger the timers of two peers that wait for each other
                    low, high = ranges[name]
                    ranges[name] = 1.5 * low, 1.5 * high
        self.timers.update(ranges, since)

    def reset_peer_timer(self, other: str) -> None:
        """Cancel the timer named after the peer `other`, so that `update_timers` restarts it.

        This happens on each message to or from that peer, unless the model has a `latency`.
        """
        if other in self.timers.running and other != self.name and not self.latency:
            self.timers.cancel(other)

    def fire_timer(self, name: str) -> None:
        """Call the node's `timeout` handler for the expired timer `name`.

        With a `latency`, a deferred timeout stays pending. Also, new timers normally count from
        this timer's deadline, so that periodic timers do not drift.
        """
        deadline = self.timers.due[name]
        effects = self.node.fire_timer(self.rng.choice, name)
        if effects is not None or not self.latency:
            self.timers.cancel(name)
        # If the node reads a clock, count from now. Counted from the deadline, a timer of 5 s could
        # fire after only 4.999 s by that clock.
        since = deadline if self.latency and not self.node.has_read_clock else None
        # If the timeout did nothing, ignore this timer until the node's next step.
        if not self.apply(effects, since):
            self.timers.idle.add(name)

    # ---- Reports ---------------------------------------------------------------------------------

    def notify_driver(self, **fields: Any) -> None:
        if self.driver is not None:
            self.driver.send_line(json_line(fields))

    def warn(self, text: str, key: str = "x-warning") -> None:
        """Report a problem on standard error and in the log, unless it repeats the last warning."""
        text = printable(text[: 2 * MAX_REASON_LENGTH])
        if text != self.last_warning:
            self.last_warning = text
            self.record({key: text})
            logging.getLogger(__name__).warning("%s: %s", self.name, text)

    def report_overflow(self, link: Link) -> None:
        """Count a dropped message, and report the first, tenth, hundredth and so on."""
        link.dropped += 1
        # Report only if the count is a power of ten. Under a driver, any overflow fails the run.
        if str(link.dropped).rstrip("0") == "1":
            text = f"queue overflow: more than {self.max_queued:,} messages wait for {link.peer}"
            if self.driver is None:
                self.warn(f"{text}; {link.dropped:,} dropped so far")
            else:
                self.notify_driver(failed=f"{self.name}: {text}")

    def report_error(self, error: Exception) -> None:
        """Report an error as a handler's exception, or else as a failure of the command."""
        # A scenario's handlers are called directly, so their exceptions are not wrapped.
        is_direct = isinstance(self.layout, ScenarioLayout) and not isinstance(error, ModelError)
        if isinstance(error, HandlerError) or is_direct:
            self.report_exception(self.config.format_error(error))
        else:
            self.report_failure(error)

    def report_exception(self, text: str) -> None:
        """Log a handler's exception. With a driver, the run ends. Without one, the node goes on."""
        if (line := self.node.take_readings()) is not None:
            self.record(line)
        self.record({RAISED: text})
        self.has_raised = self.driver is not None
        self.notify_driver(raised=True)
        if self.driver is None:
            logging.getLogger(__name__).error("%s: %s", self.name, text)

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
