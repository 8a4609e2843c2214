"""Choose random deviations for one run of the `hunt` command.

The execution asks a `Chooser` what to do at each point where it must pick its next step. A fixed
rate would give a short run no deviations, and a long run hundreds. So a run draws how many it wants
of each kind, and spreads them over the length of the natural run. Each kind is often left out
altogether, since a crash, say, can hide what a delay would show.

The recovery from a fault may last far longer than the natural run. To put a fault there too,
`LateFaultChooser` repeats a run, and adds one fault after its last deviation.
"""

from __future__ import annotations

from random import Random
from statistics import median_high
from typing import override

from roamcheck.checker.verdicts.deviation import DeviationKind
from roamcheck.model.compiler.durations import MICROSECONDS
from roamcheck.model.compiler.steps import DELIVER_TOGETHER
from roamcheck.programs.live.events import ENVIRONMENT, Event, Rank
from roamcheck.programs.live.planned.plans import DELAY_LIMITS, LONGEST_DELAY, Delay, End, Take
from roamcheck.programs.live.planned.racing_inputs import INPUTS
from roamcheck.programs.live.planned.unplanned import Chooser, Trigger, UnplannedExecution

# The number of deviations of each kind in a run is drawn from these tuples. `MOVE_COUNTS` is for
# deviations between steps, and `CHOICE_COUNTS` for those within a step.
MOVE_COUNTS = {
    DeviationKind.DELAY: (0, 1, 2, 3, 5, 8),
    DeviationKind.FAULT: (0, 1, 2, 4, 8, 16),  # as far as the network's budgets allow
    DeviationKind.SWAP: (0, 0, 1, 3),
}
CHOICE_COUNTS = {
    DeviationKind.CHOICE: (0, 1, 4, 16),
    DeviationKind.SPLIT: (0, 0, 1, 3),
    DeviationKind.OVERLAP: (0, 0, 1, 3),
    DeviationKind.FAULT: (0, 0, 0, 1),  # a crash within the start
}
PATIENCE = 20  # a deviation is dropped if it stays impossible for this many points
# For an endless run, n is drawn from this tuple, and deviations fall in the run's first 1/n. Later
# rounds mostly repeat.
ENDLESS_DIVISORS = (1, 4, 16, 16, 64)
# Like `ENDLESS_DIVISORS`, but for placing a fault in the recovery from an earlier deviation.
RECOVERY_DIVISORS = (1, 1, 4)
# The fraction of first faults that are put at the run's end, when there is most state to recover.
AT_REST = 0.2
# The choices for a run's longest delay, with their weights. Long delays are unlikely.
LONGEST_DELAYS = {DELAY_LIMITS[0]: 12, DELAY_LIMITS[1]: 3, LONGEST_DELAY: 1}


class RandomChooser(Chooser):
    def __init__(self, natural: UnplannedExecution, rng: Random, is_uniform: bool) -> None:
        def count(counts: tuple[int, ...]) -> int:
            return median_high(counts) if is_uniform else rng.choice(counts)

        self.rng = rng
        divisor = rng.choice(ENDLESS_DIVISORS) if natural.end is End.STEP_BOUND else 1
        points = natural.point.number // divisor + 1
        if natural.is_out_of_steps and divisor == 1:
            points = points // 2 + 1  # leave steps for the run to settle afterwards
        super().__init__({}, last_point=points + PATIENCE)
        self.due = sorted(
            (rng.randrange(points), kind)
            for kind, counts in MOVE_COUNTS.items()
            for _ in range(count(counts))
        )
        self.rates = {
            kind: count(counts) * divisor / max(1, natural.choice_counts[kind])
            for kind, counts in CHOICE_COUNTS.items()
        }
        [self.longest] = rng.choices([*LONGEST_DELAYS], [*LONGEST_DELAYS.values()])

    @override
    def option(self, trigger: Trigger, kind: DeviationKind | None, count: int) -> int:
        is_drawn = kind is None or self.rng.random() < self.rates[kind]
        return self.rng.randrange(count) if is_drawn else 0

    @override
    def move(self, execution: UnplannedExecution, natural: Event | None) -> Take | Delay | None:
        now = execution.point.number
        if natural is not None and natural.rank is Rank.RESUME and now <= self.last_point:
            # The program has paused so that an input can overlap.
            return self.swap(execution, natural)
        is_last_chance = natural is None and not execution.holds
        self.due = [(point, kind) for point, kind in self.due if now <= point + PATIENCE]
        for point, kind in self.due:
            if point > now and not is_last_chance:
                break
            if (move := self.draw(kind, execution, natural)) is not None:
                self.due.remove((point, kind))
                return move
        return None

    def draw(
        self, kind: DeviationKind, execution: UnplannedExecution, natural: Event | None
    ) -> Take | Delay | None:
        if kind is DeviationKind.FAULT:
            return self.fault(execution, natural, execution.optional_events())
        if natural is None or natural.rank in (Rank.RESUME, Rank.TIME):
            return None
        if kind is DeviationKind.SWAP:
            return self.swap(execution, natural)
        is_overtaken = natural.is_unordered and self.rng.random() < 0.5
        return Delay(execution.point, self.length(execution), is_overtaken)

    def length(self, execution: UnplannedExecution) -> int:
        """Draw the duration of a delay or outage, in microseconds.

        It is meant to outlast a few periods of a timer, or a deadline that the program checks
        without a timer.
        """
        rng = self.rng
        schedule = execution.schedule
        rounds = rng.choice((0, 0, 1, 4))
        ends = {timer.due - schedule.now + rounds * timer.duration for timer in schedule.timers}
        lengths = sorted(end for end in ends if 0 < end <= self.longest)
        if lengths and rng.random() < 0.5:
            return rng.choice(lengths)
        seconds = rng.randint(1, self.longest // MICROSECONDS)
        return rng.choice((0, seconds * MICROSECONDS, self.longest))

    def swap(self, execution: UnplannedExecution, natural: Event) -> Take | None:
        """Return a move that runs another event before `natural`, or None if there is none.

        The event is another input of the same node, or an action of the environment.
        """
        rivals = [
            event
            for event in execution.schedule.events
            if event is not natural and execution.is_ready(event)
            if event.source == ENVIRONMENT or (event.node == natural.node and event.rank in INPUTS)
            if event.key not in execution.start_up.early
        ]
        if (event := self.enabled(execution, rivals)) is None:
            return None
        kinds = () if natural.rank is Rank.RESUME else (DeviationKind.SWAP,)
        return Take(execution.point, event.key, kinds)

    def fault(
        self, execution: UnplannedExecution, natural: Event | None, optional: list[Event]
    ) -> Take | None:
        """Return a random fault, optional environment step or merge of socket writes, or None."""
        key = None if natural is None else execution.alternatives.cut_short(natural)
        if key is None or self.rng.random() < 0.75:
            if (event := self.enabled(execution, optional)) is None:
                return None
            key = event.key
        if key.action == DELIVER_TOGETHER:
            return Take(execution.point, key, (DeviationKind.MERGE,))
        return Take(execution.point, key, (DeviationKind.FAULT,), length=self.length(execution))

    def enabled(self, execution: UnplannedExecution, events: list[Event]) -> Event | None:
        """Return a random enabled event among `events`, or None.

        The kind of action is drawn first, or else the many link changes would crowd out a crash.
        """
        self.rng.shuffle(events)
        ranks = {action: self.rng.random() for action in sorted({e.key.action for e in events})}
        events.sort(key=lambda event: ranks[event.key.action])
        return next(filter(execution.schedule.may_take, events), None)


class LateFaultChooser(RandomChooser):
    """Repeats an earlier execution up to one of its `fault_points`, and adds one fault there.

    If it added several, the earliest would spend the network's fault budget, and block the rest.
    """

    def __init__(self, earlier: UnplannedExecution, rng: Random) -> None:
        super().__init__(earlier, rng, is_uniform=True)
        points = earlier.fault_points
        if earlier.end is not End.REST:
            divisor = rng.choice(RECOVERY_DIVISORS if earlier.decisions else ENDLESS_DIVISORS)
            points = points[: len(points) // divisor + 1]
        elif not earlier.decisions and rng.random() < AT_REST:
            points = points[-1:]
        self.last_point = rng.choice(points)
        self.repeater: Chooser | None = Chooser(earlier.decisions)

    @override
    def option(self, trigger: Trigger, kind: DeviationKind | None, count: int) -> int:
        if self.repeater is not None:
            return self.repeater.option(trigger, kind, count)
        return self.rng.randrange(count) if kind is None else 0

    @override
    def move(self, execution: UnplannedExecution, natural: Event | None) -> Take | Delay | None:
        if self.repeater is None:
            return None
        if execution.point.number < self.last_point:
            return self.repeater.move(execution, natural)
        self.repeater = None
        return self.fault(execution, natural, execution.faults())


class CuttingChooser(RandomChooser):
    """Crashes a node within a random step of the natural run, and makes no other deviation.

    Only a step that sends can be cut short, so the crash is offered for several steps in a row.
    """

    def __init__(self, natural: UnplannedExecution, rng: Random) -> None:
        super().__init__(natural, rng, is_uniform=True)
        # Count steps, since an offer that turns out to be disabled uses up a point.
        self.next_step = rng.randrange(min(self.last_point - PATIENCE, len(natural.run.taken)) or 1)
        self.last_point = self.next_step + 2 * PATIENCE

    @override
    def option(self, trigger: Trigger, kind: DeviationKind | None, count: int) -> int:
        return self.rng.randrange(count) if kind is None else 0

    @override
    def move(self, execution: UnplannedExecution, natural: Event | None) -> Take | Delay | None:
        steps = len(execution.run.taken)
        if natural is None or steps < self.next_step or execution.point.number > self.last_point:
            return None
        self.next_step = steps + 1
        if (key := execution.alternatives.cut_short(natural)) is None:
            return None
        return Take(execution.point, key, (DeviationKind.FAULT,), length=self.length(execution))
