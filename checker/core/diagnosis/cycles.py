"""Find a repeatable cycle of steps that enlarges the state, to explain why a search does not end.

A uniformly random run hardly ever repeats a sequence of steps. So after a random start, each sample
run picks its steps by fixed priorities, or round-robin. If the model's control flow has finitely
many states, the steps then become periodic, even as the data grows.

The cycle is then *pumped*: executed again and again. The model is proved infinite only if an
iteration leaves the nodes unchanged and the queues longer, as in the Karp-Miller construction. A
growing counter may have a distant bound, so its growth is reported but proves nothing.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from itertools import cycle, groupby, pairwise
from random import Random
from time import thread_time
from typing import Any

from roamcheck.checker.core.results.replay import Execution
from roamcheck.checker.counterexamples.presenter.presenter import NodePresenter, presenter_class
from roamcheck.checker.counterexamples.traces.elapsed import is_tick
from roamcheck.checker.counterexamples.traces.execution import execute_step
from roamcheck.checker.counterexamples.traces.trace import TraceStep
from roamcheck.checker.engines.memoized.memo_tables import MemoTables, Row
from roamcheck.checker.hooks import NetworkHooks
from roamcheck.checker.verdicts.diagnosis import Diagnosis, GrowingCycle
from roamcheck.model.compiler.layout import state_runtime
from roamcheck.model.interface import Disabled, Model, Slot, State, Step, fire
from roamcheck.model.network import ALL, Network, network_runtime
from roamcheck.nodes.errors import RebuildModel
from roamcheck.nodes.values.identity import identity, is_same

from .deadline import Deadline, OutOfTime
from .growth import GrownPart, diagnosis_of
from .parts import Parts
from .sizes import fault_of
from .unmarked import lines_to_mark

BATCHES = 4
RUNS_PER_BATCH = 16
MAX_RANDOM_START = 24  # steps
CHECKPOINTS = (16, 32, 64, 128, 256, 512, 1024)  # the lengths at which a run is tested for a period
FIRST_ITERATIONS = 12
MAX_ITERATIONS = 1_024  # enough to hit a limit of 1,000, which users' code may well have
# Fewer iterations are no evidence of growth, unless the state has become too large to go on.
MIN_ITERATIONS = 100
MAX_ADDED_SIZE = 20_000  # a value that doubles in every step must not exhaust the memory
# The most connections from a node to one peer. Each adds steps to the model, and forces a rebuild.
MAX_CONNECTIONS = 24
STEPS_PER_SIZE_TEST = 4  # measuring the size of a state is slow
ITERATIONS_PER_SIZE_TEST = 32
SIZE_PER_STEP = 1_000  # measuring a state of this size is charged as one step
STEPS_PER_EVALUATION = 4  # running a handler costs more than looking up its result
# CPU time is limited too, since a handler may get much slower as its node grows, for example a
# linearizability check (`History`) of many calls that never returned.
MAX_CPU_SECONDS = 10
NUMBERING = ("connection", "lane")  # the arguments by which a step names one of several connections


class OutOfSteps(Exception):
    """The budget is spent."""


@dataclass
class Budget:
    """The number of steps that the sample runs may still take, across rebuilds of the model."""

    steps: int
    deadline: Deadline
    # At this CPU time the steps count as spent, and the diagnosis goes on with what it has.
    cut_off: float = field(default_factory=lambda: thread_time() + MAX_CPU_SECONDS)

    def spend(self, steps: int) -> None:
        self.deadline.check()
        self.steps -= steps
        if thread_time() >= self.cut_off:
            self.steps = min(self.steps, -1)
        if self.steps < 0:
            raise OutOfSteps


@dataclass(frozen=True)
class Candidate:
    """A cycle of steps that has enlarged the state for a few iterations, but is unconfirmed."""

    stem: Execution  # the path to the cycle's first state
    steps: tuple[int, ...]
    states: list[State]  # the state before each iteration, and after the last iteration
    part: GrownPart
    is_endless: bool
    iterations: tuple[int, ...] = ()  # the steps of all iterations, if the iterations differ

    @property
    def key(self) -> tuple[frozenset[int], str]:
        return frozenset(self.steps), self.part.name


class BriefPresenter(NodePresenter):
    """Describes a step with only its message's kind, since the content may vary by iteration."""

    def headline(self, step: TraceStep) -> str:
        if step.action == "act" and not isinstance(step.message, str):
            return f"{step.arguments['node']} performs action {self.format_message(step.consumed)}"
        plain = presenter_class(state_runtime(step.before))
        return NetworkHooks.of(self.network).presenter(plain)(describe=self.describe).headline(step)


class CycleSearch:
    """A search for a growing cycle, by sample runs on one build of a model."""

    def __init__(self, model: Model, network: Network, budget: Budget) -> None:
        self.model = model
        self.network = network
        self.budget = budget
        self.tables = MemoTables(model)
        self.parts = Parts(model)
        self.rng = Random(0)
        self.connection_steps = deque(connection_steps(model))
        self.starts = [*filter(model.satisfies_constraints, model.initial_states)]
        self.max_size = MAX_ADDED_SIZE + 2 * self.parts.size(model.initial_states[0])
        self.evaluations = 0  # the handler calls already charged to the budget
        self.ended_runs = 0  # the number of runs that stopped finding new values
        self.longest_ended = 0  # the steps of the longest ended run
        self.run_length = 0  # the steps of the current run
        self.has_open_run = False  # whether a run or a cycle was given up before its end
        self.bounded: set[tuple[frozenset[int], str]] = set()  # keys of cycles that stopped growing
        self.growth: Execution | None = None  # some iterations of the cycle that `run` has returned

    def run(
        self, keep: Callable[[Diagnosis], None] | None = None
    ) -> tuple[GrowingCycle | None, int]:
        """Return (a growing cycle, 0), or else (None, the number of sample runs that ended).

        The number is 0 if too few runs ended, or a run was given up. `keep` is called with an early
        result: the first cycle that grows for `MIN_ITERATIONS`.
        """
        for _ in range(BATCHES if self.starts else 0):
            candidates = []
            try:
                for number in range(RUNS_PER_BATCH):
                    candidate = self.sample(takes_turns=number % 2 == 1, neglects=number % 4 == 0)
                    if candidate:
                        candidates.append(candidate)
                    if candidate and keep and (early := self.confirm(candidate, MIN_ITERATIONS)):
                        keep(Diagnosis(early))
                        keep = None
            except OutOfSteps:  # the last run was cut short, which matters if it was unusually long
                self.has_open_run |= self.run_length > 2 * self.longest_ended
            candidates.sort(key=lambda each: (not each.is_endless, len(each.steps)))
            for candidate in candidates:
                if candidate.key in self.bounded:
                    continue
                if found := self.confirm(candidate, MAX_ITERATIONS):
                    return found, 0
                if self.budget.steps < 0:
                    return None, 0
            if self.budget.steps < 0:
                break
        is_convincing = self.ended_runs >= RUNS_PER_BATCH // 2 and not self.has_open_run
        return None, self.ended_runs if is_convincing else 0

    # ---- sample runs -----------------------------------------------------------------------------

    def sample(self, takes_turns: bool, neglects: bool) -> Candidate | None:
        """Make one sample run. Return its growing cycle, or None if it ends or is given up.

        With `takes_turns`, steps are picked round-robin. With `neglects`, one node's connections
        are served last, so that they can pile up. That would hardly happen by chance.
        """
        rng = self.rng
        rank = [rng.random() for _ in self.model.steps]  # the lowest goes first
        if neglects and self.connection_steps:
            self.connection_steps.rotate()
            for index in self.connection_steps[0]:
                rank[index] += 1
        random_steps = rng.randrange(MAX_RANDOM_START)
        rows = [self.tables.encode(rng.choice(self.starts))]
        visited = {*rows}
        values = {*rows[0]}
        steps: list[int] = []
        last_new = 0  # the length of the run when a slot last took a new value
        while len(steps) <= 2 * last_new + CHECKPOINTS[0]:
            options = [item for item in self.successors(rows[-1]) if item[1] not in visited]
            is_random = len(steps) < random_steps
            options.sort(key=lambda item: rng.random() if is_random else rank[item[0]])
            chosen = next((item for item in options if self.is_allowed(item[1])), None)
            if chosen is None:
                break
            step, row = chosen
            steps.append(step)
            self.run_length = len(steps)
            rows.append(row)
            visited.add(row)
            if takes_turns:
                rank[step] = len(steps)
            if not values.issuperset(row):
                values.update(row)
                last_new = len(steps)
            is_due = len(steps) % STEPS_PER_SIZE_TEST == 0
            is_large = is_due and self.is_too_large(self.tables.state(row))
            if (is_large or len(steps) in CHECKPOINTS) and (found := self.candidate(steps, rows)):
                return found
            if is_large or len(steps) == CHECKPOINTS[-1]:
                self.has_open_run = True
                return None
        self.ended_runs += 1
        self.longest_ended = max(self.longest_ended, len(steps))
        return None

    def successors(self, row: Row) -> list[tuple[int, Row]]:
        found = []
        with self.tolerating_errors():
            for step, after in self.tables.transitions(row, quiescent=False):
                if after is not None:
                    found.append((step, after))
        evaluations = sum(self.tables.evaluated)
        self.budget.spend(1 + STEPS_PER_EVALUATION * (evaluations - self.evaluations))
        self.evaluations = evaluations
        return found

    def is_allowed(self, row: Row) -> bool:
        return self.model.satisfies_constraints(self.tables.state(row))

    def is_too_large(self, state: State) -> bool:
        with self.tolerating_errors():
            has_too_many = self.parts.most_connections(state) > MAX_CONNECTIONS
            return has_too_many or self.parts.size(state) > self.max_size
        return True

    @contextmanager
    def tolerating_errors(self) -> Iterator[None]:
        """Leave the block silently if the user's code raises. The real search reports errors."""
        try:
            yield
        except RebuildModel, MemoryError, OutOfSteps, OutOfTime:
            raise
        except Exception:
            self.has_open_run = True

    # ---- pumping ---------------------------------------------------------------------------------

    def candidate(self, steps: list[int], rows: list[Row]) -> Candidate | None:
        """Return the cycle that the second half of a run repeats, if it enlarges the state."""
        middle = len(steps) // 2
        tail = steps[middle:]
        if (period := period_of(tail)) is None:
            return self.renumbered_candidate(steps, rows)
        # Begin the cycle with a timeout if it has one, as a reader expects.
        actions = [self.model.steps[step].action for step in tail[:period]]
        offset = actions.index("timeout") if "timeout" in actions else 0
        loop = tuple(tail[offset : offset + period])
        if {*actions} == {"tick"}:
            return None
        states = [self.tables.state(rows[middle + offset])]
        if not self.pump(loop, states, FIRST_ITERATIONS, self.budget):
            return None
        if (part := self.grown(states)) is None:
            return None
        initial = self.model.initial_states.index(self.tables.state(rows[0]))
        stem = Execution(tuple(steps[: middle + offset]), initial)
        found = Candidate(stem, loop, states, part, self.is_endless(loop, states))
        return found if found.is_endless or found.key not in self.bounded else None

    def renumbered_candidate(self, steps: list[int], rows: list[Row]) -> Candidate | None:
        """Return a growing cycle that uses a different connection in each iteration, or None.

        Such a cycle cannot be pumped, since each connection has its own steps. So the iterations
        are taken from the run itself, once it exceeds `MAX_CONNECTIONS`.
        """
        if self.parts.most_connections(self.tables.state(rows[-1])) <= MAX_CONNECTIONS:
            return None
        tail = [unnumbered(self.model.steps[index]) for index in steps[len(steps) // 2 :]]
        if (period := period_of(tail)) is None:
            return None
        start = len(steps) - len(tail) // period * period
        states = [*map(self.tables.state, rows[start::period])]
        if (part := self.grown(states)) is None:
            return None
        initial = self.model.initial_states.index(self.tables.state(rows[0]))
        stem = Execution(tuple(steps[:start]), initial)
        loop = tuple(steps[start : start + period])
        return Candidate(
            stem, loop, states, part, is_endless=False, iterations=tuple(steps[start:])
        )

    def pump(
        self, loop: Sequence[int], states: list[State], iterations: int, budget: Budget
    ) -> bool:
        """Repeat `loop`, and append the state after each iteration to `states`.

        Return False if an iteration cannot be completed or leads to an earlier state. Return True
        after `iterations` iterations in all, or sooner if the state gets too large.
        """
        state = states[-1]
        seen = {*states}
        if self.is_too_large(state):
            return True
        with self.tolerating_errors():
            while len(states) <= iterations:
                for index in loop:
                    budget.spend(1)
                    after = fire(self.model, self.model.steps[index], state)
                    if isinstance(after, Disabled) or not self.model.satisfies_constraints(after):
                        return False
                    state = after
                if state in seen:
                    return False
                seen.add(state)
                states.append(state)
                if self.parts.most_connections(state) > MAX_CONNECTIONS:
                    break
                # Explosive growth shows early, so later tests may be further apart.
                if (
                    len(states) < ITERATIONS_PER_SIZE_TEST
                    or len(states) % ITERATIONS_PER_SIZE_TEST == 0
                ):
                    size = self.parts.size(state)
                    budget.spend(size // SIZE_PER_STEP)
                    if size > self.max_size:
                        break
            return True
        return False

    def grown(self, states: Sequence[State]) -> GrownPart | None:
        with self.tolerating_errors():
            part = self.parts.grown(states) if len(states) > 2 else None
            # Ignore a growing queue if the network has a `capacity`, which must stop it eventually.
            if part and (part.queue is None or self.network.capacity == ALL):
                return part
        return None

    def confirm(self, candidate: Candidate, max_iterations: int) -> GrowingCycle | None:
        """Pump a candidate further. Return it as a `GrowingCycle`, or None if its growth ends."""
        states = [*candidate.states]
        part: GrownPart | None = candidate.part
        if not candidate.is_endless:
            # Pumping has its own budget, since the sample runs may have spent all steps.
            granted = max(4 * MAX_ITERATIONS, 2 * MIN_ITERATIONS * len(candidate.steps))
            allowance = replace(self.budget, steps=granted)
            most = min(max_iterations, diagnosis_of(network_runtime(self.network)).max_iterations)
            try:
                goes_on = self.pump(candidate.steps, states, most, allowance)
            except OutOfSteps:
                goes_on = len(states) > MIN_ITERATIONS
                self.has_open_run = True
            self.budget.steps -= granted - allowance.steps
            part = self.grown(states) if goes_on else None
        if part is None:
            self.bounded.add(candidate.key)
            return None
        iterations = candidate.iterations or candidate.steps * min(len(states) - 1, MIN_ITERATIONS)
        self.growth = replace(candidate.stem, steps=candidate.stem.steps + iterations)
        steps = self.executed(candidate.steps, states[0])
        sentences = tuple(in_words(steps))
        found = GrowingCycle(
            part=part.name,
            adds=part.adds,
            steps=sentences,
            rounds=len(states) - 1,
            is_endless=candidate.is_endless,
            advice=self.advice(part, steps),
            path=part.path,
            length=len(sentences),
        )
        return self.with_counter_advice(found, states) if part.queue is None else found

    def with_counter_advice(self, found: GrowingCycle, states: Sequence[State]) -> GrowingCycle:
        """Add the advice to declare growing ints as `roamcheck.counter`, with the lines to edit.

        A check can replace counters by small numbers in the same order, such as 7 and 9 by 3 and 5.
        If that cannot help, return `found` as is.
        """
        network = self.network
        has_overlap = network.concurrent_moves != ALL
        if not network_runtime(network).supports_counters or not (has_overlap or network.may):
            return found
        rising = dict.fromkeys(self.parts.rising_numbers(states[len(states) // 2], states[-1]))
        if not any(found.part.startswith(f"attribute {name} ") for _, name in rising):
            return found
        lines = tuple(dict.fromkeys(line for each in rising for line in lines_to_mark(*each)))
        advice = "start it as a roamcheck.counter"
        if not lines:
            advice += "(0), called in __init__, in a handler or for a field of a frozen node"
        if not network.renumbers_counters:
            bound = "set concurrent_moves= without at_most="
            if network.is_scoped and network.on_rest is None:
                bound = "pass --concurrent-moves instead of --moves"
            advice = f"{bound}, and {advice}"
        advice = f"{found.advice} To cover numbers of any size, {advice}{':' if lines else '.'}"
        return replace(found, advice=advice, fixes=lines)

    def executed(self, loop: Sequence[int], state: State) -> list[TraceStep]:
        """Execute one iteration of `loop`, which must be possible, and return its trace steps."""
        presenter = BriefPresenter(describe=self.parts.message_kind, network=self.network)
        steps = []
        for number, index in enumerate(loop, 1):
            step = execute_step(presenter, self.model, number, index, state)
            assert isinstance(step, TraceStep)
            steps.append(step)
            state = step.after
        return steps

    def is_endless(self, loop: Sequence[int], states: Sequence[State]) -> bool:
        """Return whether these iterations prove that the cycle can be repeated forever.

        They do if only queues change, and each iteration is sure to receive the same messages as
        the last. A constraint spoils the proof, since it could exclude a longer queue. So does a
        clock tick, since it makes waiting messages overdue.
        """
        if self.model.constraints or any(is_tick(self.model.steps[index]) for index in loop):
            return False
        last_iteration = self.executed(loop, states[-2])
        for slot, values in enumerate(zip(*states[len(states) // 2 :], strict=True)):
            if all(is_same(values[0], value) for value in values):
                continue
            if slot not in self.parts.queues or not self.only_piles_up(
                slot, values, last_iteration
            ):
                return False
        return True

    def only_piles_up(self, slot: Slot, queues: Sequence[Any], steps: list[TraceStep]) -> bool:
        """Return whether a queue grows in a way that can go on forever.

        Each iteration must add the same messages, and find the same messages to receive. `queues`
        has the queue's content after each iteration, and `steps` is the last iteration.
        """
        contents = [[*map(identity, queue)] for queue in queues]
        counts = [*map(Counter, contents)]
        gain = counts[1] - counts[0]
        if not gain or any(before + gain != after for before, after in pairwise(counts)):
            return False
        taken = [identity(s.before[slot][0]) for s in steps if s.step.footprint.takes == slot]  # type: ignore[index]  # a queue
        if taken:  # the queued messages must repeat the sequence that an iteration takes
            return all(item == wanted for item, wanted in zip(contents[-1], cycle(taken)))
        is_unordered = self.network.order == "any"
        return is_unordered or all(new[: len(old)] == old for old, new in pairwise(contents))

    def advice(self, part: GrownPart, steps: Sequence[TraceStep]) -> str:
        """Return the fixes that apply to this cycle and this network."""
        if part.advice is not None:
            return part.advice
        fixes = []
        actions = {step.action for step in steps}
        has_move = any(fault_of(step.step) == "may" for step in steps)
        if part.queue is None:
            fixes.append("bound it in the model")
        elif part.queue in self.parts.connections:
            fixes.append("limit the dials")
        elif "timeout" in actions:
            fixes.append("limit the retries or rounds of the timer")
            fixes += diagnosis_of(network_runtime(self.network)).timer_advice
        else:
            fixes.append("limit what is sent")
        if has_move and self.network.at_most == ALL:
            is_lifted = self.network.is_scoped and self.network.on_rest is None
            fixes.append(f"limit the `may` moves with {'--moves' if is_lifted else 'at_most='}")
        if part.queue is not None:
            # A capacity below the initial queue lengths would exclude every execution.
            initial: Any = self.starts[0]
            capacity = max(2, *(len(initial[slot]) for slot in self.parts.queues))
            fixes.append(f"set capacity={capacity}, which gives a bounded verdict")
        elif self.network.constraint is None:
            fixes.append("add a constraint=, which gives a bounded verdict")
        else:
            fixes.append("make the constraint cover it")
        text = ", or ".join(fixes)
        return f"{text[0].upper()}{text[1:]}."


def period_of(items: Sequence[object]) -> int | None:
    """Return the length of the shortest sequence that `items` repeats at least twice."""
    return next((n for n in range(1, len(items) // 2 + 1) if items[n:] == items[:-n]), None)


def unnumbered(step: Step) -> tuple[object, ...]:
    """Return a step's action and arguments, without the number of its connection."""
    return step.action, *(item for item in step.arguments if item[0] not in NUMBERING)


def connection_steps(model: Model) -> list[list[int]]:
    """Return, for each node, the indices of the steps that handle one of its TCP connections."""
    by_node: dict[str, list[int]] = {}
    for index, step in enumerate(model.steps):
        arguments = dict(step.arguments)
        if step.action == "learn" or any(name in arguments for name in NUMBERING):
            by_node.setdefault(arguments.get("to") or arguments.get("node", ""), []).append(index)
    return [*by_node.values()]


def in_words(steps: Sequence[TraceStep]) -> Iterator[str]:
    """Yield a sentence for each step, and one for each stretch of ticks."""
    for ticks, group in groupby(steps, lambda step: is_tick(step.step)):
        if ticks:
            count = len([*group])
            yield "1 tick passes" if count == 1 else f"{count} ticks pass"
        else:
            yield from map(str, group)
