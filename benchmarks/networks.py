"""Measure search time and memory per state on user-defined networks, alternating with Spin.

    python benchmarks/networks.py [RUNS]

The times cover the search alone. State counts are asserted.
"""

from __future__ import annotations

import json
import sys
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from engines import run_timed
from spin import pan as spin

ROOT = Path(__file__).parent.parent
COMMIT = ("examples/two_phase_commit.py", "--set", "workers=8")
BALLOTS = ("benchmarks/ballots.py", "--max-states", "5000000")
COUNTS = {COMMIT: (1_745_408, 18_507_777), BALLOTS: (5_000_000, 22_138_599)}


def measure(args: tuple[str, ...]) -> tuple[float, float]:
    """Return the seconds, and the bytes per state above a search of one state."""
    results = []
    for extra in ((), ("--max-states", "1", "--debug")):  # the baseline loads the kernels
        options = ("--no-reduction", "--tell", "none", "--json", "-", *extra)
        command = [sys.executable, "-m", "roamcheck", "check", str(ROOT / args[0]), *args[1:]]
        output, errors, code, _, megabytes = run_timed([*command, *options])
        assert code in (0, 3), errors
        results.append((json.loads(output), megabytes))
    (record, peak), (_, baseline) = results
    assert (record["states"], record["transitions"]) == COUNTS[args]
    return record["seconds"], (peak - baseline) * 2**20 / record["states"]


def main() -> None:
    """Print a line for each contender."""
    runs = int(sys.argv[1]) if len(sys.argv) > 1 else 5
    samples: dict[str, list[tuple[float, float]]] = {}
    with TemporaryDirectory() as folder:
        missing = spin.missing()
        verifier = None if missing else spin.compile_verifier("two_phase_commit.pml", Path(folder))
        for _ in range(runs):
            for args in COUNTS:
                samples.setdefault(args[0], []).append(measure(args))
            if verifier is not None:
                output, _, _, wall, megabytes = run_timed([str(verifier), *spin.ARGUMENTS])
                assert spin.counts(output) == COUNTS[COMMIT]
                bytes_per_state = megabytes * 2**20 / COUNTS[COMMIT][0]
                samples.setdefault("two_phase_commit.pml", []).append(
                    (spin.elapsed(output) or wall, bytes_per_state)
                )
    for name, times in samples.items():
        seconds, bytes_per_state = (median(values) for values in zip(*times, strict=True))
        print(f"{name:32} {seconds:6.2f} s {bytes_per_state:6.0f} bytes a state")


if __name__ == "__main__":
    main()
