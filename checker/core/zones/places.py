"""Find the places and arcs of a timed model, by running its ordinary steps.

A step only copies an item's two counters, and tests them for zero. So in a place, `latest` is a
*tag* that names the item's variable, and an item without a tag is new. An item whose minimum delay
has not passed keeps a positive `earliest`. Its steps run only once a zone shows that it can become
ready, so no handler runs on an event that time rules out.

Time stops when a variable reaches 0. If the item cannot be served then, it *ripens*: it loses its
variable, and counts as overdue. A variable can mean one of two things:

* The time until the item happens, which is chosen when it starts. This needs the fewest zones.
* The time until its deadline. This is needed if an item ripens in a model that waits for rest,
  since that tells an item that is merely ready from one that is overdue.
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
from roamcheck.native.extension import Place
from roamcheck.nodes.errors import RoamcheckError
from roamcheck.nodes.interface import MarkedState

type Arc = tuple[Place, bytes, int, int]  # target, shape, guard and step
type Source = int | tuple[int, int]  # a variable's former tag, or the range of a new one

MAX_ITEMS = 100  # in one place; a zone's size is the square of their number
FIRST_TAG = 2  # above the `latest` of a new item, since the tick exceeds every duration
WAITS = -1  # the step of an arc in which an item only ripens, or becomes ready


class Unsupported(RoamcheckError):
    """Zones cannot search this model. The builder would blame any other class on the user."""


class NeedsDeadlines(Exception):
    """The search must start again, with variables that count to the deadlines."""


class Item(NamedTuple):
    tag: int
    slot: Slot
    timer: str | None  # None for a message


class Guard(NamedTuple):
    """The condition that the variable of `item` is at most `bound`."""

    item: Item
    bound: int
    makes_ready: bool
    may_ripen: bool


class Tagged(NamedTuple):
    """A slot's value, with its items tagged in order."""

    value_id: int
    items: tuple[Item, ...]
    sources: tuple[Source, ...]
    guards: tuple[Guard, ...]


class Places(MemoTables):
    """The places of a model whose tick is `ENDLESS_TICK`."""

    def __init__(self, model: Model, counts_to_deadlines: bool) -> None:
        super().__init__(replace(model, steps=model.steps[:-1]))
        self.counts_to_deadlines = counts_to_deadlines
        self.layout = layout_of(model)
        self.predicates = PredicateMemos(self.values)
        tick = model.steps[-1]
        self.tagged = {s: ValueCache(partial(self.tag, s)) for s in tick.footprint.appends}
        # The tick's constraints say when an overdue item can be served, and so stops time.
        self.deadlines = make_precondition(tick) or Precondition(None, ())
        self.deadlines_by_slot = {
            slot: Precondition(None, tuple(g for g in self.deadlines.guards if g[0].slot == slot))
            for slot in self.tagged
        }
        self.users = {  # by slot, the steps that can use up one of its items
            slot: {i for i, step in enumerate(self.model.steps) if uses_item(step, slot)}
            for slot in self.tagged
        }
        self.waits_for_rest = any(step.constraints for step in self.model.steps)
        self.by_row: dict[Row, Place | None] = {}  # None if a handler has raised there
        self.shapes: dict[tuple[tuple[int, ...], tuple[Source, ...]], bytes] = {}
        self.shared: dict[tuple[int, ...], tuple[tuple[int, ...], bytes]] = {}  # saves memory
        self.altered: dict[tuple[int, int, int], int] = {}
        self.start = Place((), (), array("q", [0, 0]).tobytes(), is_urgent=True)

    def tag(self, slot: Slot, value_id: int) -> Tagged:
        value = self.values[value_id]
        items: list[Item] = []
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
            if len(items) == MAX_ITEMS:
                raise Unsupported
            item = Item(FIRST_TAG + slot * MAX_ITEMS + len(items), slot, timer)
            may_ripen = timer is not None or not items  # messages do so in order
            if earliest:
                guards.append(Guard(item, earliest - 1, True, may_ripen and earliest == 1))
            if may_ripen and earliest != 1:
                guards.append(Guard(item, 0, False, True))
            items.append(item)
            sources.append(source)
            return earliest, item.tag

        tagged = self.intern(slot, with_counters(value, retag))
        return Tagged(tagged, tuple(items), tuple(sources), tuple(guards))

    def parts(self, row: Row) -> list[Tagged]:
        return [tagged[row[slot]] for slot, tagged in self.tagged.items()]

    def items(self, place: Place) -> list[Item]:
        return [item for part in self.parts(place.row) for item in part.items]

    def guard(self, place: Place, index: int) -> Guard:
        """Return a place's guard. The index 0 stands for no guard, and must not be given."""
        return [guard for part in self.parts(place.row) for guard in part.guards][index - 1]

    def new_place(self, row: Row) -> Place | None:
        if any(self.predicates[each].fails(row) for each in self.model.constraints):
            return None
        parts = self.parts(row)
        tags = tuple([item.tag for part in parts for item in part.items])
        if len(tags) > MAX_ITEMS:
            raise Unsupported
        guards = [(1 + tags.index(g.item.tag), g.bound) for part in parts for g in part.guards]
        key = (*tags, 0, 0, *chain.from_iterable(guards))
        if key not in self.shared:
            self.shared[key] = tags, array("q", key[len(tags) :]).tobytes()
        return Place(row, *self.shared[key], self.is_pruned(self.deadlines, row))

    def arc(self, place: Place, after: Row, guard: int, step: int) -> Arc | None:
        """Return the arc to the result of a step, or None if that is beyond a constraint."""
        row = [*after]
        sources: tuple[Source, ...] = ()
        for slot, tagged in self.tagged.items():
            row[slot], _, more, _ = tagged[after[slot]]
            sources += more
        key = tuple(row)
        if (target := self.by_row.get(key)) is None:
            target = self.by_row[key] = self.new_place(key)
            if target is None:
                return None
        if (shape := self.shapes.get((place.tags, sources))) is None:
            origins = (
                (0, *each) if isinstance(each, tuple) else (1 + place.tags.index(each), 0, 0)
                for each in sources
            )
            shape = array("q", chain((0, 0, 0), *origins)).tobytes()
            self.shapes[place.tags, sources] = shape
        return target, shape, guard, step

    def results(self, place: Place, guard: int) -> Iterator[tuple[int, Row | None]]:
        """Yield each step under a guard with its result, like `transitions`."""
        if place is self.start:
            yield from enumerate(map(self.encode, self.model.initial_states))
            return
        if not guard:
            yield from self.transitions(place.row, False)
            return
        item, _, makes_ready, may_ripen = self.guard(place, guard)
        is_served = False
        if makes_ready:
            ready = self.with_item(place.row, item, item.tag)
            cases = [
                case for case in self.cases_in(ready) if case[0].first in self.users[item.slot]
            ]
            for step, after in self.transitions(ready, False, cases):
                if after and item.tag not in self.tagged[item.slot][after[item.slot]].sources:
                    is_served = is_served or self.serves(self.model.steps[step], item, ready)
                    yield step, after
            if self.waits_for_rest and item.timer is not None and not is_served:
                yield WAITS, ready  # a timer that is ready but deferred lets the network rest
        if may_ripen and not is_served:
            ripe = self.with_item(place.row, item, 0)
            if not self.is_pruned(self.deadlines_by_slot[item.slot], ripe):
                if self.waits_for_rest and not self.counts_to_deadlines:
                    raise NeedsDeadlines
                yield WAITS, ripe

    def serves(self, step: Step, item: Item, row: Row) -> bool:
        """Return whether a step that removes an item delivers that message, or fires that timer.

        A timer whose minimum is 0 is always ready, and may cancel or restart a deferred timer. But
        it need not fire yet, so time must be able to pass the deferred timer's deadline.
        """
        if not step.kind.is_node_step:
            return False
        return item.timer is None or timer_of(step, self.state(row)) == item.timer

    def source(self, place: Place, guard: int) -> Row:
        """Return the row in which the steps under a guard are taken."""
        if not guard:
            return place.row
        item = self.guard(place, guard).item
        return self.with_item(place.row, item, item.tag)

    def with_item(self, row: Row, item: Item, latest: int) -> Row:
        """Return the row with the item made ready, and with `latest` as its second counter."""
        key = row[item.slot], item.tag, latest
        if key not in self.altered:
            value = with_counters(
                self.values[key[0]],
                lambda _, low, tag: (0, latest) if tag == item.tag else (low, tag),
            )
            self.altered[key] = self.intern(item.slot, value)
        return (*row[: item.slot], self.altered[key], *row[item.slot + 1 :])


def uses_item(step: Step, slot: Slot) -> bool:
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
