"""Hunts the mutants over the bundled scenarios and writes what kills them to
checker/pubsub/coverage/kills.toml.

python benchmarks/hunt_mutants.py
        # every mutant that has no kill, or whose kill is none any more
python benchmarks/hunt_mutants.py all
        # every mutant anew, the small scenarios first; two minutes
python benchmarks/hunt_mutants.py NAME…       # these anew
"""

from __future__ import annotations

import json
import sys
import time
from pathlib import Path

from roamcheck.checker.pubsub.coverage.mutants import MUTANTS, Kill, Mutant, find_kill, is_killed

FILE = Path(__file__).parent.parent / "checker" / "lines" / "kills.toml"


def kill_of(mutant: Mutant, names: list[str]) -> Kill | None:
    """The kill on record if it is to stay, else what the hunt finds."""
    known = mutant.killed_by
    if mutant.reason or (names and names != ["all"] and mutant.name not in names):
        return known
    return (
        known if not names and known is not None and is_killed(mutant, known) else find_kill(mutant)
    )


def main(names: list[str]) -> None:
    survivors, lines = [], []
    for mutant in MUTANTS.values():
        began = time.monotonic()
        kill = kill_of(mutant, names)
        if kill is not None:
            where = (
                kill.scenario,
                kill.protocol,
                kill.readings,
                kill.property,
                *([] if kill.world == "ideal" else [kill.world]),
            )
            lines.append(f"{mutant.name} = [{', '.join(map(json.dumps, where))}]\n")
            print(lines[-1].rstrip(), f" # {time.monotonic() - began:.1f} s", flush=True)
        elif not mutant.reason:
            survivors.append(mutant.name)
            print(f"    # {mutant.name}: survives ({mutant.description})", flush=True)
    said = [line for line in FILE.read_text().splitlines(True) if line.startswith("#")]
    FILE.write_text("".join([*said, "\n", *lines]))
    print(
        f"{len(MUTANTS)} mutants, {len(lines)} killed; survivors: {', '.join(survivors) or 'none'}"
    )


if __name__ == "__main__":
    main(sys.argv[1:])
