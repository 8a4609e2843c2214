"""Use the Z3 solver to reorder the steps of an execution so that it meets a `--reach` condition.

This is predictive trace analysis. A random run, called a *seed*, provides the events (its steps)
and their happens-before relation. Z3 orders a subset of the events so that sends precede receives,
channels are FIFO, moves respect their dependencies and the condition (the *goal*) is met.

A broker's behaviour can depend on the order, so each solution is replayed on the model. If the
replay diverges or misses the goal, Z3 is forbidden orderings that start the same way, and the
replayed run becomes a new seed.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from itertools import takewhile
from operator import eq
from random import Random
from typing import Any, NamedTuple, cast

import z3

from roamcheck.checker.papers.solver import new_solver
from roamcheck.checker.support.interrupts import check_interrupt
from roamcheck.model.interface import (
    Disabled,
    Footprint,
    Model,
    Slot,
    State,
    StepKind,
    fire,
    footprint_in_state,
)
from roamcheck.model.papers.layout import ScenarioLayout
from roamcheck.spec.messages import Message, kind

from .conditions import (
    REACHED,
    Condition,
    InFlight,
    SameTimestamp,
    advance_monitor,
    sequence_numbers,
)

MAX_RUN_LENGTH = 60
QUERY_WORK = 100_000_000


@dataclass(frozen=True, slots=True)
class SentMessage:
    """A message of a run, with the indices of the events that sent and removed it."""

    channel: Slot
    message: Message
    sent_by: int | None  # None if it was in flight initially
    removed_by: int | None = None  # by delivery or loss; None if still in flight


@dataclass(frozen=True, slots=True)
class RunEvent:
    """A step of a run, and the parts of the state (slots) that it touched."""

    step: int  # index into the model's steps
    touched: frozenset[Slot]
    consumed: int | None = None  # index into the run's messages


@dataclass(slots=True)
class RecordedRun:
    """The events and messages of a concrete execution."""

    events: list[RunEvent] = field(default_factory=list)
    sent: list[SentMessage] = field(default_factory=list)
    reached: int | None = None  # number of steps after which the goal was met

    @property
    def steps(self) -> tuple[int, ...]:
        """The step index of each event."""
        return tuple(event.step for event in self.events)


class Reorderings(NamedTuple):
    """The Z3 encoding of the reorderings of a run. The lists have a variable for each event."""

    run: RecordedRun
    solver: z3.Solver
    included: list[z3.BoolRef]  # whether the event occurs
    position: list[z3.ArithRef]


@dataclass(slots=True)
class InterleavingResult:
    """The result of a search for an interleaving."""

    steps: tuple[int, ...] | None  # an execution whose last step meets the goal
    solutions: int  # orderings proposed by Z3
    replayed: int  # the proposed orderings that were valid executions


class InterleavingSearch:
    """A search for an execution of one model that meets one goal."""

    def __init__(
        self, layout: ScenarioLayout, model: Model, goal: Condition, seed: int = 0
    ) -> None:
        self.layout = layout
        self.model = model
        self.goal = goal
        self.random = Random(seed)
        self.context = z3.Context()  # private, so that earlier queries cannot affect the result
        # The slots that hold messages: channels, and messages on their way back to the sender.
        self.queue_slots = {*layout.channel.values(), *layout.returned.values()}
        self.runs: deque[Reorderings] = deque()  # solved in turn
        # The step sequences of the runs already encoded.
        self.seen: set[tuple[int, ...]] = set()

    def search(
        self, solutions: int = 200, starts: int = 8, stop: Callable[[], bool] = lambda: False
    ) -> InterleavingResult:
        """Search for an execution that meets the goal, by reordering `starts` random runs.

        At most `solutions` orderings are tried. If a random run meets the goal by chance, it is
        kept only as a fallback, since Z3 may find a shorter execution.
        """
        tried = replayed = 0
        fallback: RecordedRun | None = None  # the shortest seed run that already meets the goal
        for _ in range(starts):
            run = self.execute((), past_goal=True)
            if run.reached is not None and (
                fallback is None or run.reached < (fallback.reached or MAX_RUN_LENGTH)
            ):
                fallback = run
            self.add_seed(run)
        while self.runs and tried < solutions and not stop():
            check_interrupt()
            reorderings = self.runs[0]
            order = self.minimal_order(reorderings)
            if order is None:
                self.runs.popleft()
                continue
            tried += 1
            steps = tuple(reorderings.run.events[e].step for e in order)
            replay = self.execute(steps)
            # Count the ordering as valid if all its steps were enabled.
            replayed += replay.steps[: len(steps)] == steps
            if replay.reached is not None:
                return InterleavingResult(replay.steps[: replay.reached], tried, replayed)
            # The replay missed the goal. Rule out this ordering up to its first step that failed.
            common_length = sum(takewhile(bool, map(eq, replay.steps, steps)))
            self.block_prefix(reorderings, order[: common_length + 1])
            self.add_seed(replay)
            self.runs.rotate(-1)  # give the next seed a turn
        return InterleavingResult(
            steps=None if fallback is None else fallback.steps[: fallback.reached],
            solutions=tried,
            replayed=replayed,
        )

    # ---- runs ------------------------------------------------------------------------------------

    def execute(self, steps: tuple[int, ...], past_goal: bool = False) -> RecordedRun:
        """Execute the longest valid prefix of `steps`, then continue at random.

        Stops when the goal is met, unless `past_goal` is set.
        """
        run = RecordedRun()
        state = self.model.initial_states[0]
        memory = self.goal.initial_state()
        # The messages in flight on each channel, as indices into `run.sent`.
        queues: dict[Slot, list[int]] = {slot: [] for slot in self.queue_slots}
        for slot in self.queue_slots:
            self.record_sends(
                run, queues, slot, cast("tuple[Message, ...]", state[slot]), event=None
            )
        planned = iter(steps)
        while len(run.events) < MAX_RUN_LENGTH:
            index = next(planned, None)
            successor = None if index is None else fire(self.model, self.model.steps[index], state)
            if index is None or isinstance(successor, Disabled):
                planned = iter(())  # abandon the rest of `steps`
                chosen = self.random_step(state)
                if chosen is None:
                    break
                index, successor = chosen
            assert successor is not None
            if memory != REACHED:
                memory = advance_monitor(
                    self.layout, self.goal, memory, self.model.steps[index], state
                )
            self.record_event(run, queues, index, state, successor)
            state = successor
            if memory == REACHED and run.reached is None:
                run.reached = len(run.events)
                if not past_goal:
                    break
        return run

    def random_step(self, state: State) -> tuple[int, State] | None:
        """Return a random enabled step and its successor state, if there is one.

        Three groups are equally likely: the steps that the goal's "when" clause names (triggers),
        other moves of the environment, and protocol steps.
        """
        enabled: dict[str, list[tuple[int, State]]] = {"triggers": [], "moves": [], "protocol": []}
        for index, step in enumerate(self.model.steps):
            successor = fire(self.model, step, state)
            if isinstance(successor, Disabled):
                continue
            if isinstance(self.goal, InFlight) and self.goal.when.matches(step):
                name = "triggers"
            else:
                name = "protocol" if step.kind is StepKind.PROTOCOL else "moves"
            enabled[name].append((index, successor))
        groups = [group for group in enabled.values() if group]
        return self.random.choice(self.random.choice(groups)) if groups else None

    def record_event(
        self,
        run: RecordedRun,
        queues: dict[Slot, list[int]],
        index: int,
        state: State,
        successor: State,
    ) -> None:
        """Append an event to the run, with the messages that it consumed, sent and dropped.

        The event is step number `index` of the model, from `state` to `successor`. `queues` holds
        the messages in flight on each channel as indices into `run.sent`, and is updated.
        """
        number = len(run.events)
        footprint = footprint_in_state(self.model, self.model.steps[index], state)
        assert isinstance(footprint, Footprint)
        # `takes` is the channel whose first message the step consumes, if any.
        taken = None
        if footprint.takes is not None and queues.get(footprint.takes):
            taken = queues[footprint.takes].pop(0)
            self.record_removal(run, taken, number)
        takes = () if footprint.takes is None else (footprint.takes,)
        touched = {*footprint.reads, *footprint.appends, *takes}
        for slot in self.queue_slots & touched:
            before: Any = state[slot]
            now: Any = successor[slot]
            remaining = before[1:] if slot == footprint.takes else before
            if now[: len(remaining)] != remaining:  # the link went down and lost its messages
                for message in queues[slot]:
                    self.record_removal(run, message, number)
                queues[slot].clear()
                remaining = ()
            self.record_sends(run, queues, slot, now[len(remaining) :], number)
        run.events.append(RunEvent(index, frozenset(touched), taken))

    def record_removal(self, run: RecordedRun, message: int, event: int) -> None:
        """Record that `event` removed `message` from its channel."""
        sent = run.sent[message]
        run.sent[message] = SentMessage(sent.channel, sent.message, sent.sent_by, event)

    def record_sends(
        self,
        run: RecordedRun,
        queues: dict[Slot, list[int]],
        slot: Slot,
        messages: Iterable[Message],
        event: int | None,
    ) -> None:
        """Record that `event` appended `messages` to a channel."""
        for message in messages:
            queues[slot].append(len(run.sent))
            run.sent.append(SentMessage(slot, message, event))

    # ---- encoding --------------------------------------------------------------------------------

    def add_seed(self, run: RecordedRun) -> None:
        """Encode the reorderings of a new run and queue them for solving."""
        if run.steps in self.seen:
            return
        self.seen.add(run.steps)
        solver = new_solver(work=QUERY_WORK, context=self.context)
        n = len(run.events)
        included = [z3.Bool(f"in{e}", self.context) for e in range(n)]
        position = [z3.Int(f"at{e}", self.context) for e in range(n)]
        reorderings = Reorderings(run, solver, included, position)
        # No two events share a position.
        if n > 1:
            solver.add(z3.Distinct(*position))
        solver.add(*(z3.And(variable >= 0, variable < n) for variable in position))
        for e, f in self.happens_before(run):
            solver.add(z3.Implies(included[f], z3.And(included[e], position[e] < position[f])))
        for message, other in self.same_channel_pairs(run):
            solver.add(*self.fifo_constraints(reorderings, message, other))
        alternatives = [*self.goal_formulas(reorderings)]
        # Each alternative is one way to meet the goal. A run without any is not worth solving.
        if alternatives:
            solver.add(z3.Or(*alternatives))
            self.runs.append(reorderings)

    def happens_before(self, run: RecordedRun) -> Iterator[tuple[int, int]]:
        """Yield the pairs of events that must stay in order.

        A send precedes its receive. A scripted move follows the moves that it depends on.
        """
        # The event that performs each scripted move of the scenario, by the move's id.
        moves = {
            dict(self.model.steps[event.step].arguments).get("move"): e
            for e, event in enumerate(run.events)
        }
        dependencies = {move.id: move.after for move in self.layout.scenario.moves}
        for f, event in enumerate(run.events):
            if (
                event.consumed is not None
                and (sender := run.sent[event.consumed].sent_by) is not None
            ):
                yield sender, f
            move = dict(self.model.steps[event.step].arguments).get("move", "")
            for before in dependencies.get(move, ()):
                if before in moves:
                    yield moves[before], f

    def same_channel_pairs(self, run: RecordedRun) -> Iterator[tuple[SentMessage, SentMessage]]:
        """Yield each pair of messages on the same channel, in sending order."""
        for i, message in enumerate(run.sent):
            yield from (
                (message, other) for other in run.sent[i + 1 :] if other.channel == message.channel
            )

    def fifo_constraints(
        self, reorderings: Reorderings, earlier: SentMessage, later: SentMessage
    ) -> Iterator[z3.BoolRef]:
        """Yield constraints that two messages leave their channel in the order they are sent.

        `sent_by` and `removed_by` are events. They are None for a message that was in flight
        initially, or that still is at the end.
        """
        _, _, included, position = reorderings
        # There is no order of removals if a message stays in flight, or one event removes both.
        if (
            earlier.removed_by is None
            or later.removed_by is None
            or earlier.removed_by == later.removed_by
        ):
            return
        # No reordering can swap initial messages, or those that one event sends.
        is_fixed = earlier.sent_by is None or earlier.sent_by == later.sent_by
        # The formula: `earlier` is still sent first in the reordering.
        first = (
            z3.BoolVal(is_fixed, self.context)
            if earlier.sent_by is None or later.sent_by is None or is_fixed
            else position[earlier.sent_by] < position[later.sent_by]
        )
        both = z3.And(included[earlier.removed_by], included[later.removed_by])
        yield z3.Implies(both, first == (position[earlier.removed_by] < position[later.removed_by]))
        if is_fixed:  # the later message cannot be removed without the earlier one
            yield z3.Implies(included[later.removed_by], included[earlier.removed_by])

    def goal_formulas(self, reorderings: Reorderings) -> Iterator[z3.BoolRef]:
        """Yield a formula for each alternative by which a reordering can meet the goal."""
        run, _, included, position = reorderings
        goal = self.goal
        if isinstance(goal, SameTimestamp):
            yield from self.same_timestamp_formulas(reorderings, goal)
            return
        channels = {self.layout.channel[channel]: channel for channel in goal.channels(self.layout)}
        # Pair each event that can trigger the goal with each matching message. The message must be
        # sent before that event, and not be removed before it.
        for e, event in enumerate(run.events):
            step = self.model.steps[event.step]
            if not goal.when.matches(step) or (
                goal.when.kind is not None and self.consumed_kind(run, event) != goal.when.kind
            ):
                continue
            for candidate in run.sent:
                if (
                    candidate.channel in channels
                    and goal.matches_message(candidate.message)
                    and self.can_break_link(goal, event, channels[candidate.channel])
                ):
                    sent = (
                        z3.BoolVal(True, self.context)
                        if candidate.sent_by is None
                        else z3.And(
                            included[candidate.sent_by], position[candidate.sent_by] < position[e]
                        )
                    )
                    in_flight = z3.BoolVal(True, self.context)
                    # Event `e` may itself drop the message, by taking its link down.
                    if candidate.removed_by is not None and candidate.removed_by != e:
                        in_flight = z3.Or(
                            z3.Not(included[candidate.removed_by]),
                            position[e] < position[candidate.removed_by],
                        )
                    yield z3.And(included[e], sent, in_flight)

    def consumed_kind(self, run: RecordedRun, event: RunEvent) -> str | None:
        """Return the kind of message that the event consumed, if any."""
        return None if event.consumed is None else kind(run.sent[event.consumed].message)

    def can_break_link(self, goal: InFlight, event: RunEvent, channel: tuple[str, str]) -> bool:
        """Return whether the event may break the link that the goal needs to fail.

        The goal may name that link, or mean the link of `channel`. If no link needs to fail, return
        True. For a migration, True is only a guess: the order of events decides which link it
        breaks.
        """
        step = self.model.steps[event.step]
        links = [
            *((channel,) if goal.on_failing_link else ()),
            *((goal.when.link,) if goal.when.link is not None else ()),
        ]
        if step.action == "link-down":
            return all({*dict(step.arguments)["link"].split("–")} == {*ends} for ends in links)
        # Any other step can break only a link of the broker that acts.
        return all(dict(step.arguments).get("broker") in ends for ends in links)

    def same_timestamp_formulas(
        self, reorderings: Reorderings, goal: SameTimestamp
    ) -> Iterator[z3.BoolRef]:
        """Yield a formula for each way in which one broker can receive both of the goal's messages.

        The two messages must have the same sequence number t. A final formula accepts any swap of
        two events, since a new order may produce new messages.
        """
        run, _, included, position = reorderings
        arrivals: dict[tuple[str, int], list[tuple[str, int]]] = {}  # (broker, t): (kind, event)
        for e, event in enumerate(run.events):
            step = self.model.steps[event.step]
            to = dict(step.arguments).get("to", "")
            if step.action == "deliver" and to in self.layout.broker and event.consumed is not None:
                message = run.sent[event.consumed].message
                if kind(message) not in goal.kinds:
                    continue
                for subscriber, t in sequence_numbers(message):
                    if subscriber == goal.subscriber:
                        arrivals.setdefault((to, t), []).append((kind(message), e))
        for deliveries in arrivals.values():
            for first, e in deliveries:
                yield from (
                    z3.And(included[e], included[f])
                    for second, f in deliveries
                    if (first, second) == goal.kinds
                )
        if len(position) > 1:  # the formula: some two events are swapped
            yield z3.Or(
                *(
                    position[e] > position[f]
                    for e in range(len(position))
                    for f in range(e + 1, len(position))
                )
            )

    # ---- solving ---------------------------------------------------------------------------------

    def minimal_order(self, reorderings: Reorderings) -> list[int] | None:
        """Return an ordering with the fewest events, or None if Z3 finds none in time."""
        _, solver, included, position = reorderings
        if solver.check() != z3.sat:
            return None
        best = solver.model()
        # Ask for a solution with fewer events than `best`, until there is none.
        while True:
            size = sum(
                z3.is_true(best.eval(literal, model_completion=True)) for literal in included
            )
            solver.push()
            solver.add(z3.PbLe([(literal, 1) for literal in included], size - 1))
            better = size > 0 and solver.check() == z3.sat
            if better:
                best = solver.model()
            solver.pop()
            if not better:
                break
        chosen = [
            e
            for e, literal in enumerate(included)
            if z3.is_true(best.eval(literal, model_completion=True))
        ]
        return sorted(chosen, key=lambda e: best.eval(position[e], model_completion=True).as_long())

    def block_prefix(self, reorderings: Reorderings, order: list[int]) -> None:
        """Block every ordering that starts with `order`, up to swaps of independent events."""
        run, solver, included, position = reorderings
        # To count as different, an ordering must omit one of these events, swap two that touch the
        # same part of the state, or put another event before the last of them.
        differs: list[z3.BoolRef] = [z3.Not(included[e]) for e in order]
        for i, e in enumerate(order):
            differs += [
                position[f] < position[e]
                for f in order[i + 1 :]
                if run.events[e].touched & run.events[f].touched
            ]
        others = [e for e in range(len(run.events)) if e not in order]
        differs += [
            z3.And(included[e], position[e] < position[order[-1]]) if order else included[e]
            for e in others
        ]
        solver.add(z3.Or(differs) if differs else z3.BoolVal(False, self.context))
