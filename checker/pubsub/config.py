"""What is asked: a scenario under a protocol, readings and assumptions; and the model that answers
it.

Options override the file, the file overrides the defaults.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from types import ModuleType
from typing import Any
from warnings import warn

from roamcheck.model.interface import Model
from roamcheck.model.pubsub.bounds import has_ring
from roamcheck.model.pubsub.build import build
from roamcheck.model.pubsub.world import World, in_force
from roamcheck.model.scenario import ASSUMPTIONS, WORLDS, Assumptions, Move, Scenario
from roamcheck.spec.errors import (
    UsageError,
)
from roamcheck.spec.properties import PROPERTIES, not_applicable
from roamcheck.spec.protocols import KNOWN_PROTOCOLS, OVERLAY, Protocol
from roamcheck.spec.readings import (
    ABLATIONS,
    ALL_READINGS,
    NAMED_SETS,
    PRINTED,
    Readings,
    check_asked,
    check_reading,
    named_set,
)

PERIODS = (
    4  # to look at where the overlay never settles, and the protocol may have no end of states
)
KNOWN_READINGS: dict[str, tuple[str, ...]] = {
    reading.name: reading.values for reading in ALL_READINGS
}


@dataclass(frozen=True, slots=True)
class ScenarioConfig:
    """A scenario and all that a verdict on it depends on."""

    scenario: Scenario
    protocol: str
    readings: Readings
    assume: Assumptions  # in_flight filled in
    properties: tuple[str, ...]  # asked for, in the registry's order

    def why_not_applicable(self) -> str | None:
        """Why the scenario as a whole says nothing of the protocol."""
        unknown = unknown_moves(self.scenario, KNOWN_PROTOCOLS[self.protocol])
        return f"{self.protocol} does not know {', '.join(unknown)}" if unknown else None

    def not_applicable(self, name: str) -> str | None:
        """Why the property is not asked of the protocol."""
        return not_applicable(PROPERTIES[name], KNOWN_PROTOCOLS[self.protocol])

    def world(self, algorithms: Mapping[str, ModuleType] | None = None) -> World:
        """Where everything lives; `algorithms` replaces those printed (a
        mutant, or an instrumented copy).
        """
        if self.readings.removed:
            from .coverage.ablations import ablated

            algorithms = ablated(self.readings.removed, algorithms)
        return World(
            self.scenario, KNOWN_PROTOCOLS[self.protocol], self.readings, self.assume, algorithms
        )

    def as_asked(self) -> Scenario:
        """The scenario with the assumptions and readings that are asked."""
        unused = ABLATIONS.keys() - self.readings.removed
        readings = tuple(item for item in self.chosen(True).items() if item[0] not in unused)
        return replace(self.scenario, assume=self.assume, readings=readings)

    def chosen(self, every: bool = False) -> dict[str, str]:
        """The readings that the protocol asks for, or `every` one."""
        by_messages = self.scenario.overlay is not None
        return self.readings.as_dict(None if every else self.protocol, by_messages)

    def model(self, algorithms: Mapping[str, ModuleType] | None = None) -> Model:
        """The transition system."""
        return build(self.world(algorithms), self.properties)


def make_config(
    scenario: Scenario,
    *,
    protocol: str | None = None,
    readings: str | None = None,
    reading: Mapping[str, str] | None = None,
    assumptions: Mapping[str, str] | None = None,
    world: str | None = None,
    losses: int | None = None,
    repeats: int | None = None,
    periods: int | None = None,
    properties: tuple[str, ...] = (),
) -> ScenarioConfig:
    """Put the options over the scenario's own choices.

    `readings` names a set and stands in for what the file chooses; `reading` replaces single
    values.  What is said of a single assumption, here or in the file, wins over a world.  Raises
    UsageError.
    """
    name = scenario.protocol if protocol is None else protocol
    _choose("protocol", name, KNOWN_PROTOCOLS)
    if name == OVERLAY:
        scenario = alone(scenario)
    if readings is not None:
        _choose("set of readings", readings, NAMED_SETS)
    if world is not None:
        _choose("world", world, WORLDS)
    for key, value in (assumptions or {}).items():
        _choose("assumption", key, ASSUMPTIONS)
        _choose(f"value of {key}", value, ASSUMPTIONS[key])
    for key, value in (reading or {}).items():
        try:
            check_reading(key, value)
        except ValueError as error:
            raise UsageError(str(error)) from None
    if losses is not None:
        scenario = replace(scenario, free=replace(scenario.free, losses=losses))
    if repeats is not None:
        scenario = replace(scenario, free=replace(scenario.free, repeats=repeats))
    if periods is not None and scenario.overlay is None:
        raise UsageError(
            "only an overlay by messages has periods: leave --periods out, or say [overlay] kind ="
            ' "heartbeat"'
        )
    known = KNOWN_PROTOCOLS[name]
    chosen = {
        **known.printed(),
        **(dict(scenario.readings) if readings is None else {}),
        **(reading or {}),
    }
    changes: dict[str, Any] = {
        key.replace("-", "_"): value for key, value in (assumptions or {}).items()
    }
    assume = replace(scenario.assume, **changes, world=world or scenario.assume.world)
    assume = in_force(assume, known)
    by_messages = scenario.overlay is not None
    base = PRINTED if readings is None else named_set(readings, by_messages)
    values = base.with_values(chosen)
    try:
        check_asked(name, values, by_messages)
    except ValueError as error:
        raise UsageError(str(error)) from None
    if values.removed:
        warn(
            f"reading {min(values.removed)} is deprecated; use --mutant (`roamcheck list mutants`)",
            DeprecationWarning,
            stacklevel=2,
        )
    if values.priority == "oldest":
        raise UsageError(
            "priority = oldest needs a count of rounds, which never ends: the checker knows"
            " priority = name alone, and `simulate C2` to `C32` know both"
        )
    if scenario.overlay is not None:
        overlay = scenario.overlay
        given = overlay.periods if periods is None else periods
        if given is None:  # hop counts may grow as long as next hops change
            grows = known.timestamps and known.hops and values.next_hop == "first"
            given = PERIODS if grows and has_ring(scenario) else 0
        scenario = replace(scenario, overlay=replace(overlay, periods=given))
    if repeats and values.acknowledged_links == "off":
        wanted = (
            "add --reading acknowledged-links=on, which mft-pubsub-r has, or leave --repeats off"
        )
        raise UsageError(f"nothing is repeated unless links are acknowledged: {wanted}")
    return ScenarioConfig(
        scenario, name, values, assume, select_properties(scenario, name, values, properties)
    )


def select_properties(
    scenario: Scenario, name: str, values: Readings, properties: tuple[str, ...]
) -> tuple[str, ...]:
    """Return `properties`, or else all of protocol `name`, in the registry's order.

    Raises UsageError for a property that does not exist under this protocol and these readings.
    """
    for wanted in properties:
        _choose("property", wanted, PROPERTIES)
        if PROPERTIES[wanted].only == OVERLAY != name:
            raise UsageError(
                f"property {wanted} is asked of an overlay alone: say --protocol {OVERLAY}, or"
                " leave it out"
            )
        if PROPERTIES[wanted].only not in (None, name):
            raise UsageError(
                f"property {wanted} is an invariant of {PROPERTIES[wanted].only} alone, not of"
                f" {name}: leave it out"
            )
    asked = [
        p
        for p, info in PROPERTIES.items()
        if info.only in (None, name) and differs(info.reading, scenario, values)
    ]
    for wanted in properties:
        if wanted not in asked:
            about = PROPERTIES[wanted].reading or ""
            other = f"{about}={KNOWN_READINGS[about][1]}"
            raise UsageError(
                f"property {wanted} is asked under reading {other} alone: add --reading {other}, or"
                " leave it out"
            )
    if name == OVERLAY and not properties:
        asked = [p for p in asked if not_applicable(PROPERTIES[p], KNOWN_PROTOCOLS[name]) is None]
    return tuple(p for p in asked if not properties or p in properties)


def alone(scenario: Scenario) -> Scenario:
    """The overlay by messages, without clients and what they do.  Raises UsageError."""
    if scenario.overlay is None:
        raise UsageError(
            f"protocol {OVERLAY} is an overlay by messages, with nothing on top: give the scenario"
            ' one by [overlay] kind = "heartbeat", or choose another protocol'
        )
    left = {move.id: move for move in scenario.moves if move.link or move.broker}
    before = {move.id: move.after for move in scenario.moves}

    def after(move: Move) -> tuple[str, ...]:
        found = list(move.after)
        for other in found:  # which grows meanwhile
            found += [one for one in before[other] if other not in left and one not in found]
        return tuple(other for other in found if other in left)

    free = replace(scenario.free, publish=0, client_moves=0, losses=0, repeats=0)
    return replace(
        scenario,
        filters=(),
        subscribers=(),
        publishers=(),
        events=(),
        moves=tuple(replace(move, after=after(move)) for move in left.values()),
        free=free,
    )


def differs(reading: str | None, scenario: Scenario, values: Readings) -> bool:
    """The reading is not as printed everywhere; a move may choose replay for itself."""
    if reading is None or values.value(reading) != KNOWN_READINGS[reading][0]:
        return True
    return reading == "replay" and any(move.replay is False for move in scenario.moves)


def unknown_moves(scenario: Scenario, protocol: Protocol) -> tuple[str, ...]:
    """The scenario's moves that the protocol does not know; with one of them
    the scenario is not applicable as a whole.
    """
    free = scenario.free
    wanted = [_known_as(move) for move in scenario.moves]
    wanted += (
        ["detach"] * (free.client_moves > 0)
        + ["link-down"] * (free.link_failures + free.link_changes > 0)
        + ["migrate"] * (free.broker_moves > 0)
    )
    wanted += ["merge"] * (free.merges > 0) + ["crash"] * (free.crashes + free.volatile_crashes > 0)
    return tuple(dict.fromkeys(name for name in wanted if name not in protocol.moves))


def _known_as(move: Move) -> str:
    if move.replay is False:
        return "attach-without-replay"
    return f"{move.do}-publisher" if move.publisher else move.do


def _choose(what: str, found: str, choices: Mapping[str, object] | tuple[str, ...]) -> None:
    if found not in choices:
        raise UsageError(f"no {what} is called {found!r}; choose from {', '.join(choices)}")
