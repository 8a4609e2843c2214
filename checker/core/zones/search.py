"""Search the zones of a model, and test its properties in each location that they reach."""

from __future__ import annotations

from collections.abc import Container
from typing import NamedTuple

from roamcheck.checker.engines.reference import PER_STATE_KINDS
from roamcheck.checker.verdicts.verdict import Counts
from roamcheck.model.interface import Model, Property, PropertyKind
from roamcheck.native.extension import Location, Zone, ZoneQueue
from roamcheck.nodes.errors import HandlerError
from roamcheck.nodes.violation import Violation

from .automaton import Edge, TimedAutomaton

type Path = list[tuple[Location, Edge]]  # each edge with the location that it leaves


class Finding(NamedTuple):
    """A path to a violation or a goal, or to a cycle that follows it for ever."""

    path: Path
    end: Violation | Path


class Raised(Exception):
    """A handler has raised the error's `__cause__` in `step`, under a `guard` of the `zone`."""

    def __init__(self, zone: Zone, guard: int, step: int) -> None:
        self.zone = zone
        self.guard = guard
        self.step = step


class ZoneSearch:
    """One search. Its caller runs it, by calling `queue.expand_next` while a zone is waiting."""

    def __init__(
        self,
        model: Model,
        uses_hulls: bool,
        counts_to_deadlines: bool = False,
        skipped: Container[str] = (),
    ) -> None:
        """Set up a search that tests all properties but those named in `skipped`."""
        self.model = model
        self.automaton = TimedAutomaton(model, counts_to_deadlines)
        self.queue = ZoneQueue(self.automaton.start, self.find_edges, uses_hulls)
        self.open = [prop for prop in model.properties if prop.name not in skipped]
        self.findings: dict[str, Finding] = {}
        self.fired = [0] * len(model.steps)  # the tick, which is last, counts `WAITS`
        self.quiescent = 0
        self.is_bounded = False

    def find_edges(self, zone: Zone, guard: int) -> list[Edge]:
        """Return the edges under a guard, which a zone meets for the first time. Raises Raised."""
        automaton = self.automaton
        location = zone.location
        is_start = location is automaton.start
        if not guard and not is_start:
            self.test(zone, PER_STATE_KINDS)
        edges = []
        is_active = bool(location.tags) or is_start
        try:
            for step, after in automaton.results(location, guard):
                if after is None:
                    continue
                if (edge := automaton.edge(location, after, guard, step)) is None:
                    self.is_bounded = True
                else:
                    edges.append(edge)
                if not is_start:
                    self.fired[step] += 1
                    is_active = is_active or (
                        after != location.row and self.model.steps[step].kind.is_node_step
                    )
        except HandlerError as error:
            raise Raised(zone, guard, automaton.current_step) from error
        if not is_active:
            self.quiescent += 1
            self.test(zone, {PropertyKind.QUIESCENT})
        return edges

    def test(self, zone: Zone, kinds: Container[PropertyKind]) -> None:
        for prop in self.open:
            if prop.kind in kinds and (violation := self.violation(prop, zone.location)):
                self.findings[prop.name] = Finding(self.queue.path(zone), violation)
                self.open = [each for each in self.open if each is not prop]

    def violation(self, prop: Property, location: Location) -> Violation | None:
        for predicate in prop.predicates:
            if violation := self.automaton.predicates[predicate].violation(location.row):
                return violation
        return None

    def zones(self) -> list[Zone]:
        return [
            zone
            for location in self.automaton.by_row.values()
            if location
            for zone in location.zones
        ]

    def counts(self) -> Counts:
        queue = self.queue
        return Counts(queue.stored - queue.covered, sum(self.fired), queue.depth, self.quiescent)
