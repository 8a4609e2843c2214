"""Search the zones of a model, and test its properties in each place that they reach."""

from __future__ import annotations

from collections.abc import Container
from typing import NamedTuple

from roamcheck.checker.engines.reference import PER_STATE_KINDS
from roamcheck.checker.verdicts.verdict import Counts
from roamcheck.model.interface import Model, Property, PropertyKind
from roamcheck.native.extension import Place, Zone, ZoneQueue
from roamcheck.nodes.errors import HandlerError
from roamcheck.nodes.violation import Violation

from .places import Arc, Places

type Path = list[tuple[Place, Arc]]  # each arc with the place that it leaves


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
        self.places = Places(model, counts_to_deadlines)
        self.queue = ZoneQueue(self.places.start, self.find_arcs, uses_hulls)
        self.open = [prop for prop in model.properties if prop.name not in skipped]
        self.findings: dict[str, Finding] = {}
        self.fired = [0] * len(model.steps)  # the tick, which is last, counts `WAITS`
        self.quiescent = 0
        self.is_bounded = False

    def find_arcs(self, zone: Zone, guard: int) -> list[Arc]:
        """Return the arcs under a guard, which a zone meets for the first time. Raises Raised."""
        places, place = self.places, zone.place
        is_start = place is places.start
        if not guard and not is_start:
            self.test(zone, PER_STATE_KINDS)
        arcs = []
        is_active = bool(place.tags) or is_start
        try:
            for step, after in places.results(place, guard):
                if after is None:
                    continue
                if (arc := places.arc(place, after, guard, step)) is None:
                    self.is_bounded = True
                else:
                    arcs.append(arc)
                if not is_start:
                    self.fired[step] += 1
                    is_active = is_active or (
                        after != place.row and self.model.steps[step].kind.is_node_step
                    )
        except HandlerError as error:
            raise Raised(zone, guard, places.current_step) from error
        if not is_active:
            self.quiescent += 1
            self.test(zone, {PropertyKind.QUIESCENT})
        return arcs

    def test(self, zone: Zone, kinds: Container[PropertyKind]) -> None:
        for prop in self.open:
            if prop.kind in kinds and (violation := self.violation(prop, zone.place)):
                self.findings[prop.name] = Finding(self.queue.path(zone), violation)
                self.open = [each for each in self.open if each is not prop]

    def violation(self, prop: Property, place: Place) -> Violation | None:
        for predicate in prop.predicates:
            if violation := self.places.predicates[predicate].violation(place.row):
                return violation
        return None

    def zones(self) -> list[Zone]:
        return [zone for place in self.places.by_row.values() if place for zone in place.zones]

    def counts(self) -> Counts:
        queue = self.queue
        return Counts(queue.stored - queue.covered, sum(self.fired), queue.depth, self.quiescent)
