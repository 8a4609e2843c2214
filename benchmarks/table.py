"""Write tests/agreement/{ideal,real}.json, the results that every engine must reproduce.

    python benchmarks/table.py               # all bundled scenarios except peers-e and peers-f
    python benchmarks/table.py free-merge    # replace only these scenarios' rows

A row holds the counts and the shortest counterexample lengths of one scenario, protocol and set of
readings. Review the diff before committing it; the tests compare the reference explorer with it.
"""

from __future__ import annotations

import json
import sys
from itertools import product
from pathlib import Path
from typing import Any

from roamcheck import check, load
from roamcheck.checker.papers.scenario_files import bundled_scenarios, load_scenario
from roamcheck.checker.verdicts.verdict import Violated
from roamcheck.model.papers.scenario import WORLDS
from roamcheck.spec.protocols import OVERLAY, PROTOCOLS
from roamcheck.spec.readings import NAMED_SETS

TABLES = {
    world: Path(__file__).parent.parent / "tests" / "agreement" / f"{world}.json"
    for world in WORLDS
}
LARGE = ("peers-e", "peers-f")


def row(name: str, protocol: str, readings: str, world: str) -> dict[str, Any] | None:
    """Return the unreduced search's row, or None if the protocol does not support the scenario."""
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
            # The scenario fixes the other world.
            if scenario.assume.world not in (None, world):
                continue
            protocols = ["mft-pubsub"] if name.startswith("peers-") else [*PROTOCOLS]
            protocols += [OVERLAY] if scenario.overlay is not None else []
            if scenario.protocol == OVERLAY:
                protocols = [OVERLAY]
            for protocol, readings in product(protocols, NAMED_SETS):
                result = row(name, protocol, readings, world)
                if result is not None:
                    table[f"{name} {protocol} {readings}"] = result
                    print(
                        world,
                        name,
                        protocol,
                        readings,
                        result["states"],
                        result["violated"],
                        flush=True,
                    )
        lines = ",\n".join(
            f"{json.dumps(key)}: {json.dumps(value)}" for key, value in sorted(table.items())
        )
        path.write_text("{\n" + lines + "\n}\n")


if __name__ == "__main__":
    main(sys.argv[1:])
