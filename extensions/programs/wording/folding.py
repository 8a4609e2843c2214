"""Shorten a printed trace by folding consecutive connection set-up and close steps into one line.

Such steps are about half of a trace, and hide the important ones. A step is folded only if all that
it shows is part of a handshake or of an orderly close. Faults and refused connections are never
folded.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import groupby
from typing import Any

from roamcheck.checker.counterexamples.presenter.fault_text import message_changes
from roamcheck.checker.counterexamples.presenter.presenter import NodePresenter
from roamcheck.checker.counterexamples.traces.fates import DELIVERIES, unsent_messages
from roamcheck.checker.counterexamples.traces.links import LinkSlots
from roamcheck.checker.counterexamples.traces.printing import Fold
from roamcheck.checker.counterexamples.traces.queue_changes import queue_changes
from roamcheck.checker.counterexamples.traces.trace import Trace, TraceStep
from roamcheck.checker.counterexamples.wording.changes import SlotChange
from roamcheck.model.compiler.dialling import sends_of
from roamcheck.nodes.interface import Close
from roamcheck.programs.runtime.describe import ProgramStatus
from roamcheck.programs.segments import Post, Segment

from .steps import logs_around, programs_in, task_moves

# The verb for each kind of segment that belongs to a handshake or a normal close.
VERBS = {"connect": "open", "accept": "open", "confirm": "open", "eof": "close", "close": "close"}
VERBS["close notify"] = "close"


def kind_of(message: object) -> str:
    """Return the kind, such as "connect", of a TCP or UDP segment or of a request to the network.

    Anything else, such as a plain node's message, gives "", and is thus never folded.
    """
    if isinstance(message, Post):
        return message.segment.kind
    if isinstance(message, Segment):
        return message.kind
    return "close" if isinstance(message, Close) else ""


def verb_of(step: TraceStep, message: object) -> str | None:
    """Return "open" or "close" for an orderly message of this step, and None for any other."""
    return "open" if step.presenter.is_greeting(message) else VERBS.get(kind_of(message))


def are_orderly(step: TraceStep, messages: Iterable[object]) -> bool:
    return all(verb_of(step, message) for message in messages)


def inputs_of(step: TraceStep) -> list[object]:
    """Return the network request that a step carries out, and the messages that it delivers."""
    return [arguments[-1] for _, event, arguments in step.events if event in ("served", "receive")]


def traffic(step: TraceStep) -> Iterator[object]:
    """Yield the messages that a step sends or discards.

    These are the messages that it adds to a queue, removes without delivering, or sends on a dead
    connection.
    """
    slots = LinkSlots.of(step.model)
    for _, removed, added in queue_changes(slots, step):
        yield from (*removed, *added)
    yield from (each.message for each in unsent_messages(step.model, step.events))


def is_users_file(name: str) -> bool:
    """Return whether `short_path` gave `name` to a user's file. A library's file has a folder."""
    return "/" not in name


def library_moves(step: TraceStep) -> Iterator[SlotChange]:
    """Yield a step's lines about tasks that move only within library code."""
    before, after = logs_around(step)
    were_up = programs_in(step.model, step.before, only_up=True)
    for name, log in after.items():
        if log is before[name]:
            continue
        old = before[name].status if name in were_up else ProgramStatus()
        places = {wait.task: wait.place for wait in old.waits}
        internal = {task for task, place in places.items() if not is_users_file(place.line.file)}
        for wait in log.status.waits:
            earlier = places.get(wait.task)
            stays = earlier is not None and earlier.line == wait.place.line
            if not is_users_file(wait.place.line.file) or (stays and wait.place.inside):
                internal.add(wait.task)
            else:
                internal.discard(wait.task)
        statuses = (
            status._replace(waits=tuple(wait for wait in status.waits if wait.task in internal))
            for status in (old, log.status)
        )
        yield from (SlotChange(name, text) for text in task_moves(*statuses))


def routine_changes(step: TraceStep) -> Iterator[SlotChange]:
    """Yield the lines of a step that may be hidden if the step only opens or closes connections.

    They are the lines about connections, messages in flight, tasks that move on, and orderly
    requests. A changed attribute or file keeps its step visible. So does a close that wakes the
    user's code, which may clean up something that a later connection needs.
    """
    presenter = step.presenter
    assert isinstance(presenter, NodePresenter)
    yield from presenter.connection_changes(step)
    yield from message_changes(step)
    yield from presenter.losses(step)
    # A `log` has a program's inputs so far, and is a new object if the program ran in this step.
    # Its `status` says where the tasks wait.
    before, after = logs_around(step)
    opens = all(verb_of(step, each) == "open" for each in inputs_of(step))
    yield from library_moves(step)
    for name, log in after.items():
        if opens and log is not before[name]:
            moves = task_moves(before[name].status, log.status)
            yield from (SlotChange(name, text) for text in moves)
    for slot, spec in enumerate(step.model.layout.slots):
        if spec.requester:
            queue: Any = step.after[slot]
            dials = (dial for request in queue for dial in sends_of(request))
            if are_orderly(step, dials):
                yield from presenter.slot_changes(step, slot, is_channel=False)


def has_orderly_inputs(step: TraceStep) -> bool:
    """Return whether a step's input belongs to a handshake or a normal close.

    The input is a request to the network, a delivered segment, or a "notice" that a connection has
    ended. The step's effects are ignored.
    """
    if served_request(step) is None and step.action not in (*DELIVERIES, "notice"):
        return False
    inputs = inputs_of(step)
    return bool(inputs) and are_orderly(step, inputs)


def only_connects(step: TraceStep) -> bool:
    """Return whether a step only opens or closes connections, and has nothing else to show."""
    if not has_orderly_inputs(step) or not are_orderly(step, traffic(step)):
        return False
    return {*step.displayed_changes} <= {*routine_changes(step)}


def summary(run: Sequence[TraceStep]) -> str:
    """Return the one line that replaces consecutive steps, labelled with the last step's number.

    A single step keeps its headline.
    """
    last = run[-1]
    return f"{last.label:>4}  {last if len(run) == 1 else connections_text(run)}"


def connections_text(run: Sequence[TraceStep]) -> str:
    """Say "a and b open and close connections (steps 3–8)"."""
    # Each node with its peer: the target of its request, or the sender of its input.
    ends = (
        (name, arguments[0].other if event == "served" else arguments[0])
        for step in run
        for name, event, arguments in step.events
        if event in ("served", "receive")
    )
    *others, name = sorted({name for pair in ends for name in pair})
    verbs = " and ".join(dict.fromkeys(str(verb_of(step, inputs_of(step)[0])) for step in run))
    text = f"{', '.join(others)} and {name} {verbs} connections"
    return f"{text} (steps {run[0].number}–{run[-1].number})"


def kept_steps(trace: Trace) -> set[int]:
    """Return the numbers of the steps that are never folded.

    These are the steps of delays and faults, and the trace's last step or final cycle.
    """
    deviating = (number for each in trace.deviation_texts for number in each.steps)
    return {*deviating, *final_steps(trace)}


def final_steps(trace: Trace) -> range:
    """Return the step numbers of the trace's final cycle, or else the last step's number."""
    end = trace.length - 1 if trace.loop_start is None else trace.loop_start
    return range(end + 1, trace.length + 1)


def folded(
    trace: Trace, lines: Sequence[Iterable[str]], rounds: Sequence[Fold]
) -> Iterator[Iterable[str]]:
    """Yield the `lines` of each of `trace.merged_steps`, with folded steps replaced by a summary.

    There is still one entry for each step: a fold's last step has the summary, and its other steps
    have no lines. `rounds` are further groups of steps to fold, whatever they do.
    """
    kept = kept_steps(trace)
    rows = zip(trace.merged_steps, map(list, lines), strict=True)
    folds = {number: fold for fold in rounds for number in fold.steps}

    def fold_of(step: TraceStep, text: Sequence[str]) -> Fold | bool:
        if step.number in kept:
            return False
        is_bare_handshake = len(text) == 1 and has_orderly_inputs(step)
        return folds.get(step.number) or is_bare_handshake or only_connects(step)

    for fold, group in groupby(rows, lambda row: fold_of(*row)):
        run, texts = zip(*group, strict=True)
        if fold:
            yield from [()] * (len(run) - 1)
            yield fold.lines() if isinstance(fold, Fold) else [summary(run)]
        else:
            yield from texts


def served_request(step: TraceStep) -> Post | Close | None:
    """Return the program's network request that a step carries out, or None."""
    return next((arguments[0] for _, event, arguments in step.events if event == "served"), None)
