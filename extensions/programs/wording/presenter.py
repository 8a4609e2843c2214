"""Describe a trace of asyncio programs in their author's terms: sockets, timers and tasks.

The checker sees a program as a node with handlers and links, which its author has never heard of.
So `ProgramPresenter` overrides the usual wording of steps and states. Nodes that are not programs
keep the usual wording.

A stored state does not say where the tasks wait, so the program's inputs are run again to find out.
That happens within `rerunning`, which hides what the program prints.

A program's requests are the dials, closes and datagrams that the network has yet to carry out.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import field, replace
from functools import partial
from itertools import groupby
from operator import itemgetter
from typing import TYPE_CHECKING, Any, override

from roamcheck.checker.counterexamples.presenter.dial_text import dial_phrases
from roamcheck.checker.counterexamples.presenter.fault_text import cut_phrases
from roamcheck.checker.counterexamples.presenter.presenter import NodePresenter
from roamcheck.checker.counterexamples.presenter.slot_text import node_lines
from roamcheck.checker.counterexamples.presenter.tcp_text import LinkLine, step_end
from roamcheck.checker.counterexamples.traces.conclusion import joined
from roamcheck.checker.counterexamples.traces.connection_events import End
from roamcheck.checker.counterexamples.traces.connection_names import ConnectionNames
from roamcheck.checker.counterexamples.traces.links import LinkSlots
from roamcheck.checker.counterexamples.traces.printing import UNFOLDING, Fold, note_lines
from roamcheck.checker.counterexamples.traces.trace import Trace, TraceStep
from roamcheck.checker.counterexamples.wording.changes import (
    NodeWording,
    SlotChange,
    SourceLine,
    sending,
)
from roamcheck.checker.counterexamples.wording.object_diff import diff_objects
from roamcheck.checker.support.collector import gc_disabled
from roamcheck.checker.support.text import escape_controls
from roamcheck.checker.verdicts.deviation import DeviationText
from roamcheck.checker.verdicts.failures import INDENT, Cause
from roamcheck.model.compiler.dialling import sends_of
from roamcheck.model.interface import SlotSpec, State, Value
from roamcheck.nodes.errors import HandlerError
from roamcheck.nodes.interface import Close, NodeState
from roamcheck.nodes.outcomes import HandlerCall
from roamcheck.nodes.snapshot import Snapshot
from roamcheck.nodes.support.records import record
from roamcheck.programs.runtime.describe import bytes_text, segment_text
from roamcheck.programs.segments import Post, Segment
lazy from roamcheck.checker.core.audit.rerun import output_of
lazy from roamcheck.checker.counterexamples.traces.tracking import Decoded

from .deviations import deviation_texts
from .errors import caught_errors, error_lines, errors_before_failure
from .folding import folded, is_users_file, served_request
from .lines import causes_in, exit_cause, with_sending_lines
from .natural_steps import idle_rounds, natural_folds
from .reruns import InputLog
from .silence import silence_notes
from .slowness import Advice, slowness_advice
from .steps import (
    OVERLAP,
    cut_starts,
    holds_program,
    is_loop_timeout,
    paused_programs,
    pauses,
    programs_in,
    task_changes,
    timeout_badge,
    timeout_headline,
    wait_records,
)
lazy from .compact_steps import CompactSteps
lazy from .protocols import transcript as transcripts

if TYPE_CHECKING:
    from .protocols.transcript import Transcript

# In a trace that hangs, a node's library-only tasks share one line if there are more than this.
MAX_LIBRARY_TASKS = 3


class ProgramWording(NodeWording):
    @override
    def changes(self, old: Snapshot, new: Snapshot, is_stored: bool) -> Iterable[str]:
        """List the changed attributes only: nearly every step also changes the hidden loop."""
        return diff_objects(old, new, otherwise=())

    @override
    def link_changes(self, node: str, old: NodeState, new: NodeState) -> Iterable[SlotChange]:
        """Return no lines about the node's links, since a program knows only its sockets."""
        return ()

    @override
    def clocks(self, node: NodeState) -> Iterable[tuple[Any, ...]]:
        """Return no timer deadlines, since the line of each task says how long it waits."""
        return ()


@record(frozen=True)
class ProgramPresenter(NodePresenter):
    # The text of a socket write depends on its place in the stream. So each step of a trace gets a
    # copy of the presenter, with its own `step_number`.
    transcript: Transcript | None = field(default=None, compare=False)
    step_number: int = 0

    @override
    def lookahead(self) -> int:
        return 12  # small, since a program reaches each new state by replaying all its inputs

    @override
    def following(self, trace: Trace, previous: TraceStep | None, step: TraceStep) -> TraceStep:
        """Return `step` with a link to the `previous` step, and with its own presenter.

        The link is needed because tasks are described by running all earlier inputs again.
        """
        shared = (
            previous.presenter
            if previous
            else replace(self, transcript=transcripts.Transcript(trace))
        )
        assert isinstance(shared, ProgramPresenter)
        return replace(step, previous=previous, presenter=replace(shared, step_number=step.number))

    @override
    def hidden_output(self, trace: Trace) -> str:
        """Return what the programs print along a trace, by running the trace once more."""
        return output_of(trace)

    @override
    def start_lines(self, trace: Trace) -> list[str]:
        """Return the lines of "step 0", which say where each task waits after the start.

        They also say which programs have paused with a busy loop, or crashed while starting. If the
        model has several initial states, the base class supplies the heading.
        """
        is_compact = trace.deviations is not None and not trace.shows_every_step
        shown = (t for t in trace.tasks(0) if is_users_file(t["at"]) or not is_compact)
        tasks = [f"{INDENT}{t['node']}: {t['task']} {t['text']}" for t in shown]
        paused = paused_programs(trace.model, trace.vectors[0])
        tasks += [f"{INDENT}{name}: {OVERLAP}" for name in paused]
        with self.rerunning():
            tasks += [INDENT + line for line in cut_starts(trace)]
            for name, node in programs_in(trace.model, trace.vectors[0]).items():
                errors = error_lines(name, InputLog.of(node).causes.caught)
                tasks[:0] = [f"{INDENT}{line}" for line in errors]
        heading = super().start_lines(trace)
        if tasks and not heading:
            heading = ["   0  the programs start"]
        return [*heading, *tasks]

    @override
    def action_text(self, step: TraceStep) -> str:
        """Return a step's action in terms of sockets, such as "client dials server:80"."""
        match step.action, step.arguments:
            case "relink", {"node": node} if request := served_request(step):
                # `dial_phrases` adds any link of the node that comes up or goes down in this step.
                phrases = served_phrase(step, node, request), *dial_phrases(step, node)
                return f"{node} {' and '.join(phrases)}"
            case "notice", {"node": node, "of": peer, "connection": number}:
                # "silence": a partition has ended the connection, but no error tells the program.
                if any(arguments[-1:] == (Segment("silence"),) for _, _, arguments in step.events):
                    connection = step.names_before.text(node, peer, int(number))
                    return f"{node} hears no more from {peer} on {connection}"
            case (("deliver" | "deliver ended"), _) if text := handshake_headline(step, self.route):
                return text
        return super().action_text(step)

    @override
    def description(self, message: Any) -> str | None:
        """Return a message's text: the user's `describe=` text if any, or else the data sent."""
        if (text := super().description(message)) is not None:
            return text
        if self.transcript is None or self.is_stored:
            return segment_text(message, bytes_text)
        return segment_text(message, partial(self.transcript.text, number=self.step_number))

    @override
    def message_title(self, message: Any, sender: str, receiver: str) -> str | None:
        is_described = super().description(message) is not None
        if is_described or self.transcript is None or not isinstance(message, Segment):
            return None
        return self.transcript.title(message.data, self.step_number, sender, receiver)

    @override
    def is_greeting(self, message: Any) -> bool:
        if self.transcript is None or not isinstance(message, Segment):
            return False
        return self.transcript.is_greeting(message.data, self.step_number)

    @override
    def decodings(self, trace: Trace) -> Mapping[int, Decoded]:
        transcript = transcripts.Transcript(trace)
        decodings = dict(transcript.decodings())
        for index, decoded in decodings.items():
            if (text := super().description(transcript.messages[index].payload)) is not None:
                decodings[index] = decoded._replace(text=text, label=text)
        return decodings

    @override
    def describes_messages(self, state: State) -> bool:
        """Return whether messages have descriptions. A program's do, even without `describe=`."""
        return super().describes_messages(state) or any(map(holds_program, state))

    @override
    def headline(self, step: TraceStep) -> str:
        """Return the step as a sentence. If a program's timer fires, rerun it to see what it wakes.

        `cut_phrases` adds an ending such as "; a crashes …" if a crash interrupts the step.
        """
        if not is_loop_timeout(step):
            return super().headline(step)
        with self.rerunning():
            return timeout_headline(step) + "".join(cut_phrases(step))

    @override
    def failed_headline(self, step: TraceStep) -> str | None:
        """Return the headline of a step that raises, such as "a receives ..." or "a restarts".

        It avoids the checker's handler names. Return None to get the usual wording, for a plain
        node or an error outside a handler.
        """
        if step.consumed is not None:
            return self.headline(step)
        call = step.error.source if isinstance(step.error, HandlerError) else None
        if not isinstance(call, HandlerCall):
            return None
        if call.name not in programs_in(step.model, step.before):
            return None
        if step.action == "notice":
            return self.headline(step)
        if call.event == "receive":
            sender, segment = call.arguments
            return f"{call.name} receives {self.format_message(segment)}{self.route(sender)}"
        return f"{call.name} {'restarts' if step.action == 'restart' else 'starts'}"

    @override
    def timer_badge(self, step: TraceStep) -> str:
        """Return a chart's short label for a step in which a timer fires.

        The model has one timer for a whole event loop, so a rerun must tell which asyncio timer
        fires.
        """
        if not is_loop_timeout(step):
            return super().timer_badge(step)
        with self.rerunning():
            return timeout_badge(step)

    @override
    def brief(self, step: TraceStep) -> str:
        brief = super().brief(step)
        if step.error is not None or not any(map(holds_program, step.before)):
            return brief
        with self.rerunning():
            return f"{brief}, and pauses" if pauses(step) else brief

    @override
    def displayed_changes(self, step: TraceStep) -> list[SlotChange]:
        changes = super().displayed_changes(step)
        if step.error is None:
            return changes
        with self.rerunning():
            return [*changes, *errors_before_failure(step)]

    @override
    def with_lines(self, step: TraceStep, changes: Iterable[SlotChange]) -> list[SlotChange]:
        """Return the changes and sent messages, each with the source lines that caused it.

        Messages get lines too, since a program that keeps its state on a server shows no other
        change.
        """
        with self.rerunning():
            return [with_sending_lines(step, each) for each in super().with_lines(step, changes)]

    @override
    def changing_lines(self, step: TraceStep, node: str) -> list[tuple[str, SourceLine]]:
        if node in programs_in(step.model, step.before):
            return causes_in(step, node).changes
        return super().changing_lines(step, node)

    @override
    def exit_cause(self, step: TraceStep) -> Cause | None:
        with self.rerunning():
            return exit_cause(step)

    @override
    def runtime_changes(self, step: TraceStep) -> list[SlotChange]:
        """Return a step's lines on tasks, timers and files, followed by the base class's lines."""
        if not any(map(holds_program, step.before)):
            return super().runtime_changes(step)
        with self.rerunning():
            tasks = [*task_changes(step)]
            if not self.is_stored:  # stored JSON omits errors, to keep its released format
                tasks[:0] = caught_errors(step, self.transcript.trace if self.transcript else None)
        return [*tasks, *super().runtime_changes(step)]

    @override
    def explain(self, trace: Trace) -> str:
        """Return the trace as text, with repeated rounds and handshakes folded into single lines.

        Steps that merely look alike are not folded, since they may differ in a local variable.
        """
        start = map(escape_controls, self.start_lines(trace))
        steps = [self.step_lines(step) for step in trace.merged_steps]
        with self.rerunning_trace():
            if trace.shows_every_step:
                return "\n".join([*start, joined(trace, steps)])
            if trace.deviations is None:
                return "\n".join([*start, joined(trace, [*folded(trace, steps, ())])])
            rounds = [*idle_rounds(trace)]
            short = [*CompactSteps(trace).lines(steps, rounds)]
            text = joined(trace, [*folded(trace, short, rounds)])
        return "\n".join([*start, text, *note_lines(UNFOLDING)])

    @contextmanager
    def rerunning_trace(self) -> Iterator[None]:
        """Prepare to rerun programs: hide their output, and disable garbage collection.

        A collection would force each rerun to start again from the program's first input.
        """
        with self.rerunning(), gc_disabled(may_collect=False):
            yield

    @override
    def deviation_texts(self, trace: Trace) -> Sequence[DeviationText]:
        with self.rerunning_trace():
            return [*deviation_texts(trace)]

    @override
    def has_rounds(self, trace: Trace) -> bool:
        """Return False, to turn off the usual folding of repeated rounds.

        A program's round may differ only in a local variable, so `natural_steps.py` has stricter
        rules.
        """
        return False

    @override
    def natural_folds(self, trace: Trace) -> Sequence[Fold]:
        with self.rerunning_trace():
            return natural_folds(trace)

    def advice(self, trace: Trace) -> list[Advice]:
        has_latency = self.network is not None and self.network.latency is not None
        with self.rerunning_trace():
            return slowness_advice(trace, has_latency)

    @override
    def notes(self, trace: Trace) -> list[str]:
        return [*(each.note for each in self.advice(trace)), *super().notes(trace)]

    @override
    def advised_deviations(self, trace: Trace) -> int | None:
        levels = (each.deviations for each in self.advice(trace) if each.deviations is not None)
        return min(levels, default=None)

    @override
    def tasks(self, trace: Trace, position: int) -> Sequence[Mapping[str, Any]]:
        """Return where each task waits after `position` steps, and for what, as JSON.

        An entry has the "node", the "task", a "text" for its wait, and the library call that it is
        "inside". There are none if this trace's initial state has only plain nodes.
        """
        if not any(map(holds_program, trace.model.initial_states[trace.initial_index])):
            return ()
        with self.rerunning():
            return [*wait_records(trace, position)]

    @override
    def node_tasks(self, trace: Trace, position: int, node: str) -> Sequence[str]:
        """Say where each task of `node` waits after `position` steps."""
        tasks = (task for task in self.tasks(trace, position) if task["node"] == node)
        return [line for task in tasks for line in task_lines(task, "task ")]

    @override
    def waiting_lines(self, trace: Trace) -> list[str]:
        """Return lines that list the waiting tasks at the end of a trace that hangs.

        One of those tasks is stuck. Other traces get no lines. For a trace that ends in a cycle,
        the tasks are those at the cycle's beginning.
        """
        lines: list[str] = []
        for node, tasks in groupby(trace.waiting_tasks, itemgetter("node")):
            shown = [*tasks]
            internal = [task for task in shown if not is_users_file(task["at"])]
            is_folded = len(internal) > MAX_LIBRARY_TASKS and not trace.shows_every_step
            if is_folded:
                shown = [task for task in shown if task not in internal]
            lines += (line for task in shown for line in task_lines(task, f"{node}: "))
            if is_folded:
                libraries = dict.fromkeys(task["at"].partition("/")[0] for task in internal)
                lines.append(f"{node}: {len(internal)} tasks wait within {', '.join(libraries)}")
        moment = "at the end" if trace.loop_start is None else "whenever the cycle begins"
        return [f"waiting {moment}:", *(f"  {line}" for line in lines)] if lines else []

    @override
    def opened_connections(self, step: TraceStep) -> list[list[End]]:
        """Return the two ends of each connection that a step opens.

        The base class finds connections by their `link_up` calls, which a program's dial does not
        make.
        """
        return [ends] if (ends := dialled_ends(step)) else super().opened_connections(step)

    @override
    def connection_changes(self, step: TraceStep) -> Iterable[SlotChange]:
        """Return a step's lines on connections. A close gets none, since its headline says it
        all.
        """
        return () if isinstance(served_request(step), Close) else super().connection_changes(step)

    @override
    def is_control(self, message: Any) -> bool:
        return isinstance(message, Segment) and not message.data

    @override
    def is_late(self, step: TraceStep) -> bool:
        """Return whether to remark that a message arrives after its connection has ended.

        A program's socket data gets no remark, since reading after the peer's close is normal.
        """
        return super().is_late(step) and not isinstance(step.consumed, Segment)

    @override
    def link_line(self, step: TraceStep) -> LinkLine | None:
        """Return the line that a chart draws for a dial or close, such as "connect #2", or None.

        A datagram has no line, nor has a dial that reaches nobody. A new connection's name is
        looked up after the step, and a closed connection's name before it.
        """
        if step.action != "relink" or not (request := served_request(step)):
            return super().link_line(step)
        pair = step.arguments["node"], request.other
        if ends := dialled_ends(step):
            return LinkLine(pair, f"connect #{step.names_after.name(*ends[0])}", is_up=True)
        if isinstance(request, Close) and request.connection is not None:
            return LinkLine(pair, f"close #{step.names_before.name(*pair, request.connection)}")
        return None

    @override
    def silenced_timers(self, trace: Trace) -> Sequence[str]:
        """Return warnings if the trace relies on a timer that a setting keeps from firing.

        The settings are `clock_limit`, `dormant_timers` and `horizon`, which only programs have.
        """
        if not any(map(holds_program, trace.model.initial_states[trace.initial_index])):
            return ()
        with self.rerunning():
            return [*silence_notes(trace)]

    @override
    def request_changes(
        self, step: TraceStep, slot: str, old: Any, new: Any
    ) -> Iterator[SlotChange]:
        """Yield the lines for a change of a node's queue of requests from `old` to `new`.

        A program's requests read like "begins to dial b:80". A plain node's are shown as `Open` and
        `Close`.
        """
        node = slot.removeprefix("links of ")
        if node in programs_in(step.model, step.before):
            return program_requests(step, node, old, new)
        return super().request_changes(step, slot, old, new)

    @override
    def slot_lines(self, value: Value) -> list[str]:
        """Show a program's attributes, without the links and timers that a plain node has."""
        if isinstance(value, NodeState) and holds_program(value):
            return [*node_lines(value.node), *([] if value.up else ["crashed"])]
        return super().slot_lines(value)

    @override
    def labelled_slot_lines(
        self, spec: SlotSpec, value: Value, connection_text: Callable[[int], str] = str
    ) -> list[str]:
        """Show the value of a slot; for a queue of requests, one line for each.

        The base class shows all other slots, and names their connections by `connection_text`.
        """
        if spec.requester:
            return [*pending_requests(value, self.format_message)]
        return super().labelled_slot_lines(spec, value, connection_text)


def dialled_ends(step: TraceStep) -> list[End]:
    """Return both ends of the connection that a program's dial opens in this step, or else `[]`.

    An end is (node, peer, the node's number for the connection). The dialling end comes first. Its
    number is in no event, so it is read from the other end.
    """
    request = served_request(step)
    if not isinstance(request, Post) or request.segment.kind != "connect":
        return []
    node = dict(step.step.arguments)["node"]
    peer = request.other
    for name, event, arguments in step.events:
        if (name, event) == (peer, "connection"):  # its argument is the peer's number
            for end in LinkSlots.of(step.model).live_ends(step.after).get((peer, node), ()):
                if end.number == arguments[0] and end.peer_number is not None:
                    return [(node, peer, end.peer_number), (peer, node, end.number)]
    return []


def task_lines(task: Mapping[str, Any], prefix: str) -> list[str]:
    """Say where a task waits, and below that in which library call, if in any."""
    inside = [f"  in {task['inside']}"] if task["inside"] else []
    return [f"{prefix}{task['task']} {task['text']}", *inside]


def served_phrase(step: TraceStep, node: str, request: Post | Close) -> str:
    """Say how the network carries out a close, dial or send that `node` asked for earlier."""
    peer = request.other
    if isinstance(request, Close):
        assert request.connection is not None
        name = step.names_before.name(node, peer, request.connection)
        return f"closes connection {name} to {peer}"
    # A dial or datagram has arrived only if the peer has received something in this step.
    receivers = [name for name, event, _ in step.events if event == "receive"]
    address = f"{peer}:{request.segment.target}"
    if request.segment.kind == "connect":
        return f"dials {address}{'' if peer in receivers else ', which is unreachable'}"
    # A probe is a write on a connection that a partition has ended unnoticed.
    if request.segment.kind == "probe":
        answers = (arguments[-1] for _, event, arguments in step.events if event == "receive")
        return f"retransmits to {peer}, and gets {step.presenter.format_message(next(answers))}"
    datagram = step.presenter.format_message(request.segment)
    return f"{'delivers' if receivers else 'fails to deliver'} its {datagram} to {peer}"


def handshake_headline(step: TraceStep, route: Callable[[str], str]) -> str | None:
    """Return the headline of a step that delivers a part of the TCP handshake, or else None.

    The dialler gets "accept" or "refuse". The listener then gets "confirm", the third segment of
    the handshake, and only then can it accept.
    """
    if not isinstance(step.consumed, Segment) or (end := step_end(step)) is None:
        return None
    node, peer, _ = end
    name = step.names_before.name(*end)
    return {
        "accept": f"{node} learns that its dial to {peer} has made connection {name}",
        "refuse": f"{node} learns that {peer} has refused connection {name}",
        "confirm": f"{node} accepts connection {name}{route(peer)}",
    }.get(step.consumed.kind)


def program_requests(step: TraceStep, node: str, old: Any, new: Any) -> Iterator[SlotChange]:
    """Yield the dials, datagrams and closes that a program begins. Later steps complete them.

    They are the requests in its queue `new` that were not in `old`.
    """
    was, now = ([dial for request in queue for dial in sends_of(request)] for queue in (old, new))
    # The request that this step carried out has left the queue. So an equal request in `new` is a
    # new one.
    if (served := served_request(step)) in was:
        was.remove(served)

    def change(dial: Any, names: ConnectionNames) -> SlotChange:
        """Word one request. A datagram or probe is shown as a message that enters the channel."""
        if isinstance(dial, Close):
            name = names.name(node, dial.other, dial.connection or 0)
            return SlotChange(node, f"begins to close connection {name} to {dial.other}")
        if dial.segment.kind == "connect":
            return SlotChange(node, f"begins to dial {dial.other}:{dial.segment.target}")
        text = step.presenter.format_message(dial.segment)
        return replace(sending(node, dial.other, text), sent=(node, dial.other, dial.segment))

    # A request is old only if its text matches too, since a new connection may reuse an old number.
    earlier = [(dial, change(dial, step.names_before)) for dial in was]
    for dial in now:
        if (entry := (dial, change(dial, step.names_after))) in earlier:
            earlier.remove(entry)
        else:
            yield entry[1]


def pending_requests(queue: Any, show: Callable[[Any], str]) -> Iterator[str]:
    """Yield a line of text, such as "for b: close", for each pending request in a node's `queue`.

    A request asks the network to deliver a packet without a connection (`Post`), to close a
    connection (`Close`), or else to connect. `show` formats the packet.
    """
    for dial in (dial for request in queue for dial in sends_of(request)):
        if isinstance(dial, Post):
            yield f"for {dial.other}: {show(dial.segment)}"
        else:
            yield f"for {dial.other}: {'close' if isinstance(dial, Close) else 'connect'}"
