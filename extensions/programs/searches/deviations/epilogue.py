"""Fast-forward the clock after an execution, to test slow timers and distant deadlines.

`check --deviations` ends an execution once it is *calm*: only endless loops, such as heartbeats,
still run. But an hourly key rotation lies 36,000 rounds away if a loop wakes ten times a second. So
the execution gets an *epilogue*, in which the clock jumps from one slow timer to the next. The
loops get one round for each jump. A lease may expire without any timer, so if a program reads its
clock, the jumps go on for about a month.

A jump is like a pause of all machines, which the model does not allow. It can break a correct
program, whose heartbeats then seem to be missing. So a failure after a jump is not reported. The
execution is run again up to the time of the failure, with shorter jumps, and at last with none:

* If the failure goes away, the jumps have caused it.
* If it happens without jumps, it is an ordinary violation.
* If the steps run out first, the verdict gets a warning.

Times are in microseconds.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from math import inf

from roamcheck.checker.counterexamples.traces.elapsed import format_seconds
from roamcheck.model.compiler.durations import MICROSECONDS
from roamcheck.programs.live.ending import FURTHEST, HOUR, MOST_STEPS
from roamcheck.programs.live.events import Rank
from roamcheck.programs.live.fault_free import unmet
from roamcheck.programs.live.planned.execution import Execution
from roamcheck.programs.live.planned.plans import End
from roamcheck.programs.live.timers import Site, Timer
from roamcheck.programs.runtime.precision import Precision

SLOW_ROUNDS = 8  # the most rounds of a slow loop that an epilogue waits for
# If a program reads its clock, the epilogue visits these times, counted from its start.
STOPS = (HOUR // 60, HOUR // 6, 2 * HOUR, 48 * HOUR, FURTHEST)
SHORTENING = 8  # after a failure, jumps are shortened by this factor
FEW_JUMPS = 16  # the most jumps spent to reach an optional time
MANY_JUMPS = 100  # the limit on jumps when they are kept shorter than a heartbeat's timeout
BUSY_STEPS = 50  # the most steps after a jump, if the network does not become idle
LAST_STEPS = 20
JUMPS = "once an execution is calm, the clock jumps ahead to the later timers and deadlines of {}"
TOO_FAR = (
    "to get there, shorten that time in the model or slow down the faster loops; to leave it out,"
    " set clock_limit"
)


class Epilogue:
    """The continuation of one calm execution, with clock jumps no longer than `longest`.

    It goes on at least to the time `until`.
    """

    def __init__(
        self, execution: Execution, precision: Precision, longest: float, until: int
    ) -> None:
        self.execution = execution
        self.run = execution.run
        self.schedule = execution.schedule
        self.precision = precision
        self.longest = longest
        self.until = until
        self.began = self.schedule.now
        self.calm_length = len(self.run.taken)
        self.rounds: Counter[tuple[str, Site]] = Counter()  # firings awaited, by node and site
        if execution.scheduled_point is not None:  # the execution has been to these timers already
            self.rounds.update({(timer.node, timer.site) for timer in execution.planner.slow})
        slow = filter(self.is_slow, self.schedule.timers)
        self.overdue = {t for t in slow if not self.rounds[t.node, t.site]}  # timers that must fire
        self.gentle = self.gentle_jump()
        self.fastest = min(self.periods(), default=inf)
        self.logged = {*precision.logged}
        self.greatest_jump = 0
        self.amiss_since: int | None = None  # the time since which `is_amiss` has held
        self.is_at_rest = False
        self.is_over = False  # the run has failed, come to rest, or left the bounds

    def is_slow(self, timer: Timer) -> bool:
        return timer.is_users and not self.execution.routine.has_seen(timer)

    @property
    def is_exhausted(self) -> bool:
        return len(self.run.taken) >= MOST_STEPS and not self.is_over

    @property
    def goes_on(self) -> bool:
        return not self.is_over and not self.is_exhausted

    @property
    def has_crashed(self) -> bool:
        """Whether a program has logged an exception after a clock jump."""
        return bool(self.greatest_jump) and self.precision.logged.keys() != self.logged

    @property
    def has_failed(self) -> bool:
        return bool(faults_of(self.execution)) or self.has_crashed

    def complete(self) -> None:
        schedule = self.schedule
        routine = self.execution.routine
        for timer in schedule.timers:
            if not timer.is_users and not routine.has_seen(timer):
                text = f"an execution may end before a library's timer in {{}}, at {timer.site[0]}"
                self.precision.assume(timer.node, text)
        stops = [self.began + stop for stop in STOPS if self.precision.clock_readers]
        while self.goes_on and (stop := self.next_stop(stops)) is not None:
            self.reach(*stop)
            if self.goes_on:
                self.amiss_since = (self.amiss_since or schedule.now) if self.is_amiss() else None
        if schedule.now == self.began:
            return
        # Run one more round of each loop, so that it can react to the last jump.
        self.reach(schedule.now + max(self.periods(), default=0), self.longest)
        for _ in range(LAST_STEPS):
            self.step()
        if self.goes_on:
            self.execution.goals.restart()
            self.execution.goals.watch()
            self.execution.judge_calm()
        if self.greatest_jump:
            for node in {timer.node for timer in self.overdue} | self.precision.clock_readers:
                self.precision.assume(node, JUMPS)

    def periods(self) -> list[int]:
        """Return the durations of the endless loops' timers."""
        routine = self.execution.routine
        seen = filter(routine.has_seen, self.schedule.timers)
        return [timer.duration for timer in seen if routine.fired[timer.site]]

    def is_amiss(self) -> bool:
        """Return whether the execution would fail if it ended now, e.g. because a task has died."""
        run = self.run
        is_unmet = any(unmet(prop, run) for prop in self.execution.goals.properties)
        return is_unmet or bool(run.observer.awaiting or run.observer.suspects_at_rest(run.state))

    @property
    def failure_time(self) -> int:
        is_sudden = self.has_crashed or (self.run.failures and not self.is_at_rest)
        return self.schedule.now if is_sudden else self.amiss_since or self.schedule.now

    def next_stop(self, stops: list[int]) -> tuple[int, float] | None:
        """Return the next time to advance to and the longest jump allowed, or None if done."""
        now = self.schedule.now
        within_reach = now + FEW_JUMPS * self.longest
        slow = [timer for timer in self.schedule.timers if self.is_slow(timer)]
        needed = [t for t in slow if t in self.overdue or not self.rounds[t.node, t.site]]
        wanted = [t for t in slow if self.rounds[t.node, t.site] < SLOW_ROUNDS]
        times = [t.due for t in needed] + [t.due for t in wanted if t.due <= within_reach]
        if self.until > now:
            times.append(self.until)
        if not needed:  # long jumps to `stops` could disturb the needed timers
            times += [stop for stop in stops if now < stop <= within_reach]
        if not times:
            return None
        stop = min(times)
        self.rounds.update({(t.node, t.site) for t in slow if t.due <= stop})
        is_needed = any(timer.due <= stop for timer in needed)
        if is_needed and stop - now <= MANY_JUMPS * self.gentle:
            return stop, min(self.longest, self.gentle)
        return stop, self.longest

    def shorter_jump(self) -> float:
        """Return the reduced limit on jumps with which to retry after a failure."""
        if self.gentle < self.greatest_jump:
            return self.gentle
        return self.greatest_jump // SHORTENING

    def is_too_far(self, time: int, longest: float) -> bool:
        """Return whether reaching `time` would take more than MOST_STEPS steps.

        Each jump or wait is counted as two steps.
        """
        return 2 * (time - self.began) > MOST_STEPS * max(longest, self.fastest)

    def gentle_jump(self) -> float:
        """Return a jump length that is too short to trigger a heartbeat's timeout."""
        routine = self.execution.routine
        seen = filter(routine.has_seen, self.schedule.timers)
        renewed = (timer for timer in seen if not routine.fired[timer.site])
        return min((timer.duration * 3 // 4 for timer in renewed), default=inf)

    def reach(self, stop: int, longest: float) -> None:
        """Go on until the time `stop`, and until all that is due then has happened."""
        schedule = self.schedule
        while self.goes_on:
            for _ in range(BUSY_STEPS):
                if not self.goes_on or self.is_idle():
                    break
                self.step()
            if schedule.now >= stop or not self.goes_on:
                return
            jump = int(min(stop - schedule.now, longest))
            waits = (event.wait for event in schedule.events if event.rank is Rank.TIME)
            if jump <= next(waits, inf):
                self.step()
            else:
                self.greatest_jump = max(self.greatest_jump, jump)
                self.note(schedule.jump(jump))

    def is_idle(self) -> bool:
        """Return whether nothing can happen until time passes."""
        ready = (e for e in self.schedule.events if e.rank < Rank.TIME and not e.wait)
        return not any(map(self.schedule.may_take, ready))

    def step(self) -> None:
        if self.goes_on:
            has_moved = self.schedule.advance()
            if not has_moved and not self.run.is_cut_off:
                self.is_at_rest = True
                self.run.check_rest()
            self.note(has_moved)

    def note(self, has_moved: bool) -> None:
        self.execution.on_step(len(self.run.taken))
        has_mishap = self.execution.mishap() is not None
        self.is_over = has_mishap or not has_moved or self.has_crashed

    def conclude(self) -> None:
        """Mark the execution as failed if the epilogue has failed, or else drop the added steps."""
        run = self.run
        if not self.has_failed:
            del run.taken[self.calm_length :]
            del run.turns[self.calm_length :]
        elif run.failures:
            self.execution.end = End.FAILURE
        elif self.execution.goals.suspected:
            self.execution.end = End.UNSETTLED

    def suspicion(self) -> str:
        """Say what has gone wrong after a jump."""
        for timer in sorted(self.overdue):
            if timer.due == self.failure_time:
                return unfired(timer)
        return after_jump(self.execution, self.failure_time)

    def unseen(self) -> str | None:
        """Describe the earliest `overdue` timer that has not fired, or return None if all have."""
        pending = [timer for timer in self.schedule.timers if timer in self.overdue]
        return unfired(min(pending, key=lambda timer: timer.due)) if pending else None


def faults_of(execution: Execution) -> list[str]:
    """Return the properties that an execution has violated, or left in doubt."""
    goals = execution.goals
    return [
        *execution.run.failures,
        *goals.suspected,
        *goals.unjudged,
        *execution.failing_when_calm,
    ]


def after_jump(execution: Execution, time: int) -> str:
    names = faults_of(execution)
    what = f"{names[0]} fails" if names else "an exception is logged"
    when = format_seconds(round(time / MICROSECONDS))
    return f"{what} if the clock jumps ahead to {when}, but every execution ends before that"


def unfired(timer: Timer) -> str:
    length = format_seconds(timer.duration / MICROSECONDS)
    return f"an execution ends before the timer of {timer.node} at {timer.site[0]} ({length})"


class Epilogues:
    """Runs an epilogue after each calm execution, so that slow timers do not go untested."""

    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        self.longest_jump = inf  # reduced once long jumps have caused a false failure
        self.warning: str | None = None  # after the first warning, no more epilogues are run

    def follow(
        self, attempt: Callable[[Callable[[Execution], None]], Execution], precision: Precision
    ) -> Execution:
        """Run an execution and its epilogue. If it fails after a jump, retry with shorter jumps.

        `attempt(go_on)` runs the execution from the start, and calls `go_on` at its end.
        """
        jump_limit = self.longest_jump
        until = 0
        suspicion = None
        while True:
            execution, epilogue = self.try_jumps(attempt, precision, jump_limit, until)
            if epilogue is None:
                return execution
            if epilogue.greatest_jump and epilogue.has_failed:
                suspicion = epilogue.suspicion()
                precision.logged = {key: precision.logged[key] for key in epilogue.logged}
                until = epilogue.failure_time
                jump_limit = epilogue.shorter_jump()
                if epilogue.is_too_far(until, jump_limit):
                    self.warning = suspicion
                continue
            if epilogue.is_exhausted:
                is_open = execution.schedule.now < until
                self.warning = epilogue.unseen() or (suspicion if is_open else None)
            if not epilogue.has_failed:
                self.longest_jump = jump_limit
            epilogue.conclude()
            return execution

    def try_jumps(
        self,
        attempt: Callable[[Callable[[Execution], None]], Execution],
        precision: Precision,
        longest: float,
        until: int,
    ) -> tuple[Execution, Epilogue | None]:
        """Call `attempt` once. Return the execution and its epilogue, or None for no epilogue."""
        latest: Epilogue | None = None

        def go_on(execution: Execution) -> None:
            nonlocal latest
            is_calm = execution.end in (End.CALM, End.STEP_BOUND) and not execution.is_foreseen
            if is_calm and self.warning is None and not execution.starved:
                epilogue = Epilogue(execution, precision, longest, until)
                if not epilogue.has_failed:
                    latest = epilogue
                    epilogue.complete()

        execution = attempt(go_on)
        is_own = latest is not None and latest.execution is execution  # `attempt` may have rerun
        return execution, latest if is_own else None
