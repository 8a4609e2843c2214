"""Execute the steps of a single node, with the same semantics as the checker."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from random import Random
from typing import Any, NamedTuple

from roamcheck.model.compiler.execution import StepExecution
from roamcheck.model.compiler.layout import ORIGIN, NodeLayout, Origin, SlotName
from roamcheck.model.compiler.network_compiler import NetworkCompiler
from roamcheck.model.network import Change, Crash, Restart
from roamcheck.spec.errors import ModelError

from .live import LiveSnapshot
from .log import LogCodec, log_line

Choose = Callable[[Sequence[Any]], Any]  # resolves a nondeterministic choice
InFlight = Mapping[str, Sequence[Any]]  # messages by receiver


class StepOutput(NamedTuple):
    """What one step of a node asks its driver to do."""

    sends: dict[str, Sequence[Any]]
    undelivered: list[tuple[str, Any]]  # (peer, message), for later calls of `returned`
    link_requests: list[Any]  # see `compiler.dialling`
    line: dict[str, Any] | None  # the log line, if the node keeps a log


class NodeRunner:
    """Holds one node's current state and applies events to it."""

    def __init__(
        self,
        name: str,
        layout: NodeLayout,
        codec: LogCodec | None,
        state: Any,
        origin: Origin | None = None,
    ) -> None:
        self.name, self.layout, self.codec, self.state = name, layout, codec, state
        self.origin = origin
        self.is_live = isinstance(getattr(state, "node", None), LiveSnapshot)
        self.needs_launch = self.is_live  # other nodes' initial states include their `start`

    def launch(self, rng: Random, uses_stubs: bool) -> StepOutput:
        """Build and start a class node. The model begins after that, so it is not logged."""
        self.needs_launch = False
        self.state = replace(self.state, node=self.state.node.launch(rng, uses_stubs))
        (execution,) = self.begin_step({}).call_branching(self.name, "start")
        return self.commit(execution)._replace(line=None)

    def act(self, rng: Random) -> StepOutput | None:
        """Perform a random application action. Return None if the node defers them all."""
        actions = self.layout.actions(self.state)
        for action in rng.sample(actions, len(actions)):
            if (output := self.handle(rng.choice, "act", action)) is not None:
                return output
        return None

    def begin_step(self, in_flight: InFlight) -> StepExecution:
        """Return a step execution that holds only this node and its outgoing messages."""
        slots: dict[SlotName, Any] = {self.name: self.state, ORIGIN: self.origin}
        return StepExecution(
            self.layout,
            slots | {(self.name, v): tuple(messages) for v, messages in in_flight.items()},
        )

    def handle(self, choose: Choose, event: str, *arguments: Any) -> StepOutput | None:
        """Call a handler and commit the chosen outcome. Return None if it defers the event."""
        if not self.state.up:  # a crashed node drops it
            return StepOutput({}, [], [], None)
        branches = [*self.begin_step({}).call_branching(self.name, event, *arguments)]
        return self.commit(choose(branches) if branches[1:] else branches[0]) if branches else None

    def fire_timer(self, choose: Choose, name: str) -> StepOutput | None:
        """Fire a timer; return None if no alternative has an effect. Only effects are logged."""
        branches = [*self.begin_step({}).call_branching(self.name, "timeout", name)]
        effective = [
            s for s in branches if s.values[self.name] != self.state or s.outcome().appended
        ]
        if not effective:
            return None
        execution = choose(branches)
        return self.commit(execution) if execution in effective else StepOutput({}, [], [], None)

    def detect_disconnect(self, other: str, in_flight: Sequence[Any]) -> StepOutput:
        """Handle the loss of the link to `other`, on which these messages were in flight."""
        execution = self.begin_step({other: in_flight})
        execution.disconnect([(self.name, other)])
        return self.commit(next(execution.deliver_synchronous()))

    def apply_move(
        self, effect: Any, in_flight: InFlight, move_action: str, choose: Choose
    ) -> StepOutput | None:
        """Apply the node's part of a move. Return None if the node defers it."""
        execution = self.begin_step(in_flight)
        if isinstance(effect, Change):
            tells = [(to, self.layout.pack(message)) for to, message in effect.tells]
            branches = execution.apply_change(replace(effect, tells=tells))
        else:
            assert isinstance(self.layout, NetworkCompiler)
            assert isinstance(effect, Crash | Restart)
            branches = self.layout.apply_move(effect, execution)
        options = [*branches]
        return self.commit(choose(options), move_action) if options else None

    def commit(self, execution: StepExecution, move_action: str = "") -> StepOutput:
        """Adopt the node's new state, and return the step's sends and log line."""
        before, self.state = self.state, execution.values[self.name]
        output = StepOutput({}, [], [], None)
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
        encode, changes = self.codec.encode, self.codec.changes(before, self.state)
        line = log_line(self.name, execution.events, self.state, move_action, encode)
        if line is not None:
            sends = {to: [*map(encode, messages)] for to, messages in output.sends.items()}
            line.update(sends=sends, changes=changes)
        return output._replace(line=line)


def timer_durations(layout: NodeLayout, state: Any) -> dict[str, float]:
    """Return a node's timers in seconds. Raises ModelError; only `check` ignores durations."""
    durations = {}
    for name, value in layout.timers(state).items():
        try:
            durations[name] = float(value)
        except (TypeError, ValueError):
            durations[name] = -1.0
        if not durations[name] >= 0:
            raise ModelError(
                f"timer {name!r} needs a non-negative number of seconds, got {value!r}"
            )
    return durations
