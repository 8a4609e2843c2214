"""Execute the steps of a single node, with the same semantics as the checker."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any, NamedTuple

from roamcheck.model.compiler.durations import parse_duration, timer_range
from roamcheck.model.compiler.execution import StepExecution
from roamcheck.model.compiler.layout import ORIGIN, NodeLayout, RestartOrigin, SlotName
from roamcheck.model.compiler.moves import apply_move
from roamcheck.model.network import Change, Crash, Restart

from .faults import latency_range, uses_tcp
from .live import LiveSnapshot, RandomSource
from .log import LogCodec, log_line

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


def empty_output() -> StepOutput:
    return StepOutput(sends={}, undelivered=[], link_requests=[], line=None)


class LocalTcpExecution(StepExecution):
    """One node's share of a `TcpExecution`. Its sockets hold what the model keeps in slots."""

    def connection(self, node: str, other: str) -> int | None:
        """Return the number of the node's newest connection to `other`, or None."""
        return self.values.get(("live", node, other))

    def apply_change(self, change: Change) -> Iterator[StepExecution]:
        """Drop the links in `change.falls` and call `link_down`; then open links and inject."""
        for node, other in change.falls:
            self.values[node] = self.values[node].without_link(other)
        for node, other in change.falls:
            self.call(node, "link_down", other, connection=self.connection(node, other))
        return self.open_and_inject(change, change.falls)

    def crash(self, name: str) -> Iterator[StepExecution]:
        """Stop the node, and drop all its links except the one to itself."""
        self.values[name] = replace(self.values[name], links=frozenset({name}))
        return super().crash(name)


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
        self.connections: dict[str, int] = {}  # over tcp, the number of the newest one by peer
        self.is_live = isinstance(getattr(state, "node", None), LiveSnapshot)
        self.needs_launch = self.is_live  # other nodes' initial states include their `start`

    def launch(self, rng: RandomSource, uses_stubs: bool) -> StepOutput:
        """Build and start a class node. The model begins after that, so it is not logged.

        `rng` makes its random choices. With `uses_stubs`, the functions that its class replaces
        during a check are replaced here too.
        """
        self.needs_launch = False
        self.state = replace(self.state, node=self.state.node.launch(rng, uses_stubs))
        (execution,) = self.begin_step({}).call_branching(self.name, "start")
        return self.commit(execution)._replace(line=None)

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
        restart returns to, and ("live", node, peer) holds the number of a TCP connection.
        """
        slots: dict[SlotName, Any] = {self.name: self.state, ORIGIN: self.origin}
        for other, number in self.connections.items():
            slots["live", self.name, other] = number
        for other, messages in in_flight.items():
            slots[self.name, other] = tuple(messages)
        return self.execution_class(self.layout, slots)

    def handle(
        self, choose: Choose, event: str, *arguments: Any, connection: int | None = None
    ) -> StepOutput | None:
        """Call a handler and commit the chosen outcome. Return None if it defers the event.

        `event` names the handler, and `choose` picks one of several outcomes. `connection` is the
        number of the event's TCP connection, if any.
        """
        if not self.state.up:  # a crashed node drops it
            return empty_output()
        execution = self.begin_step({})
        branches = [*execution.call_branching(self.name, event, *arguments, connection=connection)]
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
        branches = [*self.begin_step({}).call_branching(self.name, "timeout", name)]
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

    def notice(self, other: str, connection: int | None, is_newest: bool) -> StepOutput:
        """Handle the end of a TCP connection. Only that of the newest one unlinks the node."""
        execution = self.begin_step({})
        if is_newest:
            execution.values[self.name] = self.state.without_link(other)
        execution.call(self.name, "link_down", other, connection=connection)
        return self.commit(execution)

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
            branches = apply_move(effect, execution)
        options = [*branches]
        return self.commit(choose(options), move_action) if options else None

    def commit(self, execution: StepExecution, move_action: str = "") -> StepOutput:
        """Adopt the node's new state, and return the step's sends and log line.

        `move_action` names the move that the node performs, if any. The step's appends are sorted
        by slot: a channel (node, receiver), "back" for messages that return undelivered, and "wish"
        for requests to open or close links.
        """
        before, self.state = self.state, execution.values[self.name]
        has_restarted = (self.name, "restart", ()) in execution.events
        output = StepOutput(
            sends={},
            undelivered=[],
            link_requests=[],
            line=None,
            reset_timers=reset_timers(execution),
            has_restarted=has_restarted,
        )
        for name, messages in execution.appended.items():
            match name:
                case (self.name, to):
                    output.sends[to] = messages
                case ("back", _, other):
                    output.undelivered.extend((other, message) for message in messages)
                case ("wish", _, _):
                    output.link_requests.extend(messages)
        if self.codec is None:
            return output
        encode = self.codec.encode
        changes = self.codec.changes(before, self.state)
        line = log_line(self.name, execution.events, self.state, move_action, encode)
        if line is not None:
            sends = {to: [*map(encode, messages)] for to, messages in output.sends.items()}
            line.update(sends=sends, changes=changes)
        return output._replace(line=line)


def reset_timers(execution: StepExecution) -> list[str]:
    """Return the names of the timers that the step has restarted."""
    return [arguments[0] for _, event, arguments in execution.events if event == "reset_timer"]


def timer_ranges(layout: NodeLayout, state: Any) -> dict[str, tuple[float, float]]:
    """Return (min, max) in seconds for each of a node's timers. Raises ModelError."""
    timers = layout.timers(state)
    if timers and latency_range(layout) is not None:  # timed mode is stricter
        for name, value in timers.items():
            parse_duration(value, f"timer {name!r}")
    return {name: timer_range(name, value) for name, value in timers.items()}
