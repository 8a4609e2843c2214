"""Time roamcheck beside Spin, a naive memoizing search and, optionally, another roamcheck.

The tools alternate, so that a change in machine load affects all of them. Every run must give the
expected exit code and state count. Each case is stored as soon as it finishes; a failed case is
reported and not stored. speed_cases.py lists the cases, and docs/performance.md has the method.
"""

from __future__ import annotations

import argparse
import json
import os
import re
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
from speed_cases import CASES, Case, Sampling
from spin import pan

TOOLS = ("roamcheck", "baseline", "baseline-first", "spin", "naive")
BASELINE_ENV = {"PYTHONPATH": ""}  # so that it imports its own package
Launcher = Callable[[str, str, list[str], int], harness.Run]


def run_roamcheck(command: str, model: str, options: list[str], exit_code: int) -> harness.Run:
    """Run a command of this installation on a model file or a bundled scenario."""
    target = str(ROOT / model) if model.endswith((".py", ".toml")) else model
    return run_timed([*harness.ROAMCHECK, command, target, *options], exit_code=exit_code)


def run_baseline(
    program: str, command: str, model: str, options: list[str], exit_code: int, *, is_first: bool
) -> harness.Run:
    """Run a command of another installation, on its own copy of the model.

    With `is_first`, its cache is empty.
    """
    with TemporaryDirectory() as name:
        folder = Path(name)
        if model.endswith((".py", ".toml")):
            # A model may import an example, so the copies keep the repository's layout.
            for source in (ROOT / model, *ROOT.glob("examples/*.py")):
                copy = folder / source.relative_to(ROOT)
                copy.parent.mkdir(parents=True, exist_ok=True)
                shutil.copyfile(source, copy)
            model = str(folder / model)
        env = BASELINE_ENV | ({"XDG_CACHE_HOME": str(folder / "cache")} if is_first else {})
        return run_timed([program, command, model, *options], env=env, exit_code=exit_code)


def time_check(case: Case, tool: str = "roamcheck", launch: Launcher = run_roamcheck) -> Record:
    """Time `roamcheck check`."""
    settings = [f"--set={setting}" for setting in case.settings.split()]
    options = [*settings, *case.options.split(), "--json", "-"]
    run = launch("check", case.model, options, case.exit_code)
    result = json.loads(run.output)
    verify_check(case, result, tool)
    return {"states": result["states"], **run.costs()}


def time_search(case: Sampling, launch: Launcher) -> Record:
    """Time `hunt` in one process, or `check --deviations`."""
    is_hunt = case.command == "hunt"
    options = [*case.options.split(), *(["--workers=1", "--no-strict"] if is_hunt else [])]
    run = launch(case.command, case.model, [*options, "--json", "-"], 0)
    key = "steps" if is_hunt else "transitions"
    return {"steps": json.loads(run.output)[key], **run.costs()}


def verify_check(case: Case, result: Record, tool: str) -> None:
    """Require a complete search of all states, or of few enough if it reports a reduction."""
    states = result["states"]
    if not result["complete"]:
        raise BenchmarkError(f"{tool}: the search stopped after {states:,} states")
    # Small networks have infinitely many states without their reductions, so the count is exact.
    if not result.get("reductions") or result.get("closure"):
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
    if twin.checks_liveness and not re.search(r"never claim\s+\+", run.output):
        raise BenchmarkError(f"spin: {twin.file} has no never claim with {twin.defines}")
    # The product with a never claim has more states than the model.
    if not (twin.checks_liveness and states > case.states):
        require_states("spin", states, twin.states or case.states)
    return {"states": states, "compile": round(seconds, 3), **run.costs()}


def time_naive(case: Case) -> Record:
    """Time the naive memoizing search."""
    script = ROOT / "benchmarks" / "naive.py"
    run = run_timed([sys.executable, str(script), str(ROOT / case.model), *case.settings.split()])
    require_states("naive", int(run.output), case.states)
    return {"states": int(run.output), **run.costs()}


def select_timers(
    case: Case | Sampling, args: argparse.Namespace
) -> dict[str, Callable[[], Record]]:
    """Return the timing function of each selected tool that can run the case."""
    launchers: dict[str, Launcher] = {
        "roamcheck": run_roamcheck,
        "baseline": partial(run_baseline, args.baseline, is_first=False),
        "baseline-first": partial(run_baseline, args.baseline, is_first=True),
    }
    if isinstance(case, Sampling):
        timers = {tool: partial(time_search, case, run) for tool, run in launchers.items()}
    else:
        timers = {tool: partial(time_check, case, tool, run) for tool, run in launchers.items()}
        if case.twin:
            timers["spin"] = partial(time_spin, case)
        if case.naive:
            timers["naive"] = partial(time_naive, case)
    return {tool: timer for tool, timer in timers.items() if tool in args.tools}


def measure(name: str, args: argparse.Namespace) -> dict[str, list[Record]]:
    """Run the tools in turn, and return the runs of each."""
    case = CASES[name]
    timers = select_timers(case, args)
    unit = "states" if isinstance(case, Case) else "steps"
    runs: dict[str, list[Record]] = {tool: [] for tool in timers}
    for _ in range(args.rounds):
        for tool, timer in timers.items():
            run = timer()
            runs[tool].append(run)
            costs = f"{run['cpu']:7.2f} CPU s {run['megabytes']:6,} MB"
            print(f"{name:19}{tool:15}{run[unit]:11,} {unit:6} {costs}", file=sys.stderr)
            if run[unit] != runs[tool][0][unit]:
                raise BenchmarkError(f"{tool}: the number of {unit} differs between rounds")
        if "spin" in timers and case.twin.is_slow:
            del timers["spin"]
    if unit == "states" and "roamcheck" in runs and runs["roamcheck"][0]["states"] != case.states:
        full = replace(case, options=f"{case.options} --no-reduction", max_reduced_states=None)
        require_states("roamcheck --no-reduction", time_check(full)["states"], case.states)
    return runs


def prepare_tools(args: argparse.Namespace) -> dict[str, str]:
    """Run the selected installations once, and return the versions of the external tools."""
    versions = pan.versions() if "spin" in args.tools else {}
    if "roamcheck" in args.tools:
        harness.warm_up()
    if "baseline" in args.tools:
        print("Filling the baseline's cache; this can take a minute.", file=sys.stderr)
        launch = partial(run_baseline, args.baseline, is_first=False)
        for name in ("scenario-unreduced", "raft-leads-to"):
            time_check(CASES[name], "baseline", launch)
    if args.baseline:
        run = run_timed([args.baseline, "--version"], env=BASELINE_ENV)
        versions["baseline roamcheck"] = run.output.split()[-1]
    return versions


def load_rows(path: Path) -> Record:
    """Return the stored row of each case. Raise BenchmarkError if the file has other contents."""
    try:
        return json.loads(path.read_bytes())["cases"] if path.exists() else {}
    except ValueError, KeyError, TypeError:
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
    no_baseline = None if args.baseline else "needs --baseline"
    obstacles = {"spin": pan.missing(), "baseline": no_baseline, "baseline-first": no_baseline}
    if args.tools is None:
        # A first run of the baseline can take half a minute, so it must be asked for.
        usual = [tool for tool in TOOLS if tool != "baseline-first"]
        args.tools = [tool for tool in usual if not obstacles.get(tool)]
        if obstacles["spin"]:
            print(f"Skipping Spin: {obstacles['spin']}", file=sys.stderr)
    for tool in filter(obstacles.get, args.tools):
        parser.error(f"--tools {tool}: {obstacles[tool]}")
    if args.baseline and not {"baseline", "baseline-first"} & set(args.tools):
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
