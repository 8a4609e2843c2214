"""Explores every bundled scenario under every protocol, both named sets of readings and both
worlds, and writes tests/agreement/{ideal,real}.json.

    python benchmarks/table.py  # some minutes; without the largest, peers-e and peers-f
    python benchmarks/table.py free-merge    # only these scenarios, in place of what is there

The tables are what every engine must agree with: states, transitions, depth, quiescent states,
and the length of the shortest counterexample of each property that is violated.  Their differences
are read before they are committed; the tests hold the reference explorer to them.
"""

from __future__ import annotations

import json
import sys
from itertools import product
from pathlib import Path
from typing import Any

from roamcheck import check, load
from roamcheck.checker.pubsub.scenario_files import bundled_scenarios, load_scenario
from roamcheck.checker.verdict import Violated
from roamcheck.model.scenario import WORLDS
from roamcheck.spec.protocols import OVERLAY, PROTOCOLS
from roamcheck.spec.readings import NAMED_SETS

TABLES = {
    world: Path(__file__).parent.parent / "tests" / "agreement" / f"{world}.json"
    for world in WORLDS
}
LARGE = ("peers-e", "peers-f")


def row(name: str, protocol: str, readings: str, world: str) -> dict[str, Any] | None:
    """What is found without reductions; None where the scenario does not apply."""
    result = check(load(name, protocol=protocol, readings=readings, world=world), reduce=False)
    if result.model is None:
        return None
    counts = result.stats
    violated = {
        prop: v.counterexample.length
        for prop, v in result.verdicts.items()
        if isinstance(v, Violated)
    }
    return {
        "states": counts.states,
        "transitions": counts.transitions,
        "depth": counts.depth,
        "quiescent": counts.quiescent,
        "unfair_cycles": counts.unfair_cycles,
        "violated": violated,
    }


def main(names: list[str]) -> None:
    for world, path in TABLES.items():
        table = json.loads(path.read_text()) if names and path.exists() else {}
        for name in names or [name for name in bundled_scenarios() if name not in LARGE]:
            scenario = load_scenario(name)
            # its counts are of the other world
            if scenario.assume.world not in (None, world):
                continue
            protocols = ["mft-pubsub"] if name.startswith("peers-") else [*PROTOCOLS]
            protocols += [OVERLAY] if scenario.overlay is not None else []
            if scenario.protocol == OVERLAY:
                protocols = [OVERLAY]
            for protocol, readings in product(protocols, NAMED_SETS):
                found = row(name, protocol, readings, world)
                if found is not None:
                    table[f"{name} {protocol} {readings}"] = found
                    print(
                        world,
                        name,
                        protocol,
                        readings,
                        found["states"],
                        found["violated"],
                        flush=True,
                    )
        lines = ",\n".join(
            f"{json.dumps(key)}: {json.dumps(value)}" for key, value in sorted(table.items())
        )
        path.write_text("{\n" + lines + "\n}\n")


if __name__ == "__main__":
    main(sys.argv[1:])
