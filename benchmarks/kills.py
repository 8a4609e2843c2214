"""Kill and resume searches at random moments, and compare them with an undisturbed one.

    python benchmarks/kills.py [SCENARIO] [--kills N] [--seed N] [--max-memory SIZE]

Verdicts, counts and traces must be identical; otherwise the exit code is 1.
"""

from __future__ import annotations

import argparse
import json
import random
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Any


def command(scenario: str, folder: Path, *extra: str) -> list[str]:
    """Return the command for an unreduced search that writes its results to `folder`."""
    options = (
        "--no-reduction",
        "--tell",
        "none",
        "--json",
        str(folder / "verdict.json"),
        "--traces",
        str(folder / "traces"),
    )
    return [sys.executable, "-m", "roamcheck", "check", scenario, *options, *extra]


def outcome(folder: Path) -> tuple[Any, dict[str, str]]:
    """Return the JSON result without its timing, and the traces."""
    verdict = json.loads((folder / "verdict.json").read_text())
    del verdict["seconds"]
    for prop in verdict["properties"].values():
        prop["trace"] = prop["trace"] and Path(prop["trace"]).name
    return verdict, {path.name: path.read_text() for path in sorted((folder / "traces").iterdir())}


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("scenario", nargs="?", default="peers-e")
    parser.add_argument("--kills", type=int, default=10)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--max-memory", default="320M")
    args = parser.parse_args()
    rng = random.Random(args.seed)
    with tempfile.TemporaryDirectory() as scratch:
        baseline = Path(scratch, "alone")
        baseline.mkdir()
        start = time.monotonic()
        subprocess.run(
            command(args.scenario, baseline),
            check=False,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
        )
        duration = time.monotonic() - start
        expected, differing = outcome(baseline), 0
        for number in range(args.kills):
            folder = Path(scratch, f"killed-{number}")
            folder.mkdir()
            run = command(
                args.scenario,
                folder,
                "--checkpoint",
                str(folder / "checkpoint"),
                "--max-memory",
                args.max_memory,
            )
            moment = rng.uniform(0.3, 1.3 * duration)
            process = subprocess.Popen(run, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
            try:
                process.wait(moment)
            except subprocess.TimeoutExpired:
                process.send_signal(signal.SIGKILL)
                process.wait()
            manifest = folder / "checkpoint" / "checkpoint.json"
            depth = (
                len(json.loads(manifest.read_text())["search"]["levels"]) - 1
                if manifest.exists()
                else None
            )
            resumed = subprocess.run(
                [*run, "--resume"], check=False, capture_output=True, text=True
            )
            same = (folder / "verdict.json").exists() and outcome(folder) == expected
            differing += not same
            ended = "killed" if process.returncode == -signal.SIGKILL else "had ended"
            status = "the same result" if same else f"DIFFERENT: {resumed.stderr.strip()}"
            print(
                f"{ended} after {moment:5.1f} s, checkpoint of depth {depth}: {status}", flush=True
            )
    return 1 if differing else 0


if __name__ == "__main__":
    sys.exit(main())
