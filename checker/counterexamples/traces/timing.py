"""Find real times for the steps of a timed execution, or the durations that make it impossible.

A search may round durations to a coarse clock tick, so its ticks do not give true times. Here the
ticks are dropped, and each event gets a time. The times must respect the exact delays of all items:

* Events keep their order.
* An item happens only after its minimum delay.
* An item happens within its maximum delay, unless it is held back, as by a partition. If it is
  overdue on release, it happens at once.
* A step that waits for rest happens only once each deferred message is overdue.
* If the execution ends in a cycle, its times repeat with a positive period.

Each rule bounds the difference of two times. But the solver must guess whether a released item was
overdue. It first makes the choice that the ticks suggest, and reverses it only if that leads to a
contradiction. If no duration was rounded, the first choice is always right.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from itertools import accumulate
from math import gcd
from typing import NamedTuple

from roamcheck.checker.verdicts.conflict import Conflict, Duration
from roamcheck.model.compiler.durations import MICROSECONDS, model_tick
from roamcheck.model.interface import Model, State

from .countdowns import Countdowns, ExecutedStep
from .deadlines import is_disturbance
from .differences import Constraint, Solution, solve_differences
from .elapsed import is_tick
from .trace import Trace, TraceStep

# How many sets of choices to try. Giving up reports a conflict, which only makes the search use
# finer ticks.
MAX_REVISIONS = 200


@dataclass(frozen=True)
class Timing:
    """Times in microseconds that satisfy every bound."""

    times: tuple[int, ...]  # after each step; a tick leads to the time of the next event
    period: int | None  # the duration of the cycle, if the execution has one
    # `state_at(n, time)` is the state after n events, with its countdowns in `Microseconds`.
    state_at: Callable[[int, int], State] = field(compare=False, repr=False)


class Deadline(NamedTuple):
    """The span of events, `first` to `last`, during which an item's maximum delay applies."""

    tag: int
    first: int
    last: int


def solve(
    model: Model,
    steps: Sequence[ExecutedStep],
    loop_start: int | None = None,
    outlasts: int | None = None,
) -> Timing | Conflict:
    """Return the earliest times for `steps`, such as `Trace.steps`, or why there are none.

    With `loop_start`, `steps[loop_start:]` must be able to repeat forever while time grows without
    bound. With `outlasts`, the steps must end more than that many microseconds after their last
    move or fault.
    """
    if not steps:
        return Timing((), None, lambda *_: ())
    return Problem(model, steps, loop_start, outlasts).solve()


class Problem:
    """The constraints of one execution. A cycle is unrolled until its constraints repeat."""

    def __init__(
        self,
        model: Model,
        steps: Sequence[ExecutedStep],
        loop_start: int | None,
        outlasts: int | None,
    ) -> None:
        self.outlasts = outlasts
        self.steps = steps
        self.loop_start = loop_start
        self.countdowns = Countdowns(model, steps[0].before)
        tick = model_tick(model) or 0
        ticks = [*accumulate(tick * is_tick(each.step) for each in steps)]
        positions = [k for k, each in enumerate(steps) if not is_tick(each.step)]
        events: list[ExecutedStep | None] = [steps[k] for k in positions]
        self.suggested = [0, *(ticks[k] for k in positions)]  # each event's time by the ticks
        self.suggested_period = 0
        self.total_ticks = ticks[-1]
        self.prefix = len(events)  # the number of events before the cycle
        if loop_start is not None:
            self.prefix = sum(k < loop_start for k in positions)
            self.suggested_period = ticks[-1] - [0, *ticks][loop_start]
            if self.prefix == len(events):  # only time passes in the cycle
                events.append(None)
                self.suggested.append(ticks[-1])
        elif outlasts is not None and is_tick(steps[-1].step):  # the end needs a time of its own
            events.append(None)
            self.suggested.append(ticks[-1])
        self.count = len(events)
        for event in events:
            self.countdowns.follow(event)
        # The tags (IDs) of the timers and messages that stay pending through every iteration of the
        # cycle.
        self.lasting: set[int] = set()
        self.last_iteration = self.count  # the event after which the last unrolled iteration begins
        if loop_start is not None:
            self.unroll(events[self.prefix :])
        self.spans: dict[int, list[tuple[int, int]]] = {}  # by tag, the spans of `deadlines`

    def unroll(self, cycle: Sequence[ExecutedStep | None]) -> None:
        """Repeat the cycle until the items' ages are equal when an iteration starts and ends."""
        countdowns = self.countdowns

        def ages(event: int) -> list[tuple[int, int]]:
            starts = (
                (slot, countdowns.by_tag[t].start) for t, slot in countdowns.places[event].items()
            )
            return sorted((slot, event - start) for slot, start in starts if start > self.prefix)

        def old_tags(event: int) -> set[int]:
            return {
                t for t in countdowns.places[event] if countdowns.by_tag[t].start <= self.prefix
            }

        # Few iterations are needed, since items of one kind end in the order in which they start.
        # Each iteration ends an item from before the cycle, until only those remain that never end.
        for _ in range(len(countdowns.places[-1]) + 2):
            self.last_iteration = len(countdowns.states) - 1
            for event in cycle:
                countdowns.follow(event)
            begin = self.last_iteration
            end = begin + len(cycle)
            if ages(begin) == ages(end) and old_tags(begin) == old_tags(end):
                break
        self.lasting = countdowns.places[begin].keys() & countdowns.places[end].keys()
        self.lasting &= old_tags(end)

    def fold(self, event: int) -> tuple[int, int]:
        """Map an unrolled event to (its counterpart in the first iteration, the iterations between
        them).
        """
        if event <= self.count:
            return event, 0
        iterations, offset = divmod(event - self.prefix - 1, self.count - self.prefix)
        return self.prefix + 1 + offset, iterations

    def at_least(self, earlier: int, later: int, gap: int, reason: object = None) -> Constraint:
        (u, u_iterations), (v, v_iterations) = self.fold(earlier), self.fold(later)
        return Constraint(u, v, gap, u_iterations - v_iterations, reason)

    def suggested_gap(self, earlier: int, later: int) -> int:
        (u, u_iterations), (v, v_iterations) = self.fold(earlier), self.fold(later)
        periods = v_iterations - u_iterations
        return self.suggested[v] - self.suggested[u] + periods * self.suggested_period

    def examine(self, tag: int) -> None:
        self.spans[tag] = [*self.countdowns.urgent_spans(tag)]

    def deadlines(self) -> Iterator[Deadline]:
        """Yield the spans of events in which each item's maximum delay applies.

        Until `examine` has computed an item's spans, it gets one span for its whole life. That is
        the strictest and the usual case, and assuming it needs no calls of handlers.
        """
        for tag, countdown in self.countdowns.by_tag.items():
            for first, last in self.spans.get(tag, [(countdown.start, countdown.end)]):
                yield Deadline(tag, first, last)

    def is_choice(self, deadline: Deadline) -> bool:
        """Return whether the item was held back before, and so may be overdue already."""
        return deadline.first > self.countdowns.by_tag[deadline.tag].start

    def constraints(self, revised: frozenset[Deadline]) -> Iterator[Constraint]:
        """Yield all constraints on the times of the events.

        The ticks suggest whether a released item was overdue. For the deadlines in `revised`, the
        opposite is assumed.
        """
        by_tag = self.countdowns.by_tag
        for event in range(1, len(self.countdowns.states)):
            yield self.at_least(event - 1, event, 0)
        for tag, countdown in by_tag.items():
            for event in countdown.uses:
                yield self.at_least(countdown.start, event, countdown.low, tag)
            for event in countdown.outwaits:
                yield self.at_least(countdown.start, event, countdown.high, tag)
        for deadline in self.deadlines():
            tag, first, last = deadline
            countdown = by_tag[tag]
            was_overdue = self.suggested_gap(countdown.start, first) >= countdown.high
            if self.is_choice(deadline) and was_overdue != (deadline in revised):
                yield self.at_least(last, first, 0, deadline)
            else:
                yield self.at_least(last, countdown.start, -countdown.high, deadline)
            if tag in self.lasting and last > self.last_iteration:  # overdue in later iterations
                yield self.at_least(last, max(first, self.last_iteration), 0, tag)

    def lateness(self, unit: int) -> Iterator[Constraint]:
        """Yield the constraint that more than `outlasts` passes after the last move or fault.

        All durations are multiples of `unit`, so the gap is raised to the next multiple.
        """
        if self.outlasts is not None:
            events = enumerate((each.step for each in self.steps if not is_tick(each.step)), 1)
            disturbed = max((event for event, step in events if is_disturbance(step)), default=0)
            yield self.at_least(disturbed, self.count, (self.outlasts // unit + 1) * unit)

    def solve(self) -> Timing | Conflict:
        by_tag = self.countdowns.by_tag
        bounds = (bound for each in by_tag.values() for bound in (each.low, each.high))
        unit = gcd(*self.countdowns.latency, *bounds)
        for tag, countdown in by_tag.items():
            is_late = self.suggested_gap(countdown.start, countdown.end) > countdown.high
            if is_late or tag in self.lasting:
                self.examine(tag)
        blamed: dict[Duration, None] = {}
        pending: list[frozenset[Deadline]] = [frozenset()]
        seen = {*pending}
        while pending and len(seen) <= MAX_REVISIONS:
            revised = pending[-1]
            constraints = [*self.constraints(revised), *self.lateness(unit)]
            result = solve_differences(self.count + 1, constraints, unit)
            if isinstance(result, Solution):
                return self.timing(result)
            reasons = [each.reason for each in result if each.reason is not None]
            deadlines = [reason for reason in reasons if isinstance(reason, Deadline)]
            if assumed := {deadline.tag for deadline in deadlines} - self.spans.keys():
                for tag in assumed:
                    self.examine(tag)
                continue
            pending.pop()
            for tag in sorted(r.tag if isinstance(r, Deadline) else r for r in reasons):
                blamed[Duration(by_tag[tag].name, by_tag[tag].low, by_tag[tag].high)] = None
            for deadline in filter(self.is_choice, deadlines):
                if (alternative := revised | {deadline}) not in seen:
                    seen.add(alternative)
                    pending.append(alternative)
        return Conflict(tuple(blamed))

    def timing(self, solution: Solution) -> Timing:
        """Return the time after each step, given those of the events."""
        events, period = solution
        if self.loop_start is not None:
            end = events[self.prefix + 1] + period  # the first event of the next iteration
        else:
            end = self.final_time(events) if is_tick(self.steps[-1].step) else events[-1]
        upcoming = [*events[1:], end]
        times = []
        event = 0
        for each in self.steps:
            times.append(upcoming[event])
            event += not is_tick(each.step)
        if self.loop_start is not None and event == self.prefix:  # only time passes in the cycle
            times[self.loop_start :] = [end] * (len(times) - self.loop_start)
        state_at = partial(self.countdowns.remaining, events)
        return Timing(tuple(times), None if self.loop_start is None else period, state_at)

    def final_time(self, events: Sequence[int]) -> int:
        """Return the end time of a trace whose last steps are ticks.

        It is the time that the ticks suggest. But it stops when all pending items are due, or when
        one item is due that blocks the clock.
        """
        countdowns = self.countdowns
        due = {
            tag: events[countdowns.by_tag[tag].start] + countdowns.by_tag[tag].high
            for tag in countdowns.places[-1]
        }
        urgent = [time for tag, time in due.items() if countdowns.stops_time(tag, self.count)]
        suggested = events[-1] + self.total_ticks - self.suggested[-1]
        return max(events[-1], min(suggested, max(due.values(), default=0), *urgent))


def with_times(trace: Trace, timing: Timing) -> Trace:
    """Return the trace with the times of `timing`, and with ticks merged into the next step."""
    steps: list[TraceStep] = []
    ticks: list[TraceStep] = []
    loop_start = trace.loop_start
    event = previous = 0
    for step, time in zip(trace.steps, timing.times, strict=True):
        if is_tick(step.step) and step.number not in (trace.loop_start, trace.length):
            ticks.append(step)
            continue
        before = timing.state_at(event, previous if is_tick(step.step) else time)
        event += not is_tick(step.step)
        timed = replace(
            step,
            number=len(steps) + 1,
            time=time / MICROSECONDS,
            elapsed=(time - previous) / MICROSECONDS,
            ticks=tuple(ticks),
            real_states=(before, timing.state_at(event, time)),
        )
        steps.append(timed)
        if step.number == trace.loop_start:
            loop_start = len(steps)
        ticks = []
        previous = time
    period = timing.period and timing.period / MICROSECONDS
    return replace(trace, steps=tuple(steps), loop_start=loop_start, period=period)
