"""A small sweep that covers every outcome, the random-search phase and an invalid file."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from roamcheck.checker.sweeps.parquet import read_rows
from roamcheck.checker.sweeps.rows import JobLimits
from roamcheck.checker.sweeps.scenarios.jobs import Axes, Radio, Source, plan_scenarios
from roamcheck.checker.sweeps.scenarios.sources import load_sources
from roamcheck.checker.sweeps.storage import LocalStore
from roamcheck.checker.sweeps.sweep import Plan, run_sweep

LIMITS = JobLimits(max_states=150, seeds=(0, 1), examples=20, max_steps=60)
AXES = Axes(
    protocols=("mft-pubsub", "phoenix"),
    readings=("printed", "amended"),
    radios=(Radio("reliable", 0), Radio("silent", 1)),
)
SCENARIOS = ("figure-1b", "child-above-parent", "client-there-and-back", "loss-detected")


def small_plan(scenarios: tuple[str, ...] = SCENARIOS, limits: JobLimits = LIMITS) -> Plan:
    """Return the plan for `scenarios`, plus a job for an invalid file."""
    invalid = Source("bad.toml", None, "bad.toml:1: not TOML; see there")
    return plan_scenarios([*load_sources(scenarios), invalid], AXES, limits, {"test": 1})


def sweep_into(path: Path, plan: Plan, session: Any = None, resume: bool = False) -> LocalStore:
    """Run a sweep into `path` and return its store."""
    store = LocalStore(path, session)
    run_sweep(plan, store, resume)
    return store


def stable(rows: Any) -> list[dict[str, Any]]:
    """Return the rows in job order, without their timings and attempts."""
    kept = [{k: v for k, v in row.items() if k not in ("seconds", "attempt")} for row in rows]
    return sorted(
        kept, key=lambda r: (r["number"], r["seed"] is not None, r["seed"], r.get("property"))
    )


def stable_rows(folder: LocalStore | Path) -> dict[str, list[dict[str, Any]]]:
    """Return the `stable` rows by table, as any Parquet reader sees them."""
    store = LocalStore(folder) if isinstance(folder, Path) else folder
    return {
        table: stable(row for path in store.files(table) for row in read_rows(path))
        for table in ("jobs", "violations")
    }
