"""Choose the steps to fold into one line in a counterexample with delays or faults.

It is unknown which steps a violation depends on. A stale read, for example, shows no change, and
does harm many steps later. So a step is never folded merely for being far from a delay or fault.
Only these sequences are folded:

* Steps that do nothing but open or close connections.
* Idle rounds, which repeat the round before them, message for message, and change none of the
  user's data. The first round stays visible, and the fold counts the others.
* Consecutive executor jobs of one program. Their line names them all.
"""

from __future__ import annotations

from collections.abc import Collection, Hashable, Iterator, Sequence
from itertools import groupby

from roamcheck.checker.counterexamples.presenter.tcp_text import step_end
from roamcheck.checker.counterexamples.traces.elapsed import format_seconds, is_tick
from roamcheck.checker.counterexamples.traces.printing import Fold
from roamcheck.checker.counterexamples.traces.trace import Trace, TraceStep, numbers_of
from roamcheck.checker.counterexamples.wording.changes import slot_differences
from roamcheck.checker.support.text import plural
from roamcheck.nodes.interface import NodeState
from roamcheck.nodes.values.identity import identity

from .folding import connections_text, inputs_of, kept_steps, only_connects, traffic
from .steps import is_loop_timeout, job_run_by, logs_around

MIN_FOLD = 3  # a summary of fewer steps would save nothing
MAX_ROUND = 200  # the most steps in a round; each length is tried at each step


def natural_folds(trace: Trace) -> list[Fold]:
    """Return the groups of steps that the trace's HTML page collapses, in order."""
    if trace.deviations is None:
        return []
    steps = trace.merged_steps
    folds = [*idle_rounds(trace)]
    taken = {*kept_steps(trace), *(number for fold in folds for number in fold.steps)}
    for connects, group in groupby(steps, lambda s: s.number not in taken and only_connects(s)):
        if connects and len(run := [*group]) >= MIN_FOLD:
            folds.append(Fold(numbers_of(run), connections_text(run)))

    def job_owner(step: TraceStep) -> str | None:
        is_quiet_job = step.number not in taken and is_job(step) and not changes_data(step)
        return step.arguments["node"] if is_quiet_job else None

    for owner, group in groupby(steps, job_owner):
        if owner is not None and len(run := [*group]) >= MIN_FOLD:
            folds.append(Fold(numbers_of(run), jobs_text(run)))
    return sorted(folds, key=lambda fold: fold.steps.start)


def idle_rounds(trace: Trace) -> Iterator[Fold]:
    """Yield a fold wherever a sequence of steps repeats. Its first occurrence stays visible."""
    steps = trace.merged_steps
    kept = kept_steps(trace)
    codes: dict[Hashable, int] = {}  # so that rounds are cheap to compare
    keys = [codes.setdefault(likeness(step, kept), len(codes)) for step in steps]
    visible_from = 0
    start = 1
    while start < len(steps):
        lengths = range(1, min(start - visible_from, MAX_ROUND) + 1)
        repeats = {length: repetitions(keys, start, length) for length in lengths}
        length = max(lengths, key=lambda length: length * repeats[length])
        run = steps[start : start + length * repeats[length]]
        # Do not fold rounds of executor jobs alone: jobs of one name, such as database queries, may
        # do different things.
        if len(run) >= MIN_FOLD and not all(map(is_job, run)):
            yield Fold(numbers_of(run), rounds_text(steps[start - length : start], run))
            start += len(run)
            visible_from = start
        start += 1


def is_job(step: TraceStep) -> bool:
    return is_loop_timeout(step) and job_run_by(step) is not None


def repetitions(keys: Sequence[int], start: int, length: int) -> int:
    """Return how often the block `keys[start - length : start]` repeats right after itself."""
    end = start
    while end < len(keys) and keys[end] == keys[end - length]:
        end += 1
    return (end - start) // length


def likeness(step: TraceStep, kept: Collection[int]) -> Hashable:
    """Return a key that is equal for two steps if one repeats the other.

    A step that must stay visible gets a unique key.
    """
    if is_tick(step.step):
        return step.number if step.number in kept else ("tick", step.seconds)
    if step.number in kept or not step.step.kind.is_node_step or changes_data(step):
        return step.number
    before, after = logs_around(step)
    logs = [log for name, log in after.items() if log is not before[name]]
    statuses = [log.status for log in logs]
    errors = tuple(error.site for log in logs for error in log.causes.caught)
    # Compare where tasks wait, not their names, whose numbers differ from round to round.
    places = tuple(wait.place for status in statuses for wait in status.waits)
    timers = tuple((timer.seconds, timer.place) for status in statuses for timer in status.fired)
    cause = job_run_by(step) if is_loop_timeout(step) else identity(step.consumed)
    messages = tuple(map(identity, (*inputs_of(step), *traffic(step))))
    choices = tuple(step.presenter.choices(step))
    # Compare only the nodes, since a step's other arguments include a varying connection slot.
    nodes = tuple(map(step.arguments.get, ("node", "from", "to")))
    return step.action, nodes, step_end(step), cause, messages, places, timers, choices, errors


def changes_data(step: TraceStep) -> bool:
    """Return whether a step changes an attribute, a global or a file."""
    if is_tick(step.step):
        return False
    for old, new in zip(step.before, step.after, strict=True):
        if isinstance(old, NodeState) and any(slot_differences("", old, new)):
            return True
    before, after = logs_around(step)
    return any(log.status.files != after[name].status.files for name, log in before.items())


def rounds_text(first: Sequence[TraceStep], others: Sequence[TraceStep]) -> str:
    """Say "steps 5–8 repeat 3 times in 6 s (steps 9–20)"."""
    shown, folded = numbers_of(first), numbers_of(others)
    subject = f"steps {shown[0]}–{shown[-1]} repeat" if shown[1:] else f"step {shown[0]} repeats"
    times = plural(len(others) // len(first), "more time")
    seconds = round(sum(step.seconds for step in others), 6)
    duration = f" in {format_seconds(seconds)}" if seconds else ""
    return f"{subject} {times}{duration} (steps {folded[0]}–{folded[-1]})"


def jobs_text(run: Sequence[TraceStep]) -> str:
    """Say "api: 4 jobs run: execute, commit (steps 3–6)"."""
    names = ", ".join(dict.fromkeys(str(job_run_by(step)) for step in run))
    span = f"steps {run[0].number}–{run[-1].number}"
    return f"{run[0].arguments['node']}: {len(run)} jobs run: {names} ({span})"
