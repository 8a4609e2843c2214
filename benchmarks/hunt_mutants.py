"""Find a bundled scenario that kills each mutant, and record it in kills.toml.

python benchmarks/hunt_mutants.py        mutants without a valid recorded kill
python benchmarks/hunt_mutants.py all    every mutant, small scenarios first
python benchmarks/hunt_mutants.py NAME…  the named mutants
"""

from __future__ import annotations

import json
import sys
import time
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache
from itertools import pairwise, product
from pathlib import Path

from roamcheck.checker.engines.auto import explore
from roamcheck.checker.papers.config import ScenarioConfig, make_config
from roamcheck.checker.papers.mutants import MUTANTS, Kill, Mutant, apply, protocols_of
from roamcheck.checker.papers.scenario_files import bundled_scenarios, load_scenario
from roamcheck.checker.verdicts.verdict import Holds, Violated
from roamcheck.spec.readings import NAMED_SETS, PHOENIX

FILE = Path(__file__).parent.parent / "checker" / "papers" / "kills.toml"
STEP_FAILED = "step-failed"
# readings that some mutants need and no named set contains
EXTRA_READINGS = ("printed matching=first-broker", "printed replay=unwanted")
# A mutant's state space may be infinite. Violations found within this limit still count.
MAX_STATES = 40_000
KILL_SEARCH_LIMITS = (60, 400, 2_500, 12_000)  # on the number of states without the mutant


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
        extra: tuple[str, ...] = EXTRA_READINGS if protocol in PHOENIX else ()
        if mutant.module == "returns":  # only this reading looks at the routes of a returned PUB
            extra += ("printed return-to=table",)
        for readings in (*NAMED_SETS, *extra):
            yield scenario, protocol, readings


def kill_of(mutant: Mutant, names: list[str]) -> Kill | None:
    """Return the recorded kill if it can be kept, or else search for one."""
    known = mutant.killed_by
    if mutant.reason or (names and names != ["all"] and mutant.name not in names):
        return known
    return (
        known if not names and known is not None and is_killed(mutant, known) else find_kill(mutant)
    )


def main(names: list[str]) -> None:
    survivors, lines = [], []
    for mutant in MUTANTS.values():
        start = time.monotonic()
        kill = kill_of(mutant, names)
        if kill is not None:
            fields = (
                kill.scenario,
                kill.protocol,
                kill.readings,
                kill.property,
                *([] if kill.world == "ideal" else [kill.world]),
            )
            lines.append(f"{mutant.name} = [{', '.join(map(json.dumps, fields))}]\n")
            print(lines[-1].rstrip(), f" # {time.monotonic() - start:.1f} s", flush=True)
        elif not mutant.reason:
            survivors.append(mutant.name)
            print(f"    # {mutant.name}: survives ({mutant.description})", flush=True)
    header = [line for line in FILE.read_text().splitlines(True) if line.startswith("#")]
    FILE.write_text("".join([*header, "\n", *lines]))
    print(
        f"{len(MUTANTS)} mutants, {len(lines)} killed; survivors: {', '.join(survivors) or 'none'}"
    )


if __name__ == "__main__":
    main(sys.argv[1:])
