"""Run asyncio programs once by a given plan, and propose further runs.

The plan's moves say what to do at certain numbered points of the run. Everywhere else the run takes
the natural event, which comes next if nothing goes wrong. After its last move, the run offers the
search new plans (`branches`), each with one more deviation.

A `Hold` is a delay in progress. A scheduled fault point is a later time at which to try deviations,
as when a slow timer fires.

Programs cannot be copied, so every run starts afresh. All programs must share one clock. Time
passes in separate steps, and a timer fires only when it is due.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Collection, Sequence
from dataclasses import replace
from functools import cached_property
from itertools import count

from roamcheck.checker.verdicts.deviation import DeviationKind
from roamcheck.model.classes.calls import Choices
from roamcheck.model.compiler.budget import RENEW
from roamcheck.model.compiler.faults.common_clock import MARGIN
from roamcheck.model.compiler.steps import CUTTING, DELIVER_TOGETHER
from roamcheck.model.interface import Property
from roamcheck.programs.globals.guards import OwningGuards
from roamcheck.programs.live.ending import EXECUTION, MOST_STEPS, QUIET, ROUNDS
from roamcheck.programs.live.events import ENVIRONMENT, Event, EventKey, Rank
from roamcheck.programs.live.observer import ProgramObserver
from roamcheck.programs.live.ordered_choices import FixedStart
from roamcheck.programs.live.replays import LiveRun
from roamcheck.programs.live.schedule import Schedule
from roamcheck.programs.live.timers import Timer
from roamcheck.programs.runtime.time.margins import MARGINS, MarginWatch

from .alternatives import FREE, USUAL, Alternatives
from .cycles import Repeats
from .goals import Goals
from .holds import Hold
from .known_states import KnownStates, Trail
from .lengths import Reactions
from .log import DeviationLog
from .plans import (
    PASSING,
    START,
    Appointment,
    Delay,
    End,
    Habits,
    IdleState,
    Move,
    Plan,
    Point,
    Prolong,
    Take,
    checksum,
)
from .racing_inputs import followers, may_overlap, merges, racing_inputs
from .routine import Routine
from .scheduled_points import FaultPointPlanner, jump_towards, unreached_limits
from .start_up import StartUp
from .state_matching import StateMatcher

SERIALS_PER_POINT = 1_000_000  # more event serials than a run uses before a scheduled fault point


class Execution:
    """One run of a plan, which the constructor carries out.

    * `limit` is the highest level (total cost of deviations) that its `branches` may have.
    * `liveness` lists the liveness properties to judge. Failures in `ignored` do not end the run.
    * `known` has states explored before. The run ends at one if it has no room for a deviation.
    * `is_thorough` makes it watch for values that near a limit in the user's code.
    * `may_jump` lets the clock skip rounds on the way to a scheduled fault point.
    """

    bound = EXECUTION

    def __init__(
        self,
        observer: ProgramObserver,
        plan: Plan,
        *,
        limit: int = 0,
        liveness: Sequence[Property] = (),
        ignored: Collection[str] = (),
        on_step: Callable[[int], None] = lambda _: None,
        known: KnownStates | None = None,
        is_thorough: bool = False,
        may_jump: bool = True,
    ) -> None:
        self.plan = plan
        self.may_jump = may_jump
        self.scheduled_point: Appointment | None = None  # the latest scheduled fault point reached
        self.has_jumped = False
        self.greatest_jump = 0  # on the way to the latest scheduled fault point
        self.margins = MarginWatch() if is_thorough else None
        if is_thorough:  # scheduled fault points reach hourly timers much sooner
            self.bound = replace(self.bound, reach=self.bound.reach - 1)
        self.unreached: set[str] = set()  # the places of the limits and timers that are too far
        self.ignored = ignored
        self.on_step = on_step
        self.executor = observer.executor
        self.moves = deque(plan.moves)  # the moves that are still to come
        start = Take(START, key=None)
        if self.moves and isinstance(self.moves[0], Take) and self.moves[0].point == START:
            start = self.moves[0]
            self.moves.popleft()
        guards = self.executor.objects.classes.guards
        assert isinstance(guards, OwningGuards)
        self.watch = guards.live_watch
        # The steps that an earlier run has taken already need fewer checks by the guards.
        passed = (m.point.number for m in plan.moves if m.point.history in self.watch.histories)
        self.first_new_point = max(passed, default=START.number)
        self.watch.is_retracing = self.first_new_point > START.number
        self.run = LiveRun.begin(observer, FixedStart(start.choices))
        choices = self.executor.ordered_source.choices
        self.point = Point(0, checksum(*self.executor.choice_source.taken))
        self.schedule = Schedule(self.run)
        self.start_up = StartUp(self.run, plan.habits.late_ports)
        self.start_up.update(self.schedule.events)
        self.routine = Routine(self.schedule, plan.habits, self.bound)
        self.goals = Goals(self.schedule, liveness)
        self.log = DeviationLog(self.schedule, start.kinds)
        self.repeats = Repeats(plan, limit, self.schedule, self.start_up)
        self.alternatives = Alternatives(plan, limit, self.schedule, self.start_up, self.idle_state)
        self.reactions = Reactions(self.schedule)
        self.planner = FaultPointPlanner(plan, self.schedule)
        self.holds: list[Hold] = []
        # A peer may learn of a disconnect late. One of these notices may be delayed at no cost.
        self.free_notices: set[EventKey] = set()
        self.released: Hold | None = None  # a delay that has ended, until its first event is taken
        self.released_at: int | None = None  # the run's length when its last deviation ended
        self.refused: set[EventKey] = set()  # the events that have proved disabled in this state
        self.starved: Timer | None = None
        self.failing_when_calm: list[str] = []  # properties that fail if the run ends here
        self.matcher: StateMatcher | None = None
        if known is not None and not self.alternatives.room:
            self.matcher = StateMatcher(known, self.alternatives, self.goals, self.reactions)
        self.is_foreseen = False  # whether the run ended early, at a state explored before
        self.has_used_time = True  # whether a program may have read the time since deviating
        if not self.moves:
            self.alternatives.vary(start, choices)
        self.end = self.complete()

    def run_to_end(self) -> End:
        end = self.mishap()
        while end is None:
            self.on_step(len(self.run.taken))
            self.watch.is_retracing = self.point.number < self.first_new_point
            if self.moves or self.holds or self.alternatives.room:  # a later run may retrace this
                self.watch.new_histories.append(self.point.history)
            if (
                self.margins is not None
                and not (self.moves or self.holds)
                and self.may_be_endless()
            ):
                MARGINS.set(self.margins)
            self.renew_moves()
            self.start_up.update(self.schedule.events)
            end = self.decide(self.natural_event())
            end = self.mishap() or end
            self.point = self.point._replace(number=self.point.number + 1)
        self.watch.is_retracing = False
        return end

    def may_be_endless(self) -> bool:
        """Return whether the run may never end by itself. Only then is it worth watching limits."""
        if self.plan.habits.has_loops:
            return True
        return not self.plan.moves and max(self.routine.fired.values(), default=0) >= ROUNDS

    def complete(self) -> End:
        try:
            end = self.run_to_end()
        finally:
            MARGINS.set(None)
        # This run has diverged from the run that proposed its plan: it ended before some moves
        # whose points that run had reached.
        if end is not End.FAILURE and any(move.point.history is not None for move in self.moves):
            return End.LOST
        if end in PASSING:  # after any other end, the programs may be beyond the last state
            self.has_used_time = self.repeats.has_used_time()
        if self.is_foreseen:
            return end
        if self.matcher is not None and end in PASSING:
            self.matcher.finish(end)
        if self.margins is not None and end in PASSING and self.plan.habits.has_loops:
            self.look_ahead(end)
        if end in (End.CALM, End.STEP_BOUND) and not self.start_up.has_waited_in_vain:
            self.starved = self.routine.starved()
            return self.judge_calm() or end
        return end

    def judge_calm(self) -> End | None:
        """Evaluate the final-state and liveness properties. Return the `End` if one fails."""
        self.failing_when_calm = self.run.observer.suspects_at_rest(self.run.state)
        self.goals.settle(self.on_step)
        return self.mishap() or (End.UNSETTLED if self.goals.suspected else None)

    def renew_moves(self) -> None:
        """Refill the budget `concurrent_moves` if nothing is pending. This is no deviation."""
        if (step := self.schedule.lister.renewal) is not None:
            key = EventKey(RENEW, ())
            event = Event(Rank.OPTIONAL, key, step, source=key, node=None)
            if self.schedule.take(event):
                self.reactions.note(event)

    def mishap(self) -> End | None:
        """Return why the run must end if its latest step failed, raised or left the model's
        bounds.
        """
        run = self.run
        run.failures = [name for name in run.failures if name not in self.ignored]
        if run.failures:
            return End.FAILURE
        if run.is_cut_off:
            return End.EXCEPTION if run.has_raised else End.CUT_OFF
        return None

    @cached_property
    def habits(self) -> Habits:
        """The plan's `Habits`, such as which timers are endless, updated by what this run saw.

        If they differ from the plan's, the run must be repeated.
        """
        if self.start_up.has_waited_in_vain:  # so this was not the natural run
            return self.plan.habits._replace(late_ports=self.start_up.opened_late)
        return self.routine.habits_at_bound() if self.end is End.STEP_BOUND else self.plan.habits

    @property
    def marks(self) -> Trail | None:
        """This run's states, recorded so that later runs may stop when they reach one.

        It is None if the run failed or left a property in doubt. That includes problems found after
        the run's end, when the clock jumps ahead.
        """
        is_unmet = self.goals.suspected or self.goals.unjudged or self.failing_when_calm
        if self.matcher is None or self.end not in PASSING or is_unmet or self.starved:
            return None
        return self.matcher.trail if self.habits == self.plan.habits else None

    @property
    def branches(self) -> list[Plan]:
        """The plans that branch from this execution."""
        habits = self.plan.habits
        if habits.late_ports is None:
            habits = habits._replace(late_ports=self.start_up.opened_late)
        plans = [
            each if isinstance(each, Plan) else self.reactions.longer(each)
            for each in self.alternatives.plans
        ]
        if self.released_at is not None:
            plans += self.reactions.bisections(self.plan, self.released_at)
        limit = self.alternatives.limit
        kept = [plan._replace(habits=habits) for plan in plans if plan and plan.level <= limit]
        return self.repeats.with_echoes(kept)

    # ---- the natural schedule --------------------------------------------------------------------

    def decide(self, event: Event | None) -> End | None:
        """Do one thing: make a move, end a delay, or take the natural event."""
        if self.moves and self.moves[0].point.number == self.point.number:
            return self.make(self.moves.popleft(), event)
        if (hold := self.expiring_hold(event)) is not None:
            if not self.wait_out(hold):
                self.release(hold)
            return None
        if not self.moves:
            self.goals.watch()
            if event is None or event.rank is Rank.ENVIRONMENT:
                self.run.check_rest()
                if self.mishap():
                    return None
            is_idle = self.is_idle(event)
            if is_idle:
                self.planner.idle.append((self.schedule.now, self.point))
            self.repeats.note(self.point, is_idle or event is None, self.routine.is_repeating)
            if event is not None and (end := self.calm_end(event)):
                self.alternatives.surcharge = 0
                self.alternatives.offer(Prolong(self.point), cost=USUAL)
                return end
            may_join = is_idle and not self.repeats.must_go_on
            if self.matcher is not None and may_join:
                end = self.matcher.look(self.routine)
                self.is_foreseen = end is not None
                if self.is_foreseen:
                    return end
        return self.go_on(event)

    def is_idle(self, event: Event | None) -> bool:
        """Return whether time is about to pass, and no deviation has any effect left."""
        if event is None or event.rank is not Rank.TIME or event.wait <= self.schedule.lag:
            return False
        return not (self.holds or self.released or self.refused or self.start_up.early)

    def idle_state(self) -> IdleState | None:
        """Return a summary of the state in which a delay is ending, to compare with other runs.

        Return None if another delay is in progress, or if the state cannot be compared.
        """
        # Also return None for a long run that knows of no endless timer yet. That run will probably
        # find one, and then be repeated.
        is_provisional = not self.plan.habits.endless and self.routine.whole.steps > QUIET.steps
        return None if self.holds or is_provisional else self.repeats.states.read()

    def natural_event(self) -> Event | None:
        early = None
        for event in self.schedule.events:
            if self.is_ready(event) and (event.rank is Rank.TIME or self.schedule.may_take(event)):
                if event.key not in self.start_up.early:
                    return event
                early = early or event
        return None if self.holds else early

    def is_ready(self, event: Event) -> bool:
        if event.rank is Rank.OPTIONAL or (event.rank is Rank.TIMER and event.wait):
            return False
        return event.key not in self.refused and not any(h.covers(event) for h in self.holds)

    def calm_end(self, event: Event) -> End | None:
        return self.routine.end_before(event, is_holding=bool(self.holds))

    def go_on(self, event: Event | None) -> End | None:
        """Take the natural event, and offer what could happen instead."""
        alternatives = self.alternatives
        alternatives.surcharge = int(self.routine.is_repeating)
        offered = len(alternatives.plans)
        if not self.moves and alternatives.room:
            self.planner.note_point(event, has_offered=alternatives.has_room)
        possible = []
        is_paused = event is not None and event.rank is Rank.RESUME
        is_free = event is not None and event.key in self.free_notices
        if not self.moves and (alternatives.has_room or is_paused or is_free):
            possible = [each for each in alternatives.possible() if each.key not in self.refused]
            alternatives.replace(self.point, event, possible)
            if event is not None:
                ready = [each for each in possible if self.is_ready(each) and not each.wait]
                alternatives.delay(self.point, event, ready, cost=FREE if is_free else USUAL)
        if event is None:
            return End.REST
        met = [] if self.moves else self.offer_races(event)
        if not self.take_and_vary(event, Take(self.point, event.key), possible, met):
            self.refused.add(event.key)
            del alternatives.plans[offered:]
        return None

    def offer_races(self, natural: Event) -> list[Event]:
        """Offer to end each delay just before the event `natural`.

        Return the delayed inputs that may also arrive while that event is being handled.
        """
        met = []
        for hold in self.holds:
            for held in racing_inputs(hold, natural, self.schedule):
                if hold.has_been_passed:  # otherwise the delay has had no effect yet
                    self.alternatives.offer(Take(self.point, held.key), cost=FREE)
                if may_overlap(held, natural):
                    met.append(held)
        if self.released is not None and self.released.covers(natural):
            for merge in merges(self.released, natural, self.schedule):
                self.alternatives.offer(Take(self.point, merge.key), cost=FREE)
        return met

    def take_and_vary(
        self, event: Event, move: Take, possible: Sequence[Event], met: Sequence[Event]
    ) -> bool:
        """Take an event, offer its other outcomes, and return whether it was enabled."""
        move = move._replace(choices=move.choices or event.choices)
        if not self.take(event, move.choices) and not self.run.is_cut_off:
            return False
        choices = self.executor.ordered_source.choices
        if self.released is not None and self.released.covers(event):
            met = [*met, *followers(self.released, event, self.schedule)]
            self.released = None
        if not self.moves:
            others = [each for each in possible if each is not event]
            self.alternatives.vary(move, choices, others, met, not self.repeats_shorter_outage())
        return True

    def repeats_shorter_outage(self) -> bool:
        """Return whether the run with a shorter crash or partition has already taken this step.

        Until time passes, a long outage looks the same as an outage of length 0. This applies only
        if the outage is the plan's last deviation.
        """
        outages = (hold for hold in self.holds if hold.source == ENVIRONMENT and self.is_last(hold))
        return any(hold.began == self.schedule.now < hold.end for hold in outages)

    def is_last(self, hold: Hold) -> bool:
        """Return whether a hold is the plan's last deviation. Only that one's length may still
        change.
        """
        last = self.plan.last if hold.source == ENVIRONMENT else self.plan.moves[-1]
        return not self.moves and hold.move.point == last.point

    def take(self, event: Event, choices: Choices = ()) -> bool:
        if not self.schedule.take(event, choices):
            return False
        history = checksum(self.point.history, *event.key, self.run.turns[-1].choices)
        self.point = self.point._replace(history=history)
        self.refused.clear()
        self.free_notices.discard(event.key)  # a later connection may get the same number
        self.routine.note(event)
        self.log.note(event)
        self.reactions.note(event)
        self.planner.note_step()
        if self.margins is not None and self.margins.least:
            self.routine.approaches.note(
                self.margins.least, self.schedule.now, self.reactions.has_just_read
            )
            self.margins.least.clear()
        for hold in self.holds:
            hold.has_been_passed |= event.rank is not Rank.TIME
            if event.step == self.executor.tick:
                hold.note_time(self.schedule, self.plan.habits)
        return True

    # ---- deviations ------------------------------------------------------------------------------

    def make(self, move: Move, natural: Event | None) -> End | None:
        if move.point.history not in (None, self.point.history):
            return End.LOST
        if isinstance(move, Prolong) and move.scheduled_point is not None:
            return self.run_until(move.scheduled_point)
        self.repeats.note_deviation()
        self.free_notices.clear()
        if isinstance(move, Delay):
            if natural is None:
                return End.LOST
            self.holds.append(Hold.of(move, natural, self.schedule))
            self.log.add(DeviationKind.DELAY, postponed=natural)
        elif isinstance(move, Take) and not self.force(move, natural):
            return End.IMPOSSIBLE
        self.disturb()
        return None

    def force(self, move: Take, natural: Event | None) -> bool:
        """Take the event that a move names, and return whether that was possible."""
        assert move.key is not None
        if DeviationKind.SWAP in move.kinds:
            self.log.add(DeviationKind.SWAP, postponed=natural)
        if not self.pass_time(move.wait) or (event := self.find(move.key)) is None:
            return False
        for kind in move.kinds:
            if kind is not DeviationKind.SWAP:
                self.log.add(kind, length=move.length if kind is DeviationKind.FAULT else move.wait)
        self.alternatives.surcharge = 0
        is_expanded = self.alternatives.has_room and not self.moves
        possible = self.alternatives.possible() if is_expanded else []
        recoveries = self.recoveries()
        met = []
        if (hold := next((hold for hold in self.holds if hold.covers(event)), None)) is not None:
            self.released = hold
            if natural is not None and not move.kinds and may_overlap(event, natural):
                met.append(natural)
        if not self.take_and_vary(event, move, possible, met):
            return False
        if event.key.action == DELIVER_TOGETHER and natural is not None and not move.kinds:
            self.log.note(natural)  # `natural` is the first of the merged writes
        self.holds = [hold for hold in self.holds if not hold.covers(event)]
        # Let one end notice a disconnect late at no extra cost, so that a client can be back before
        # its server has seen the loss. Do so only in an idle network: after every disconnect, it
        # would nearly triple the number of runs.
        is_idle = not self.holds and (natural is None or natural.rank is Rank.TIME)
        if event.key.action == "disconnect" and is_idle and self.alternatives.limit:  # 0 in a hunt
            self.free_notices = {e.key for e in self.schedule.events if e.key.action == "notice"}
        # A crash or partition lasts until its restart or heal, which is held back like any event.
        if event.rank is Rank.OPTIONAL and self.recoveries() - recoveries:
            exact = move._replace(choices=self.run.turns[-1].choices)
            self.holds.append(Hold(exact, ENVIRONMENT, began=self.schedule.now))
        return True

    def recoveries(self) -> set[EventKey]:
        events = (event for event in self.schedule.events if event.rank is Rank.ENVIRONMENT)
        return {event.key for event in events if self.schedule.may_take(event)}

    def pass_time(self, wait: int) -> bool:
        """Let time pass while nothing else happens. Return False if the model forbids that."""
        end = self.schedule.now + wait
        while self.schedule.now < end:
            time = next((each for each in self.schedule.events if each.rank is Rank.TIME), None)
            if time is None or not self.take(time) or self.mishap():
                return False
        return True

    def find(self, key: EventKey) -> Event | None:
        if CUTTING in key.arguments:
            step = self.executor.indices[key.action, key.arguments]
            return Event(Rank.OPTIONAL, key, step, source=key, node=None)
        return next((event for event in self.schedule.events if event.key == key), None)

    def expiring_hold(self, event: Event | None) -> Hold | None:
        """Return the hold that must end before `event`, or the earliest hold if `event` is None."""
        hold = min(self.holds, key=lambda hold: hold.end, default=None)
        if hold is None or event is None or self.routine.is_at_bound():
            return hold
        is_over = event.rank is Rank.TIME and self.schedule.now + event.wait > hold.end
        return hold if is_over else None

    def wait_out(self, hold: Hold) -> bool:
        """Take a short wait towards the end of `hold`, and return whether time has passed."""
        left = hold.end - self.schedule.now
        if left < MARGIN or self.routine.is_at_bound():
            return False
        return any(map(hold.covers, self.schedule.events)) and self.take(
            self.schedule.short_wait(left)
        )

    def release(self, hold: Hold) -> None:
        self.holds.remove(hold)
        is_holding = any(map(hold.covers, self.schedule.events))
        if is_holding:
            self.released = hold
        else:
            self.log.withdraw(hold.covers)
        if self.is_last(hold):
            self.released_at = len(self.run.taken)
            is_bisecting = self.plan.span is not None and self.plan.span.longer is not None
            if is_holding and not is_bisecting and not self.routine.is_at_bound():
                self.alternatives.lengthen(hold, cost=FREE)
        self.disturb()

    def disturb(self) -> None:
        """Restart the counts that end the run, after a deviation or a scheduled fault point."""
        self.routine = Routine(self.schedule, self.plan.habits, self.bound, self.scheduled_point)
        self.goals.restart()

    # ---- scheduled fault points ------------------------------------------------------------------

    def look_ahead(self, end: End) -> None:
        """Offer scheduled fault points. Add the code limits that none reaches to `unreached`."""
        if end is not End.REST:
            limits = unreached_limits(self.routine, self.plan, self.schedule.now)
            self.unreached.update(limit.place for limit in limits)
        if self.alternatives.room:
            for move in self.planner.scheduled_points(self.routine, self.unreached):
                self.alternatives.offer(move, cost=FREE)

    def run_until(self, scheduled_point: Appointment) -> End | None:
        """Run until the time of `scheduled_point`.

        With `may_jump`, the clock may skip idle rounds of loops. All steps on the way count as one
        point, so that skipping does not renumber later moves.
        """
        schedule = self.schedule
        point = self.point
        start = len(self.run.taken)
        most_steps = min(start + EXECUTION.steps, MOST_STEPS) if self.may_jump else MOST_STEPS
        self.greatest_jump = 0
        while not self.mishap() and (event := self.natural_event()) is not None:
            self.on_step(len(self.run.taken))
            is_idle = self.is_idle(event)
            if event.rank is Rank.TIME and schedule.now + event.wait >= scheduled_point.first:
                break
            if len(self.run.taken) > most_steps:
                self.abandon()
                return End.IMPOSSIBLE
            may_jump = is_idle and self.may_jump
            length = jump_towards(scheduled_point, schedule, self.plan.habits) if may_jump else 0
            if length > event.wait:
                self.has_jumped = True
                self.greatest_jump = max(self.greatest_jump, length)
                schedule.jump(length)
                self.reactions.note(event)
            elif not self.take(event):
                self.refused.add(event.key)
            self.renew_moves()
        self.point = point._replace(history=checksum(point.history, scheduled_point.first))
        # Events are named by serial numbers. Restart these at a fixed value, so that the names do
        # not depend on skipped rounds either.
        schedule.lister.counter = count(SERIALS_PER_POINT * (point.number + 1))
        self.scheduled_point = scheduled_point
        self.planner.has_come_far = len(self.run.taken) - start > QUIET.steps
        self.disturb()
        return None

    def abandon(self) -> None:
        """Discard this run's results, which did not reach its scheduled fault point cleanly."""
        self.end = End.IMPOSSIBLE
        self.unreached = {*self.plan.scheduled_points[-1].places}
        self.run.failures = []
        self.goals = Goals(self.schedule, self.goals.properties)
        self.failing_when_calm = []
        self.starved = None
        self.alternatives.plans.clear()
        self.planner.tried.clear()
