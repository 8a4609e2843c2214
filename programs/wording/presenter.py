"""The presenter of a network with programs, which speaks of sockets, timers and tasks."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any

from roamcheck.checker.core.presenter.presenter import NodePresenter, node_lines
from roamcheck.checker.core.support.collector import gc_disabled
from roamcheck.checker.core.traces.connection_events import served_request
from roamcheck.checker.core.traces.connection_names import ConnectionNames
from roamcheck.checker.core.traces.trace import Trace, TraceStep
from roamcheck.checker.core.wording.changes import SlotChange
from roamcheck.model.compiler.dialling import sends_of
from roamcheck.model.compiler.layout import slot_runtime, state_runtime
from roamcheck.model.interface import State, Value
from roamcheck.nodes.errors import HandlerError
from roamcheck.nodes.interface import Close, NodeState
from roamcheck.nodes.outcomes import HandlerCall
from roamcheck.nodes.segments import Post
from roamcheck.programs.runtime.describe import segment_text

from .folding import folded
from .silence import silence_notes
from .steps import (
    is_loop_timeout,
    programs_in,
    task_changes,
    timeout_badge,
    timeout_headline,
    wait_records,
)


class ProgramPresenter(NodePresenter):
    def description(self, message: Any) -> str | None:
        text = super().description(message)
        return segment_text(message) if text is None else text

    def describes_messages(self, state: State) -> bool:
        return super().describes_messages(state) or state_runtime(state).uses_sockets

    def headline(self, step: TraceStep) -> str:
        if not is_loop_timeout(step):
            return super().headline(step)
        with self.rerunning():
            return timeout_headline(step)

    def failed_headline(self, step: TraceStep) -> str | None:
        """A program's author has never seen its handlers, so their calls would say nothing."""
        call = step.error.source if isinstance(step.error, HandlerError) else None
        if not isinstance(call, HandlerCall):
            return None
        if call.name not in programs_in(step.model, step.before):
            return None
        if step.action == "notice":
            return self.headline(step)
        if call.event == "receive":
            sender, segment = call.arguments
            return f"{call.name} receives {self.format_message(segment)} from {sender}"
        return f"{call.name} {'restarts' if step.action == 'restart' else 'starts'}"

    def timer_label(self, step: TraceStep) -> str:
        if not is_loop_timeout(step):
            return ""
        with self.rerunning():
            return timeout_badge(step)

    def task_changes(self, step: TraceStep) -> list[SlotChange]:
        if not state_runtime(step.before).has_event_loop:
            return []
        with self.rerunning():
            return [*task_changes(step)]

    def join(self, trace: Trace, steps: Sequence[Iterable[str]]) -> str:
        # After a collection, a step must repeat all inputs of its node.
        with self.rerunning(), gc_disabled(may_collect=False):
            return super().join(trace, [*folded(trace, steps)])

    def tasks(self, trace: Trace, position: int) -> Sequence[Mapping[str, Any]]:
        if not trace.has_tasks:
            return ()
        with self.rerunning():
            return [*wait_records(trace, position)]

    def silenced_timers(self, trace: Trace) -> Sequence[str]:
        if not trace.has_tasks:
            return ()
        with self.rerunning():
            return [*silence_notes(trace)]

    def request_changes(
        self, step: TraceStep, slot: str, old: Any, new: Any
    ) -> Iterator[SlotChange]:
        node = slot.removeprefix("links of ")
        if node in programs_in(step.model, step.before):
            return program_requests(step, node, old, new)
        return super().request_changes(step, slot, old, new)

    def slot_lines(self, value: Value) -> list[str]:
        if isinstance(value, NodeState) and slot_runtime(value).has_event_loop:
            return [*node_lines(value.node), *([] if value.up else ["crashed"])]
        return super().slot_lines(value)

    def labelled_slot_lines(
        self, label: str, value: Value, connection_text: Callable[[int], str] = str
    ) -> list[str]:
        if label.startswith("(links of ") and not isinstance(value, NodeState):
            return [*pending_requests(value, self.format_message)]
        return super().labelled_slot_lines(label, value, connection_text)


def program_requests(step: TraceStep, node: str, old: Any, new: Any) -> Iterator[SlotChange]:
    """Yield the dials, datagrams and closes that a program begins. Later steps complete them."""
    was, now = ([dial for request in queue for dial in sends_of(request)] for queue in (old, new))
    if (served := served_request(step)) in was:
        was.remove(served)

    def change(dial: Any, names: ConnectionNames) -> SlotChange:
        if isinstance(dial, Close):
            name = names.name(node, dial.other, dial.connection or 0)
            return SlotChange(node, f"begins to close connection {name} to {dial.other}")
        if dial.segment.kind == "connect":
            return SlotChange(node, f"begins to dial {dial.other}:{dial.segment.target}")
        text = step.presenter.format_message(dial.segment)
        return SlotChange(f"{node}→{dial.other}", f"+ {text}")

    # A request may give way to an equal one, for a new connection that has the same number.
    earlier = [(dial, change(dial, step.names_before)) for dial in was]
    for dial in now:
        if (entry := (dial, change(dial, step.names_after))) in earlier:
            earlier.remove(entry)
        else:
            yield entry[1]


def pending_requests(queue: Any, show: Callable[[Any], str]) -> Iterator[str]:
    """Yield what a node has asked of a network with programs, and is yet to happen."""
    for dial in (dial for request in queue for dial in sends_of(request)):
        if isinstance(dial, Post):
            yield f"for {dial.other}: {show(dial.segment)}"
        else:
            yield f"for {dial.other}: {'close' if isinstance(dial, Close) else 'connect'}"
