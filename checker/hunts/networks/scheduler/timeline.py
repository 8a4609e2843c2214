"""Advance the simulated time between two steps of a test run, and check properties on the way.

No node changes between steps, but a verdict can. The deadline of `converges_within` may pass, or a
property may read a clock.

In a large network, a costly property is thinned, but is also checked before much time passes.
"""

from __future__ import annotations

from dataclasses import replace
from functools import cached_property
from math import inf
from random import Random
from typing import Any

from roamcheck.checker.hunts.networks.execution.running_network import RunningNetwork
from roamcheck.checker.hunts.networks.monitors.convergence import Lapses
from roamcheck.checker.hunts.networks.monitors.properties import Part
from roamcheck.checker.hunts.networks.pauses import LONGEST_PAUSE, any_scale
from roamcheck.checker.hunts.networks.runs import WAIT, Ending, GraphStep
from roamcheck.model.compiler.durations import MICROSECONDS, parse_time_limit
from roamcheck.model.compiler.faults.common_clock import MARGIN
from roamcheck.model.network import DefaultBudget
from roamcheck.nodes.moments import PROPERTIES

from .agenda import Agenda
from .expiries import possible_lifetimes

# The number of checks of clock-reading properties during a wait with no event ahead. It gives about
# five checks for each tenfold increase in time.
LOOKS_AT_REST = 16
RECENT_STEPS = 6  # an expiry is most often counted from one of the latest steps


class Timeline:
    def __init__(self, running: RunningNetwork, agenda: Agenda) -> None:
        self.running = running
        self.monitors = running.monitors
        self.judgement = running.judgement
        self.layout = layout = running.layout
        self.agenda = agenda
        self.clock = agenda.clock
        self.lapses = Lapses(self.monitors.lasting)
        within = layout.net.converges_within
        self.within = inf if within is None else round(within * MICROSECONDS)
        self.time_limit = parse_time_limit(layout.net.time_limit)
        # In a large network, a violation can be missed only if it is no longer than this.
        self.brief_time = min(self.clock.latency[1], MICROSECONDS)
        self.judged_until = 0  # the time up to which the thinned properties have been checked
        self.disturbed = 0  # when a move last happened, or a node last noticed one
        self.slowest = 0  # the longest time after `disturbed` at which a property was false

    def note_step(self, changed: set[Part]) -> None:
        """Check the `eventually_always` properties after a step, unless a costly check can wait."""
        lapses = self.lapses
        lapses.unseen |= changed
        # A property that is known to be false needs no new check until time passes.
        may_wait = lapses.is_costly and (self.monitors.is_large or lapses.current)
        is_stale = len(self.running.steps) >= lapses.called_at + len(self.layout.nodes)
        if not may_wait or is_stale or self.layout.acting is None:
            self.judge()

    def give_up(self, bound: Ending) -> None:
        self.judge()
        self.running.end(bound)

    def clock_wait_limit(self) -> int:
        """Return how long a node may await a deadline by reading its clock, without a timer."""
        return self.time_limit if self.layout.reads_clock() else 0

    def has_stated_limit(self) -> bool:
        return not isinstance(self.layout.net.time_limit, DefaultBudget)

    def may_idle(self) -> bool:
        """Return whether days may pass: no event is ahead, and the model does not limit time."""
        if self.has_stated_limit() or (
            self.monitors.constraint and self.monitors.constraint.reads_clock
        ):
            return False
        return self.agenda.first(self.running.state) is None

    def judge(self) -> None:
        """Check the `eventually_always` properties in the present state."""
        running = self.running
        if not self.judgement.ending:
            self.lapses.update(running.state, self.layout.now, len(running.steps))
            if self.lapses.current and not running.due_moves():
                self.count_lateness(self.layout.now)

    def wait_until(self, time: int, is_at_rest: bool = False) -> None:
        running = self.running
        now = self.layout.now
        if time <= now:
            return
        if self.monitors.is_large and time - self.judged_until > self.brief_time:
            running.catch_up()
            if self.lapses.unseen:
                self.judge()
            if self.layout.learned.clock_readers < PROPERTIES:
                self.judged_until = time
        if self.layout.clock_guards and self.layout.learned.clock_readers >= PROPERTIES:
            for moment in self.moments_until(time, is_at_rest):
                if not self.judgement.ending:
                    self.look_at(moment, is_at_rest)
            return
        lapses = self.lapses
        is_late = time > self.disturbed + self.within
        if lapses.current and lapses.unseen and (is_late or not self.monitors.is_large):
            self.judge()
        if lapses.current and not self.judgement.ending:
            lapses.prolong(time, len(running.steps))
            if running.is_fault_free or not running.due_moves():  # `is_fault_free`: already tried
                self.count_lateness(time)
        if not self.judgement.ending:
            self.agenda.move_to(time)

    @cached_property
    def moment_rng(self) -> Random:
        return Random(self.layout.learned.clock_seed)

    @cached_property
    def lifetimes(self) -> list[int]:
        return possible_lifetimes(self.layout, self.time_limit)

    def draw_expiry(self, rng: Random) -> int:
        """Draw a time at which something may just have expired, or 0. It may lie in the past."""
        if not self.lifetimes:
            return 0
        steps = self.running.steps
        began = rng.choice([s.time for s in rng.choice((steps, steps[-RECENT_STEPS:]))] or [0])
        # Prefer long lifetimes: small numbers are often indices, and ticks cover them anyway.
        return began + max(rng.choices(self.lifetimes, k=2))

    def moments_until(self, time: int, is_at_rest: bool) -> list[int]:
        """Return the times, up to `time`, at which to check the properties that read a clock.

        A property such as `not 0.2 < age < 0.8` may be false only between two events.
        """
        now = self.layout.now
        rng = self.moment_rng
        gap = time - now
        offsets = [rng.randrange(gap)] if gap > self.clock.latency[1] else []
        if is_at_rest:
            offsets += [any_scale(rng, gap) for _ in range(LOOKS_AT_REST)]
        moments = {time, self.disturbed + self.within + MARGIN}
        moments.update(now + offset - offset % MARGIN for offset in offsets)
        moments.update(
            self.draw_expiry(rng) for _ in range(LOOKS_AT_REST // 2 if is_at_rest else 1)
        )
        return sorted(int(moment) for moment in moments if now < moment <= time)

    def look_at(self, time: int, is_at_rest: bool) -> None:
        """Let time pass, and call the properties that read a clock."""
        running = self.running
        before = self.layout.now
        self.agenda.move_to(time)
        constraint = self.monitors.constraint
        if constraint and constraint.reads_clock and constraint.flag(running.state):
            self.agenda.move_to(before)
            running.last_cut_off = len(running.steps)
            self.give_up(Ending.CONSTRAINT)
            return
        due = [*self.monitors.invariants.exact, *(self.monitors.at_rest if is_at_rest else ())]
        if is_at_rest or time - self.judged_until > self.brief_time:
            self.judged_until = time
            due += self.monitors.invariants.thinned
        self.judgement.watch([prop for prop in due if prop.reads_clock], running.state)
        awaited = self.awaited()
        if any(
            side.reads_clock for prop in self.monitors.responses.followed for side in prop.sides
        ):
            self.monitors.responses.observe(running.state, None, len(running.steps), time)
        if any(prop.reads_clock for prop in self.monitors.lasting):
            self.lapses.unseen.update(self.layout.nodes)
        self.judge()
        wait = GraphStep(WAIT, time=time)  # so that the trace has the state that was seen here
        if (self.judgement.ending or self.awaited() != awaited) and running.steps[-1:] != [wait]:
            running.steps.append(wait)

    def awaited(self) -> list[set[Any]]:
        return [
            {*self.lapses.current},
            *({*prop.open} for prop in self.monitors.responses.followed),
        ]

    def wait_at_end(self) -> None:
        """Let time pass after the last event, then report the properties that are still unmet.

        A property that reads a clock is only suspected, since it may yet become true.
        """
        deadline = 0 if self.within == inf else int(self.within)
        self.wait_until(self.layout.now + self.time_limit + deadline, is_at_rest=True)
        if self.may_idle():
            self.wait_until(self.layout.now + LONGEST_PAUSE, is_at_rest=True)
        if self.judgement.ending:
            return
        lapses = self.lapses
        timed = {prop.name for prop in self.monitors.lasting if prop.reads_clock}
        for prop in self.monitors.responses.properties:
            if prop.sides[-1].reads_clock:
                timed.add(prop.name)
                lapses.respites[prop.name] = self.layout.now - lapses.fault_free_time
        for failure in (
            *lapses.current.values(),
            *self.monitors.responses.unanswered(len(self.running.steps)),
        ):
            self.judgement.fail(replace(failure, is_suspected=failure.property in timed))

    def count_lateness(self, time: int) -> None:
        """Record that the current lapses last until `time`. Fail if that is past the deadline."""
        if self.agenda.unbounded:  # a node has yet to notice a move
            return
        self.slowest = max(self.slowest, time - self.disturbed)
        deadline = self.disturbed + self.within
        if time > deadline:
            self.layout.now = max(self.layout.now, min(time, int(deadline) + MARGIN))
            self.running.steps.append(GraphStep(WAIT, time=self.layout.now))
            self.judgement.fail(*self.lapses.current.values())
