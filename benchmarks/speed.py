"""Time `roamcheck check` beside Spin, a naive BFS and, optionally, another roamcheck.

The tools alternate, so that a change in machine load affects all of them. Every run must give the
expected exit code and state count. Each case is stored as soon as it finishes; a failed case is
reported and not stored. speed_cases.py lists the cases, and docs/performance.md has the method.
"""

from __future__ import annotations

import argparse
import json
import os
import shutil
import sys
from collections.abc import Callable
from dataclasses import replace
from fnmatch import fnmatchcase
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

import harness
from doc_parts.speed import comparison
from doc_parts.tables import Record
from harness import ROOT, BenchmarkError, require_states, run_timed
from speed_cases import CASES, Case
from spin import pan

TOOLS = ("roamcheck", "baseline", "spin", "naive")
BASELINE_ENV = {"PYTHONPATH": ""}  # so that it imports its own package


def time_check(case: Case, baseline: str | None = None) -> Record:
    """Time `roamcheck check`, with this installation or with the baseline executable."""
    settings = case.settings.split() + (["symmetric=1"] if case.symmetric and not baseline else [])
    command = [baseline] if baseline else list(harness.ROAMCHECK)
    command += ["check", case.model if case.is_scenario else str(ROOT / case.model)]
    command += [*(f"--set={setting}" for setting in settings), *case.options.split(), "--json", "-"]
    env = dict(BASELINE_ENV) if baseline else {}
    with TemporaryDirectory() as cache:
        if case.empty_cache:
            env["XDG_CACHE_HOME"] = cache
        run = run_timed(command, env=env, exit_code=case.exit_code)
    result = json.loads(run.output)
    verify_check(case, result, "baseline" if baseline else "roamcheck")
    return {"states": result["states"], **run.costs()}


def verify_check(case: Case, result: Record, tool: str) -> None:
    """Require a complete search of all states, or of few enough if it reports a reduction."""
    states = result["states"]
    if not result["complete"]:
        raise BenchmarkError(f"{tool}: the search stopped after {states:,} states")
    if not result.get("reductions"):
        require_states(tool, states, case.states)
    limit = (tool == "roamcheck" and case.max_reduced_states) or case.states
    if states > limit:
        raise BenchmarkError(f"{tool}: expected at most {limit:,} states, got {states:,}")


def time_spin(case: Case) -> Record:
    """Time Spin's search, and separately the generation and compilation of its verifier."""
    twin = case.twin
    assert twin is not None
    with TemporaryDirectory() as name:
        folder = Path(name)
        if case.is_scenario:
            pan.write_scenario_header(case.model, folder)
        seconds = pan.compile_verifier(twin.file, folder, twin.defines, twin.gcc_flags)
        run = pan.search(folder, twin.pan_flags)
    states, _ = pan.counts(run.output)
    # The product with a never claim has more states than the model.
    if not (twin.checks_liveness and states > case.states):
        require_states("spin", states, twin.states or case.states)
    return {"states": states, "compile": round(seconds, 3), **run.costs()}


def time_naive(case: Case) -> Record:
    """Time the naive breadth-first search."""
    script = ROOT / "benchmarks" / "naive_bfs.py"
    run = run_timed([sys.executable, str(script), str(ROOT / case.model), *case.settings.split()])
    require_states("naive", int(run.output), case.states)
    return {"states": int(run.output), **run.costs()}


def select_timers(case: Case, args: argparse.Namespace) -> dict[str, Callable[[Case], Record]]:
    """Return the timing function of each selected tool that can check the case."""
    timers = {
        "roamcheck": time_check,
        "baseline": partial(time_check, baseline=args.baseline) if case.baseline else None,
        "spin": time_spin if case.twin else None,
        "naive": time_naive if case.naive else None,
    }
    return {tool: timer for tool, timer in timers.items() if timer and tool in args.tools}


def measure(name: str, args: argparse.Namespace) -> dict[str, list[Record]]:
    """Run the tools in turn, and return the runs of each."""
    case, runs = CASES[name], {}
    for _ in range(args.rounds):
        for tool, timer in select_timers(case, args).items():
            run = timer(case)
            runs.setdefault(tool, []).append(run)
            require_states(tool, run["states"], runs[tool][0]["states"])
            costs = f"{run['cpu']:7.2f} CPU s {run['megabytes']:6,} MB"
            print(f"{name:19}{tool:10}{run['states']:11,} states {costs}", file=sys.stderr)
    if "roamcheck" in runs and runs["roamcheck"][0]["states"] != case.states:
        options = f"{case.options} --no-reduction"
        full = replace(case, options=options, symmetric=False, max_reduced_states=None)
        require_states("roamcheck --no-reduction", time_check(full)["states"], case.states)
    return runs


def prepare_tools(args: argparse.Namespace) -> dict[str, str]:
    """Fill the caches of the selected tools, and return the versions of the external ones."""
    print("Filling the caches; the first time, this can take a minute.", file=sys.stderr)
    versions = pan.versions() if "spin" in args.tools else {}
    if "roamcheck" in args.tools:
        harness.warm_up()
    if "baseline" in args.tools:
        time_check(CASES["scenario-unreduced"], args.baseline)
        run = run_timed([args.baseline, "--version"], env=BASELINE_ENV)
        versions["baseline roamcheck"] = run.output.split()[-1]
    return versions


def load_rows(path: Path) -> Record:
    """Return the stored row of each case. Raise BenchmarkError if the file has other contents."""
    try:
        return json.loads(path.read_bytes())["cases"] if path.exists() else {}
    except (ValueError, KeyError, TypeError):
        raise BenchmarkError(f"{path}: not a result file of this benchmark") from None


def run_cases(args: argparse.Namespace) -> int:
    """Measure and store each selected case, print the tables and return the exit code."""
    stored, rows = load_rows(args.out), {}
    versions = prepare_tools(args)
    try:
        for name in args.only:
            try:
                rows[name] = {**harness.conditions(**versions), "runs": measure(name, args)}
            except BenchmarkError as error:
                print(f"error: {name}: {error}", file=sys.stderr)
            else:
                harness.save_results(args.out, {"cases": stored | rows})
    finally:  # also after Ctrl-C
        if rows:
            print(f"\n{comparison(rows)}\n\nStored in {args.out}")
    if failed := [name for name in args.only if name not in rows]:
        print(f"Failed: {', '.join(failed)}", file=sys.stderr)
    return 1 if failed else 0


def case_pattern(pattern: str) -> str:
    """Validate a value of --only."""
    if not any(fnmatchcase(name, pattern) for name in CASES):
        raise argparse.ArgumentTypeError(f"no case matches {pattern!r}; --help lists them")
    return pattern


def executable(path: str) -> str:
    """Return the absolute path of an executable."""
    if (location := shutil.which(path)) is None:
        raise argparse.ArgumentTypeError(f"expected a roamcheck executable, got {path!r}")
    return os.path.abspath(location)


def parse_arguments(argv: list[str] | None) -> argparse.Namespace:
    """Parse the command line, resolving `tools` and `only` to those that will run."""
    parser = argparse.ArgumentParser(description=__doc__, epilog=f"Cases: {', '.join(CASES)}")
    add = parser.add_argument
    add("--only", nargs="+", type=case_pattern, default=["*"], metavar="CASE", help="name or glob")
    add("--rounds", type=harness.round_count, default=3, metavar="N", help="default: 3")
    add("--baseline", type=executable, metavar="PATH", help="another roamcheck executable")
    add("--tools", nargs="+", choices=TOOLS, metavar="TOOL", help=", ".join(TOOLS))
    add("--out", type=Path, default=ROOT / "build/speed.json", help="default: build/speed.json")
    args = parser.parse_args(argv)
    obstacles = {"spin": pan.missing(), "baseline": None if args.baseline else "needs --baseline"}
    if args.tools is None:
        args.tools = [tool for tool in TOOLS if not obstacles.get(tool)]
        if obstacles["spin"]:
            print(f"Skipping Spin: {obstacles['spin']}", file=sys.stderr)
    for tool in filter(obstacles.get, args.tools):
        parser.error(f"--tools {tool}: {obstacles[tool]}")
    if args.baseline and "baseline" not in args.tools:
        parser.error("--baseline is given, but --tools omits baseline")
    matches = [name for name in CASES if any(fnmatchcase(name, glob) for glob in args.only)]
    args.only = [name for name in matches if select_timers(CASES[name], args)]
    if not args.only:
        parser.error("none of the selected tools can check the selected cases")
    return args


def main(argv: list[str] | None = None) -> int:
    try:
        return run_cases(parse_arguments(argv))
    except (BenchmarkError, OSError) as error:
        print(f"error: {error}", file=sys.stderr)
        return 2
    except KeyboardInterrupt:
        return 130


if __name__ == "__main__":
    sys.exit(main())
