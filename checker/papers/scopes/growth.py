"""Detect that an exhaustive search of small networks is unlikely ever to end.

The sign is a number or collection in the state that keeps growing. The user gets a run that shows
the growth, and an invariant that this run violates. If it is a plain int in the user's code, the
advice is also to declare it with `counter()`, which lets the search renumber it.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Iterator
from dataclasses import fields, is_dataclass, replace
from functools import cache
from itertools import chain
from typing import Any, NamedTuple

import numpy as np

from roamcheck.checker.engines.compiled.reconstruct import rebuild
from roamcheck.checker.engines.compiled.renumbering_search import RenumberingSearch
from roamcheck.checker.engines.compiled.tables.model_tables import Tables
from roamcheck.checker.engines.reference import StopSearch
from roamcheck.checker.papers.normal.numbers import declarations, renumbered
from roamcheck.model.counters.renumbering import numbers_in
from roamcheck.model.interface import Slot, State
from roamcheck.model.papers.build import slot_label
from roamcheck.model.papers.layout import ScenarioLayout
from roamcheck.nodes.analysis.origins import is_roamcheck
from roamcheck.spec.messages import INFINITE
from roamcheck.spec.own import own_fields, strings_in
from roamcheck.spec.state import Broker, Publisher, Subscriber

# A number or length above this counts as growing. In searches that end, all stay below half of it.
LARGE = 20
# A part that grows by this much more counts as endless.
HUGE = 128
# So does one with more different counters than this, since renumbering more would take minutes.
MANY_COUNTERS = 32
# A restart of the beam search explores FEW_STATES, and over RESTART_STATES if none is larger.
FEW_STATES = 100
RESTART_STATES = 5_000
MAX_ROUNDS = 1_000  # ends it if something grows that no property can read
BEAM = 4  # from how many quiescent states it starts, and from how many busy ones
SAMPLE = 50  # how many of the newest values are inspected; those are the largest
# Advise `counter()` if a field has MANY_VALUES different ints in the newest ADVICE_SAMPLE values.
# Small ints count too, since a short search has no large ones. Wrong advice changes no verdict.
ADVICE_SAMPLE = 2_000
MANY_VALUES = 3

Path = tuple[int, tuple[int, ...]]  # an initial state and steps, by their indices
# The way to a part of a value: a field's name, a row's column, or EACH item of a collection.
Route = tuple[str | int | None, ...]
EACH = None
Measure = Callable[[Any], int]  # the size of a node or channel


class Part(NamedTuple):
    """A number or a collection, at the same place in any node of one role or in any channel."""

    role: str  # "Broker", "Subscriber" or "Publisher"; "" for a channel
    route: Route
    is_number: bool

    def invariant(self, bound: int) -> str:
        """Return the source of a property that bounds this part."""
        parameter, value, loops = f"node: {self.role}", "node", ""
        route = self.route
        if not self.role:  # `in_flight` has (sender, receiver, message) for all channels
            parameter, value = "net", "net.in_flight"
            route = (EACH, 2, *route[1:]) if route else ()
        for depth, key in enumerate(route):
            if key is EACH:
                loops += f" for x{depth} in {value}"
                value = f"x{depth}"
            elif isinstance(key, int):
                value += f"[{key}]"
            else:
                if loops:  # the items, such as messages, may be of several classes
                    loops += f" if hasattr({value}, {key!r})"
                value += f".{key}"
        test = f"{'abs' if self.is_number else 'len'}({value}) <= {bound}"
        return f"def bounded({parameter}): return {f'all({test}{loops})' if loops else test}"


class Growth(NamedTuple):
    """A part of the state that has grown by more than LARGE."""

    label: str  # such as "b1.queues"
    invariant: str  # the source of a property that `path` violates
    path: Path
    is_endless: bool  # False if the part has stopped growing, as at a bound in the user's code


def growing_part(layout: ScenarioLayout, tables: Tables, first: int) -> str | None:
    """Return the label of a large number or collection in the newest values, or None.

    The values before the index `first` are ignored.
    """
    newest = slice(max(first, len(tables.values) - SAMPLE), None)
    for slot, value in zip(tables.slots[newest], tables.values[newest], strict=True):
        for size, route, _ in sizes_in(value):
            if size > LARGE:
                return label_of(layout, slot, route)
    return None


def label_of(layout: ScenarioLayout, slot: Slot, route: Route) -> str:
    """Return a name such as "b1.timestamps.h"."""
    names = (key for key in route if isinstance(key, str))
    return ".".join((slot_label(layout, layout.names[slot]), *names))


def sizes_in(value: Any, route: Route = ()) -> Iterator[tuple[int, Route, bool]]:
    """Yield (size, route, whether it is a number) for each number and collection in a value."""
    kind: Any = type(value)
    if kind is int:
        yield abs(value) % INFINITE, route, True  # a hop count can be ∞ plus a few
    elif kind in (tuple, frozenset):
        yield len(value), route, False
        is_row = kind is tuple and bool(value) and type(value[0]) is str  # such as (s, its queue)
        for index, item in enumerate(value):
            if type(item) is not str:
                yield from sizes_in(item, (*route, index if is_row else EACH))
    else:
        for name in declarations(kind):
            yield from sizes_in(getattr(value, name), (*route, name))


def find_growth(layout: ScenarioLayout, search: RenumberingSearch) -> Growth | None:
    """Return the part that grows most along `ever_larger_states`, if it grows by over LARGE."""
    roles = dict.fromkeys(layout.channel.values(), "")
    roles |= dict.fromkeys(layout.broker.values(), "Broker")
    roles |= dict.fromkeys(layout.subscriber.values(), "Subscriber")
    roles |= dict.fromkeys(layout.publisher.values(), "Publisher")
    bounds: dict[Part, int] = {}
    largest: dict[Part, int] = {}
    rises: Counter[Part] = Counter()
    grown: dict[Part, Growth] = {}
    climbs = (ever_larger_states(search, measure) for measure in measures(layout, search))
    for state, path in chain.from_iterable(climbs):
        for slot, role in roles.items():
            for size, route, is_number in sizes_in(state[slot]):
                if len(route) > LARGE:  # ever deeper nesting, which would overflow the stack
                    return None
                part = Part(role, route, is_number)
                # A number may be large from the start, as a delay in milliseconds is.
                bound = bounds.setdefault(part, LARGE + (size if is_number and size > LARGE else 0))
                if size <= largest.get(part, 0):
                    continue
                largest[part] = size
                rises[part] += 1
                if size > bound and part not in grown:
                    label = label_of(layout, slot, route)
                    grown[part] = Growth(label, part.invariant(bound), path, is_endless=False)
                # A number must also have risen often, since a delay that doubles is soon large.
                is_huge = size > bound + HUGE and (rises[part] > LARGE or not is_number)
                if is_huge or (size > bound and len(numbers_in(state[slot])) > MANY_COUNTERS):
                    return grown[part]._replace(is_endless=True)
    return grown[max(grown, key=rises.__getitem__)] if grown else None


def measures(layout: ScenarioLayout, search: RenumberingSearch) -> Iterator[Measure]:
    """Yield the ways to measure a value: by copies of events, a variant's fields, and all parts.

    The last alone would follow bursts of control messages, and lose sight of slow growth.
    """
    events = layout.rules.matching

    def copies(value: Any) -> int:
        if isinstance(value, Subscriber | Publisher):  # their records of events are no copies
            return 0
        return sum(text in events for text in strings_in(value))

    def own(value: Any) -> int:
        if not isinstance(value, Broker | Subscriber):
            return 0
        return sum(size for _, field in own_fields(value) for size, _, _ in sizes_in(field))

    yield copies
    yield own
    # Only the excess over the initial states counts, or the states with the most links would win.
    usual: defaultdict[Route, int] = defaultdict(lambda: 1)
    for value in {value for state in search.model.initial_states for value in state}:
        for size, route, _ in sizes_in(value):
            usual[route] = max(usual[route], size)
    yield lambda value: sum(max(0, size - usual[route]) for size, route, _ in sizes_in(value))


def ever_larger_states(search: RenumberingSearch, measure: Measure) -> Iterator[tuple[State, Path]]:
    """Yield reachable states that are ever larger by `measure`, with the paths to them.

    This is a beam search: a short search starts from the largest states so far, until one finds no
    larger state. A breadth-first search would get as far only after millions of states.

    Quiescent states are ranked apart. The largest busy states have often used up their moves, and
    can only shrink.
    """
    values = search.tables.values
    size_of = cache(lambda index: measure(values[index]))
    normal, watch_deadline = search.normal, search.between_batches
    stems: list[Path] = [(index, ()) for index in range(len(search.model.initial_states))]
    records = [-1, -1]  # the largest size of a quiescent state, and of a busy one
    for _ in range(MAX_ROUNDS):
        # The more copies there are, the more steps it takes to pass them all on.
        limit = RESTART_STATES + min(max(records), HUGE) ** 2
        ids = np.arange(max(0, search.states - limit), search.states)
        chunk = rebuild(search, ids)
        normal.normalise(chunk.rows)
        sizes = np.vectorize(size_of, otypes=[int])(chunk.rows).sum(axis=1)
        beam: dict[State, Path] = {}
        for is_busy in False, True:
            candidates = np.flatnonzero((chunk.busy > 0) == is_busy)
            largest = candidates[np.argsort(-sizes[candidates], kind="stable")[:BEAM]]
            for index in largest[sizes[largest] > records[is_busy]]:
                records[is_busy] = max(records[is_busy], sizes[index])
                start, steps = search.path(int(ids[index]))
                initial, stem = stems[start]
                beam[search.tables.state(chunk.rows[index].tolist())] = initial, (*stem, *steps)
        yield from beam.items()
        if max(records) <= 0:  # the protocol has nothing of what is measured
            return
        if beam:
            stems = [*beam.values()]
            model = replace(search.model, initial_states=tuple(beam))
            search = RenumberingSearch(model, normal.form, previous=search, workers=1)
            search.normal, search.between_batches = normal, watch_deadline
            search.active[:] = 0
            search.initialize()
        elif search.states >= limit or not search.frontier:
            return
        try:
            search.run(None, states=max(FEW_STATES, 2 * search.states))
        except StopSearch:  # a handler has raised an exception
            return


def counter_advice(tables: Tables) -> str | None:
    """Return advice to use `counter()` for the user's fields that have held many ints, or None."""
    seen: defaultdict[tuple[type, str], set[int]] = defaultdict(set)
    for value in tables.values[-ADVICE_SAMPLE:]:
        for place, n in own_ints(renumbered(value, lambda owner, n: 0)):
            seen[place].add(n)
    places = [place for place, numbers in seen.items() if len(numbers) >= MANY_VALUES]
    # Advise only on fields with an int default. Other fields need no declaration, since a value
    # copied from a counter is a counter too.
    lines = sorted(
        f"`{name}: int = counter({field.default})` in {kind.__name__}"
        for kind, name in places
        for field in (fields(kind) if is_dataclass(kind) else ())
        if field.name == name and type(field.default) is int
    )
    if lines:
        return f"if a number has no bound, mark it: {' and '.join(lines)}"
    if names := ", ".join(sorted(f"{kind.__name__}.{name}" for kind, name in places)):
        return f"if a number in {names} has no bound, start it as counter(0) in its handler"
    return None


def own_ints(value: Any, place: Any = None) -> Iterator[tuple[tuple[type, str], int]]:
    """Yield each int in a field that a variant has added, with that field's class and name."""
    kind: Any = type(value)
    if kind is int and place is not None:
        yield place, value
    elif kind in (tuple, frozenset):
        for item in value:
            yield from own_ints(item, place)
    else:
        is_node = issubclass(kind, Broker | Subscriber)
        for name in dict(own_fields(value)) if is_node else declarations(kind):
            yield from own_ints(getattr(value, name), None if is_roamcheck(kind) else (kind, name))
