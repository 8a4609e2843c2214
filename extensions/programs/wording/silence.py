"""Warn if a counterexample may exist only because one of the user's settings silences a timer.

The settings `clock_limit`, `dormant_timers` and `horizon` bound the search by keeping timers from
firing. That can look like a bug in two ways. The program may hang, although the timer would have
ended the wait. Or a later timer may fire while the silenced one does not, which real time forbids.
In any other trace, the silenced timer is merely not due yet.
"""

from __future__ import annotations

from collections.abc import Iterator

from roamcheck.checker.counterexamples.traces.trace import Trace
from roamcheck.programs.runtime.time.timers import Timer

from .reruns import InputLog
from .steps import is_loop_timeout, logs_around, programs_in, timeout_status

FIXES = {
    "clock_limit": "raise clock_limit",
    "dormant_timers": "use clock_limit instead",
    "horizon": "raise horizon",
}


def silence_notes(trace: Trace) -> Iterator[str]:
    """Yield a warning for each program and setting whose silenced timer may explain the trace.

    A silenced timer matters if the trace hangs while its program is up. A timer in `dormant_timers`
    also matters in any trace that has passed its deadline (`status.overtaken`).
    """
    end = trace.vectors[-1]
    last = trace.steps[-1] if trace.steps else None
    for name, node in programs_in(trace.model, end).items():
        # The limits, such as `clock_limit`, that have stopped a clock anywhere in the search.
        cuts = node.variants[0].definition.precision.cuts
        if not any(f"{setting} of {name}" in cuts for setting in FIXES):
            continue  # to run the program again takes time
        status = (InputLog.of(node) if last is None else logs_around(last)[1][name]).status
        overtaken = status.overtaken
        # If the last step raises, the final state omits it. Rerun that step, since its timer may
        # have fired after a dormant timer's deadline.
        if last and last.error and is_loop_timeout(last) and last.arguments["node"] == name:
            overtaken = (timeout_status(last) or status).overtaken
        is_hanging = trace.is_hang and name in programs_in(trace.model, end, only_up=True)
        needed = dict(status.silenced) if is_hanging else {}
        if overtaken is not None:
            needed["dormant_timers"] = overtaken
        # With a network latency, the trace's time can pass this program's `clock_limit`.
        if (trace.time or 0) > status.clock_limit:
            needed |= {key: timer for key, timer in status.silenced if key == "clock_limit"}
        for setting, timer in needed.items():
            yield note(name, setting, timer)


def note(name: str, setting: str, timer: Timer | None) -> str:
    """Return the warning that `setting` silences a timer of the program `name`, with a remedy.

    `timer` is None if the clock has reached its limit with no timer waiting.
    """
    effect = (
        "has ended its clock" if timer is None else f"keeps its timer from {timer.place} silent"
    )
    return (
        f"this trace relies on a bound: {setting} of {name} {effect}, so the real program may"
        f" behave otherwise; to find out, {FIXES[setting]}"
    )
