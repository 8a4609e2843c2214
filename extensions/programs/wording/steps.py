"""Describe what a step does to an asyncio program's tasks, timers and files, for a printed trace.

A stored state does not say what a program is doing. So its inputs along the trace (an `InputLog`)
are run again. The result is a `ProgramStatus`: where each task waits, which timers have fired, and
which files were written.

The model knows only two kinds of input, messages and timers. So whatever a program does by itself
is a "timeout" step. There are three cases:

* The clock advances.
* An executor job runs.
* A paused event loop resumes. A busy loop pauses to let another input arrive (an overlap), or
  because it never runs out of work.

A `SlotChange` is one printed line below a step's headline.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from roamcheck.checker.counterexamples.presenter.presenter import EVENTS
from roamcheck.checker.counterexamples.traces.step_calls import handler_calls, sent_by
from roamcheck.checker.counterexamples.traces.trace import Trace, TraceStep
from roamcheck.checker.counterexamples.wording.changes import SlotChange
from roamcheck.checker.counterexamples.wording.paths import PathText
from roamcheck.model.classes.merging import MergedSnapshot
from roamcheck.model.compiler.layout import slot_runtime
from roamcheck.model.interface import Model, State, Value
from roamcheck.nodes.interface import NodeState
from roamcheck.nodes.outcomes import HandlerCall
from roamcheck.nodes.runtime import PLAIN_RUNTIME
from roamcheck.programs.kinds import is_program_class
from roamcheck.programs.runtime.describe import (
    NEW_TASK,
    ProgramStatus,
    Timer,
    bytes_text,
    timer_name,
)
from roamcheck.programs.runtime.jobs import job_position
from roamcheck.programs.timing import JOB, PAUSED, RESUMING

from .reruns import InputLog

InputLogs = Mapping[str, InputLog]

PAUSE = "pauses while its loop is still busy"
OVERLAP = f"{PAUSE} (an overlap)"  # unlike the pause of a loop that never becomes idle


def holds_program(value: Value) -> bool:
    """Return whether this part of a state is a program, and not a plain node or a channel."""
    return slot_runtime(value) is not PLAIN_RUNTIME


def programs_in(model: Model, state: State, only_up: bool = False) -> dict[str, MergedSnapshot]:
    """Return the state of each program by its name; with `only_up`, not of crashed ones.

    A state has a value for each of the model's slots, which also hold channels and plain nodes.
    """
    return {
        spec.name: value.node
        for spec, value in zip(model.layout.slots, state, strict=True)
        if isinstance(value, NodeState) and (value.up or not only_up)
        if isinstance(value.node, MergedSnapshot) and is_program_class(value.node.kind)
    }


def paused_programs(model: Model, state: State) -> list[str]:
    """Return the programs whose loop has paused so that an input can overlap."""
    programs = programs_in(model, state, only_up=True)
    # The timer PAUSED resumes such a loop. Variants differ only in dict order, so any will do.
    return [name for name, node in programs.items() if PAUSED in dict(node.variants[0].timers)]


def logs_around(step: TraceStep) -> tuple[InputLogs, InputLogs]:
    """Return the input logs of the programs before and after a step, each by name.

    The pair is cached in `step.input_logs`. Each input log extends the previous step's, so earlier
    steps are filled in first. A program that did not run keeps the same object, which callers test
    with `is`.
    """
    missing = []  # no recursion, since a trace may be very long
    each: TraceStep | None = step
    while each is not None and not each.input_logs:
        missing.append(each)
        each = each.previous
    for each in reversed(missing):
        known = {} if each.previous is None else each.previous.input_logs[1]
        # If no known log ends in this state, as at the start, use the search's own path to it.
        before = {
            name: known[name].continued_to(node) if name in known else InputLog.of(node)
            for name, node in programs_in(each.model, each.before).items()
        }
        after = dict(before)
        for name, node in programs_in(each.model, each.after).items():
            # A call that raised has no next state to which an input log could lead.
            if each.error is None and not node.has_failed and (calls := handler_calls(each, node)):
                after[name] = before[name].after(calls, node, sent_by(each, name))
        each.input_logs.extend((before, after))
    return step.input_logs[0], step.input_logs[1]


def statuses_at(trace: Trace, position: int) -> dict[str, ProgramStatus]:
    """Return the status of each running program after `position` steps.

    At position 0, the start of each program is rerun, as the search made it.
    """
    state = trace.vectors[position]
    if position:
        logs = logs_around(trace.steps[position - 1])[1]
    else:
        logs = {name: InputLog.of(node) for name, node in programs_in(trace.model, state).items()}
    return {name: logs[name].status for name in programs_in(trace.model, state, only_up=True)}


def firing_text(timer: Timer, early: str = "") -> str:
    """Say "the 5 s timer from a.py:7 fires and wakes main". `early` is a remark after "fires"."""
    wakes = f"{',' * bool(early)} and wakes {timer.wakes}" if timer.wakes else ""
    return f"the {timer_name(timer)} fires{early}{wakes}"


def is_loop_timeout(step: TraceStep) -> bool:
    """Return whether a step is a timeout of a program, rather than of a plain node.

    A user's own environment step called "timeout" has no "node" argument, and gives False.
    """
    if EVENTS.get(step.action) != "timeout":
        return False
    return step.arguments.get("node") in programs_in(step.model, step.before)


def timeout_status(step: TraceStep) -> ProgramStatus | None:
    """Return the program's status after a "timeout" step, or None if the step only resumes a loop.

    It is also None for a node that is no program. A step that runs a job has a status too, so
    callers that treat jobs differently ask `job_run_by` first.
    """
    name = step.arguments["node"]
    if name not in programs_in(step.model, step.before) or step.consumed in (None, *RESUMING):
        return None
    before, after = logs_around(step)
    if step.error is None:
        return after[name].status
    # A call that raises is not recorded in the program's input log. Rerun it here, to see which
    # timers fired.
    return before[name].failing(HandlerCall(name, "timeout", (step.consumed,))).status


def fired_timer(step: TraceStep) -> Timer | None:
    """Return the longest asyncio timer that fires in a program's "timeout" step, or else None."""
    if not is_loop_timeout(step) or job_run_by(step) or (status := timeout_status(step)) is None:
        return None
    return max(status.fired, key=lambda timer: timer.seconds, default=None)


def job_run_by(step: TraceStep) -> str | None:
    """Return the function name of the executor job that a "timeout" step runs, or else None.

    The name of the model's timer has the job's position among the jobs pending before the step.
    """
    if not str(step.consumed).startswith(JOB):
        return None
    status = logs_around(step)[0][step.arguments["node"]].status
    return status.jobs[job_position(str(step.consumed))]


def timeout_headline(step: TraceStep) -> str:
    """Return the sentence for a step that a program takes without a message.

    The model calls every such step a timeout. The sentence says instead that a job runs, the loop
    resumes, or the clock advances. If one of the program's timers fires, it is described. Several
    are only counted, and `task_changes` lists them.
    """
    name = step.arguments["node"]
    if job := job_run_by(step):
        return f"{name}: the job {job} runs"
    if (status := timeout_status(step)) is None:
        return f"{name} resumes"
    # The fault `early_timeouts` fires a timer that should have waited for the messages in flight.
    early = " early, while a message is in flight" * (step.action == "timeout too early")
    # With the setting `tick`, the clock also stops between timers.
    if not status.fired:
        return f"{name}: its clock advances by {status.seconds:g} s{early}"
    first, *others = status.fired
    if others:
        return f"{name}: {len(status.fired)} timers fire{early}"
    if step.error is not None:  # the headline goes on with "and raises"
        first = first._replace(wakes=None)
    return f"{name}: {firing_text(first, early)}"


def timeout_badge(step: TraceStep) -> str:
    """Return a chart's short label for a step that a program takes without a message.

    It names the job that runs, or says that the paused loop resumes. If the clock advances, it has
    the duration of the first timer that fires, or else the time that has passed.
    """
    if job := job_run_by(step):
        return f"job {job}"
    if (status := timeout_status(step)) is None:
        return "resumes"
    if not status.fired:
        return f"+{status.seconds:g} s"
    return f"timer {status.fired[0].seconds:g} s"


def task_moves(before: ProgramStatus, after: ProgramStatus) -> Iterator[str]:
    """Yield a line for each task that ends, is cancelled, is new, or waits for something else.

    An example is "main waits for the lock self.lock at a.py:7".
    """
    old, new = ({wait.task: str(wait) for wait in status.waits} for status in (before, after))
    fates = dict(after.fates)
    for task in old:
        if task in fates:
            yield f"{task} {fates[task]}{'' if task in new else ', and ends'}"
        elif task not in new:
            yield f"{task} ends"
    yield from (f"{task} {text}" for task, text in new.items() if old.get(task) != text)


def file_changes(before: ProgramStatus, after: ProgramStatus) -> Iterator[PathText]:
    """Yield a phrase for each file that was written, renamed or deleted between two statuses.

    A status has only the contents of changed files, with None for a deleted file. So a file that
    gets the data of a deleted file is taken to be renamed. A change of an SQLite database is called
    a commit, since its bytes would tell the reader nothing.
    """
    old, new = dict(before.files), dict(after.files)
    # The default `...` differs from None, so that the deletion of an untouched real file counts.
    changed = {path: new.get(path) for path in old | new if old.get(path, ...) != new.get(path)}
    deleted = [path for path, data in changed.items() if data is None]
    for path, data in changed.items():
        if data is None:
            continue
        if source := next((each for each in deleted if old.get(each) == data), None):
            deleted.remove(source)
            text = f"renames {source} to {path}"
        elif data.startswith(b"SQLite format 3\0"):
            text = f"commits to {path}"
        else:
            text = f"file {path} now holds {bytes_text(data)}" if data else f"file {path} is empty"
        yield PathText.of(path, text)
    yield from (PathText.of(path, f"deletes {path}") for path in deleted)


def pauses(step: TraceStep) -> bool:
    """Return whether a program that has run in a step is left with its loop still busy."""
    before, after = logs_around(step)
    up = programs_in(step.model, step.after, only_up=True)
    return any(after[name] is not before[name] and after[name].status.is_paused for name in up)


def task_changes(step: TraceStep) -> Iterator[SlotChange]:
    """Yield a step's lines on each program that ran: its timers, files, tasks, exit or pause."""
    before, after = logs_around(step)
    were_up = programs_in(step.model, step.before, only_up=True)
    are_up = programs_in(step.model, step.after, only_up=True)
    for name in programs_in(step.model, step.after):
        # The program has not run in this step.
        if after[name] is before[name]:
            continue
        status = after[name].status
        writes = [
            SlotChange(name, str(text)).made_by(after[name].causes.of_file(text.path, status.files))
            for text in file_changes(before[name].status, status)
        ]
        if name not in are_up:  # it has crashed within the step
            yield from writes
            continue
        # A timeout's headline describes a single timer, but only counts several.
        is_in_headline = step.action.startswith("timeout") and len(status.fired) == 1
        if not is_in_headline:
            yield from (SlotChange(name, firing_text(timer)) for timer in status.fired)
        yield from writes
        # After a restart, compare with an empty status: all tasks are new.
        texts = [*task_moves(before[name].status if name in were_up else ProgramStatus(), status)]
        texts += (f"{task} {fate}" for task, fate in status.fates if task == NEW_TASK)
        if status.has_exited and not (name in were_up and before[name].status.has_exited):
            texts.append("exits")
        # The timer PAUSED marks a pause for an overlap. Without it, the loop just never gets idle.
        if status.is_paused:
            texts.append(OVERLAP if PAUSED in dict(after[name].state.timers) else PAUSE)
        yield from (SlotChange(name, text) for text in texts)


def cut_starts(trace: Trace) -> Iterator[str]:
    """Yield lines on each program that crashed while starting: its files, and the crash.

    Programs start before the trace's step 1, so no step would show this. The start is run again to
    find the moment of the crash.
    """
    for name, node in programs_in(trace.model, trace.vectors[0]).items():
        log = InputLog.of(node)
        way = log.history[-1]
        if way.call.cut is not None:
            effects, _ = node.merger.table.run(log.state.definition, way, is_guarded=False)
            yield from (f"{name}: {text}" for text in file_changes(ProgramStatus(), log.status))
            yield f"{name}: crashes {effects.sends[-1].moment}"


def wait_records(trace: Trace, position: int) -> Iterator[dict[str, Any]]:
    """Yield a JSON record of where each task waits after `position` steps.

    "at" is the innermost line of the user's code, and "inside" the library function that it has
    called, if any. "waits_for" is None for a task that is ready to run.
    """
    for name, status in statuses_at(trace, position).items():
        for wait in status.waits:
            inside = wait.place.inside
            yield {
                "node": name,
                "task": wait.task,
                "at": str(wait.place.line),
                "inside": inside and f"{inside.function} at {inside}",
                "waits_for": wait.target,
                "text": str(wait),
            }
