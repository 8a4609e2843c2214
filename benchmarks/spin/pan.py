"""Build Spin's verifier for a scenario, and parse its output.

    spin -a mft.pml; gcc -O3 -DSAFETY -DNOREDUCE -w -o pan pan.c; ./pan -m100000

Without partial-order reduction: every step reads or writes global arrays, so that it reduces
nothing.
"""

from __future__ import annotations

import re
import shutil
import subprocess
import sys
from pathlib import Path

HERE = Path(__file__).parent
ARGUMENTS = ("-m100000",)  # the depth limit
STARTUP_ONLY = ("-m1",)  # stops at once, to measure the start-up time
COMPILE = ("gcc", "-O3", "-DSAFETY", "-DNOREDUCE", "-w", "-o", "pan", "pan.c")


class SpinError(Exception):
    """The scenario is unsupported, the build failed, or the search was incomplete."""


def missing() -> str | None:
    """Return a message that names the missing tools, or None."""
    absent = [tool for tool in ("spin", "gcc") if shutil.which(tool) is None]
    return f"{' and '.join(absent)} not installed" if absent else None


def build(scenario: str, folder: Path) -> Path:
    """Build the scenario's verifier in `folder` and return its path. Raises SpinError."""
    generated = subprocess.run(
        [sys.executable, str(HERE / "generate.py"), scenario],
        capture_output=True,
        text=True,
        check=False,
    )
    if generated.returncode:
        raise SpinError(generated.stderr.strip().removeprefix("error: "))
    (folder / "scenario.h").write_text(generated.stdout)
    return compile_verifier("mft.pml", folder)


def compile_verifier(model: str, folder: Path) -> Path:
    """Compile a Promela file of this folder and return the verifier's path. Raises SpinError."""
    shutil.copy(HERE / model, folder)
    for command in (("spin", "-a", model), COMPILE):
        process = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
        if process.returncode:
            raise SpinError(
                f"{' '.join(command)}:"
                f" {(process.stdout + process.stderr).strip() or process.returncode}"
            )
    return folder / "pan"


def counts(output: str) -> tuple[int, int]:
    """States and transitions of a run that went to the end.  Raises SpinError.

    Spin counts the initial state among the transitions; it is taken off.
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
    ):
        reason = next(
            (line for line in output.splitlines() if line.startswith(("pan:", "error:"))),
            output.strip()[-200:],
        )
        raise SpinError(f"incomplete search: {reason}")
    return int(states[1]), int(transitions[1]) - 1


def elapsed(output: str) -> float | None:
    """Return the search time in seconds, or None if Spin reports none or zero."""
    match = re.search(r"pan: elapsed time ([\d.e+-]+) seconds", output)
    return float(match[1]) or None if match else None
