"""A small sweep that covers every outcome, the random-search phase and an invalid file."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from roamcheck.checker.pubsub.sweep.driver import (
    ChunkRunner,
    ChunkTask,
    JobFunction,
    run_in_process,
    run_sweep,
)
from roamcheck.checker.pubsub.sweep.folder import SweepFolder
from roamcheck.checker.pubsub.sweep.jobs import Axes, Job, JobLimits, Radio, Source, make_jobs
from roamcheck.checker.pubsub.sweep.sources import load_sources
from roamcheck.checker.pubsub.sweep.worker import execute_job

LIMITS = JobLimits(max_states=150, seeds=(0, 1), examples=20, max_steps=60)
AXES = Axes(
    protocols=("mft-pubsub", "phoenix"),
    readings=("printed", "amended"),
    radios=(Radio("reliable", 0), Radio("silent", 1)),
)
SCENARIOS = ("figure-1b", "child-above-parent", "client-there-and-back", "loss-detected")


def small_jobs(scenarios: tuple[str, ...] = SCENARIOS) -> list[Job]:
    """Return the jobs for `scenarios`, plus one for an invalid file."""
    return list(
        make_jobs(
            [*load_sources(scenarios), Source("bad.toml", None, "bad.toml:1: not TOML; see there")],
            AXES,
        )
    )


def sweep_into(
    path: Path,
    jobs: list[Job],
    run: ChunkRunner = run_in_process,
    execute: JobFunction = execute_job,
    resume: bool = False,
    limits: JobLimits = LIMITS,
) -> SweepFolder:
    """Run a sweep into `path` and return its folder."""
    folder = SweepFolder(path)
    if folder.prepare({"test": 1}, jobs, resume):
        folder.remove_partial_files()
    run_sweep(ChunkTask(folder, limits, execute), jobs, run, lambda phase, text: None)
    return folder


def stable_rows(folder: SweepFolder) -> dict[str, list[dict[str, Any]]]:
    """Return all rows by table, without the timings."""
    tables = {table: folder.rows(table) for table in ("jobs", "violations")}
    for row in tables["jobs"]:
        assert row.pop("seconds") >= 0
    return tables
