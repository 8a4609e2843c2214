"""Pick the timers to name when a trace explains why a delay has caused a failure.

An example is "the reply is delayed by 5 s, so the client's timeout fires first". The search chooses
the length of each delay by a timer. That timer then fires just before the delayed input, or just
before a timer that the input starts. The search reports the shortest delay that fails. So the
sentence names that timer, with two exceptions:

* The timer is the pause before a retry. Then the timeout that led to the retry is named too.
* The timer is irrelevant, such as a poll. Then a later timeout that expires because of the delay is
  named instead.

If no timer qualifies, the length itself matters, as for a token that expires.
"""

from __future__ import annotations

from collections.abc import Collection, Hashable, Iterator, Sequence
from typing import NamedTuple

from roamcheck.checker.counterexamples.traces.trace import Trace, TraceStep
from roamcheck.model.compiler.durations import MICROSECONDS
from roamcheck.model.compiler.faults.common_clock import MARGIN
from roamcheck.programs.runtime.describe import Timer

from .lines import causes_in
from .steps import fired_timer, logs_around, timeout_status

GAP = MARGIN / MICROSECONDS  # the seconds by which the search misses a deadline on purpose
INSTANT = GAP / 2  # closer times count as equal, since clock readings shift deadlines


class Firing(NamedTuple):
    step: TraceStep
    time: float
    node: str
    timer: Timer
    is_round: bool  # whether a loop sets this timer again, as a poll does
    is_routine: bool  # whether that loop runs the same lines as at an earlier firing


def firings(trace: Trace, steps: Sequence[TraceStep]) -> Iterator[Firing]:
    seen: set[Hashable] = set()
    for step in steps:
        if fired_timer(step) and (status := timeout_status(step)):
            node = step.arguments["node"]
            before = {wait.place for wait in logs_around(step)[0][node].status.waits}
            has_moved = before != {wait.place for wait in status.waits}
            is_failure = step.number == trace.length and not trace.is_hang
            # Whether a lone timer has made a task move on or fail. Among several timers, one that
            # is set again is probably not the cause.
            is_news = (has_moved or is_failure) and len(status.fired) == 1
            for timer in status.fired:
                is_round = not is_news and any(new.place == timer.place for new in status.started)
                work = node, timer.place, frozenset(causes_in(step, node).lines)
                yield Firing(step, step.time or 0, node, timer, is_round, is_round and work in seen)
                seen.add(work)


def target_deadlines(steps: Sequence[TraceStep], end: float) -> Iterator[float]:
    """Yield the possible deadlines of the timer that decided a delay's length.

    The delay ends at the time `end`. `live/planned/lengths.py` chooses its length.
    """
    yield end
    for step in steps:
        if abs((step.time or 0) - end) < INSTANT and not fired_timer(step):
            before, after = logs_around(step)
            statuses = (log.status for node, log in after.items() if log is not before[node])
            for timer in (timer for status in statuses for timer in status.started):
                yield end + timer.seconds - GAP
                yield end + GAP


def decisive_timers(
    trace: Trace,
    steps: Sequence[TraceStep],
    end: float,
    nodes: Collection[str],
    arrival: TraceStep | None,
) -> list[Firing]:
    """Return the timer firings (at most two) that best explain why a delay causes the failure.

    The delay is between `nodes`, begins with `steps`, and lasts until the time `end`. `arrival` is
    the step that handles the delayed input, and is never chosen, even if it fires a timer.
    """

    def weight(each: Firing) -> tuple[float, ...]:
        return (
            not each.is_round,
            not each.is_routine,
            not each.timer.is_sleep,
            bool(causes_in(each.step, each.node).effects),
            each.node in nodes,
            each.timer.seconds,
        )

    times = {*target_deadlines(steps, end)}
    fired = [each for each in firings(trace, steps) if each.step is not arrival]
    targets = [
        each
        for each in fired
        if any(abs(each.time - time) < INSTANT for time in times)
        if not (each.is_routine and each.timer.is_sleep)
    ]
    best = sorted(targets, key=weight)[-1:]
    if best and not best[0].is_round and not best[0].timer.is_sleep:
        return best
    timeouts = [each for each in fired if not each.timer.is_sleep and not each.is_round]
    earlier = [each for each in timeouts if each.time < end and each.node in nodes]
    later = [
        each for each in timeouts if each.time - each.timer.seconds + INSTANT < end < each.time
    ]
    if later and (not best or best[0].is_round or best[0].node not in nodes):
        return later[:1]
    return [*earlier[-1:], *best]
