"""List the ways to add one more delay, fault or reordering to a run, for `check --deviations`.

The natural event is the one that comes next if nothing goes wrong. A plan's level is the total cost
of its deviations. `offer` gives the search a new plan that includes one more deviation.

Every enabled event and every option of a choice is offered, so a high enough level reaches any run.
A deviation usually costs one, but two if it is unlikely to show anything new. An example is
swapping the inputs of two different nodes. Their order matters only to a property that sees both,
and delaying the first input swaps them anyway.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Any

from roamcheck.checker.verdicts.deviation import DeviationKind
from roamcheck.model.classes.live import PAUSE_OPTIONS
from roamcheck.model.compiler.faults.crashes import REMAINING
from roamcheck.model.compiler.steps import CUTTING, DELIVER_TOGETHER
from roamcheck.programs.live.events import ENVIRONMENT, Event, EventKey, Rank
from roamcheck.programs.live.executor import START_OPTIONS
from roamcheck.programs.live.ordered_choices import Choice
from roamcheck.programs.live.schedule import Schedule
from roamcheck.programs.runtime.sockets.endpoint import END_OF_FILE, NO_SPLIT

from .holds import Hold
from .lengths import Lengthening
from .plans import Delay, Fork, IdleState, Move, Plan, Point, Take
from .racing_inputs import INPUTS
from .start_up import StartUp

FREE = 0  # the cost of another form of a deviation that the plan already has
USUAL = 1
UNLIKELY = 2


class Alternatives:
    """Collects the plans that extend `plan`, up to the level `limit`.

    `plans` also gets a `Lengthening` for each delay whose length is chosen after the run.
    """

    def __init__(
        self,
        plan: Plan,
        limit: int,
        schedule: Schedule,
        start_up: StartUp,
        idle_state: Callable[[], IdleState | None],
    ) -> None:
        self.idle_state = idle_state
        self.plan = plan
        self.limit = limit
        self.schedule = schedule
        self.start_up = start_up
        self.plans: list[Plan | Lengthening] = []
        self.room = limit - plan.level
        self.surcharge = 0  # the extra cost of a deviation while the timers only repeat themselves

    @property
    def has_room(self) -> bool:
        return self.room >= USUAL + self.surcharge

    def extended(self, *moves: Move, cost: int) -> Plan:
        return self.plan.extended(*moves, cost=cost and cost + self.surcharge)

    def offer(self, *moves: Move, cost: int) -> None:
        plan = self.extended(*moves, cost=cost)
        if plan.level <= self.limit:
            self.plans.append(plan)

    def possible(self) -> list[Event]:
        """Return the events that can happen now, or once time has passed."""
        schedule = self.schedule
        can_wait = any(e.rank is Rank.TIME and schedule.may_take(e) for e in schedule.events)
        return [e for e in schedule.events if (can_wait if e.wait else schedule.may_take(e))]

    # ---- instead of the natural event ------------------------------------------------------------

    def replace(self, point: Point, natural: Event | None, possible: Sequence[Event]) -> None:
        """Offer each possible event in place of `natural`, and a crash in the middle of each event.

        `natural` is None if nothing is left to happen.
        """
        for event in possible:
            if event.rank is Rank.OPTIONAL:
                is_merge = event.key.action == DELIVER_TOGETHER
                kind = DeviationKind.MERGE if is_merge else DeviationKind.FAULT
                self.offer(Take(point, event.key, (kind,), wait=event.wait), cost=USUAL)
            elif natural is not None and event is not natural:
                self.swap(point, natural, event)
            if not event.wait and (key := self.cut_short(event)) is not None:
                crash = Take(point, key, (DeviationKind.FAULT,))
                self.offer(crash, cost=USUAL if event is natural else UNLIKELY)

    def swap(self, point: Point, natural: Event, event: Event) -> None:
        is_rival = event.node == natural.node and event.rank is not Rank.TIME
        move = Take(point, event.key, (DeviationKind.SWAP,))
        if event.rank is Rank.TIMER and event.wait:
            if is_rival:  # any other timer gets its turn once time has passed
                cost = FREE if natural.rank is Rank.RESUME else USUAL
                self.offer(move._replace(wait=event.wait), cost=cost)
        elif event.key in self.start_up.early:
            self.offer(move, cost=UNLIKELY)
        elif is_rival and natural.rank is Rank.RESUME:  # the pause was counted already
            self.offer(move, cost=FREE)
        else:
            self.offer(move, cost=USUAL if is_rival or event.source == ENVIRONMENT else UNLIKELY)

    def cut_short(self, event: Event) -> EventKey | None:
        """Return the variant of an event in which its node crashes, if the model allows one."""
        executor = self.schedule.executor
        arguments = *event.key.arguments, CUTTING
        if (event.key.action, arguments) not in executor.indices:
            return None
        crashes: Any = self.schedule.run.state[executor.layout.slot[REMAINING]]
        return EventKey(event.key.action, arguments) if any(crashes) else None

    def delay(self, point: Point, natural: Event, ready: Sequence[Event], cost: int) -> None:
        """Offer to delay `natural` just long enough for something else to happen first.

        `ready` lists the events that could happen now.
        """
        if natural.rank in (Rank.RESUME, Rank.TIME):
            return
        for is_overtaken in (False, True) if natural.is_unordered else (False,):
            move = Delay(point, length=0, is_overtaken=is_overtaken)
            hold = Hold.of(move, natural, self.schedule)
            if all(map(hold.covers, ready)):  # a delay of length 0 would change nothing
                self.lengthen(hold, cost=cost)
            else:
                self.offer(move, cost=cost)

    def lengthen(self, hold: Hold, cost: int) -> None:
        """Offer a longer version of the delay `hold`, which would otherwise end now."""
        endings = [move for move in self.plan.moves if move.point.number > hold.move.point.number]
        plan = self.extended(hold.move, *endings, cost=cost)
        if plan.level <= self.limit:
            if plan.cost == self.limit and (state := self.idle_state()) is not None:
                elapsed = self.schedule.now - hold.began
                plan = plan._replace(fork=Fork(state, hold.held(self.schedule), elapsed))
            position = len(self.schedule.run.taken)
            times = hold.began, self.schedule.now
            self.plans.append(Lengthening(plan, position, *times, *hold.longer(self.schedule)))

    # ---- within a step ---------------------------------------------------------------------------

    def vary(
        self,
        move: Take,
        choices: Sequence[Choice],
        before: Sequence[Event] = (),
        met: Sequence[Event] = (),
        has_endings: bool = True,
    ) -> None:
        """Offer the other options of each choice in the step just taken, unless `move` fixes it.

        `before` lists the other events that were possible before the step. `met` lists delayed
        inputs that may arrive during the step. `has_endings` says whether to also vary how a peer
        sees a crash, such as by an end of file.
        """
        taken = [choice.taken for choice in choices]
        is_natural = move.is_ending or all(each.point != move.point for each in self.plan.moves)
        for position, choice in enumerate(choices[len(move.choices) :], len(move.choices)):
            for option in range(choice.taken + 1, len(choice.options)):
                varied = move._replace(choices=(*taken[:position], option))
                if choice.options is PAUSE_OPTIONS:
                    self.overlap(varied, choice, before)
                    for event in met:
                        self.offer(varied, Take(Point(move.point.number + 1), event.key), cost=FREE)
                elif choice.options[0] is END_OF_FILE:
                    if has_endings:
                        self.offer(varied._replace(is_ending=is_natural), cost=FREE)
                elif is_detail(move, choice):
                    self.offer(varied, cost=FREE)
                else:
                    kinds = *move.kinds, kind_of(choice)
                    self.offer(varied._replace(kinds=kinds), cost=USUAL)

    def overlap(self, move: Take, choice: Choice, before: Sequence[Event]) -> None:
        """Offer to pause a busy event loop in this step, so that an input can arrive meanwhile.

        One plan is offered for each possible input, and one for the pause alone.
        """
        if not self.has_room:
            return
        assert choice.call is not None
        pause = move._replace(kinds=(*move.kinds, DeviationKind.OVERLAP))
        for key, wait in dict(self.inputs(choice.call.name, before)).items():
            arrival = Take(Point(move.point.number + 1), key)
            # Wait before the pause, since with a `latency` no time can pass during a pause.
            self.offer(pause._replace(wait=move.wait + wait), arrival, cost=USUAL)
        self.offer(pause, cost=UNLIKELY)

    def inputs(self, node: str, before: Sequence[Event]) -> Iterator[tuple[EventKey, int]]:
        """Yield (event key, time until due) for each input that could reach `node` during a pause.

        These are the inputs in `before`, and those that are ready now.
        """
        after = [event for event in self.schedule.events if not event.wait]
        for event in (*before, *after):
            is_input = event.node == node and event.rank in INPUTS
            if is_input and event.key not in self.start_up.early:
                yield event.key, event.wait


def is_detail(move: Take, choice: Choice) -> bool:
    """Return whether a choice is just a detail of a fault or merge, such as where a crash hits."""
    is_merge = move.key is not None and move.key.action == DELIVER_TOGETHER
    if DeviationKind.FAULT not in move.kinds and not is_merge:
        return False
    return choice.call is None or (choice.call.cut is not None and type(choice.options) is range)


def kind_of(choice: Choice) -> DeviationKind:
    if choice.options is START_OPTIONS:
        return DeviationKind.FAULT
    return DeviationKind.SPLIT if choice.options[0] is NO_SPLIT else DeviationKind.CHOICE
