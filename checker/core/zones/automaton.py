"""Build a model's timed automaton on the fly, by running its ordinary steps.

Each timer and message has two countdowns, `earliest` and `latest`. A step only copies them, and
tests them for zero. So a location can store a tag in `latest`, which identifies the clock. A timer
or message without a tag is new. If its minimum delay has not passed, it keeps a positive
`earliest`. Its steps run only once a zone satisfies their guard, so no handler runs on an event
that time rules out.

Every location has the invariant that no clock is negative, so time stops when a clock reaches 0.
If its event cannot happen then, the clock expires: an edge removes it, and the timer or message is
overdue. A clock can mean one of two things:

* The time until the event, which is chosen when the clock starts. This needs the fewest zones.
* The time until its deadline. This is needed if a clock expires in a model that waits for rest,
  since that tells an event that is merely ready from one that is overdue.
"""

from __future__ import annotations

from array import array
from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from itertools import chain
from typing import Any, NamedTuple

from roamcheck.checker.counterexamples.traces.countdowns import (
    Recount,
    exact_bounds,
    layout_of,
    recounted,
)
from roamcheck.checker.engines.memoized.memo_tables import (
    MemoTables,
    Precondition,
    Row,
    ValueCache,
    make_precondition,
)
from roamcheck.checker.engines.memoized.predicate_memo import PredicateMemos
from roamcheck.model.compiler.durations import ENDLESS_TICK
from roamcheck.model.interface import Model, Slot, State, Step, step_input
from roamcheck.native.extension import Location
from roamcheck.nodes.errors import RoamcheckError
from roamcheck.nodes.interface import MarkedState

type Edge = tuple[Location, bytes, int, int]  # target, shape, guard and step
type Source = int | tuple[int, int]  # a clock's former tag, or the range of a new one

MAX_CLOCKS = 100  # in one location; a zone's size is the square of their number
FIRST_TAG = 2  # above the `latest` of a new event, since the tick exceeds every duration
WAITS = -1  # the step of an edge that only makes an event ready or overdue


class Unsupported(RoamcheckError):
    """Zones cannot search this model. The builder would blame any other class on the user."""


class NeedsDeadlines(Exception):
    """The search must start again, with clocks that count to the deadlines."""


class Clock(NamedTuple):
    """The clock of a running timer, or of a message under way."""

    tag: int
    slot: Slot
    timer: str | None  # None for a message


class Guard(NamedTuple):
    """The condition that `clock` is at most `bound`."""

    clock: Clock
    bound: int
    makes_ready: bool
    may_expire: bool


class Tagged(NamedTuple):
    """A slot's value, with the tags of its clocks, in order."""

    value_id: int
    clocks: tuple[Clock, ...]
    sources: tuple[Source, ...]
    guards: tuple[Guard, ...]


class TimedAutomaton(MemoTables):
    """The locations and edges of a model whose tick is `ENDLESS_TICK`."""

    def __init__(self, model: Model, counts_to_deadlines: bool) -> None:
        super().__init__(replace(model, steps=model.steps[:-1]))
        self.counts_to_deadlines = counts_to_deadlines
        self.layout = layout_of(model)
        self.predicates = PredicateMemos(self.values)
        tick = model.steps[-1]
        self.tagged = {s: ValueCache(partial(self.tag, s)) for s in tick.footprint.appends}
        # The tick's constraints say when an overdue event can be served, and so stops time.
        self.deadlines = make_precondition(tick) or Precondition(None, ())
        self.deadlines_by_slot = {
            slot: Precondition(None, tuple(g for g in self.deadlines.guards if g[0].slot == slot))
            for slot in self.tagged
        }
        self.users = {  # by slot, the steps that can remove one of its clocks
            slot: {i for i, step in enumerate(self.model.steps) if uses_clock(step, slot)}
            for slot in self.tagged
        }
        self.waits_for_rest = any(step.constraints for step in self.model.steps)
        self.by_row: dict[Row, Location | None] = {}  # None if a handler has raised there
        self.shapes: dict[tuple[tuple[int, ...], tuple[Source, ...]], bytes] = {}
        self.shared: dict[tuple[int, ...], tuple[tuple[int, ...], bytes]] = {}  # saves memory
        self.altered: dict[tuple[int, int, int], int] = {}
        self.start = Location((), (), array("q", [0, 0]).tobytes(), is_urgent=True)

    def tag(self, slot: Slot, value_id: int) -> Tagged:
        value = self.values[value_id]
        clocks: list[Clock] = []
        sources: list[Source] = []
        guards: list[Guard] = []

        def retag(timer: str | None, earliest: int, latest: int) -> tuple[int, int]:
            if not latest:
                return 0, 0
            source: Source = latest
            if latest < FIRST_TAG:
                _, low, high = exact_bounds(self.layout, slot, value, timer)
                # The first is a chain of timers of 0 seconds, whose delay depends on the tick.
                if not 0 < high < ENDLESS_TICK:
                    raise Unsupported
                source = (high if self.counts_to_deadlines else low), high
                earliest = low and 1 + source[0] - low  # it is ready below this value
            if len(clocks) == MAX_CLOCKS:
                raise Unsupported
            clock = Clock(FIRST_TAG + slot * MAX_CLOCKS + len(clocks), slot, timer)
            may_expire = timer is not None or not clocks  # messages expire in order
            if earliest:
                guards.append(Guard(clock, earliest - 1, True, may_expire and earliest == 1))
            if may_expire and earliest != 1:
                guards.append(Guard(clock, 0, False, True))
            clocks.append(clock)
            sources.append(source)
            return earliest, clock.tag

        tagged = self.intern(slot, with_counters(value, retag))
        return Tagged(tagged, tuple(clocks), tuple(sources), tuple(guards))

    def parts(self, row: Row) -> list[Tagged]:
        return [tagged[row[slot]] for slot, tagged in self.tagged.items()]

    def guard(self, location: Location, index: int) -> Guard:
        """Return a location's guard. The index 0 stands for no guard, and must not be given."""
        return [guard for part in self.parts(location.row) for guard in part.guards][index - 1]

    def new_location(self, row: Row) -> Location | None:
        if any(self.predicates[each].fails(row) for each in self.model.constraints):
            return None
        parts = self.parts(row)
        tags = tuple([clock.tag for part in parts for clock in part.clocks])
        if len(tags) > MAX_CLOCKS:
            raise Unsupported
        guards = [(1 + tags.index(g.clock.tag), g.bound) for part in parts for g in part.guards]
        key = (*tags, 0, 0, *chain.from_iterable(guards))
        if key not in self.shared:
            self.shared[key] = tags, array("q", key[len(tags) :]).tobytes()
        return Location(row, *self.shared[key], self.is_pruned(self.deadlines, row))

    def edge(self, location: Location, after: Row, guard: int, step: int) -> Edge | None:
        """Return the edge to the result of a step, or None if that is beyond a constraint."""
        row = [*after]
        sources: tuple[Source, ...] = ()
        for slot, tagged in self.tagged.items():
            row[slot], _, more, _ = tagged[after[slot]]
            sources += more
        key = tuple(row)
        if (target := self.by_row.get(key)) is None:
            target = self.by_row[key] = self.new_location(key)
            if target is None:
                return None
        if (shape := self.shapes.get((location.tags, sources))) is None:
            origins = (
                (0, *each) if isinstance(each, tuple) else (1 + location.tags.index(each), 0, 0)
                for each in sources
            )
            shape = array("q", chain((0, 0, 0), *origins)).tobytes()
            self.shapes[location.tags, sources] = shape
        return target, shape, guard, step

    def results(self, location: Location, guard: int) -> Iterator[tuple[int, Row | None]]:
        """Yield each step under a guard with its result, like `transitions`."""
        if location is self.start:
            yield from enumerate(map(self.encode, self.model.initial_states))
            return
        if not guard:
            yield from self.transitions(location.row, False)
            return
        clock, _, makes_ready, may_expire = self.guard(location, guard)
        is_served = False
        if makes_ready:
            ready = self.with_clock(location.row, clock, clock.tag)
            cases = [
                case for case in self.cases_in(ready) if case[0].first in self.users[clock.slot]
            ]
            for step, after in self.transitions(ready, False, cases):
                if after and clock.tag not in self.tagged[clock.slot][after[clock.slot]].sources:
                    is_served = is_served or self.serves(self.model.steps[step], clock, ready)
                    yield step, after
            if self.waits_for_rest and clock.timer is not None and not is_served:
                yield WAITS, ready  # a timer that is ready but deferred lets the network rest
        if may_expire and not is_served:
            overdue = self.with_clock(location.row, clock, 0)
            if not self.is_pruned(self.deadlines_by_slot[clock.slot], overdue):
                if self.waits_for_rest and not self.counts_to_deadlines:
                    raise NeedsDeadlines
                yield WAITS, overdue

    def serves(self, step: Step, clock: Clock, row: Row) -> bool:
        """Return whether a step that removes a clock delivers its message, or fires its timer.

        A timer whose minimum is 0 is always ready, and may cancel or restart a deferred timer. But
        it need not fire yet, so time must be able to pass the deferred timer's deadline.
        """
        if not step.kind.is_node_step:
            return False
        return clock.timer is None or timer_of(step, self.state(row)) == clock.timer

    def source(self, location: Location, guard: int) -> Row:
        """Return the row in which the steps under a guard are taken."""
        if not guard:
            return location.row
        clock = self.guard(location, guard).clock
        return self.with_clock(location.row, clock, clock.tag)

    def with_clock(self, row: Row, clock: Clock, latest: int) -> Row:
        """Return the row with the clock's event made ready, and its `latest` replaced."""
        key = row[clock.slot], clock.tag, latest
        if key not in self.altered:
            value = with_counters(
                self.values[key[0]],
                lambda _, low, tag: (0, latest) if tag == clock.tag else (low, tag),
            )
            self.altered[key] = self.intern(clock.slot, value)
        return (*row[: clock.slot], self.altered[key], *row[clock.slot + 1 :])


def uses_clock(step: Step, slot: Slot) -> bool:
    if step.action == "lose":
        return slot in (step.footprint.takes, *step.footprint.reads[:1])
    return step.action in ("deliver", "timeout") and step.serves == slot


def timer_of(step: Step, state: State) -> str | None:
    """Return the timer that a step fires, if it is a timeout."""
    if step.action != "timeout" or step.serves is None or step.fairness_class is None:
        return None
    fairness_class: Any = step.fairness_class(step_input(step, state))
    return str(fairness_class[-1])


def with_counters(value: Any, recount: Recount) -> Any:
    """Like `recounted`, but a node keeps the mark that shows a violation of `every_step`."""
    new = recounted(value, recount)
    return replace(value, clocks=new.clocks) if type(value) is MarkedState else new
