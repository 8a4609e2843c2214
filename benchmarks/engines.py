"""Time the engines and Spin on the same transition systems, and assert equal state counts.

    python benchmarks/engines.py [SCENARIO…] [--runs N] [--only CONTENDER…] [--keep] [--quiet]
    python benchmarks/engines.py --one CONTENDER SCENARIO

Each run is a separate process, and the contenders alternate. The times cover the search alone:
roamcheck checks all properties and builds counterexamples, while Spin checks only assertions.
Loading the kernels and building Spin's verifier are excluded. Memory is the process's peak. On
Linux, each run also reports its CPU steal time. --keep writes benchmarks/results/engines.json.
"""

from __future__ import annotations

import argparse
import json
import os
import platform
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from dataclasses import asdict, dataclass, field, replace
from functools import partial
from importlib import metadata
from pathlib import Path
from typing import Any

from spin import pan as spin

from roamcheck.checker.engines import reference
from roamcheck.checker.engines.compiled import engine as compiled
from roamcheck.checker.engines.compiled.warmup import load
from roamcheck.checker.engines.distributed.replica import explored_model
from roamcheck.checker.files import FileError
from roamcheck.checker.loader import scenario_system
from roamcheck.checker.pubsub.config import make_config
from roamcheck.checker.pubsub.scenario_files import load_scenario
from roamcheck.checker.verdict import Exploration

ROOT = Path(__file__).parent.parent
RESULTS = ROOT / "benchmarks" / "results" / "engines.json"
TABLE = ROOT / "tests" / "agreement" / "ideal.json"
METHOD = (
    "mft-pubsub under the printed readings; roamcheck with all properties, Spin with assertions"
    " only; seconds of the search alone"
)
MAX_STEAL = 0.05  # as a fraction of the CPU time

CONTENDERS: dict[str, Callable[..., Exploration] | None] = {
    "reference": reference.explore,
    "spin": None,
    "tabled-1": partial(compiled.explore, workers=1),
    "tabled-2": partial(compiled.explore, workers=2),
    "reduced-1": partial(compiled.explore, workers=1, reduce=True),
    "reduced-2": partial(compiled.explore, workers=2, reduce=True),
}


class RunError(Exception):
    """A contender failed or gave no result."""


@dataclass(frozen=True, slots=True)
class Run:
    """One run of a contender."""

    states: int
    transitions: int
    reductions: Sequence[str]
    seconds: float  # of the search
    wall: float = 0.0  # of the process
    megabytes: float = 0.0  # its peak
    stolen: float = 0.0  # CPU steal, as a fraction of the time of all cores


@dataclass(slots=True)
class Row:
    """All runs of a contender on a scenario."""

    scenario: str
    contender: str
    runs: list[Run] = field(default_factory=list)

    @property
    def median(self) -> float:
        return statistics.median(run.seconds for run in self.runs)

    def as_record(self) -> dict[str, Any]:
        """Return this row as the results file stores it."""
        first = asdict(self.runs[0])
        return {
            "scenario": self.scenario,
            "contender": self.contender,
            "states": first["states"],
            "transitions": first["transitions"],
            "reductions": first["reductions"],
            "seconds": [round(run.seconds, 3) for run in self.runs],
            "median": round(self.median, 3),
            "wall": [round(run.wall, 3) for run in self.runs],
            "stolen": [round(run.stolen, 3) for run in self.runs],
            "megabytes": round(statistics.median(run.megabytes for run in self.runs)),
        }


# ---- one run -------------------------------------------------------------------------------------


def run_timed(command: Sequence[str]) -> tuple[str, str, int, float, float]:
    """Run in a temporary folder; return stdout, stderr, exit code, seconds and peak MB."""
    with (
        tempfile.TemporaryDirectory() as scratch,
        tempfile.TemporaryFile("w+") as out,
        tempfile.TemporaryFile("w+") as err,
    ):
        start = time.perf_counter()
        process = subprocess.Popen(
            command, stdin=subprocess.DEVNULL, stdout=out, stderr=err, cwd=scratch
        )
        _, status, usage = os.wait4(process.pid, 0)
        wall = time.perf_counter() - start
        process.returncode = os.waitstatus_to_exitcode(status)
        out.seek(0)
        err.seek(0)
        return (
            out.read(),
            err.read(),
            process.returncode,
            wall,
            usage.ru_maxrss / (1 << 20 if sys.platform == "darwin" else 1 << 10),
        )


def run_roamcheck(contender: str, scenario: str) -> Run:
    """Run one search in a subprocess. Raises RunError."""
    target = str(Path(scenario).resolve()) if Path(scenario).exists() else scenario
    out, err, code, wall, megabytes = run_timed(
        [sys.executable, __file__, "--one", contender, target]
    )
    if code:
        reason = err.strip().splitlines()[-1].removeprefix("error: ")
        raise RunError(f"{contender} on {scenario}: {reason}")
    return replace(Run(**json.loads(out)), wall=wall, megabytes=megabytes)


def search_in_process(explore: Callable[..., Exploration], scenario: str) -> Run:
    """Load the kernels, then time one search. Raises FileError."""
    config = make_config(
        load_scenario(scenario), protocol="mft-pubsub", readings="printed", world="ideal"
    )
    model = explored_model(scenario_system(config))
    load()
    result = explore(model)
    assert result.complete, f"{scenario}: {result.stopped}"
    return Run(
        result.counts.states,
        result.counts.transitions,
        result.reductions,
        max(result.seconds, 0.001),
    )


def run_spin(verifier: Path) -> Run:
    """Run a compiled verifier. Raises SpinError."""
    output, _, _, wall, megabytes = run_timed([str(verifier), *spin.ARGUMENTS])
    states, transitions = spin.counts(output)
    seconds = spin.elapsed(output)
    if seconds is None:
        seconds = max(wall - run_timed([str(verifier), *spin.STARTUP_ONLY])[3], 0.001)
    return Run(states, transitions, (), seconds, wall, megabytes)


def run_once(contender: str, scenario: str) -> Run:
    """Run one contender, building Spin's verifier if necessary. Raises FileError or SpinError."""
    explore = CONTENDERS[contender]
    if explore is not None:
        return search_in_process(explore, scenario)
    with tempfile.TemporaryDirectory() as folder:
        return run_spin(spin.build(scenario, Path(folder)))


# ---- many runs -----------------------------------------------------------------------------------


def steal_seconds() -> float:
    """Return the cumulative CPU steal time, or 0 if the system does not report it."""
    stat = Path("/proc/stat")
    return int(stat.read_text().split()[8]) / os.sysconf("SC_CLK_TCK") if stat.exists() else 0.0


def compete(scenario: str, names: Sequence[str], runs: int, quiet: bool = False) -> list[Row]:
    """Run the contenders in turn, `runs` times. Raises RunError or SpinError.

    With `quiet`, a run with too much steal time is repeated, at most twice.
    """
    rows = {name: Row(scenario, name) for name in names}
    with tempfile.TemporaryDirectory() as folder:
        verifier = None
        if "spin" in names:
            try:
                verifier = spin.build(scenario, Path(folder))
            except spin.SpinError as error:
                print(f"spin: skipped: {error}", flush=True)
                del rows["spin"]
        for _ in range(runs):
            for name, row in rows.items():
                for last in (False, False, True):
                    before, start = steal_seconds(), time.perf_counter()
                    run = (
                        run_spin(verifier)
                        if name == "spin" and verifier
                        else run_roamcheck(name, scenario)
                    )
                    steal = (
                        (steal_seconds() - before)
                        / (time.perf_counter() - start)
                        / (os.cpu_count() or 1)
                    )
                    is_accepted = last or not quiet or steal <= MAX_STEAL
                    summary = (
                        f"{run.seconds:.2f} s, {run.megabytes:,.0f} MB, {steal:.0%}"
                        f" stolen{'' if is_accepted else ': again'}"
                    )
                    print(f"{scenario}: {name}: {run.states:,} states, {summary}", flush=True)
                    if is_accepted:
                        row.runs.append(replace(run, stolen=steal))
                        break
    assert_counts(scenario, list(rows.values()))
    return list(rows.values())


def assert_counts(scenario: str, rows: Sequence[Row]) -> None:
    """Assert that unreduced counts match each other and the table, and that all are repeatable."""
    listed = json.loads(TABLE.read_text()).get(f"{scenario} mft-pubsub printed")
    expected = {(listed["states"], listed["transitions"])} if listed else set()
    actual = {
        (run.states, run.transitions) for row in rows for run in row.runs if not run.reductions
    }
    assert len(expected | actual) <= 1, f"{scenario}: expected {expected}, found {actual}"
    for row in rows:
        assert len({(run.states, run.transitions) for run in row.runs}) == 1, (
            f"{scenario}: {row.contender} counts differently from run to run"
        )


# ---- reports -------------------------------------------------------------------------------------


def print_table(rows: Sequence[Row]) -> None:
    """Print the medians, and the speed-ups over the reference explorer and Spin."""
    from rich import box
    from rich.console import Console
    from rich.table import Table

    table = Table(box=box.SIMPLE)
    for column in (
        "scenario",
        "contender",
        "states",
        "transitions",
        "s",
        "k states/s",
        "MB",
        "× reference",
        "× spin",
    ):
        table.add_column(
            column, justify="left" if column in ("scenario", "contender") else "right", no_wrap=True
        )
    medians = {(row.scenario, row.contender): row.median for row in rows}
    for row in rows:
        record = row.as_record()
        base = [medians.get((row.scenario, name)) for name in ("reference", "spin")]
        ratios = [f"{other / row.median:.2f}" if other else "" for other in base]
        rate = f"{record['states'] / row.median / 1000:,.0f}"
        cells = (
            f"{record['states']:,}",
            f"{record['transitions']:,}",
            f"{row.median:.2f}",
            rate,
            f"{record['megabytes']:,}",
        )
        table.add_row(row.scenario, row.contender, *cells, *ratios)
    Console(width=None if sys.stdout.isatty() else 150).print(table)


def version_of(command: Sequence[str]) -> str:
    """Return the first line of a program's version output, or "missing"."""
    try:
        return subprocess.run(
            command, capture_output=True, text=True, check=False
        ).stdout.splitlines()[0]
    except (OSError, IndexError):
        return "missing"


def versions() -> dict[str, str]:
    """Return the versions of the measured software."""
    result = {"roamcheck": metadata.version("roamcheck"), "python": platform.python_version()}
    for package in ("numpy", "numba"):
        try:
            result[package] = metadata.version(package)
        except metadata.PackageNotFoundError:
            result[package] = "missing"
    return {**result, "spin": version_of(["spin", "-V"]), "gcc": version_of(["gcc", "--version"])}


def processor() -> str:
    """Return the CPU's model name."""
    info = Path("/proc/cpuinfo")
    lines = info.read_text().splitlines() if info.exists() else []
    return next(
        (line.partition(":")[2].strip() for line in lines if line.startswith("model name")),
        platform.processor(),
    )


def save_results(rows: Sequence[Row], skipped: dict[str, str]) -> None:
    """Write the results, keeping those of other scenarios if the versions are unchanged."""
    before = json.loads(RESULTS.read_text(encoding="utf-8")) if RESULTS.exists() else {}
    measured = {row.scenario for row in rows}
    others = (
        [run for run in before.get("runs", []) if run["scenario"] not in measured]
        if before.get("versions") == versions()
        else []
    )
    manifest = {
        "what": METHOD,
        "machine": platform.machine(),
        "processor": processor(),
        "cores": os.cpu_count(),
        "versions": versions(),
        "spin_build": f"{' '.join(spin.COMPILE)}; ./pan {' '.join(spin.ARGUMENTS)}",
        "skipped": skipped,
        "runs": sorted(
            [*others, *(row.as_record() for row in rows)], key=lambda run: str(run["scenario"])
        ),
    }
    RESULTS.parent.mkdir(exist_ok=True)
    RESULTS.write_text(json.dumps(manifest, indent=1, ensure_ascii=False) + "\n", encoding="utf-8")


def main() -> int:
    parser = argparse.ArgumentParser(description="Time the engines and Spin.")
    parser.add_argument(
        "scenarios",
        nargs="*",
        default=["peers-b", "peers-c"],
        metavar="SCENARIO",
        help="default: peers-b peers-c",
    )
    parser.add_argument(
        "--runs", type=int, default=3, metavar="N", help="of each contender (default: 3)"
    )
    parser.add_argument(
        "--only",
        nargs="+",
        choices=CONTENDERS,
        default=list(CONTENDERS),
        metavar="CONTENDER",
        help=", ".join(CONTENDERS),
    )
    parser.add_argument("--keep", action="store_true", help="write the manifest")
    parser.add_argument("--quiet", action="store_true", help="repeat runs with high CPU steal time")
    parser.add_argument(
        "--one", choices=CONTENDERS, metavar="CONTENDER", help="one run, as a line of JSON"
    )
    args = parser.parse_intermixed_args()
    try:
        if args.one:
            print(json.dumps(asdict(run_once(args.one, args.scenarios[0]))))
            return 0
        reason = spin.missing() if "spin" in args.only else None
        if reason is not None:
            print(f"spin: skipped: {reason}", flush=True)
        names = [name for name in args.only if name != "spin" or reason is None]
        rows = [
            row
            for scenario in args.scenarios
            for row in compete(scenario, names, max(args.runs, 1), args.quiet)
        ]
    except (RunError, FileError, spin.SpinError) as error:
        print(f"error: {error}", file=sys.stderr)
        return 2
    print_table(rows)
    if args.keep:
        save_results(rows, {} if reason is None else {"spin": reason})
    return 0


if __name__ == "__main__":
    sys.exit(main())
