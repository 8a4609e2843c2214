"""Look for the fair cycles among zones that could violate a liveness property.

Every fair execution follows a path through the zones, so a property holds if no such path violates
it. But a cycle of zones need not be an execution, and only its replay confirms it.

Fairness is that of the ticks, except for timers and messages. Of those it assumes only that time
goes on: no clock runs for ever, and some location on a cycle lets time pass.
An execution that takes an edge forever also takes the other results of its draws, under that guard.
"""

from __future__ import annotations

from array import array
from collections import defaultdict
from collections.abc import Container, Hashable, Iterable, Iterator
from functools import cache, partial
from typing import NamedTuple

from roamcheck.checker.engines.liveness.graph import split
from roamcheck.checker.engines.liveness.lasso import distances, greedy_cycle
from roamcheck.checker.engines.liveness.luck import DrawingSteps, Luck, reliance_on
from roamcheck.checker.engines.liveness.region import Edge as FairEdge
from roamcheck.checker.engines.liveness.region import FairRegion
from roamcheck.checker.engines.memoized.engine import written_slots
from roamcheck.checker.engines.memoized.memo_tables import make_precondition
from roamcheck.checker.support.interrupts import check_interrupt
from roamcheck.checker.verdicts.verdict import Reliance
from roamcheck.model.compiler.predicates.traps import rest_step
from roamcheck.model.interface import Property, PropertyKind, step_input
from roamcheck.native.extension import Location

from .automaton import WAITS, Clock, Edge
from .search import Finding, ZoneSearch

type Transition = tuple[int, int, int]  # source, index into the source's edges, and target
type Part = tuple[frozenset[int], list[Transition]]  # strongly connected zones, and their edges


class Label(NamedTuple):
    """The fairness classes that an edge takes, and the class of the message that it loses."""

    taken: set[int]
    lost: int | None


class ZoneCycles:
    """The graph of the zones that a search has expanded. They are numbered."""

    def __init__(self, search: ZoneSearch) -> None:
        self.search = search
        self.automaton = search.automaton
        self.steps = search.model.steps  # the last, the tick, stands for `WAITS`
        self.zones = search.zones()
        numbers = {zone: number for number, zone in enumerate(self.zones)}
        self.edges: list[list[Edge]] = []
        self.leaving: list[list[Transition]] = []  # by source
        for number, zone in enumerate(self.zones):
            check_interrupt()
            pairs = search.queue.successors(zone)
            self.edges.append([edge for edge, _ in pairs])
            self.leaving.append([(number, k, numbers[to]) for k, (_, to) in enumerate(pairs)])
        self.transitions = [each for leaving in self.leaving for each in leaving]
        self.lasting = [
            each for each in self.transitions if not self.steps[self.edge(each)[3]].is_transient
        ]
        self.components = split(self.lasting)
        self.classes: dict[Hashable, int] = {}
        self.step_classes: dict[Hashable, int] = {}
        self.inputs = [[s for s in written_slots(step) if s is not None] for step in self.steps]
        self.owed = cache(self.obligations)
        self.drawing = DrawingSteps(search.model)
        self.unsure: set[str] = set()  # the properties that fail in an end component of zones
        self.trees: dict[Hashable, int] = {}
        self.reliances: dict[str, Reliance] = {}  # of the properties without a refutation

    def edge(self, transition: Transition) -> Edge:
        return self.edges[transition[0]][transition[1]]

    def refutation(self, prop: Property) -> Finding | None:
        """Return a final location or a fair cycle where a predicate of the property is false."""
        components = self.components
        if prop.kind is PropertyKind.TERMINATION:
            is_internal = self.search.model.semantics.is_internal
            components = split(
                [t for t in self.lasting if is_internal(self.steps[self.edge(t)[3]])]
            )
        else:
            for number, zone in enumerate(self.zones):
                if self.is_final(number) and (
                    violation := self.search.violation(prop, zone.location)
                ):
                    return Finding(self.search.queue.path(zone), violation)
        failing = {
            number
            for members, _ in components
            for number in members
            if self.search.violation(prop, self.zones[number].location)
        }
        luck = Luck(self.drawing)
        parts = partial(self.fair_parts, components, failing)
        found: Iterable[Part] = parts(None)
        if self.drawing.action and (found := [*parts(luck)]):
            self.unsure.add(prop.name)
            found = self.sure_parts(prop, found, failing)
        for members, inner in found:
            return self.lasso(min(members & failing, key=lambda n: self.zones[n].depth), inner)
        self.reliances[prop.name] = reliance_on(luck, lambda other: any(parts(other)))
        return None

    def is_final(self, number: int) -> bool:
        """Return whether an execution may end in a zone."""
        location = self.zones[number].location
        if location.tags or (edges := location.edges[0]) is None:
            return False
        return not any(self.steps[edge[3]].kind.is_fair for edge in edges)

    def may_be_trapped(self, prop: Property) -> bool:
        """Return whether some state may be in a trap, from which the network cannot come to rest.

        An edge without a guard can be taken at any time. So a trap has no zone from which such
        edges lead to rest, and it has a fair cycle.
        """
        waiting = make_precondition(rest_step(self.search.model))
        assert waiting is not None
        predecessors = defaultdict[int, list[int]](list)
        for each in self.transitions:
            _, _, guard, step = self.edge(each)
            if not guard and self.steps[step].action not in prop.traps.workload:
                predecessors[each[2]].append(each[0])
        rows = (zone.location.row for zone in self.zones)
        resting = (n for n, row in enumerate(rows) if not self.automaton.is_pruned(waiting, row))
        stuck = {*range(len(self.zones))} - distances(resting, predecessors).keys()
        inner = [each for each in self.lasting if each[0] in stuck and each[2] in stuck]
        return any(self.fair_parts(split(inner), stuck))

    # ---- fairness --------------------------------------------------------------------------------

    def fair_parts(
        self,
        components: Iterable[Part],
        wanted: set[int],
        luck: Luck | None = None,
    ) -> Iterator[Part]:
        """Yield the greatest parts of the components that have a fair cycle and a wanted zone."""
        candidates = [*components][::-1]
        while candidates:
            check_interrupt()
            members, inner = candidates.pop()
            if members.isdisjoint(wanted):
                continue
            labels = [*map(self.label, inner)]
            taken = set[int]().union(*(label.taken for label in labels))
            if frozenset.intersection(*map(self.owed, members)) <= taken:
                pairs = zip(inner, labels, strict=True)
                kept = [each for each, (_, lost) in pairs if lost is None or lost in taken]
                if luck and len(kept) == len(inner):
                    inside = set(inner)
                    kept = [each for each in inner if not self.needs_luck(each, inside, luck)]
                if len(kept) == len(inner):
                    yield members, inner
                else:
                    candidates += split(kept)

    def needs_luck(self, transition: Transition, inside: Container[Transition], luck: Luck) -> bool:
        """Return whether a scheduler that allows an edge risks one that is not `inside`."""
        number, (_, _, guard, step) = transition[0], self.edge(transition)
        action = self.drawing.action
        if step not in action:
            return False
        others = (
            (each, *self.edge(each)[2:]) for each in self.leaving[number] if each not in inside
        )
        exits = frozenset(k for _, g, k in others if (g, action.get(k)) == (guard, action[step]))
        if not exits:
            return False
        row = self.automaton.source(self.zones[number].location, guard)
        key = action[step], *[row[slot] for slot in self.inputs[step]]
        if key not in self.trees:
            context = step_input(self.steps[step], self.automaton.state(row))
            self.trees[key] = self.drawing.tree_number(step, context)
        return luck.is_needed(step, self.trees[key], exits)

    def sure_parts(self, prop: Property, parts: list[Part], failing: set[int]) -> Iterator[Part]:
        """Yield the parts of end components in which a real execution is sure to be trapped.

        Among zones, the scheduler seems to pick the times after it has seen a draw. So only a cycle
        that takes no chance is sure, or one after which the property can never be true again.
        """
        luck = Luck(self.drawing)
        edges = (each for _, inner in parts for each in inner)
        certain = [each for each in edges if not self.needs_luck(each, (each,), luck)]
        yield from self.fair_parts(split(certain), failing)
        if prop.kind is PropertyKind.EVENTUALLY_ALWAYS and not self.search.queue.waiting:
            predecessors = defaultdict[int, list[int]](list)
            for source, _, target in self.transitions:
                predecessors[target].append(source)
            # The start has no state, and no edge leads to it.
            entered = (
                n for n in predecessors if not self.search.violation(prop, self.zones[n].location)
            )
            may_recover = distances([*entered], predecessors)
            yield from (part for part in parts if part[0].isdisjoint(may_recover))

    def obligations(self, number: int) -> frozenset[int]:
        """Return the fairness classes of which a cycle cannot owe one in each of its zones."""
        location = self.zones[number].location
        owed = {*map(self.clock_class, self.leading_clocks(location))}
        if location.is_urgent:
            owed.add(self.numbered("time passes"))  # no edge takes it
        for _, _, guard, index in self.edges[number]:
            step = self.steps[index]
            if not guard and step.kind.is_fair and step.serves not in self.automaton.tagged:
                owed.add(self.step_class(location, guard, index))
        return frozenset(owed)

    def label(self, transition: Transition) -> Label:
        location = self.zones[transition[0]].location
        _, shape, guard, index = self.edge(transition)
        kept = {location.tags[old - 1] for old in array("q", shape)[::3] if old}
        taken = {
            self.clock_class(clock)
            for clock in self.leading_clocks(location)
            if clock.tag not in kept
        }
        step = self.steps[index]
        if index != WAITS and step.kind.is_fair:
            taken.add(self.step_class(location, guard, index))
        return Label(taken, self.step_class(location, guard, index) if step.is_fair_loss else None)

    def leading_clocks(self, location: Location) -> Iterator[Clock]:
        """Yield the clocks of all timers, and of the first timed message on each channel."""
        for part in self.automaton.parts(location.row):
            yield from (
                part.clocks[:1] if part.clocks and part.clocks[0].timer is None else part.clocks
            )

    def clock_class(self, clock: Clock) -> int:
        return self.numbered((clock.slot, clock.timer))

    def step_class(self, location: Location, guard: int, index: int) -> int:
        step = self.steps[index]
        row = self.automaton.source(location, guard)
        key = index, *[row[slot] for slot in self.inputs[index]]
        if key not in self.step_classes:
            classify = step.fairness_class or (lambda _: index)
            self.step_classes[key] = self.numbered(
                classify(step_input(step, self.automaton.state(row)))
            )
        return self.step_classes[key]

    def numbered(self, key: Hashable) -> int:
        return self.classes.setdefault(key, len(self.classes))

    def lasso(self, start: int, inner: list[Transition]) -> Finding:
        """Return a path to the zone `start`, and a fair cycle through it along `inner`."""
        leaving = defaultdict[int, list[FairEdge]](list)
        for k, each in enumerate(inner):
            taken, lost = self.label(each)
            # A `FairEdge` takes one class, so an edge becomes several.
            leaving[each[0]] += [FairEdge(k, each[2], number, lost) for number in (*taken, None)]
        region = FairRegion([], leaving.__getitem__, self.owed)
        cycle = [inner[each.step] for each in greedy_cycle(region, start)]
        edges = [(self.zones[each[0]].location, self.edge(each)) for each in cycle]
        return Finding(self.search.queue.path(self.zones[start]), edges)
