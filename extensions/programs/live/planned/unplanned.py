"""Run asyncio programs with delays and faults that are chosen during the run, for random testing.

A planned run places each deviation by its number of steps from the start. Dropping one would
displace all later ones. Here each deviation is triggered by a condition instead, such as "the third
time that a message from a to b is next". Most triggers keep their meaning when another deviation is
dropped, so a failing run can be shrunk.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple, override

from roamcheck.checker.support.interrupts import check_interrupt
from roamcheck.checker.verdicts.deviation import Deviation, DeviationKind
from roamcheck.model.classes.live import PAUSE_OPTIONS
from roamcheck.model.compiler.steps import DELIVER_TOGETHER
from roamcheck.programs.live.ending import EXECUTION
from roamcheck.programs.live.events import Event, Rank, Source
from roamcheck.programs.live.model import LiveModel
from roamcheck.programs.live.ordered_choices import Choice
from roamcheck.programs.runtime.sockets.endpoint import END_OF_FILE

from .alternatives import is_detail, kind_of
from .execution import Execution
from .plans import START, Delay, End, Habits, Plan, Take

STEPS_PER_NODE = 250  # the step limit grows per node, or starting up could exhaust it


class Trigger(NamedTuple):
    source: Source  # the source of the next event; empty at the start and if no event is left
    visit: int
    position: int | None = None  # of a choice in the step's choice sequence


Decisions = Mapping[Trigger, Take | Delay | int]  # a number is the option of a choice


class Chooser:
    """Tells a run which deviations to take, from recorded `decisions`. With none, it takes none."""

    def __init__(self, decisions: Decisions, last_point: int = 0) -> None:
        self.decisions = decisions
        self.last_point = last_point  # before this point, the run goes on even if it only repeats

    def move(self, execution: UnplannedExecution, natural: Event | None) -> Take | Delay | None:
        move = self.decisions.get(execution.trigger)
        return None if move is None or isinstance(move, int) else move

    def option(self, trigger: Trigger, kind: DeviationKind | None, count: int) -> int:
        """Return the index of the option to take at `trigger`, out of `count`.

        `kind` is None if the choice is only a detail of a fault.
        """
        option = self.decisions.get(trigger)
        return option % count if isinstance(option, int) else 0


class OutOfSteps(Exception):
    """Ends the final, fault-free phase of a run that has reached `max_steps`."""


class UnplannedExecution(Execution):
    def __init__(
        self, live: LiveModel, chooser: Chooser, habits: Habits, max_steps: int | None
    ) -> None:
        self.chooser = chooser
        self.max_steps = max_steps
        self.decisions: dict[Trigger, Take | Delay | int] = {}
        self.fault_points: list[int] = []  # the points since the last move that allow a fault
        self.trigger = Trigger((), 0)
        self.visits = Counter[Source]()
        self.choice_counts = Counter[DeviationKind | None]()
        self.taking: Take | None = Take(START, key=None)  # None while steps are only probed
        # The deviations that choices in the present step made.
        self.chosen: list[DeviationKind] = []
        self.choice_source = live.executor.ordered_source
        steps = max_steps or max(EXECUTION.steps, STEPS_PER_NODE * len(live.executor.names))
        self.bound = replace(EXECUTION, steps=steps, last_step=steps)
        self.choice_source.prompt = self.option
        try:
            plan = Plan(habits=habits)
            super().__init__(live.observer, plan, liveness=live.liveness(), on_step=self.heed)
        finally:
            self.choice_source.prompt = None

    @property
    def is_out_of_steps(self) -> bool:
        return self.max_steps is not None and len(self.run.taken) >= self.max_steps

    def optional_events(self) -> list[Event]:
        return [e for e in self.schedule.events if e.rank is Rank.OPTIONAL and not e.wait]

    def faults(self) -> list[Event]:
        """Return the faults and optional moves, of which some may be disabled."""
        return [each for each in self.optional_events() if each.key.action != DELIVER_TOGETHER]

    def heed(self, _length: int) -> None:
        check_interrupt()

    @override
    def complete(self) -> End:
        self.log_choices(step=0)
        return super().complete()

    @override
    def judge_calm(self) -> End | None:
        def heed_limit(_length: int) -> None:
            check_interrupt()
            if self.is_out_of_steps:
                raise OutOfSteps

        self.on_step = heed_limit
        doubtful = self.goals.doubtful()
        try:
            return super().judge_calm()
        except OutOfSteps:
            self.goals.unjudged = [prop.name for prop in doubtful]
            return None

    @override
    def calm_end(self, event: Event) -> End | None:
        return None if self.point.number < self.chooser.last_point else super().calm_end(event)

    @override
    def decide(self, event: Event | None) -> End | None:
        if self.is_out_of_steps and (event is not None or self.holds):
            self.goals.watch()
            return End.STEP_BOUND
        source = () if event is None else event.source
        self.visits[source] += 1
        self.trigger = Trigger(source, self.visits[source])
        if self.is_out_of_steps or (move := self.chooser.move(self, event)) is None:
            if any(map(self.schedule.may_take, self.faults())):
                self.fault_points.append(self.point.number)
            return super().decide(event)
        if event is None or event.rank is Rank.ENVIRONMENT:
            self.run.check_rest()
        if not self.mishap():
            self.add_deviation(move._replace(point=self.point), event)
        return None

    def add_deviation(self, move: Take | Delay, natural: Event | None) -> None:
        """Make a move, unless it turns out to be disabled."""
        self.decisions[self.trigger] = move
        self.fault_points.clear()
        self.plan = self.plan._replace(moves=(*self.plan.moves, move))
        holds = len(self.holds)
        logged = len(self.log.entries)
        if self.make(move, natural) is not None and not self.mishap():
            self.log.truncate(logged)
        elif isinstance(move, Take) and move.length and len(self.holds) <= holds:
            # This fault has no scheduled end, so log it without a duration.
            self.log.entries[logged] = self.log.entries[logged]._replace(seconds=0.0)

    @override
    def take_and_vary(
        self, event: Event, move: Take, possible: Sequence[Event], met: Sequence[Event]
    ) -> bool:
        """Take an event, and return whether it was enabled. No other runs are proposed."""
        step = len(self.run.taken) + 1
        self.taking = move
        is_taken = self.take(event) or self.run.is_cut_off
        if not is_taken:
            self.chosen.clear()
        self.log_choices(step)
        self.released = None
        return is_taken

    def option(self, choice: Choice) -> int:
        if self.taking is None:
            return 0
        kind: DeviationKind | None = kind_of(choice)
        if choice.options is PAUSE_OPTIONS:
            kind = DeviationKind.OVERLAP
        elif choice.options[0] is END_OF_FILE or is_detail(self.taking, choice):
            kind = None
        self.choice_counts[kind] += 1
        trigger = self.trigger._replace(position=len(self.choice_source.taken))
        # Deviations must stop at some point, or the run would have no fault-free end to judge.
        if kind is not None and self.taking.point.number > self.chooser.last_point:
            return 0
        if option := self.chooser.option(trigger, kind, len(choice.options)):
            self.decisions[trigger] = option
            if kind is not None:
                self.chosen.append(kind)
        return option

    def log_choices(self, step: int) -> None:
        self.taking = None
        if self.chosen:
            self.log.entries += [Deviation(kind, step) for kind in self.chosen]
            self.chosen.clear()
            self.disturb()
