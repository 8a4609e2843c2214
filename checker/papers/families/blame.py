"""Decide whether a random run failed because of the user's change, or would have failed anyway.

A mutant is treated as a variant here. Running the same seed on the variant and the base would not
answer this, since one changed message alters all that follows. So the base takes the failing run's
schedule.

* If the base survives the schedule, it must also survive each shrunk version. Otherwise a rare bug
  of the variant would shrink to a simpler bug of the base.
* Only a failure of the same kind excuses the variant: a duplicated event does not excuse a lost
  one. The base is checked only for such failures, so that no other failure ends its run early.
* Finally, all schedules of the shrunk scenario are searched with the base. A failure there does not
  excuse the variant, which may have a second bug in the same scenario.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass, field
from functools import cache, cached_property, partial
from math import inf
from typing import Literal
from weakref import WeakKeyDictionary

from roamcheck.checker.families.findings import Failure
from roamcheck.checker.papers.variants.journal import Journal
from roamcheck.checker.papers.variants.linking import LinkedVariant
from roamcheck.checker.verdicts.failures import NO_EXCEPTION
from roamcheck.model.papers.scenario import Scenario

from .confirmation import BaseOutcome, base_outcome
from .launcher import Launcher
from .monitor import Checks
from .network import RunningBrokers
from .runs import BrokerRun, Setup
from .shrinking import (
    RecordingBrokers,
    Schedule,
    ScheduleStep,
    follow_step,
    message_label,
    schedule_of,
)

Blame = Literal["own", "inherited", "undecided"]
BLAMES: dict[BaseOutcome, Blame] = {
    "holds": "own",
    "lacks": "own",
    "survives": "own",
    "undecided": "undecided",
    "fails": "inherited",
}
# A variant that violates the property in a key is excused if the base violates any property in the
# value. For any other property, the base must violate that same property.
EXCUSES = {
    "eventual-delivery": ("delivered",),  # `excuses_of` treats an endless run separately
    "no-stranded-event": ("no-stranded-event", "delivered"),
    "no-routing-loop": ("no-routing-loop", "routing-converged"),
}


@dataclass
class BlamedRun:
    """A cache of a `Launcher`'s latest failing run, and of how the base does in that run.

    It must not refer to the `Launcher`, or that weak key of `LAST_BLAMED` would never be freed.
    """

    run: BrokerRun
    schedule: Callable[[], Schedule]
    journal: Journal | None = None
    # The base's outcomes. Failures for which `excuses_of` is equal share one entry.
    outcomes: dict[object, BaseOutcome] = field(default_factory=dict)

    @cached_property
    def base_violations(self) -> frozenset[str]:
        """The properties that the base must violate too, as far as we know without running it.

        If `journal` shows that the user's functions always returned the same as the originals, the
        base shares all of the run's violations. Otherwise the set is empty. It is also empty after
        an exception, and for an endless run, where the base gets its own step limit.
        """
        failures = self.run.failures
        if self.journal is None or any(
            f.is_suspected or f.property == NO_EXCEPTION for f in failures
        ):
            return frozenset()
        return frozenset([f.property for f in failures] if self.journal.matches_originals() else ())


LAST_BLAMED: WeakKeyDictionary[Launcher, BlamedRun] = WeakKeyDictionary()


def recorded_run(
    launcher: Launcher, draw: Callable[..., BrokerRun], waived: frozenset[str] = frozenset()
) -> BrokerRun:
    """Call `draw` and return its run. If the run fails, cache its schedule in `LAST_BLAMED`.

    Recording the schedule now saves repeating the run later, when the base must follow it.
    """
    variant = journalled_variant(launcher)
    networks: list[RecordingBrokers] = []  # `Hunter.run` may draw twice

    def start(setup: Setup, max_steps: int | None) -> RunningBrokers:
        if variant is not None:
            variant.journal = Journal()
        networks.append(RecordingBrokers(launcher, setup, max_steps))
        return networks[-1]

    launcher.start_recording = start
    try:
        run = draw(waived=waived)
        if run.failures:
            journal = None if variant is None else variant.journal
            schedule = cache(partial(networks[-1].schedule, run))
            LAST_BLAMED[launcher] = BlamedRun(run, schedule, journal)
        return run
    finally:
        launcher.start_recording = None
        if variant is not None:
            variant.journal = None


def journalled_variant(launcher: Launcher) -> LinkedVariant | None:
    """Return the variant if a shortcut may apply to it, else None.

    The shortcut compares the results of the user's functions with the originals', instead of
    running the base. It is not enough if a function in `clients` is replaced, since a `Ledger` then
    decides which events a subscriber must receive.
    """
    variant = launcher.hunt.config.variant
    if variant is None or variant.is_open or launcher.hunt.mutant is not None:
        return None
    if any(module == "clients" for module, _ in variant.replacements):
        return None
    linked = launcher.layout.algorithms
    return linked if isinstance(linked, LinkedVariant) else None


def own_failures(launcher: Launcher, run: BrokerRun) -> tuple[Failure, ...]:
    """Return the run's failures that the base does not show when it follows the run's schedule."""
    if not run.failures or not launcher.hunt.has_base:
        return ()
    return tuple(f for f in run.failures if run_outcome(launcher, run, f) != "fails")


def run_outcome(launcher: Launcher, run: BrokerRun, failure: Failure) -> BaseOutcome:
    """Return whether the base shows the same failure when it follows the run's schedule.

    The answers for the latest run are cached, since several stages of a hunt ask the same question.
    """
    blamed = LAST_BLAMED.get(launcher)
    if blamed is None or schedule_source(blamed.run) != schedule_source(run):
        schedule = schedule_of(launcher, run)
        blamed = LAST_BLAMED[launcher] = BlamedRun(run, lambda: schedule)
    is_checked = failure.property in launcher.base.checks.names
    excuses = excuses_of(failure)
    if is_checked and not blamed.base_violations.isdisjoint(excuses):
        return "fails"
    question = is_checked, excuses
    if question not in blamed.outcomes:
        blamed.outcomes[question] = schedule_outcome(launcher.base, failure, blamed.schedule())
    return blamed.outcomes[question]


def schedule_source(run: BrokerRun) -> object:
    """Return the data that determine a failing run's schedule, to tell if a cached one applies."""
    assert run.failure is not None
    return run.setup, run.steps, run.failure.is_suspected


def excuses_of(failure: Failure) -> tuple[str, ...]:
    name = failure.property
    return ("eventual-quiescence",) if failure.is_suspected else EXCUSES.get(name, (name,))


def blame_keeper(launcher: Launcher, run: BrokerRun) -> Callable[[Schedule], bool]:
    """Return a test of whether a shrunk schedule still puts the blame on the variant.

    The test runs the base on the schedule. The base must survive, or have the same outcome as in
    `run`.
    """
    failure = run.failure
    assert failure is not None
    allowed = {"survives", run_outcome(launcher, run, failure)}
    return lambda schedule: schedule_outcome(launcher.base, failure, schedule) in allowed


def schedule_outcome(base: Launcher, failure: Failure, schedule: Schedule) -> BaseOutcome:
    """Run the base on the schedule, and return whether it "fails" like the variant or "survives".

    The outcome is "undecided" if the base raises an exception or never becomes quiescent.
    """
    name = failure.property
    if name == NO_EXCEPTION:  # `kind()` includes the class of the exception
        raised = (network.failures.get(name) for network in base_runs(base, (), schedule))
        return "fails" if any(f and f.kind() == failure.kind() for f in raised) else "survives"
    if name not in base.checks.names:
        return "survives"
    excuses = excuses_of(failure)
    outcome: BaseOutcome = "survives"
    for network in base_runs(base, excuses, schedule):
        if network.failures.keys() & excuses:
            return "fails"
        if network.is_over:
            outcome = "undecided"
    return outcome


def base_runs(
    base: Launcher, names: Collection[str], schedule: Schedule
) -> Iterator[RunningBrokers]:
    """Run the base on the schedule in one or more ways, and yield each final network.

    Only the properties in `names` are checked. The schedule may deliver a message that only the
    variant sends. The base could take one of its own messages instead, or skip the step. We cannot
    tell which is right. So the first run substitutes where it can. If it still had to skip a step,
    further runs skip some of the substituted message types.

    The variant may also send the base's messages in another order. To reach a scheduled message,
    the base then delivers those ahead of it early, and may escape a race that it would lose too. So
    the last run ignores the messages, and takes whichever is first in each step's channel.
    """
    checks = Checks(base.layout, names)
    network = RunningBrokers(base.rules, checks, schedule.setup)
    stand_ins, is_matched = follow(network, schedule, additions=())
    yield network
    steps = [each._replace(message=()) for each in schedule.steps]
    tail = [each._replace(message=()) for each in schedule.tail]
    scheduled = [each.step for each in (*steps, *tail)]
    has_same_steps = network.steps[: len(scheduled)] == scheduled
    for additions in () if is_matched else choices_of(stand_ins):
        network = RunningBrokers(base.rules, checks, schedule.setup)
        follow(network, schedule, additions)
        yield network
    if not has_same_steps:
        network = RunningBrokers(base.rules, checks, schedule.setup)
        follow(network, Schedule(schedule.setup, steps, tail), additions=())
        yield network


def choices_of(types: frozenset[str]) -> list[frozenset[str]]:
    """Return these subsets of `types`: the whole set, each single type, and all but one type.

    For up to three types, these are all the non-empty subsets.
    """
    singles = [frozenset({name}) for name in sorted(types)]
    return [*filter(None, dict.fromkeys([types, *singles, *(types - each for each in singles)]))]


def follow(
    network: RunningBrokers, schedule: Schedule, additions: Collection[str]
) -> tuple[frozenset[str], bool]:
    """Make the base's `network` follow the schedule, and then run it until it is quiescent.

    If a scheduled message is not in its channel, the step takes the channel's first message
    instead. The step is skipped if later steps need that message, or if the scheduled type is in
    `additions`. Return the scheduled types that were substituted, and whether no step was skipped.

    An endless run's remaining steps (`schedule.tail`) are followed too, since the variant's extra
    messages may delay the race that starts a cycle. The base's step limit for the tail is
    `patience()`, as it was for the variant.
    """
    stand_ins = set()
    is_matched = True
    steps = [*schedule.steps, *schedule.tail]
    # How many later steps take each (channel, message).
    wanted = Counter((each.step[1:], each.message) for each in steps)
    tail_start = limit = inf  # in the base's steps
    for position, (step, message, at_rest) in enumerate(steps):
        if position == len(schedule.steps):
            tail_start = len(network.steps)
            limit = tail_start + network.patience()
        if network.is_over or len(network.steps) >= limit:
            break
        link = step[1:]
        wanted[link, message] -= 1
        # `map` keeps this test lazy: the message is usually the first in a queue that may hold a
        # thousand.
        if message and message not in map(message_label, network.value(link)):
            waiting = [*map(message_label, network.value(link))]
            is_spare = waiting and waiting.count(waiting[0]) > wanted[link, waiting[0]]
            if message[0] in additions or not is_spare:
                is_matched = False
                continue
            stand_ins.add(message[0])
            follow_step(network, ScheduleStep(step, waiting[0]))
        else:
            follow_step(network, ScheduleStep(step, message, at_rest))
    if network.enabled and len(network.steps) >= limit:
        network.give_up()
    has_kept_pace = len(network.steps) - tail_start > len(schedule.tail) / 2
    network.settle()
    # A base that stayed busy for most of `schedule.tail` may loop for ever too, even if `settle`
    # found a way out. So mark its run as cut off, which makes the outcome undecided.
    network.is_over |= has_kept_pace
    return frozenset(stand_ins), is_matched


def judge_base(launcher: Launcher, run: BrokerRun, scenario: Scenario) -> BaseOutcome:
    """Return how the base does in `scenario`, which was made from the shrunk `run`.

    The result is "holds" if a search of all schedules finds no failure, and "lacks" if the base has
    no such property. Otherwise it is the base's outcome under the run's own schedule.
    """
    assert run.failure is not None
    name = run.failure.property
    is_shared = name == NO_EXCEPTION or name in launcher.base.checks.names
    if not (run.has_long_burst and is_shared):  # a long burst is too large to search fully
        outcome = base_outcome(scenario, name)
        if outcome in ("holds", "lacks"):
            return outcome
    # Failures under other schedules do not excuse the variant, so use the run's schedule.
    return run_outcome(launcher, run, run.failure)
