"""Shrink a failing random run to fewer nodes, steps and moves.

A step says "deliver from b1 to b2". Once a subscriber or a move is removed, that link carries other
messages, and the failure's race may end differently. That is why a schedule records the messages
too. If the failure vanishes anyway, random schedules of the same moves are tried.

Each candidate schedule is executed, skipping disabled steps. The budget counts steps, not seconds,
so the result is the same on every machine. Many subscribers count as a burst here too.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import lru_cache
from itertools import combinations, pairwise
from math import inf
from operator import indexOf
from random import Random
from typing import NamedTuple

from roamcheck.checker.support.halving import (
    BURST_COST,
    MIN_REPEATS,
    blocks,
    distinct_blocks,
    repeated,
)
from roamcheck.checker.support.interrupts import check_interrupt
from roamcheck.checker.support.winding_up import shrinking
from roamcheck.model.papers.layout import StrayTimer
from roamcheck.spec.messages import Frame

from .launcher import Launcher
from .network import RunningBrokers
from .runs import BrokerRun, Placement, RunStep, Setup, is_move, verb
from .steps import CACHED_STEPS
from .universe import PUBLISHERS

STEP_BUDGET = 300_000  # per run; only a failure that needs a large network uses it up
# A schedule with more moves and faults than this is shrunk only by LONG_EDITS. If its failure is an
# overflow, nearly every shorter schedule passes, so the other edits would waste the budget. A run
# of 30 moves stays below this.
LONG = 64
LONG_STEP_BUDGET = 150_000
LAST_MOVES = (1, 4, 16)  # the numbers of moves that `last_moves` tries to keep
SUBSCRIBERS_PER_STEP = 4  # in a burst, this many subscribers add 1 to a step's cost
RANDOM_SCHEDULES = 4  # per candidate, once nothing else makes progress
RANDOM_STEP_BUDGET = 6_000
DELAYS = (0, 0, 1, 2, 4, 30, 30)  # choices for the number of steps before a move
# How many steps the schedule of an endless run keeps after its last move. Each candidate runs on to
# the step limit, so keeping all steps would make schedules grow.
KEPT_FINAL_STEPS = 40
MAX_REMEMBERED_STEPS = 100_000  # bounds the cache, since the budget ignores skipped steps


class ScheduleStep(NamedTuple):
    """A step and its message, by which the step can be repeated in a slightly different run."""

    step: RunStep
    message: tuple[str, ...] = ()  # see `message_label`; empty if it takes none from a channel
    at_rest: bool = False  # whether this is a move that waits for quiescence


class Schedule(NamedTuple):
    setup: Setup
    steps: Sequence[ScheduleStep]
    tail: Sequence[ScheduleStep] = ()  # an endless run's remaining steps, for `blame.py`

    def choices(self) -> list[int]:
        """Return the positions of the environment's steps."""
        return [k for k, each in enumerate(self.steps) if is_choice(each.step)]

    def key(self) -> Hashable:
        """Return a cache key. It keeps the order of the nodes, which affects the schedule."""
        tables = self.setup.parents, self.setup.subscribers, self.setup.publishers
        return tuple(tuple(table.items()) for table in tables), tuple(self.steps)

    def is_long(self) -> bool:
        return len(self.choices()) > LONG

    def without(self, positions: Iterable[int]) -> Schedule:
        dropped = set(positions)
        return self._replace(steps=[each for k, each in enumerate(self.steps) if k not in dropped])

    def size(self) -> tuple[int, ...]:
        """Return what shrinking minimizes, the most important first."""
        setup = self.setup
        choices = [self.steps[k] for k in self.choices()]
        return (
            len(choices),
            len(setup.parents),
            len(setup.subscribers),
            len(setup.publishers),
            sum(len(placement.filters) for placement in setup.subscribers.values()),
            sum(each.step[0] == "crash" for each in choices),
            sum(not each.at_rest for each in choices),
            len(self.steps),
        )


class Reproduction(NamedTuple):
    """A candidate's run that shows the same failure, with the steps that it actually took."""

    run: BrokerRun
    schedule: Schedule


class Attempt(NamedTuple):
    cost: int  # in steps
    found: Reproduction | None = None


def shrink(
    launcher: Launcher, run: BrokerRun, accepts: Callable[[Schedule], bool] = lambda schedule: True
) -> tuple[BrokerRun, list[int]]:
    """Return a small run with the same failure, and the indices of its moves made at quiescence.

    A smaller schedule is adopted only if `accepts` returns True.
    """
    shrinker = Shrinker(launcher, run, accepts)
    with shrinking():
        shrinker.minimize()
        shrinker.compact_names()
    return shrinker.run, [k for k, each in enumerate(shrinker.best.steps) if each.at_rest]


@lru_cache(CACHED_STEPS)  # the edits ask about every step of every candidate
def is_choice(step: RunStep) -> bool:
    """Return whether the environment takes the step: a move, a loss or an early retransmission."""
    return is_move(step) or verb(step) in ("lose", "repeat")


def fault_free_start(run: BrokerRun) -> int:
    """Return the number of steps through the last move, loss or early retransmission."""
    return max((k for k, step in enumerate(run.steps, 1) if is_choice(step)), default=0)


def message_label(message: object) -> tuple[str, ...]:
    """Return a message's type, subscriber and event. Its other fields change with the network."""
    if isinstance(message, Frame):
        message = message.message
    names = (str(getattr(message, field, "")) for field in ("subscriber", "event"))
    return type(message).__name__, *names


class RecordingBrokers(RunningBrokers):
    """A network that records each step's message, so that `schedule` needs no second run."""

    def __init__(self, launcher: Launcher, setup: Setup, max_steps: int | None = None) -> None:
        super().__init__(launcher.rules, launcher.checks, setup, max_steps)
        # Before each step: its channel's contents, and whether the network was quiescent. Messages
        # are labelled later, since only a failing run needs labels.
        self.before: list[tuple[Sequence[object], bool]] = []

    def take(self, step: RunStep) -> bool:
        channel = self.value(step[1:]) if step[0] in ("deliver", "lose") else ()
        was_at_rest = not self.enabled
        if not super().take(step):
            return False
        self.before.append((channel, was_at_rest))
        return True

    def settle_skipping_cycles(self) -> None:
        """Do what `settle()` does, but copy the steps of a cycle instead of executing them again.

        A pass of round robin depends only on the slots and the order of the enabled steps. Once
        both recur, the steps in between repeat until `settle` gives up, and their states have
        already been checked. The state is saved at doubling intervals, as in Brent's algorithm.

        A variant executes every step, since its guards watch each call, and since its timers fire
        only in some passes. So does a run with a `follower`, which has a state of its own.
        """
        first = start = len(self.steps)
        limit = first + self.patience()
        saved = None

        def skip_cycles() -> bool:
            nonlocal start, saved
            length = len(self.steps)
            if (self.enabled, self.slots) == saved:
                repeats = (limit - length - 1) // (length - start)  # `settle` takes the last pass
                self.steps += self.steps[start:] * repeats
                self.before += self.before[start:] * repeats
                saved = None
            elif length - first > 2 * (start - first):
                start, saved = length, (self.enabled.copy(), self.slots.copy())
            return False

        # `settle` calls `inject_fault` before each pass.
        is_watched = self.layout.is_variant or self.follower is not None
        self.settle(inject_fault=None if is_watched else skip_cycles)

    def schedule(self, run: BrokerRun) -> Schedule:
        steps = []
        for step, (channel, was_at_rest) in zip(run.steps, self.before, strict=False):
            message = message_label(channel[0]) if channel else ()
            steps.append(ScheduleStep(step, message, was_at_rest and is_move(step)))
        is_endless = run.failure is not None and run.failure.is_suspected
        kept = fault_free_start(run) + KEPT_FINAL_STEPS if is_endless else len(steps)
        return Schedule(run.setup, steps[:kept], steps[kept:])


def schedule_of(launcher: Launcher, run: BrokerRun) -> Schedule:
    """Return the run's schedule, by replaying the run to record its messages."""
    network = RecordingBrokers(launcher, run.setup)
    for step in run.steps:
        network.take(step)
    return network.schedule(run)


# ---- schedules -----------------------------------------------------------------------------------


def follow_messages(network: RunningBrokers, schedule: Schedule) -> None:
    """Take the schedule's steps, so that each handles the message that was recorded for it."""
    for each in schedule.steps:
        if network.is_over:
            return
        follow_step(network, each)


def follow_step(network: RunningBrokers, scheduled: ScheduleStep) -> None:
    """Take the step, after delivering the messages ahead of the scheduled message.

    Do nothing if that message is not in the channel.
    """
    step, message, at_rest = scheduled
    if at_rest:
        network.settle()
    if message:
        try:  # search lazily: the message is usually first in a long queue
            earlier = indexOf(map(message_label, network.value(step[1:])), message)
        except ValueError:
            return
        for _ in range(earlier):
            if not network.is_over:
                network.take(("deliver", *step[1:]))
    if not network.is_over:
        network.take(step)


def follow_moves(network: RunningBrokers, schedule: Schedule, random: Random) -> None:
    """Take the environment's steps, with random steps of the protocol between them."""
    for k in schedule.choices():
        step = schedule.steps[k].step
        delay = random.choice(DELAYS)
        for waited in range(2 * max(DELAYS)):
            is_due = waited >= delay or not network.enabled
            if network.is_over or (is_due and network.take(step)) or not network.enabled:
                break
            network.take(random.choice(network.enabled))
        if network.is_over:
            return
    network.settle(random.randrange)


class Shrinker:
    """Holds the smallest failing `run` so far, and its schedule `best`."""

    def __init__(
        self, launcher: Launcher, run: BrokerRun, accepts: Callable[[Schedule], bool]
    ) -> None:
        assert run.failure is not None
        self.launcher = launcher
        self.accepts = accepts
        self.kind = run.failure.kind()
        self.random = Random(0)
        self.random_schedules = 0
        self.run = run
        self.best = schedule_of(launcher, run)
        self.budget = STEP_BUDGET - len(self.best.steps)
        # A cache, since each phase of `minimize` first retries the previous phase's last
        # candidates.
        self.attempts: dict[Hashable, Attempt] = {}
        self.remembered_steps = 0

    def minimize(self) -> None:
        assert self.run.failure is not None
        # Most failures concern one subscriber, and every later candidate is cheaper without others.
        culprit = dict(self.run.failure.violation.values).get("subscriber")
        self.improve(without_subscribers(self.best, self.best.setup.subscribers.keys() - {culprit}))
        if self.has_burst() and len(self.best.setup.subscribers) >= MIN_REPEATS:
            self.apply([last_moves])
        if self.best.is_long():
            self.budget = LONG_STEP_BUDGET
            self.apply(LONG_EDITS)
            if self.best.is_long():
                return
            self.budget = LONG_STEP_BUDGET
        self.apply(SCENARIO_EDITS)
        remaining = self.budget
        self.budget = min(remaining, RANDOM_STEP_BUDGET)
        self.random_schedules = RANDOM_SCHEDULES
        self.apply(SCENARIO_EDITS)
        self.random_schedules = 0
        self.budget = remaining
        self.apply((fewer_races, fewer_steps, *SCENARIO_EDITS))

    def has_burst(self) -> bool:
        """Return whether `best` tests a user's protocol with many equal moves or subscribers."""
        if self.launcher.hunt.config.variant is None:
            return False
        if len(self.best.setup.subscribers) >= MIN_REPEATS:
            return True
        return bool(repeated(self.best.steps[k].step[0] for k in self.best.choices()))

    def cuts(
        self, positions: Callable[[], list[int]], sampled_above: float = inf
    ) -> Iterator[Sequence[int]]:
        if self.has_burst() and not self.best.is_long():
            return distinct_blocks(positions, lambda k: self.best.steps[k].step[0])
        return blocks(positions, sampled_above)

    def apply(self, edits: Sequence[Edit]) -> None:
        """Repeat the edits until none helps, or the budget is spent."""
        previous = None
        while previous is not self.best:
            previous = self.best
            for edit in edits:
                for candidate in edit(self):
                    if self.budget <= 0:
                        return
                    self.improve(candidate)

    def improve(self, candidate: Schedule) -> None:
        """Adopt the candidate if it still fails, and is smaller."""
        for random in (None, *[self.random] * self.random_schedules):
            found = self.reproduce(candidate, random)
            if found and found.schedule.size() < self.best.size() and self.accepts(found.schedule):
                self.run, self.best = found
                return

    def reproduce(self, schedule: Schedule, random: Random | None = None) -> Reproduction | None:
        """Run the schedule, charge the budget, and return the reproduced failure or None.

        Cached attempts are charged too, so the cache cannot change the result.
        """
        check_interrupt()
        attempt = self.remembered(schedule) if random is None else self.execute(schedule, random)
        # Steps are slower with many subscribers.
        crowding = len(schedule.setup.subscribers) // SUBSCRIBERS_PER_STEP
        self.budget -= attempt.cost * (BURST_COST + crowding if self.has_burst() else 1)
        return attempt.found

    def remembered(self, schedule: Schedule) -> Attempt:
        key = schedule.key()
        attempt = self.attempts.get(key)
        if attempt is None:
            if self.remembered_steps > MAX_REMEMBERED_STEPS:
                self.attempts.clear()
                self.remembered_steps = 0
            attempt = self.attempts[key] = self.execute(schedule, None)
            self.remembered_steps += len(schedule.steps)
        return attempt

    def execute(self, schedule: Schedule, random: Random | None) -> Attempt:
        try:
            network = RecordingBrokers(self.launcher.memoized, schedule.setup)
            if random is None:
                follow_messages(network, schedule)
            else:
                follow_moves(network, schedule, random)
            network.settle_skipping_cycles()
        except StrayTimer:  # the variant names a node that the candidate has removed or renamed
            return Attempt(len(schedule.steps) + 1)
        cost = len(network.steps) + len(schedule.setup.parents)
        name, _ = self.kind
        if name not in network.failures or network.failures[name].kind() != self.kind:
            return Attempt(cost)
        run = network.run().led_by(name)
        taken = network.schedule(run)
        return Attempt(cost + len(taken.steps), Reproduction(run, taken))

    def compact_names(self) -> None:
        """Number each kind of name from 1, unless the failure depends on the names."""
        setup = self.best.setup
        events = [event for action, _, event in self.run.steps if action == "publish"]
        for names in (setup.parents, setup.subscribers, setup.publishers, events):
            # Keep the alphabetical order of the names ("b10" precedes "b2"), since tables are
            # sorted by name.
            compact = sorted(f"{name[0]}{number}" for number, name in enumerate(names, 1))
            renaming = dict(zip(sorted(names), compact, strict=True))
            if names is events and len(events) > 9:  # sorted names would read e1, e19, e38, …
                renaming = {event: f"e{number}" for number, event in enumerate(events, 1)}
            found = self.reproduce(renamed(self.best, renaming))
            if found and self.accepts(found.schedule):
                self.run, self.best = found


# ---- edits ---------------------------------------------------------------------------------------

# An edit yields candidates. It rereads `best` each time, since a candidate may have been adopted.
Edit = Callable[[Shrinker], Iterator[Schedule]]


def fewer_subscribers(shrinker: Shrinker) -> Iterator[Schedule]:
    """Yield schedules without some subscribers. Try each subscriber, unless that costs too much."""
    affordable = MIN_REPEATS if len(shrinker.best.choices()) >= MIN_REPEATS else LONG
    sampled_above = affordable if shrinker.has_burst() else inf
    for block in blocks(lambda: [*shrinker.best.setup.subscribers], sampled_above):
        yield without_subscribers(shrinker.best, block)


def fewer_choices(shrinker: Shrinker) -> Iterator[Schedule]:
    for block in shrinker.cuts(lambda: shrinker.best.choices(), sampled_above=LONG):
        yield shrinker.best.without(block)


def fewer_kinds(shrinker: Shrinker) -> Iterator[Schedule]:
    """Yield schedules without the moves of one kind, or of one node.

    This suits a long run, in which no contiguous block of moves can be dropped. The first try drops
    all such moves. It repeats the other moves instead, since the failure may just need a high
    counter. The second try keeps the last such move.
    """
    schedule = shrinker.best
    words = Counter(word for k in schedule.choices() for word in schedule.steps[k].step[:2])
    for word, _ in words.most_common():
        schedule = shrinker.best
        alike = [k for k in schedule.choices() if word in schedule.steps[k].step[:2]]
        if alike:
            others = schedule.without(alike).steps
            moves = (each.step for each in others if is_move(each.step))
            # An event is published only once.
            again = [ScheduleStep(move, at_rest=True) for move in moves if move[0] != "publish"]
            yield schedule._replace(steps=[*others, *again])
        if len(alike) > 1 and shrinker.best is schedule:
            yield schedule.without(alike[:-1])


def fewer_pairs(shrinker: Shrinker) -> Iterator[Schedule]:
    """Yield schedules without a pair of one node's moves, since the two may cancel out."""
    schedule = shrinker.best
    choices = schedule.choices()
    if shrinker.has_burst():  # a burst has too many pairs, so try only its last moves
        choices = choices[-MIN_REPEATS:]
    for pair in combinations(choices, 2):
        first, second = (schedule.steps[k].step for k in pair)
        if shrinker.best is schedule and first[0] != second[0] and second[1] in first:
            yield schedule.without(pair)


def fewer_brokers(shrinker: Shrinker) -> Iterator[Schedule]:
    """Yield schedules with a broker merged into another, first the brokers that no move names."""

    def bystanders() -> list[str]:
        schedule = shrinker.best
        named = {name for k in schedule.choices() for name in schedule.steps[k].step}
        return [b for b, parent in schedule.setup.parents.items() if parent and b not in named]

    for block in blocks(bystanders):
        schedule = shrinker.best
        for b in block:
            schedule = renamed(schedule, {b: str(schedule.setup.parents[b])})
        yield schedule
    for b in [*shrinker.best.setup.parents]:
        schedule = shrinker.best
        parents = schedule.setup.parents
        if parent := parents[b]:
            others = [parent]
        else:  # a leader's tree can be grafted onto another one
            others = [other for other in parents if b not in path_to_leader(parents, other)]
        for other in others:
            if shrinker.best is schedule:
                yield renamed(schedule, {b: other})


def later_starts(shrinker: Shrinker) -> Iterator[Schedule]:
    """Yield schedules in which some moves are replaced by their effect on the initial network."""
    for block in shrinker.cuts(lambda: shrinker.best.choices()):
        candidate = started_after(shrinker.best, block)
        if candidate.setup != shrinker.best.setup:
            yield candidate


def last_moves(shrinker: Shrinker) -> Iterator[Schedule]:
    """Yield schedules that keep only the last few moves. The initial network is changed as if the
    earlier moves had happened.

    A failure may need a burst's many subscribers but not its many moves. The other edits would
    spend the budget on a few such long candidates.
    """
    for kept in LAST_MOVES:
        schedule = shrinker.best
        if len(schedule.choices()) > kept:
            yield started_after(schedule, schedule.choices()[:-kept])


def started_after(schedule: Schedule, positions: Sequence[int]) -> Schedule:
    setup = schedule.setup
    dropped = [*positions]
    for k in positions:
        action, subject, _ = step = schedule.steps[k].step
        setup = after_move(setup, step)
        if action == "attach":
            journey = (("detach", subject), ("attach", subject))
            dropped += [j for j in range(k) if schedule.steps[j].step[:2] in journey]
    return schedule.without(dropped)._replace(setup=setup)


def simpler_clients(shrinker: Shrinker) -> Iterator[Schedule]:
    """Yield schedules without a publisher or a filter, or with a subscriber made a publisher."""
    for s, (home, _) in shrinker.best.setup.subscribers.items():
        schedule = shrinker.best
        unused = [p for p in PUBLISHERS if p not in schedule.setup.publishers]
        actions = {each.step[0] for each in schedule.steps if each.step[1] == s}
        if home and unused and "publish" in actions and not actions & {"subscribe", "unsubscribe"}:
            setup = replace(schedule.setup, publishers={**schedule.setup.publishers, s: home})
            yield renamed(without_subscribers(Schedule(setup, schedule.steps), [s]), {s: unused[0]})
    for p in [*shrinker.best.setup.publishers]:
        setup = shrinker.best.setup
        others = {other: b for other, b in setup.publishers.items() if other != p}
        yield shrinker.best._replace(setup=replace(setup, publishers=others))
        for other in others:
            yield renamed(shrinker.best, {p: other})
    for s, placement in shrinker.best.setup.subscribers.items():
        for f in placement.filters:
            setup = after_move(shrinker.best.setup, ("unsubscribe", s, f))
            yield shrinker.best._replace(setup=setup)


def milder_faults(shrinker: Shrinker) -> Iterator[Schedule]:
    """Replace a crash by the failure of one link, if the hunt has such moves."""
    kinds = shrinker.launcher.hunt.kinds
    schedule = shrinker.best
    for k in schedule.choices():
        action, b, _ = schedule.steps[k].step
        if action == "crash" and "link-down" in kinds:
            for other in schedule.setup.parents:
                if other != b and shrinker.best is schedule:
                    steps = [*schedule.steps]
                    steps[k] = steps[k]._replace(step=("link-down", b, other))
                    yield schedule._replace(steps=steps)


def fewer_races(shrinker: Shrinker) -> Iterator[Schedule]:
    """Yield schedules in which more moves wait for quiescence, so fewer states need checking."""

    def racing() -> list[int]:
        steps = shrinker.best.steps
        return [k for k, each in enumerate(steps) if is_move(each.step) and not each.at_rest]

    for block in shrinker.cuts(racing, sampled_above=0 if shrinker.best.is_long() else LONG):
        steps = [*shrinker.best.steps]
        for k in block:
            steps[k] = steps[k]._replace(at_rest=True)
        yield shrinker.best._replace(steps=steps)


def fewer_steps(shrinker: Shrinker) -> Iterator[Schedule]:
    """Yield schedules that each postpone one protocol step, such as delivery on one link.

    The step is removed wherever it occurs in the schedule.
    """
    for link in dict.fromkeys(each.step for each in shrinker.best.steps):
        if not is_choice(link):
            schedule = shrinker.best
            yield schedule.without(k for k, each in enumerate(schedule.steps) if each.step == link)


SCENARIO_EDITS: tuple[Edit, ...] = (
    fewer_subscribers,
    fewer_choices,
    fewer_brokers,
    later_starts,
    fewer_pairs,
    simpler_clients,
    milder_faults,
)
# `fewer_races` comes early, since a failure without races survives more of the other edits.
LONG_EDITS: tuple[Edit, ...] = (
    fewer_subscribers,
    fewer_races,
    fewer_brokers,
    fewer_kinds,
    simpler_clients,
    fewer_choices,
)


def without_subscribers(schedule: Schedule, names: Collection[str]) -> Schedule:
    kept = {s: at for s, at in schedule.setup.subscribers.items() if s not in names}
    return schedule._replace(setup=replace(schedule.setup, subscribers=kept))


def renamed(schedule: Schedule, names: Mapping[str, str]) -> Schedule:
    """Return the schedule with these names replaced. Nodes that get the same name are merged."""

    def new(name: str) -> str:
        return names.get(name, name)

    def kept[T](nodes: Mapping[str, T]) -> list[tuple[str, T]]:
        unchanged = {name: value for name, value in nodes.items() if name not in names}
        merged = {new(name): value for name, value in nodes.items()} | unchanged
        return sorted(merged.items(), key=lambda item: int(item[0][1:]))

    old = schedule.setup
    setup = replace(
        old,
        parents={b: parent and new(parent) for b, parent in kept(old.parents)},
        subscribers={s: Placement(b and new(b), f) for s, (b, f) in kept(old.subscribers)},
        publishers={p: b and new(b) for p, b in kept(old.publishers)},
    )
    steps = [
        ScheduleStep((action, new(u), new(v)), tuple(map(new, message)), at_rest)
        for (action, u, v), message, at_rest in schedule.steps
        if new(u) != new(v) or u == v  # a node's timer may run for the node itself
    ]
    return Schedule(setup, steps)


def path_to_leader(parents: Mapping[str, str | None], b: str) -> list[str]:
    path = [b]
    while parent := parents[path[-1]]:
        path.append(parent)
    return path


def after_move(setup: Setup, step: RunStep) -> Setup:
    """Return an initial network that roughly equals `setup` after the move."""
    action, u, v = step
    parents = dict(setup.parents)
    subscribers = dict(setup.subscribers)
    publishers = dict(setup.publishers)
    match action:
        case "attach" if u in publishers:
            publishers[u] = v
        case "attach" | "detach" if u in subscribers:
            subscribers[u] = subscribers[u]._replace(broker=v or None)
        case "subscribe" | "unsubscribe":
            filters = set(subscribers[u].filters)
            filters = filters | {v} if action == "subscribe" else filters - {v}
            subscribers[u] = subscribers[u]._replace(filters=tuple(sorted(filters)))
        case "link-down":
            parents |= {b: None for b in (u, v) if parents[b] in (u, v)}
        case "crash":
            parents |= {b: None for b, parent in parents.items() if u in (b, parent)}
        case "migrate" | "merge" if u not in path_to_leader(parents, v):
            path = path_to_leader(parents, u)
            if action == "merge" and path[-1] not in path_to_leader(parents, v):
                parents |= {parent: child for child, parent in pairwise(path)}
            parents[u] = v
    return replace(setup, parents=parents, subscribers=subscribers, publishers=publishers)
