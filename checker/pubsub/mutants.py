"""Mutation testing: one-line faults in the algorithms show that the properties are not vacuous.

A mutant is *killed* on a bundled scenario if it violates a property that otherwise holds, or makes
a step raise ("step-failed"). It is *equivalent* if it leaves every scenario's state graph
unchanged.

`mutants.toml` defines the mutants and `kills.toml` records their kills. Mutants that only send
redundant messages are omitted, because no property limits the number of messages.
"""

from __future__ import annotations

import tomllib
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import cache
from importlib.resources import files
from itertools import pairwise, product
from types import ModuleType
from typing import Any

from roamcheck.checker.core.verdicts.verdict import Holds, Violated
from roamcheck.nodes.errors import UsageError
from roamcheck.spec.protocols import PROTOCOLS
from roamcheck.spec.readings import NAMED_SETS, PHOENIX

from .config import ScenarioConfig, make_config
from .coverage.instrumentation import (
    function_spans,
    reachable_functions,
    recompile_edited,
    source,
    tags,
)
from .scenario_files import bundled_scenarios, load_scenario

DATA = files(__package__)
FAULTS = tomllib.loads((DATA / "mutants.toml").read_text(encoding="utf-8"))
KILLS = tomllib.loads((DATA / "kills.toml").read_text(encoding="utf-8"))
STEP_FAILED = "step-failed"
# readings that some mutants need and no named set contains
EXTRA_READINGS = ("printed matching=first-broker", "printed replay=unwanted")
# A mutant's state space may be infinite. Violations found within this limit still count.
MAX_STATES = 40_000
KILL_SEARCH_LIMITS = (60, 400, 2_500, 12_000)  # on the number of states without the mutant


class MutantError(UsageError):
    """A mutant is unknown, or no longer matches the source."""


@dataclass(frozen=True, slots=True)
class Kill:
    """The configuration and property that kill a mutant."""

    scenario: str
    protocol: str
    readings: str  # a named set with optional overrides: "printed matching=first-broker"
    property: str  # or STEP_FAILED
    world: str = "ideal"


@dataclass(frozen=True, slots=True)
class Mutant:
    """A textual substitution in an algorithm module.

    `line` is a line number in the paper or, for untagged code, a function name.
    """

    name: str
    algorithm: str  # "TR19 Alg. 6"; "clients", "returns"
    line: str
    module: str
    original: str  # must occur exactly once at `line`
    replacement: str
    description: str
    killed_by: Kill | None
    reason: str = ""  # why it is equivalent

    @property
    def status(self) -> str:
        """One of "killed", "equivalent" and "survives"; the tests allow no survivors."""
        if self.killed_by:
            return "killed"
        return "equivalent" if self.reason else "survives"


def _registry() -> Iterator[Mutant]:
    """Yield the mutants of `mutants.toml`, each with its recorded kill from `kills.toml`."""
    for section in FAULTS["algorithms"]:
        for line, slug, original, replacement, description in section["faults"]:
            location = f"l{line}" if line.isdigit() else line.replace("_", "-")
            name = f"{section['prefix']}-{location}-{slug}"
            yield Mutant(
                name=name,
                algorithm=section["cites"],
                line=line,
                module=section["module"],
                original=original,
                replacement=replacement,
                description=description,
                killed_by=Kill(*KILLS[name]) if name in KILLS else None,
                reason=FAULTS["equivalent"].get(name, ""),
            )


MUTANTS: Mapping[str, Mutant] = {mutant.name: mutant for mutant in _registry()}


def as_rows() -> list[dict[str, Any]]:
    """Return the rows of `roamcheck list mutants`."""
    return [_row(mutant) for mutant in MUTANTS.values()]


def _row(mutant: Mutant) -> dict[str, Any]:
    kill = mutant.killed_by
    killed_by = (
        None
        if kill is None
        else {
            name: getattr(kill, name)
            for name in ("scenario", "property", "protocol", "readings", "world")
        }
    )
    return {
        "name": mutant.name,
        "algorithm": mutant.algorithm,
        "line": mutant.line,
        "status": mutant.status,
        "killed_by": killed_by,
    }


# ---- applying mutants ----------------------------------------------------------------------------


def mutant_named(name: str) -> Mutant:
    if name not in MUTANTS:
        raise MutantError(f"unknown mutant {name!r}; see `roamcheck list mutants`")
    return MUTANTS[name]


def apply(
    name: str, algorithms: Mapping[str, ModuleType] | None = None
) -> Mapping[str, ModuleType]:
    """Return the mutated algorithm modules, for `ScenarioConfig.model`. Raises MutantError.

    They get the instrumentation of `algorithms`, if it has any.
    """
    mutant = mutant_named(name)

    def mutate(module: str, text: str) -> str:
        return mutated_source(mutant, text) if module == mutant.module else text

    return recompile_edited(mutate, algorithms)


def mutated_source(mutant: Mutant, text: str | None = None) -> str:
    """Return the mutated source. Raises MutantError unless the original text occurs exactly
    once.
    """
    lines = (text or source(mutant.module)).splitlines(keepends=True)
    # One line number, counted from 1, for each occurrence of the text to replace.
    hits = [
        number
        for number in lines_of(mutant)
        for _ in range(lines[number - 1].count(mutant.original))
    ]
    if len(hits) != 1:
        raise MutantError(
            f"{mutant.name}: {mutant.original!r} occurs {len(hits)} times at {mutant.algorithm}"
            f" l.{mutant.line}; it must occur once"
        )
    lines[hits[0] - 1] = lines[hits[0] - 1].replace(mutant.original, mutant.replacement)
    return "".join(lines)


def lines_of(mutant: Mutant) -> list[int]:
    """Return the source line numbers that `mutant.line` refers to.

    That is either the number of a pseudocode line, which comments in the source cite, or the name
    of a function. `printed[0]` is a source line's citation of the original paper.
    """
    if mutant.line.isdigit():
        return [
            number
            for number, printed in tags(mutant.module).items()
            if int(mutant.line) in printed[0]
        ]
    return [
        number
        for name, (first, last) in function_spans(mutant.module).items()
        if name == mutant.line
        for number in range(first, last + 1)
    ]


def protocols_of(mutant: Mutant) -> list[str]:
    """Return the protocols that can call the mutated function."""
    functions = {
        name
        for number in lines_of(mutant)
        for name, (first, last) in function_spans(mutant.module).items()
        if first <= number <= last
    }
    return [
        p.name
        for p in PROTOCOLS.values()
        if any((mutant.module, name) in reachable_functions(p) for name in functions)
    ]


# ---- killing -------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class Baseline:
    """The result of checking a scenario without a mutant."""

    states: int
    holds: tuple[str, ...]
    complete: bool


@cache
def bundled_config(
    scenario: str,
    protocol: str,
    readings: str,
    world: str,
    properties: tuple[str, ...] = (),
) -> ScenarioConfig:
    """Return the configuration of a bundled scenario. `readings` selects interpretations of
    ambiguous pseudocode, as "SET [NAME=VALUE ...]"; `world` names a preset of network assumptions.
    """
    set_name, *overrides = readings.split()
    return make_config(
        load_scenario(scenario),
        protocol=protocol,
        readings=set_name,
        reading=dict(override.split("=") for override in overrides),
        world=world,
        properties=properties,
    )


@cache
def unmutated(
    scenario: str, protocol: str, readings: str, world: str = "ideal", max_states: int = MAX_STATES
) -> Baseline | None:
    """Check the original algorithms. Return None if the protocol cannot run the scenario."""
    config = bundled_config(scenario, protocol, readings, world)
    if config.why_not_applicable():
        return None
    from roamcheck.checker.core.engines.auto import explore

    result = explore(config.model(), max_states=max_states, reduce=True)
    return Baseline(
        states=result.counts.states,
        holds=tuple(
            name for name, verdict in result.verdicts.items() if isinstance(verdict, Holds)
        ),
        complete=result.complete,
    )


def is_killed(mutant: Mutant, kill: Kill) -> bool:
    """Return whether the kill's property holds without the mutant and is violated with it.

    A kill names a scenario, its settings and a property. The property STEP_FAILED means that the
    mutant makes a step raise.
    """
    baseline = unmutated(kill.scenario, kill.protocol, kill.readings, kill.world)
    if (
        baseline is None
        or not baseline.complete
        or kill.property not in (*baseline.holds, STEP_FAILED)
    ):
        return False
    # To detect a step that raises, check only properties that hold without the mutant.
    properties = baseline.holds if kill.property == STEP_FAILED else (kill.property,)
    return kill.property in violated(
        mutant, kill.scenario, kill.protocol, kill.readings, properties=properties, world=kill.world
    )


def violated(
    mutant: Mutant,
    scenario: str,
    protocol: str,
    readings: str,
    properties: tuple[str, ...],
    world: str = "ideal",
    max_states: int = MAX_STATES,
) -> tuple[str, ...]:
    """Return the properties that the mutant violates first, or (STEP_FAILED,).

    The search of the bundled `scenario` checks `properties`, and stops at the first violation or
    after `max_states` states. STEP_FAILED means that a step raised. `readings` names the
    interpretations of ambiguous pseudocode, and `world` a preset of network assumptions.
    """
    if not properties:
        return ()
    config = bundled_config(scenario, protocol, readings, world, properties)
    from roamcheck.checker.core.engines.auto import explore

    result = explore(
        config.model(apply(mutant.name)), max_states=max_states, first=True, reduce=True
    )
    if result.failed is not None:
        return (STEP_FAILED,)
    return tuple(name for name, verdict in result.verdicts.items() if isinstance(verdict, Violated))


def find_kill(mutant: Mutant) -> Kill | None:
    """Return a bundled scenario and a property that detect the mutant, or None.

    The smallest state spaces are tried first, in rounds up to each of `KILL_SEARCH_LIMITS`.
    """
    for previous_limit, limit in pairwise((0, *KILL_SEARCH_LIMITS)):
        for scenario, protocol, readings in _kill_candidates(mutant):
            baseline = unmutated(scenario, protocol, readings, max_states=limit)
            # Skip what cannot run, is too large for this round, or was tried in an earlier one.
            if baseline is None or not baseline.complete or baseline.states <= previous_limit:
                continue
            # The mutant may have more states than the original, so it gets a larger limit.
            violations = violated(
                mutant,
                scenario,
                protocol,
                readings,
                properties=baseline.holds,
                max_states=4 * limit,
            )
            if violations:
                return Kill(scenario, protocol, readings, violations[0])
    return None


def _kill_candidates(mutant: Mutant) -> Iterator[tuple[str, str, str]]:
    """Yield each (scenario, protocol, readings) in which to look for a kill."""
    # The "peers-" scenarios are benchmarks with up to millions of states.
    scenarios = [name for name in bundled_scenarios() if not name.startswith("peers-")]
    for scenario, protocol in product(scenarios, protocols_of(mutant)):
        # Some mutants of the Phoenix protocols show only under readings that no preset has.
        extra = EXTRA_READINGS if protocol in PHOENIX else ()
        for readings in (*NAMED_SETS, *extra):
            yield scenario, protocol, readings
