"""Execute the steps of one node in a simulated or real run, with the same semantics as the checker.

The driver passes events to a `NodeRunner`, and sends the messages that it returns. A handler
defers an event by returning LATER.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any, NamedTuple

from roamcheck.model.compiler.channels import End
from roamcheck.model.compiler.durations import timer_duration, timer_range
from roamcheck.model.compiler.execution import StepExecution
from roamcheck.model.compiler.faults.dials import TcpExecution
from roamcheck.model.compiler.layout import ORIGIN, Channel, NodeLayout, RestartOrigin, SlotName
from roamcheck.model.compiler.moves import apply_move
from roamcheck.model.network import Change, Crash, Restart

from .connections import LinkCall
from .faults import latency_range, uses_tcp
from .live import LiveSnapshot, RandomSource
from .log import LogCodec, log_line
from .readings import Reading

Choose = Callable[[Sequence[Any]], Any]  # resolves a nondeterministic choice
InFlight = Mapping[str, Sequence[Any]]  # messages by receiver


class StepOutput(NamedTuple):
    """What one step of a node asks its driver to do."""

    sends: dict[str, Sequence[Any]]
    undelivered: list[tuple[str, Any]]  # (peer, message), for later calls of `returned`
    link_requests: list[Any]  # see `compiler.dialling`
    line: dict[str, Any] | None  # the log line, if the node keeps a log
    reset_timers: Sequence[str] = ()
    has_restarted: bool = False
    connections: Mapping[str, Sequence[int | None]] = {}  # over TCP, the connection of each send


def empty_output() -> StepOutput:
    return StepOutput(sends={}, undelivered=[], link_requests=[], line=None)


class LocalTcpExecution(TcpExecution):
    """Executes one node's part of a step, when real TCP sockets carry the messages.

    Little TCP state is needed. The variable ("ends", node, peer) holds the node's connections to a
    peer. ("on", node, peer) collects the connection number of each message sent.
    """

    def know(self, node: str, ends: Mapping[str, Sequence[int]]) -> None:
        """Set the node's links and connections from `ends`: numbers by peer, the newest last."""
        state = self.values[node]
        for peer in {*state.links, *ends} - {node}:
            self.values["ends", node, peer] = tuple(End(n, None) for n in ends.get(peer, ()))
        if state.links - {node} != ends.keys():
            self.values[node] = replace(state, links=state.links & {node} | {*ends})

    def put_on_channel(self, channel: Channel, message: object, connection: int | None) -> None:
        numbers = [end.number for end in self.values.get(("ends", *channel), ())]
        if connection is None or connection in numbers:  # otherwise it has ended
            self.append(channel, message)
            newest = numbers[-1] if numbers else None  # a node has no connection to itself
            self.append(("on", *channel), newest if connection is None else connection)

    def apply_change(self, change: Change, is_requested: bool = False) -> Iterator[StepExecution]:
        """Inject the messages of a `Change`. `NodeRunner.relink` applies its changes of links."""
        return self.open_and_inject(change, ())

    def crash(self, name: str) -> Iterator[StepExecution]:
        """Stop the node, and drop all its links except the one to itself."""
        self.values[name] = replace(self.values[name], links=frozenset({name}))
        return StepExecution.crash(self, name)


class NodeRunner:
    """Holds one node's current state and applies events to it."""

    def __init__(
        self,
        name: str,
        layout: NodeLayout,
        codec: LogCodec | None,
        state: Any,
        origin: RestartOrigin | None = None,
    ) -> None:
        """Run the node `name` of the network `layout`, starting from `state`.

        `codec` encodes its log lines, and is None if it keeps no log. `origin` identifies the
        initial state to which a restart returns. `is_live` says that the node is a real Python
        object, which `launch` must build before its first step.
        """
        self.name = name
        self.layout = layout
        self.codec = codec
        self.state = state
        self.origin = origin
        self.is_timed = latency_range(layout) is not None
        self.execution_class = LocalTcpExecution if uses_tcp(layout) else StepExecution
        # Over TCP, `ends` has the node's connection numbers by peer. An initial link is number 0.
        peers = state.links - {name} if uses_tcp(layout) else ()
        self.ends: Mapping[str, Sequence[int]] = dict.fromkeys(peers, (0,))
        self.is_live = isinstance(getattr(state, "node", None), LiveSnapshot)
        self.needs_launch = self.is_live  # an immutable node's initial state is already started
        self.readings: list[Reading] = []  # the clock values that were read since the last step
        self.has_read_clock = False

    def launch(self, rng: RandomSource, uses_stubs: bool, draw_seed: int = 0) -> StepOutput:
        """Construct a mutable node, call its `start`, and return the output of that step.

        The model's initial state comes after `start`, so only the clock values read are logged.
        `rng` makes the node's random choices. With `uses_stubs`, the functions that its class
        replaces during a check are replaced here too. `draw_seed` gives the values of its draws.
        """
        self.needs_launch = False
        node = self.state.node.launch(rng, uses_stubs, self.readings, draw_seed)
        self.state = replace(self.state, node=node)
        (execution,) = self.begin_step({}).call_branching(self.name, "start")
        line = self.take_readings()
        return self.commit(execution)._replace(line=line)

    def take_readings(self) -> dict[str, Any] | None:
        """Move the clock values read so far into a log line. Return None if there are none."""
        if not self.readings:
            return None
        self.has_read_clock = True
        line = {"do": "read", "clock": [*self.readings]}
        self.readings.clear()
        return line

    def act(self, rng: RandomSource) -> StepOutput | None:
        """Perform a random application action. Return None if the node defers them all."""
        actions = self.layout.actions(self.state)
        for action in rng.sample(actions, len(actions)):
            if (output := self.handle(rng.choice, "act", action)) is not None:
                return output
        return None

    def begin_step(self, in_flight: InFlight) -> StepExecution:
        """Return a step execution that holds only this node and its outgoing messages.

        `in_flight` holds those messages by receiver. The slot ORIGIN says which initial state a
        restart returns to.
        """
        slots: dict[SlotName, Any] = {self.name: self.state, ORIGIN: self.origin}
        for other, messages in in_flight.items():
            slots[self.name, other] = tuple(messages)
        execution = self.execution_class(self.layout, slots)
        if isinstance(execution, LocalTcpExecution):
            execution.know(self.name, self.ends)
        return execution

    def handle(
        self, choose: Choose, event: str, *arguments: Any, connection: int | None = None
    ) -> StepOutput | None:
        """Call a handler and commit the chosen outcome. Return None if it defers the event.

        `event` names the handler, and `choose` picks one of several outcomes. `connection` is the
        number of the event's TCP connection, if any.
        """
        if not self.state.up:  # a crashed node drops the event
            return empty_output()
        execution = self.begin_step({})
        branches = execution.call_branching(self.name, event, *arguments, connection=connection)
        if not branches:
            return None
        return self.commit(choose(branches) if len(branches) > 1 else branches[0])

    def fire_timer(self, choose: Choose, name: str) -> StepOutput | None:
        """Fire a timer. Return None if it is deferred or, without `latency`, has no effect.

        `choose` picks one of several outcomes. An outcome has an effect if it changes the node,
        sends something or resets another timer.
        """
        # With `latency`, a timer fires when it is due, whether or not that has an effect.
        if self.is_timed:
            return self.handle(choose, "timeout", name)
        branches = self.begin_step({}).call_branching(self.name, "timeout", name)
        effective = [
            s
            for s in branches
            if s.values[self.name] != self.state
            or s.outcome().appended
            or {*reset_timers(s)} - {name}
        ]
        if not effective:
            return None
        # Choose among all outcomes, so that one without an effect remains possible.
        execution = choose(branches)
        return self.commit(execution) if execution in effective else empty_output()

    def detect_disconnect(self, other: str, in_flight: Sequence[Any]) -> StepOutput:
        """Handle the loss of the link to `other`, on which these messages were in flight."""
        execution = self.begin_step({other: in_flight})
        execution.disconnect([(self.name, other)])
        return self.commit(next(execution.deliver_synchronous()))

    def relink(self, calls: Sequence[LinkCall], move_action: str = "") -> StepOutput:
        """Tell the node, in one step, of TCP connections that have opened, failed or ended.

        `move_action` names the node's own move or request, if that is the cause.
        """
        execution = self.begin_step({})
        assert isinstance(execution, LocalTcpExecution)
        self.ends = calls[-1].ends  # even if a handler raises, since the sockets have changed
        for call in calls:
            execution.know(self.name, call.ends)
            execution.call(self.name, call.handler, *call.arguments, connection=call.connection)
        return self.commit(execution, move_action)

    def apply_move(
        self, effect: Any, in_flight: InFlight, move_action: str, choose: Choose
    ) -> StepOutput | None:
        """Apply the node's part of a move. Return None if the node defers it.

        `effect` is a `Change`, `Crash` or `Restart`. `in_flight` holds the node's outgoing messages
        by receiver. `move_action` names the move for the log, and `choose` picks one of several
        outcomes.
        """
        execution = self.begin_step(in_flight)
        if isinstance(effect, Change):
            # `tells` are inputs for nodes. `pack` freezes a mutable one, as states store it.
            tells = [(to, self.layout.pack(message)) for to, message in effect.tells]
            branches = execution.apply_change(replace(effect, tells=tells))
        else:
            assert isinstance(effect, Crash | Restart)
            self.ends = {}
            branches = apply_move(effect, execution)
        options = [*branches]
        if not options:
            self.readings.clear()
            return None
        return self.commit(choose(options), move_action)

    def commit(self, execution: StepExecution, move_action: str = "") -> StepOutput:
        """Adopt the node's new state, and return the step's sends and log line.

        `move_action` names the node's move, if any. The step's output is read from its queues.
        (node, receiver) holds sends, "back" undelivered messages, and "wish" requests to open or
        close links.
        """
        before, self.state = self.state, execution.values[self.name]
        has_restarted = (self.name, "restart", ()) in execution.events
        connections: dict[str, Sequence[int | None]] = {}
        output = StepOutput(
            sends={},
            undelivered=[],
            link_requests=[],
            line=None,
            reset_timers=reset_timers(execution),
            has_restarted=has_restarted,
            connections=connections,
        )
        for name, messages in execution.appended.items():
            match name:
                case (self.name, to):
                    output.sends[to] = messages
                case ("on", _, to):
                    connections[to] = messages
                case ("back", _, other):
                    output.undelivered.extend((other, message) for message in messages)
                case ("wish", _, _):
                    output.link_requests.extend(messages)
        read = self.take_readings()
        if self.codec is None:
            return output
        encode = self.codec.encode
        changes = self.codec.changes(before, self.state)
        line = log_line(self.name, execution.events, self.state, move_action, encode)
        if line is not None:
            sends = {to: [*map(encode, messages)] for to, messages in output.sends.items()}
            line.update(sends=sends, changes=changes)
            if read is not None:
                line["clock"] = read["clock"]
        return output._replace(line=line or read)


def reset_timers(execution: StepExecution) -> list[str]:
    """Return the names of the timers that the step has restarted."""
    return [arguments[0] for _, event, arguments in execution.events if event == "reset_timer"]


def timer_ranges(layout: NodeLayout, state: Any) -> dict[str, tuple[float, float]]:
    """Return (min, max) in seconds for each of a node's timers. Raises ModelError."""
    timers = layout.timers(state)
    if timers and latency_range(layout) is not None:  # timed mode is stricter
        for name, value in timers.items():
            timer_duration(value, f"timer {name!r}")
    return {name: timer_range(name, value) for name, value in timers.items()}
