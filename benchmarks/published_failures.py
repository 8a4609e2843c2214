"""Look for nine published failures, and print the results for docs/findings/others.md.

Each search is a whole command, so its CPU time includes starting Python and shrinking the run.
"""

from __future__ import annotations

import argparse
import json
import resource
import signal
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any, NamedTuple

EXAMPLES = Path(__file__).resolve().parents[1] / "examples"
CPU_SECONDS = 30
COMMANDS = ("check", "hunt")


class Failure(NamedTuple):
    model: str  # with its options
    violated: str  # the property
    check: str | None  # the options of that command, or None if it is not tried
    hunt: str = "--nodes 3-5"


STATIC = "published/aodv3561.py:static --property"
MOBILE = "published/aodv3561.py:mobile --set"
FAILURES = {
    "no-route": Failure(f"{STATIC} found", "found", "--nodes 3 --moves 2"),
    "detour": Failure(f"{STATIC} shortest", "shortest", "--nodes 3 --moves 1"),
    "reboot": Failure(f"{MOBILE} reading=reboot", "loop_free", "--nodes 3 --moves 2"),
    "deletion": Failure(f"{MOBILE} reading=delete", "loop_free", "--nodes 3 --moves 3"),
    "unknown-number": Failure(f"{MOBILE} reading=zero", "loop_free", "--nodes 4 --moves 3"),
    # The only run that we know has five nodes and six moves, far more than the row above.
    "self-entry": Failure(
        f"{MOBILE} reading=copy --set at_most=40", "loop_free", check=None, hunt="--nodes 4-6"
    ),
    "self-entry-cause": Failure(
        "published/aodv3561.py:lemma --set reading=copy",
        "never_worse",
        check=None,
        hunt="--nodes 4-6",
    ),
    "draft-04": Failure("classes/aodvv2.py", "loop_free", "--nodes 3 --moves 2"),
    "draft-11": Failure("published/aodvv2_11.py", "loop_free", "--nodes 4 --moves 2"),
    # No hunt has `--seconds`, which would add an exhaustive search to its random runs.
    "chord": Failure("published/chord.py", "one_ordered_ring", "--nodes 3"),
}


def limit_cpu() -> None:
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    resource.setrlimit(resource.RLIMIT_CPU, (CPU_SECONDS, CPU_SECONDS + 1))


def children_cpu_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def find(failure: Failure, command: str) -> dict[str, Any] | None:
    """Return the command's finding of this failure, or None if it has none in time."""
    model, *options = f"{failure.model} {getattr(failure, command)} --first --json -".split()
    if command == "hunt":
        options += ["--workers", "1"]  # the limit on CPU time is for one process
    with tempfile.TemporaryDirectory() as folder:  # for the traces
        process = subprocess.run(
            [sys.executable, "-m", "roamcheck", command, str(EXAMPLES / model), *options],
            cwd=folder,
            capture_output=True,
            text=True,
            preexec_fn=limit_cpu,
            check=False,
        )
    if process.returncode == -signal.SIGXCPU:
        return None
    if process.returncode not in (0, 1, 3):
        raise RuntimeError(f"{command} {failure.model} failed:\n{process.stderr}")
    findings = json.loads(process.stdout)["findings"]
    return next((each for each in findings if each["property"] == failure.violated), None)


def cell(failure: Failure, command: str) -> str:
    if getattr(failure, command) is None:
        return "not tried"
    start = children_cpu_seconds()
    finding = find(failure, command)
    seconds = children_cpu_seconds() - start
    if finding is None:
        return f"missed in {seconds:.0f} s"
    return "{nodes} nodes, {moves} moves, {length} steps".format(**finding) + f", {seconds:.1f} s"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rows", nargs="+", choices=FAILURES, default=list(FAILURES))
    parser.add_argument("--commands", nargs="+", choices=COMMANDS, default=COMMANDS)
    args = parser.parse_args()
    print("Times are CPU seconds.")
    print("failure".ljust(16), *(command.ljust(35) for command in args.commands))
    for name in args.rows:
        cells = [cell(FAILURES[name], command).ljust(35) for command in args.commands]
        print(name.ljust(16), *cells, flush=True)


if __name__ == "__main__":
    main()
