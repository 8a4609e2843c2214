"""Runs the two phases of a sweep, exploration and random search, and counts the outcomes."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial

from roamcheck.checker.interrupts import check_interrupt, defer_interrupts
from roamcheck.checker.verdict import ExitCode

from .folder import EXPLORE, SEARCH, SweepFolder
from .jobs import Job, JobLimits
from .tables import read_parquet, write_chunk
from .worker import JobResult, execute_job

JobFunction = Callable[[Job, JobLimits], JobResult]
ProgressCallback = Callable[[str], None]
# Runs the named chunks. Propagates their exceptions and KeyboardInterrupt.
ChunkRunner = Callable[["ChunkTask", Sequence[str], ProgressCallback], None]


@dataclass(frozen=True, slots=True)
class ChunkTask:
    """Everything needed to run any chunk of a sweep. Picklable."""

    folder: SweepFolder
    limits: JobLimits
    execute: JobFunction = execute_job

    def run(self, name: str) -> int:
        """Run and write a chunk unless it is finished, and return the number of jobs run.

        Raises FileError, OSError, MemoryError, KeyboardInterrupt.
        """
        if self.folder.is_finished(name):  # by an attempt that Spark considered lost
            return 0
        jobs = self.folder.read_chunk(name)
        write_chunk(self.folder.path, name, [self.execute(job, self.limits) for job in jobs])
        return len(jobs)


def run_in_process(task: ChunkTask, names: Sequence[str], on_progress: ProgressCallback) -> None:
    """Run the named chunks sequentially."""
    jobs = 0
    with defer_interrupts():
        for number, name in enumerate(names):
            on_progress(f"{number:,} of {len(names):,} chunks, {jobs:,} jobs")
            jobs += task.run(name)
            check_interrupt()


def run_sweep(
    task: ChunkTask, jobs: Sequence[Job], run: ChunkRunner, on_progress: Callable[[str, str], None]
) -> None:
    """Run all unfinished chunks of both phases.

    Raises FileError, OSError, MemoryError, KeyboardInterrupt; finished chunks are kept.
    """
    run_phase(task, EXPLORE, jobs, run, on_progress)
    run_phase(task, SEARCH, [*search_jobs(task, jobs)], run, on_progress)


def run_phase(
    task: ChunkTask,
    phase: str,
    jobs: Sequence[Job],
    run: ChunkRunner,
    on_progress: Callable[[str, str], None],
) -> None:
    """Write the plan of a phase and run its unfinished chunks."""
    names, finished = (
        task.folder.write_plan(phase, jobs, task.limits) if jobs else [],
        {*task.folder.finished_chunks()},
    )
    pending = [name for name in names if name not in finished]
    if pending:
        run(task, pending, partial(on_progress, phase))


def search_jobs(task: ChunkTask, jobs: Sequence[Job]) -> Iterator[Job]:
    """Yield one random-search job per seed for each exploration that hit the state limit."""
    rows = task.folder.rows("jobs", ["number", "seed", "complete", "outcome"])
    unfinished = [
        row["number"]
        for row in rows
        if row["seed"] is None and not row["complete"] and row["outcome"] != "error"
    ]
    yield from (jobs[number].with_seed(seed) for number in unfinished for seed in task.limits.seeds)


# ---- outcomes ------------------------------------------------------------------------------------


@dataclass(slots=True)
class Outcomes:
    """The number of jobs per outcome in each phase, and the errors."""

    explored: Counter[str] = field(default_factory=Counter)
    searched: Counter[str] = field(default_factory=Counter)
    # (origin, error) of each invalid scenario
    rejected: list[tuple[str, str]] = field(default_factory=list)
    failed: list[tuple[str, str]] = field(default_factory=list)  # (job, error)

    @property
    def exit_code(self) -> ExitCode:
        """The exit code, by priority: bad input, violated, undecided, holds."""
        totals = self.explored + self.searched
        if self.rejected:
            return ExitCode.USAGE
        if totals["violated"]:
            return ExitCode.VIOLATED
        return ExitCode.UNDECIDED if totals["undecided"] or totals["error"] else ExitCode.HOLDS

    def to_json(self) -> Mapping[str, object]:
        """Return the outcome keys of the `--json` output."""
        return {
            "explored": dict(sorted(self.explored.items())),
            "searched": dict(sorted(self.searched.items())),
            "refused": [{"file": origin, "error": error} for origin, error in self.rejected],
            "failed": [{"job": name, "error": error} for name, error in self.failed],
        }


def count_outcomes(folder: SweepFolder) -> Outcomes:
    """Count the outcomes of all finished chunks. Raises FileError."""
    counts = Outcomes()
    for name in folder.finished_chunks():
        rows = read_parquet(
            folder.path / "jobs" / f"{name}.parquet",
            ["outcome", "seed", "error", "place", "protocol", "job"],
        )
        for row in rows:
            (counts.explored if row["seed"] is None else counts.searched)[row["outcome"]] += 1
            if row["error"] is not None and row["protocol"] is None:
                counts.rejected.append((row["place"], row["error"]))
            elif row["error"] is not None:
                counts.failed.append((f"{row['place']} (job {row['job']})", row["error"]))
    return counts
