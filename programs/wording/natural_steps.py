"""Choose the steps of a trace with deviations that tell its story, and sum up the others.

Most of such a trace is the natural run, which the user's own tests have seen. What matters is each
deviation, what follows from it at once, the last changes of the user's data, and the end.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from itertools import groupby, pairwise

from roamcheck.checker.core.support.text import plural
from roamcheck.checker.core.traces.elapsed import format_seconds, is_tick
from roamcheck.checker.core.traces.fates import DELIVERIES
from roamcheck.checker.core.traces.trace import Fold, Trace, TraceStep
from roamcheck.checker.core.verdicts.deviation import DeviationKind
from roamcheck.checker.core.wording.changes import slot_differences
from roamcheck.nodes.interface import NodeState
from roamcheck.programs.timing import JOB, RESUMING

from .folding import VERBS, inputs_of, kind_of, only_connects, served_request
from .steps import lives_around

# How many steps stay visible, not counting those that only connect, close or let time pass.
BEFORE_DEVIATION = 1
AFTER_DEVIATION = 2
AT_END = 2
LAST_CHANGES = 3
MIN_FOLD = 3  # a summary of fewer steps would save nothing


def natural_folds(trace: Trace) -> Iterator[Fold]:
    if trace.deviations is None:
        return
    shown = telling_steps(trace)
    for is_shown, group in groupby(trace.merged_steps, lambda step: step.number in shown):
        run = [*group]
        if not is_shown and len(run) >= MIN_FOLD:
            steps = range(run[0].number - run[0].count + 1, run[-1].number + 1)
            yield Fold(steps, summary(len(steps), run))


def telling_steps(trace: Trace) -> Collection[int]:
    events = [s for s in trace.steps if not is_tick(s.step) and not only_connects(s)]
    numbers = [step.number for step in events]
    shown = {trace.length, *numbers[-AT_END:]}
    shown.update([step.number for step in events if changes_data(step)][-LAST_CHANGES:])
    # Restarts, heals and the model's moves are natural too, but a reader would miss them.
    shown.update(step.number for step in events if not step.step.kind.is_node_step)
    for deviation in trace.deviation_texts:
        shown.update(deviation.steps)
        shown.update([n for n in numbers if n < deviation.steps[0]][-BEFORE_DEVIATION:])
        later = [step for step in events if step.number > deviation.steps[0]]
        shown.update(step.number for step in later[:AFTER_DEVIATION])
        if deviation.kind is DeviationKind.FAULT:
            # Both ends notice it, and then a timer usually begins the recovery.
            shown.update([step.number for step in later if step.action == "notice"][:2])
            shown.update([step.number for step in later if noun_of(step) == "timer"][:1])
    if trace.loop_start is not None:
        shown.update(range(trace.loop_start + 1, trace.length))
    for step, following in pairwise(trace.steps):
        if is_tick(step.step) and not is_tick(following.step) and following.number in shown:
            shown.add(step.number)
    return shown


def changes_data(step: TraceStep) -> bool:
    """Return whether a step changes an attribute, a global or a file."""
    for old, new in zip(step.before, step.after, strict=True):
        if isinstance(old, NodeState) and any(slot_differences("", old, new)):
            return True
    before, after = lives_around(step)
    return any(life.scene.files != after[name].scene.files for name, life in before.items())


def summary(count: int, run: Sequence[TraceStep]) -> str:
    """Say "9 natural steps: 1 dial, 4 messages, 1 timer in 2 s"."""
    nouns = [*filter(None, map(noun_of, run))]
    text = ", ".join(plural(nouns.count(noun), noun) for noun in dict.fromkeys(nouns))
    seconds = sum(step.seconds for step in run)
    duration = f" in {format_seconds(seconds)}" if seconds else ""
    return f"{count:,} natural steps{duration}: {text}".removesuffix(": ")


def noun_of(step: TraceStep) -> str | None:
    """Return what a summary counts a step as. A handshake or a close counts once."""
    if request := served_request(step):
        return {"connect": "dial", "close": "close"}.get(kind_of(request), "message")
    if step.action in DELIVERIES and not any(kind_of(each) in VERBS for each in inputs_of(step)):
        return "message"
    if step.action == "timeout" and step.consumed not in RESUMING:
        return "job" if str(step.consumed).startswith(JOB) else "timer"
    return None
