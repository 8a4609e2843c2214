"""Check the releases before and after the fixes of five known bugs in third-party libraries.

    python benchmarks/libraries.py

pip installs each release into a temporary folder, which precedes the environment's own packages.
Both releases of a pair get the same model and parameters. The script fails, and stores nothing,
unless the old release shows the expected symptom and every property holds in the fixed one.
"""

from __future__ import annotations

import json
import os
import platform
import shlex
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

from doc_parts.tables import ROOT, Record

RESULTS = ROOT / "benchmarks" / "results" / "libraries.json"


@dataclass(frozen=True)
class KnownBug:
    package: str
    old: str
    fixed: str
    summary: str
    model: str
    symptom: str  # text that the violation must contain
    params: tuple[str, ...] = ()
    prop: str = "no_exception"


BUGS = (
    KnownBug(
        "h2",
        old="3.1.0",
        fixed="3.1.1",
        summary="A late frame on a closed stream raises",
        model="examples/http2.py",
        symptom="StreamClosedError",
    ),
    KnownBug(
        "h2",
        old="3.1.1",
        fixed="3.2.0",
        summary="Data on a reset stream uses up the connection's window",
        model="examples/http2.py",
        symptom="can send no more data",
        params=("client=reset", "server=flood"),
        prop="window_reopens",
    ),
    KnownBug(
        "h2",
        old="3.2.0",
        fixed="4.0.0",
        summary="A window update for a discarded stream raises",
        model="examples/http2.py",
        symptom="StreamClosedError",
        params=("requests=2", "client=window", "server=none"),
    ),
    KnownBug(
        "websockets",
        old="12.0",
        fixed="13.0",
        summary="A ping that crosses a close frame fails the connection",
        model="examples/websocket_close.py",
        symptom="InvalidState",
    ),
    KnownBug(
        "pysyncobj",
        old="0.3.11",
        fixed="0.3.12",
        summary="Raft's commit index decreases",
        model="benchmarks/syncobj_cluster.py",
        symptom="the commit index decreased",
    ),
)


def install(package: str, version: str, scratch: Path) -> Path:
    """Return a folder in `scratch` that holds a release and its dependencies."""
    folder = scratch / f"{package}-{version}" / "site-packages"
    if not folder.exists():
        command = ["pip", "install", "--target", str(folder), f"{package}=={version}"]
        run_module(command, scratch)
    return folder


def run_module(command: list[str], cwd: Path, packages: Path | None = None) -> str:
    """Return the output of `python -m COMMAND`. Exit if it fails, except with a JSON result."""
    path = os.pathsep.join(map(str, filter(None, [packages, os.environ.get("PYTHONPATH")])))
    process = subprocess.run(
        [sys.executable, "-m", *command],
        cwd=cwd,
        env={**os.environ, "PYTHONPATH": path},
        capture_output=True,
        text=True,
        check=False,
    )
    if process.returncode and not process.stdout.startswith("{"):
        sys.exit(f"{shlex.join(command)}: exit code {process.returncode}\n{process.stderr}")
    return process.stdout


def check_release(bug: KnownBug, version: str, scratch: Path) -> Record:
    """Return the verdicts and the count of states of `roamcheck check` on one release."""
    packages = install(bug.package, version, scratch)
    command = ["roamcheck", "check", str(ROOT / bug.model), "--workers", "1", "--json", "-"]
    command += [f"--set={param}" for param in bug.params]
    result = json.loads(run_module(command, scratch, packages))
    return {
        "version": version,
        "states": result["states"],
        "properties": {
            name: {key: prop[key] for key in ("verdict", "length", "why")}
            for name, prop in result["properties"].items()
        },
    }


def require_fix(bug: KnownBug, old: Record, fixed: Record) -> None:
    """Exit unless `old` shows the bug's symptom and every property holds in `fixed`."""
    prop = old["properties"].get(bug.prop, {})
    if prop.get("verdict") != "violated" or bug.symptom not in prop["why"]:
        sys.exit(f"{bug.package} {bug.old}: expected {bug.symptom!r}, got {old['properties']}")
    if {prop["verdict"] for prop in fixed["properties"].values()} != {"holds"}:
        sys.exit(f"{bug.package} {bug.fixed}: expected holds, got {fixed['properties']}")


def main() -> None:
    pairs = []
    with TemporaryDirectory() as scratch:
        for bug in BUGS:
            old = check_release(bug, bug.old, Path(scratch))
            fixed = check_release(bug, bug.fixed, Path(scratch))
            require_fix(bug, old, fixed)
            print(f"{bug.package} {bug.old} to {bug.fixed} fixes: {bug.summary}", flush=True)
            pairs.append({"model": bug.model, "params": bug.params, "old": old, "fixed": fixed})
    results = {"python": platform.python_version(), "pairs": pairs}
    RESULTS.write_text(json.dumps(results, indent=1) + "\n", encoding="utf-8")


if __name__ == "__main__":
    main()
