"""Find a bundled scenario that kills each mutant, and record it in kills.toml.

python benchmarks/hunt_mutants.py        mutants without a valid recorded kill
python benchmarks/hunt_mutants.py all    every mutant, small scenarios first
python benchmarks/hunt_mutants.py NAME…  the named mutants
"""

from __future__ import annotations

import json
import sys
import time
from pathlib import Path

from roamcheck.checker.pubsub.mutants import MUTANTS, Kill, Mutant, find_kill, is_killed

FILE = Path(__file__).parent.parent / "checker" / "pubsub" / "kills.toml"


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
