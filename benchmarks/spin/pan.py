"""Build and run Spin's verifier, pan, and parse its output."""

from __future__ import annotations

import re
import shutil
import sys
from pathlib import Path

from harness import BenchmarkError, Run, run_timed

HERE = Path(__file__).resolve().parent
MAX_DEPTH = 100_000


def missing() -> str | None:
    """Return a message that names the missing tools, or None."""
    absent = [tool for tool in ("spin", "gcc") if shutil.which(tool) is None]
    if not absent:
        return None
    return f"{' and '.join(absent)} not installed; on Debian: apt-get install {' '.join(absent)}"


def versions() -> dict[str, str]:
    """Return the versions of Spin and gcc."""
    return {
        "Spin": run_timed(["spin", "-V"]).output.split()[2],
        "gcc": run_timed(["gcc", "-dumpversion"]).output.strip(),
    }


def write_scenario_header(scenario: str, folder: Path) -> None:
    """Write the scenario.h that mft.pml includes."""
    header = run_timed([sys.executable, str(HERE / "generate.py"), scenario]).output
    (folder / "scenario.h").write_text(header)


def compile_verifier(model: str, folder: Path, defines: str, gcc_flags: str) -> float:
    """Build the verifier of one of the Promela files here in `folder`; return the CPU seconds."""
    shutil.copy(HERE / model, folder)
    commands = f"spin {defines} -a {model}", f"gcc -O2 {gcc_flags} -w -o pan pan.c"
    return sum(run_timed(command.split(), folder).cpu for command in commands)


def search(folder: Path, flags: str = "") -> Run:
    """Run the verifier in `folder`."""
    return run_timed(["./pan", f"-m{MAX_DEPTH}", *flags.split()], folder)


def counts(output: str) -> tuple[int, int]:
    """Return the states and transitions. Raise BenchmarkError if the search failed or was cut off.

    Spin counts the initial state among the transitions; it is subtracted.
    """
    states, transitions = (
        re.search(r"(\d+) states, stored", output),
        re.search(r"(\d+) transitions \(", output),
    )
    if (
        not states
        or not transitions
        or not re.search(r"errors: 0$", output, re.MULTILINE)
        or "Search not completed" in output
        or "max search depth too small" in output
    ):
        reason = next(
            (line for line in output.splitlines() if line.startswith(("pan:", "error:"))),
            output.strip()[-200:],
        )
        raise BenchmarkError(f"incomplete search: {reason}")
    return int(states[1]), int(transitions[1]) - 1
