"""Shorten a printed trace by hiding the routine steps of periodic timers, such as heartbeats.

A step brings *news* if it is more than routine, as `traces/news.py` decides. Steps with news are
shown. Each run of other steps is folded into a summary of their net changes, so that a reader can
still follow each node's state.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from itertools import groupby, pairwise

from roamcheck.checker.counterexamples.traces.elapsed import format_seconds, is_tick
from roamcheck.checker.counterexamples.traces.links import LinkSlots
from roamcheck.checker.counterexamples.traces.news import (
    ROUTINE_ACTIONS,
    News,
    Place,
    Truths,
    find_news,
    grouped,
    liveness_properties,
    may_be_routine,
    phases,
)
from roamcheck.checker.counterexamples.traces.printing import Fold
from roamcheck.checker.counterexamples.traces.reasons import packed
from roamcheck.checker.counterexamples.traces.trace import Trace, TraceStep, numbers_of
from roamcheck.checker.counterexamples.wording.changes import SlotChange, slot_differences
from roamcheck.checker.counterexamples.wording.paths import diff_paths
from roamcheck.checker.counterexamples.wording.readable import running_timers
from roamcheck.checker.support.text import plural
from roamcheck.checker.verdicts.failures import INDENT
from roamcheck.model.interface import Property, PropertyKind
from roamcheck.nodes.interface import NodeState
from roamcheck.nodes.snapshot import Snapshot

# A trace is folded only if that hides more than this many steps, not counting clock ticks. A cycle
# of at most this many steps is shown whole, since its lack of progress is the failure.
FEW_STEPS = 10
# The most steps that stay shown because they make a property true or false. Each of many moves may
# do that, so only the last are kept.
MAX_TRUTH_STEPS = 4
MAX_CHANGES = 6  # listed per node in a fold; a dict may gain a key in every round
# The next three lengths count only steps with news. Each such step prints about four lines.
LONG_PHASE = 40
FIRST_STEPS = 15  # shown at the start of a long stretch, where the cause usually is
LAST_STEPS = 8


def round_folds(trace: Trace) -> list[Fold]:
    """Return a fold for each run of hidden steps. No fold spans the start of the trace's cycle."""
    if len(without_ticks(trace.steps)) <= FEW_STEPS:
        return []
    truths = Truths(trace)
    news = find_news(trace, truths)
    kept = {*without_middles(trace, news.steps, truths)}
    if trace.loop_start is None:
        kept.add(trace.length)
    elif len(cycle := without_ticks(trace.steps[trace.loop_start :])) <= FEW_STEPS:
        kept.update(step.number for step in cycle)
    steps = trace.merged_steps
    cycle_row = trace.cycle_row or 0
    runs = []
    for part in (steps[:cycle_row], steps[cycle_row:]):
        for is_kept, group in groupby(part, lambda step: step.count > 0 and step.number in kept):
            if not is_kept and without_ticks(run := [*group]):
                runs.append(run)
    if sum(len(without_ticks(run)) for run in runs) <= FEW_STEPS:
        return []
    return [fold_of(run, news) for run in runs]


def long_middles(trace: Trace, news: set[int]) -> Iterator[range]:
    """Yield the middle of each long stretch without a move or fault, as a range of step numbers.

    These middles can be hidden even if every step is news, as when route metrics grow without
    bound. The two ends suffice to show that the network does not settle. Nothing is yielded for a
    safety violation, which may depend on any step.
    """
    if not liveness_properties(trace):
        return
    routine = (number for number in sorted(news) if may_be_routine(trace.steps[number - 1]))
    for numbers in grouped(routine, phases(trace).__getitem__):
        if len(numbers) > LONG_PHASE:
            yield range(numbers[FIRST_STEPS], numbers[-LAST_STEPS])


def without_middles(trace: Trace, news: set[int], truths: Truths) -> set[int]:
    """Return the step numbers to show: `news` without the routine steps in `long_middles`.

    A step in those middles is still shown if it makes a liveness property true or false.
    """
    middles = {number for middle in long_middles(trace, news) for number in middle}
    if not middles:
        return news
    shown = {n for n in news if n not in middles or not may_be_routine(trace.steps[n - 1])}
    return shown | middles.intersection(truth_steps(trace, truths))


def truth_steps(trace: Trace, truths: Truths) -> Iterator[int]:
    """Yield the number of each step that makes a liveness property, as a whole, true or false."""
    for prop in liveness_properties(trace):
        values = pairwise(whole_truths(prop, truths))
        yield from (number for number, (old, new) in enumerate(values, 1) if old != new)


def whole_truths(prop: Property, truths: Truths) -> Iterator[bool]:
    """Yield for each state whether the property holds for all nodes at once.

    A `leads_to` property counts as true while no response is awaited. Judging each node separately
    would show too many steps: while route metrics grow without bound, each message flips the result
    for some node.
    """
    pairs = [*zip(prop.predicates[::2], prop.predicates[1::2], strict=False)]
    is_open = [False] * len(pairs)
    for position in range(len(truths.states)):
        if prop.kind is PropertyKind.LEADS_TO:
            for index, (premise, goal) in enumerate(pairs):
                is_owed = is_open[index] or bool(truths[premise, position])
                is_open[index] = is_owed and not truths[goal, position]
            yield not any(is_open)
        else:
            yield all(truths[predicate, position] for predicate in prop.predicates)


def last_truth_steps(trace: Trace) -> list[int]:
    """Return the last steps that make a liveness property true or false, which must stay shown."""
    return sorted(truth_steps(trace, Truths(trace)))[-MAX_TRUTH_STEPS:]


def without_ticks(steps: Sequence[TraceStep]) -> list[TraceStep]:
    return [step for step in steps if not is_tick(step.step)]


def time_after(step: TraceStep) -> str:
    assert step.time is not None
    return f"t = {format_seconds(step.time)}"


def fold_of(run: Sequence[TraceStep], news: News) -> Fold:
    numbers = numbers_of(run)
    recurring = [change.place for change in news.recurring if change.step in numbers]
    title = "earlier changes recur" if recurring else "no news"
    if not news.steps.isdisjoint(numbers):
        title = "changes go on"
    changes = packed([*net_changes(run, recurring)], "; ")
    return Fold(numbers, f"{title} {extent(run)}", tuple(changes))


def extent(run: Sequence[TraceStep]) -> str:
    """Return a summary of the steps, such as "until t = 18.1 s: 9 timeouts, 12 messages"."""
    counts = Counter(step.action for step in run)
    parts = (plural(counts[key], noun) for key, noun in ROUTINE_ACTIONS.items() if counts[key])
    return f"until {time_after(run[-1])}: {', '.join(parts)}"


def net_changes(run: Sequence[TraceStep], recurring: Sequence[Place]) -> Iterator[str]:
    """Yield lines on how each node differs after the steps in `run`.

    Another line names the node's attributes that change repeatedly, as listed in `recurring`.
    """
    presenter = run[0].presenter
    for spec, old, new in zip(run[0].model.layout.slots, run[0].before, run[-1].after, strict=True):
        if not isinstance(old, NodeState) or presenter.is_hidden(spec.name):
            continue
        if texts := [each.description for each in slot_differences(spec.name, old, new)]:
            yield f"{spec.name}: {first_few(texts)}"
        if paths := dict.fromkeys(place.path for place in recurring if place.owner == spec.name):
            yield f"{spec.name}: changes again in {first_few([*paths])}"


def first_few(texts: Sequence[str]) -> str:
    if len(texts) > MAX_CHANGES:
        texts = [*texts[: MAX_CHANGES - 1], f"and {len(texts) - MAX_CHANGES + 1} more"]
    return ", ".join(texts)


def folded_lines(trace: Trace, folds: Sequence[Fold]) -> Iterator[list[str]]:
    """Yield the lines of each of `trace.merged_steps`, with a time in place of clock ticks."""
    by_step = {number: fold for fold in folds for number in fold.steps}
    for step in trace.merged_steps:
        fold = by_step.get(step.number)
        if fold is not None:
            yield fold.lines() if step.count and step.number == fold.steps[-1] else []
        elif is_tick(step.step) and step.displayed_changes:  # a message is due, and is deferred
            yield [*step.presenter.step_lines(step)]
        elif not is_tick(step.step):
            changes = (INDENT + line for line in change_lines(step))
            yield [f"{step.label:>4}  {step} ({time_after(step)})", *changes]
        else:
            yield [f"{step.label:>4}  {step}"] if step.number == trace.length else []


def change_lines(step: TraceStep) -> Iterator[str]:
    """Yield a step's changes, merging the lines of each broadcast and of each timer."""
    slots = step.model.layout.slots
    channels = {slots[slot].name for slot in LinkSlots.of(step.model).channels}
    redundant = [*timer_switches(step)]
    changes = [change for change in step.displayed_changes if change not in redundant]
    yield from (str(change) for change in changes if change.slot not in channels)
    by_channel = grouped((c for c in changes if c.slot in channels), lambda change: change.slot)
    for alike in grouped(by_channel, lambda sends: tuple(send.description for send in sends)):
        names = ", ".join(sends[0].slot for sends in alike)
        yield from (f"{names}: {send.description}" for send in alike[0])


def timer_switches(step: TraceStep) -> Iterator[SlotChange]:
    """Yield a step's "timer starts" and "timer stops" changes, for the caller to leave out.

    The lines on the timers' deadlines already say the same.
    """
    before, after = (step.presenter.nodes(step.model, s) for s in (step.before, step.after))
    for name, node in before.items():
        if isinstance(node, Snapshot) and node is not after[name]:
            old, new = running_timers(node), running_timers(after[name])
            if old != new:
                yield from (SlotChange(name, text) for text in diff_paths(old, new))
