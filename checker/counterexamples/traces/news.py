"""Decide which steps of a timed trace are worth showing (*news*), and which are routine.

Periodic timers cause rounds of similar steps. In those, a changing sequence number is routine, but
a changing route metric is news. Names and types do not tell them apart. So a number is taken as
routine if it:

* rises by the same amount in each round;
* changes by the same amount at each firing of a periodic timer;
* rises with the clock, like a timestamp; or
* rises from one timeout to the next, like a back-off.

Any other change to a node, to a link's messages or to a property's truth is news. So is a new
message that its receiver ignores, which may be the bug.

If a change keeps recurring in one phase of the trace, between two moves or faults, only its first
and last occurrence are news. Mistaking routine for news only makes a trace longer.
"""

from __future__ import annotations

import re
from bisect import bisect_right
from collections import Counter, defaultdict
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import fields, is_dataclass
from decimal import Decimal
from itertools import accumulate, groupby, pairwise
from typing import Any, NamedTuple

from roamcheck.checker.counterexamples.wording.changes import display_value
from roamcheck.model.interface import Predicate, Property, PropertyKind
from roamcheck.model.support.text import stable_repr
from roamcheck.nodes.interface import NodeState
from roamcheck.nodes.snapshot import Snapshot

from .deadlines import is_disturbance
from .elapsed import is_tick
from .spaces import ReferenceSpace
from .trace import Trace, TraceStep

MIN_ROUNDS = 3  # two equal changes may be chance
MANY_RISES = 8  # this many equal rises make a number routine, even if it skips rounds
TIME_UNITS = 1, 10**3, 10**6, 10**9  # the units per second in which code may read a clock
# A timestamp's rise may differ from the elapsed time by this fraction, since the stamp may be
# rounded, or have travelled in a message.
STAMP_SLACK = 0.25
NUMBER = re.compile(r"(?<![\w.'-])(-?\d+(?:\.\d+)?)(?![\w.])")  # not a part of a name, as in n01
ITEM = re.compile(r"\w*\([^()]*\)|[^][{}(),\s]+")  # one item in the text of a collection
ROUTINE_ACTIONS = {"timeout": "timeout", "deliver": "message"}  # with the noun that counts them


class Place(NamedTuple):
    owner: str  # a node or a property
    path: str = ""  # of a node's attribute
    kind: str = ""  # a message, or an item of a collection, without its numbers
    position: int | None = None  # which number in the value's text; None for the whole value


class ValueChange(NamedTuple):
    step: int
    place: Place
    old: Any
    new: Any

    @property
    def stride(self) -> Decimal:
        """The difference `new - old`, rounded, since sums of floats differ in their last digits."""
        return Decimal(f"{self.new - self.old:.9g}")


class News(NamedTuple):
    steps: set[int]  # by number
    # The repeated changes to nodes, without the first and last occurrence of each.
    recurring: list[ValueChange]


def find_news(trace: Trace, truths: Truths) -> News:
    """Return the trace's news. Call this inside `system.imports()`: it evaluates properties."""
    rounds = Rounds(trace)
    changes = [*with_items_as_series(node_changes(trace))]
    flips = truth_changes(trace, {change.step for change in changes}, truths)
    steps = {s.number for s in trace.steps if not is_tick(s.step) and not may_be_routine(s)}
    recurring = []
    for alike in rounds.alike([*rounds.without_routine(changes), *flips]):
        between = alike[1:-1] if len(alike) > MIN_ROUNDS else []
        steps.update(change.step for change in {*alike} - {*between})
        recurring += between
    steps.update(steps_with_new_messages(trace, rounds))
    return News(steps, [change for change in recurring if change.place.path])


def may_be_routine(step: TraceStep) -> bool:
    return step.action in ROUTINE_ACTIONS and step.error is None and not is_disturbance(step.step)


def grouped[T](items: Iterable[T], key: Callable[[T], Hashable]) -> Iterable[list[T]]:
    groups = defaultdict(list)
    for item in items:
        groups[key(item)].append(item)
    return groups.values()


def phases(trace: Trace) -> list[int]:
    """Return the phase of each step, by step number. A move, fault or cycle starts a new phase."""
    begins = (is_disturbance(s.step) or s.number - 1 == trace.loop_start for s in trace.steps)
    return [*accumulate(begins, initial=0)]


class Rounds:
    """The phases and timer firings of a trace, with rules that tell which numbers are routine."""

    def __init__(self, trace: Trace) -> None:
        self.phase = phases(trace)
        self.timer: dict[int, Hashable] = {}  # the periodic timer that fires, by step number
        self.firings: dict[Hashable, list[int]] = defaultdict(list)  # step numbers, by timer
        for step in filter(is_periodic_timeout, trace.steps):
            timer = step.arguments["node"], step.consumed
            self.timer[step.number] = timer
            self.firings[timer].append(step.number)
        self.times = [0.0, *(float(step.time or 0) for step in trace.steps)]
        self.timeouts = {step.number for step in trace.steps if step.action == "timeout"}
        self.slowing = {*steps_with_longer_timers(trace)}

    def alike(self, changes: Iterable[ValueChange]) -> Iterable[list[ValueChange]]:
        """Group the occurrences of the same change in the same phase."""
        return grouped(changes, lambda c: (self.phase[c.step], c.place, c.old, c.new))

    def without_routine(self, changes: Iterable[ValueChange]) -> Iterator[ValueChange]:
        for history in grouped(changes, lambda change: change.place):
            is_number = history[0].place.position is not None
            rules = (self.rises, self.aging, self.stamps, self.back_offs) if is_number else ()
            routine = {change for rule in rules for change in rule(history)}
            yield from (change for change in history if change not in routine)

    def rises(self, history: Sequence[ValueChange]) -> Iterator[ValueChange]:
        """Yield the periodic, equal rises in one number's `history`, which are routine.

        The first rise of each run stays news, since it may show a metric starting to grow without
        bound.
        """
        for is_rising, group in groupby(history, lambda change: change.stride > 0):
            run = [*group] if is_rising else []
            for alike in grouped(run, lambda change: change.stride):
                if self.is_periodic([change.step for change in alike]):
                    yield from (change for change in alike if change is not run[0])

    def stamps(self, history: Sequence[ValueChange]) -> Iterator[ValueChange]:
        """Yield the changes of a number that keeps pace with the clock, as in `heard = now()`."""
        if len({change.stride for change in history if change.stride > 0}) == 1 and all(
            change.new == int(change.new) for change in history
        ):
            return  # this may be a metric that gains 1 each second, so let `rises` judge it
        for unit in TIME_UNITS:
            paced = set[ValueChange]()
            for earlier, later in pairwise(history):
                passed = (self.times[later.step] - self.times[earlier.step]) * unit
                if abs(float(later.stride) - passed) <= STAMP_SLACK * passed:
                    paced.add(later)
                    if earlier is history[0]:  # the first change has no interval of its own
                        paced.add(earlier)
            if len(paced) >= max(MIN_ROUNDS, len(history) / 2):
                # A change from 0, which stands for "never", is news. So is a fall.
                yield from (change for change in paced if 0 < change.old < change.new)

    def back_offs(self, history: Sequence[ValueChange]) -> Iterator[ValueChange]:
        """Yield the rises in one number's `history` that look like a back-off, and so are routine.

        They happen at timeouts, and either come with a longer timer or multiply the number by a
        constant factor. The first rise stays news, and so does each reset.
        """
        for is_rising, group in groupby(history, lambda change: 0 < change.old < change.new):
            run = [change for change in group if is_rising and change.step in self.timeouts]
            slowing = [change for change in run if change.step in self.slowing]
            for alike in slowing, *grouped(run, lambda change: f"{change.new / change.old:.3f}"):
                if len(alike) >= MIN_ROUNDS:
                    yield from (change for change in alike if change is not run[0])

    def is_periodic(self, steps: Sequence[int]) -> bool:
        """Return whether the steps with these numbers recur regularly within some phase.

        That takes successive rounds of a timer, or at least `MANY_RISES` steps. A quick burst of a
        few updates does not count.
        """
        for in_phase in grouped(steps, self.phase.__getitem__):
            if len(in_phase) >= MANY_RISES:
                return True
            for firings in self.firings.values():
                if has_successive({bisect_right(firings, step) for step in in_phase}):
                    return True
        return False

    def aging(self, history: Sequence[ValueChange]) -> Iterator[ValueChange]:
        """Yield the routine changes of a number that a timer counts up or down, such as an age.

        Repeated resets to the same value are routine too.
        """
        timed = (change for change in history if change.step in self.timer)
        for alike in grouped(timed, lambda change: (self.timer[change.step], change.stride)):
            firings = self.firings[self.timer[alike[0].step]]
            if has_successive({bisect_right(firings, change.step) for change in alike}):
                yield from alike
                back = (change for change in history if change.stride * alike[0].stride < 0)
                for resets in grouped(back, lambda change: change.new):
                    if len(resets) >= MIN_ROUNDS:
                        yield from resets


def has_successive(rounds: set[int]) -> bool:
    return any(rounds.issuperset(range(first, first + MIN_ROUNDS)) for first in rounds)


def is_periodic_timeout(step: TraceStep) -> bool:
    if step.action != "timeout":
        return False
    node: Any = step.after[step.step.footprint.reads[0]]  # a timeout reads its node first
    return any(name == step.consumed for name, *_ in node.clocks)


def steps_with_longer_timers(trace: Trace) -> Iterator[int]:
    """Yield the number of each timeout step that sets a timer for longer than last time.

    Only durations that timeout steps set are compared.
    """
    durations: dict[tuple[int, str], float] = {}
    for step in trace.steps:
        if step.action == "timeout":
            slot = step.step.footprint.reads[0]
            before: Any = step.before[slot]
            after: Any = step.after[slot]
            for name, *window in {*after.clocks} - {*before.clocks}:
                duration = max(window, default=0)
                if duration > durations.get((slot, name), duration):
                    yield step.number
                durations[slot, name] = duration


def text_changes(step: int, place: Place, old: str, new: str) -> Iterator[ValueChange]:
    """Yield a change for each number that differs, or for the whole text if other parts differ."""
    before, after = NUMBER.split(old), NUMBER.split(new)
    if before[::2] != after[::2]:
        yield ValueChange(step, place, old, new)
        return
    for position, (a, b) in enumerate(zip(before[1::2], after[1::2], strict=True)):
        if a != b:
            yield ValueChange(step, place._replace(position=position), Decimal(a), Decimal(b))


def node_changes(trace: Trace) -> Iterator[ValueChange]:
    for slot, spec in enumerate(trace.model.layout.slots):
        old = trace.model.initial_states[trace.initial_index][slot]
        if not isinstance(old, NodeState):
            continue
        before = attribute_texts(old.node)
        for step in trace.steps:
            new: Any = step.after[slot]
            if (old.links, old.up) != (new.links, new.up):
                yield ValueChange(step.number, Place(spec.name, "links"), old.links, new.links)
            if new.node is not old.node:
                after = attribute_texts(new.node)
                for path in {**before, **after}:
                    was, now = before.get(path, ""), after.get(path, "")
                    if was != now:
                        yield from text_changes(step.number, Place(spec.name, path), was, now)
                before = after
            old = new


def with_items_as_series(changes: Iterable[ValueChange]) -> Iterator[ValueChange]:
    """Yield the changes, treating each item added to a collection as an update of a similar item.

    If a set of seen messages gains ('a', 7) and then ('a', 8), that becomes a number rising from 7
    to 8, which may be routine. Keys that a dict gains or loses are treated likewise.
    """
    latest: dict[Place, str] = {}
    for change in changes:
        step, place, old, new = change
        item = ""
        if "" in (old, new) and NUMBER.search(place.path):
            item = f"{place.path}: {old} → {new}"
        elif isinstance(old, str) and old and new:
            had, has = Counter(ITEM.findall(old)), Counter(ITEM.findall(new))
            item = " ".join((has - had).elements()) if had < has else ""
        series = Place(place.owner, NUMBER.sub("…", place.path), kind=NUMBER.sub("#", item))
        previous = latest.get(series, item)
        latest[series] = item
        yield from [*text_changes(step, series, previous, item)] or [change]


def attribute_texts(node: Any) -> Mapping[str, str]:
    if isinstance(node, Snapshot):
        return {**node.displayed_paths(), "class": node.kind.__name__}
    if is_dataclass(node):
        texts = {part.name: stable_repr(getattr(node, part.name)) for part in fields(node)}
        return {**texts, "class": type(node).__name__}
    return {"state": stable_repr(node)}


class Truths(dict[tuple[Predicate, int], bool | None]):
    """Caches by (predicate, n) whether the predicate holds after n steps; None if it raises."""

    def __init__(self, trace: Trace) -> None:
        self.space = ReferenceSpace(trace.model)
        self.states = trace.vectors

    def __missing__(self, key: tuple[Predicate, int]) -> bool | None:
        predicate, position = key
        try:
            self[key] = self.space.evaluate(predicate, self.states[position]) is None
        except Exception:  # a random run may not have checked this state; still print its trace
            self[key] = None
        return self[key]


def liveness_properties(trace: Trace) -> list[Property]:
    """Return the trace's property if it is a liveness property. If it names none, return them
    all.
    """
    kinds = PropertyKind.EVENTUALLY_ALWAYS, PropertyKind.LEADS_TO
    properties = trace.model.properties
    return [p for p in properties if p.kind in kinds and trace.property in (None, p.name)]


def truth_changes(trace: Trace, numbers: Iterable[int], truths: Truths) -> Iterator[ValueChange]:
    """Yield a change whenever one of the steps `numbers` flips a liveness predicate."""
    for prop in liveness_properties(trace):  # an invariant is false only in the last state
        for index, predicate in enumerate(prop.predicates):
            for number in sorted(numbers):
                old, new = truths[predicate, number - 1], truths[predicate, number]
                if old != new:
                    yield ValueChange(number, Place(prop.name, position=index), old, new)


def steps_with_new_messages(trace: Trace, rounds: Rounds) -> Iterator[int]:
    """Yield the steps that send or receive a message unlike the recent ones on its link."""
    # While a network starts, every message is new. So skip those before the first move or fault.
    start = next((step.number for step in trace.steps if is_disturbance(step.step)), 0)
    messages = trace.system.presenter.messages(trace)
    for on_link in grouped(messages, lambda message: (message.sender, message.receiver)):
        latest: dict[Place, tuple[int, str]] = {}  # the index and the text, for each kind
        endings = {}
        for index, message in enumerate(on_link):
            text = display_value(message.payload)
            place = Place(message.sender, kind=NUMBER.sub("#", text))
            previous, old = latest.get(place, (index, ""))
            if index - previous > MIN_ROUNDS * len(latest):  # this kind is not sent every round
                old = ""
            latest[place] = index, text
            for change in text_changes(message.sent_at, place, old, text):
                endings[change] = message.ended_at
        for first, *_ in rounds.alike(rounds.without_routine(endings)):
            sent, ended = first.step, endings[first]
            if ended is not None and ended > start:
                yield ended
            # If a periodic timer sent the message, showing its arrival or loss is enough.
            if sent > start and (ended is None or sent not in rounds.timer):
                yield sent
