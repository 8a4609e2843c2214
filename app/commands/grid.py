"""`roamcheck sweep MODEL --set ...`: check a model under every combination of its parameters."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any

from roamcheck.app import api, report
from roamcheck.app.options import (
    BOTH_WORLDS,
    EnumerationOptions,
    SweepOptions,
    parse_assignments,
    reject_options,
    warn_unused,
)
from roamcheck.checker.exit_code import ExitCode, worst
from roamcheck.checker.factories import as_params
from roamcheck.checker.loader import absolute_target
from roamcheck.checker.result import display_status
from roamcheck.checker.sweeps import grid
from roamcheck.model import formats
from roamcheck.model.scenario import WORLDS
from roamcheck.spec.errors import RoamcheckError

SCENARIO_OPTIONS = (
    "protocols",
    "readings",
    "reading",
    "in_flight",
    "bounce",
    "client_links",
    "radios",
    "generate",
)
SAMPLING_OPTIONS = ("seeds", "seed", "strategy", "examples", "steps")
WORLD = "--world"  # its key in a grid point; no parameter can have this name
Row = dict[str, Any]


def sweep_grid(
    target: str,
    params: Mapping[str, str],
    out: Path,
    lines: report.JsonLines,
    resume: bool,
    options: SweepOptions,
) -> ExitCode:
    """Check each combination that the folder `out` does not hold yet, and print all of them."""
    reject_options(
        [*SCENARIO_OPTIONS, *EnumerationOptions.__annotations__.keys() - {"yes"}],
        "applies only to TOML scenarios",
    )
    warn_unused([*SAMPLING_OPTIONS, "yes"], "on a sweep of a Python model; see `roamcheck search`")
    combinations, conf = grid.expand_grid(params), parse_assignments(options["conf"], "--conf")
    with report.redirect_model_output():
        system = api.load(target, params=as_params(combinations[0])).select(options["properties"])
        if system.selected:
            system.with_model(lambda _: None)  # reports a misspelt property before any work
    worlds = [*WORLDS] if BOTH_WORLDS in options["worlds"] else [*dict.fromkeys(options["worlds"])]
    points = [{**p, WORLD: world} for p in combinations for world in worlds] or combinations
    inputs = {
        "network": system.name,
        "source SHA-256": system.sources(),
        "--world": sorted(worlds),
        "--property": sorted(system.selected),
        "--max-states": options["max_states"],
    }

    def point_of(row: Row) -> dict[str, str]:
        return {**row["set"], **({WORLD: row["world"]} if worlds else {})}

    stored = grid.open_folder(out, formats.GRID, inputs, kind="sweep", resume=resume)
    rows = [row for row in stored if point_of(row) in points]
    finished, codes = [*map(point_of, rows)], []
    remaining, on_spark = [p for p in points if p not in finished], options["master"] != "none"
    location = absolute_target(target) if on_spark else target
    check = partial(check_point, location, system.selected, options["max_states"])
    try:
        with report.redirect_model_output(), report.counting("combinations", len(points)) as count:
            for row in (
                grid.evaluate_points(check, remaining, out, options["master"], on_spark, conf)
                if remaining
                else ()
            ):
                rows.append(row)
                count(len(rows))
    except KeyboardInterrupt:
        report.warn("interrupted; finished jobs are kept; pass --resume to continue")
        codes.append(ExitCode.INTERRUPTED)
    rows.sort(key=lambda row: points.index(point_of(row)))
    for row in rows:
        lines.add(row)
        if problem := row.get("error") or row.get("exception"):
            where = " ".join(f"{name}={value}" for name, value in point_of(row).items())
            report.warn(f"{'error' if 'error' in row else 'note'}: {where or target}: {problem}")
    lines.close()
    if not lines.quiet:
        print_grid([*points[0]], [(point_of(row), row) for row in rows])
    return worst([*codes, *(ExitCode(row["exit_code"]) for row in rows)])


def check_point(
    target: str, properties: Sequence[str], max_states: int, point: dict[str, str]
) -> Row:
    """Return the JSON result for one combination; bad input becomes a row with "error"."""
    params = dict(point)
    world = params.pop(WORLD, None)
    try:
        system = api.load(target, params=as_params(params), world=world)
        result = api.check(system, properties=properties, max_states=max_states, reduce=False)
    except RoamcheckError as error:
        return {"set": params, "world": world, "error": str(error), "exit_code": ExitCode.USAGE}
    if result.stats.interrupted:
        raise KeyboardInterrupt
    return {**result.to_json(), "exit_code": result.exit_code}


def print_grid(axes: Sequence[str], rows: Sequence[tuple[Mapping[str, str], Row]]) -> None:
    """Print a row for each combination, with a column for each property."""
    names = dict.fromkeys(name for _, row in rows for name in row.get("properties", {}))
    table = []
    for point, row in rows:
        results = [row.get("properties", {}).get(name) for name in names]
        cells = [
            f"{display_status(r['verdict'])} {r['length'] or ''}".rstrip() if r else ""
            for r in results
        ]
        states = "error" if "error" in row else f"{row['states']:,}"
        table.append((*(point[axis] for axis in axes), states, *cells))
    report.table((*(axis.lstrip("-") for axis in axes), "states", *names), table)
