"""The two phases of a sweep, exploration and random search, and the count of their outcomes."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from itertools import count
from tempfile import TemporaryFile
from typing import Any

from roamcheck.checker.core.support.options import EngineOptions
from roamcheck.checker.core.verdicts.exit_code import ExitCode, worst
from roamcheck.checker.probability.analysis import validate
from roamcheck.checker.probability.rates import Loss, format_loss
from roamcheck.nodes.errors import RoamcheckError

from .jobs import Job, JobFunction, JobList, signature
from .pipeline import ProgressCallback, run_jobs
from .rows import JobLimits
from .schema import Row, fails_only_strict
from .store import Store

NETWORK, SCENARIOS, PROBABILITY = "network", "scenarios", "probability"
SECONDS_PER_STEP = 1e-5
# With the parameters and the world, these name a job of probabilities that has no result.
UNSOLVED_NAMES = ("place", "protocol", "readings", "radio", "loss")


@dataclass(frozen=True)
class Plan:
    """Everything that is needed to run a sweep."""

    kind: str  # NETWORK, SCENARIOS or PROBABILITY
    asked: Mapping[str, Any] = field(repr=False)  # what `--resume` compares
    jobs: JobList  # one exploration for each configuration
    limits: JobLimits
    execute: JobFunction

    def prepare(self, store: Store, resume: bool) -> None:
        """Claim the store for this sweep, or verify that it can be resumed. Raises FileError."""
        store.prepare(self.kind, self.asked, len(self.jobs), resume)

    def at_losses(self, losses: Sequence[Loss]) -> Plan:
        """Return the plan that computes the probabilities of each configuration at each loss.

        The losses are not part of `asked`, so `--resume` can add more. Without any, the plan is
        unchanged. Raises UsageError.
        """
        if not losses:
            return self
        validate(losses, EngineOptions())
        distinct = {format_loss(loss): loss for loss in losses}
        jobs = JobList(
            replace(job, key=signature(job.key, text), loss=loss)
            for job in self.jobs
            for text, loss in distinct.items()
        )
        return replace(self, kind=PROBABILITY, jobs=jobs, limits=replace(self.limits, seeds=()))

    def searches(self, job: Job) -> Iterator[Job]:
        """Yield the random searches that follow an incomplete exploration.

        `job` is that exploration. There is one search for each distinct seed. Its `cost` is an
        estimate in seconds, with 0.01 as the fixed part.
        """
        limits = self.limits
        cost = 0.01 + limits.examples * limits.max_steps * SECONDS_PER_STEP
        for seed in dict.fromkeys(limits.seeds):
            key = signature(job.key, limits.strategy, limits.examples, limits.max_steps, seed)
            yield replace(job, key=key, seed=seed, cost=cost)


def run_sweep(
    plan: Plan, store: Store, resume: bool = False, on_progress: ProgressCallback = lambda _: None
) -> None:
    """Prepare the store and run the unfinished jobs. Raises what `run_jobs` raises."""
    with store.locked():
        plan.prepare(store, resume)
        run_phases(plan, store, on_progress)


def run_phases(plan: Plan, store: Store, on_progress: ProgressCallback) -> None:
    """Explore, then search. The derived files are updated even if the sweep ends early."""
    try:
        run_jobs(
            store,
            explorations(plan, store),
            plan.execute,
            lambda text: on_progress(f"explore: {text}"),
        )
        # Random searches follow only the exhaustive checks that ended incomplete.
        if plan.limits.seeds and (searches := JobList(search_jobs(plan, store))):
            run_jobs(store, searches, plan.execute, lambda text: on_progress(f"search: {text}"))
    except BaseException:
        with suppress(RoamcheckError, OSError):  # the first error is the one to report
            export(plan, store)
        raise
    export(plan, store)


def explorations(plan: Plan, store: Store) -> Iterator[Job]:
    """Yield the plan's exhaustive checks, each with the number of its configuration.

    A job that has a row in `store` keeps that row's number. The others get the lowest unused
    numbers, since an earlier run with other parameters may have taken their own.
    """
    numbers = {row["job"]: row["number"] for row in store.rows(["job", "number"])}
    taken = set(numbers.values())
    unused = (number for number in count() if number not in taken)
    for job in plan.jobs:
        yield replace(job, number=numbers[job.key] if job.key in numbers else next(unused))


def search_jobs(plan: Plan, store: Store) -> Iterator[Job]:
    """Yield the random searches for each exploration that ended incomplete, without an error."""
    rows = store.rows(["job", "number", "complete", "error"])
    numbers = {r["job"]: r["number"] for r in rows if not r["complete"] and r["error"] is None}
    for job in plan.jobs:
        if job.key in numbers:
            yield from plan.searches(replace(job, number=numbers[job.key]))


def export(plan: Plan, store: Store) -> None:
    """Update the files that derive from the job rows."""
    store.export_violations()
    if plan.kind != SCENARIOS:
        store.export_lines(json_results(store))


def json_results(store: Store, jobs: JobList | None = None) -> Iterator[Row]:
    """Yield the JSON result of each of `jobs` (default: all) in order, with its "searches".

    The results are sorted through a temporary file, so that only their offsets are in memory.

    A configuration has one exhaustive check (its exploration), whose row has no seed, and a random
    search for each seed. All of them have the same "number". The exit code is the worst of them.
    """
    columns = [
        "job",
        "number",
        "seed",
        "params",
        "world",
        "result",
        "error",
        "exit_code",
        "seconds",
        *UNSOLVED_NAMES,
        "outcome",
        "warnings",
    ]
    offsets: dict[int, list[tuple[int, int]]] = {}  # (order, offset), by configuration number
    numbers: dict[str, int] = {}  # by the key of the exploration
    with TemporaryFile() as spool:

        def read(offset: int) -> Any:
            spool.seek(offset)
            return json.loads(spool.readline())

        for row in store.rows(columns):
            if row["seed"] is None:
                numbers[row["job"]] = row["number"]
            order = -1 if row["seed"] is None else row["seed"]  # the exploration comes first
            offsets.setdefault(row["number"], []).append((order, spool.tell()))
            spool.write(json.dumps(json_result(row)).encode() + b"\n")
        keys = sorted(numbers, key=numbers.__getitem__) if jobs is None else (j.key for j in jobs)
        for number in (numbers[key] for key in keys if key in numbers):
            results = [read(offset) for _, offset in sorted(offsets[number])]
            exploration, *searches = results
            code = worst([result["exit_code"] for result in results])
            yield {**exploration, "exit_code": int(code), "searches": searches}


def json_result(row: Row) -> Row:
    """Return a job's row as a record of `grid.jsonl`."""
    if row["error"] is not None or row["result"] is None:
        keys = ["world", "error", "exit_code"]
        if row["loss"] is not None:
            keys += [*UNSOLVED_NAMES, "outcome", "warnings"]
        return {"set": row["params"], **{key: row[key] for key in keys}}
    seconds = round(row["seconds"], 3)
    return {**json.loads(row["result"]), "seconds": seconds, "exit_code": row["exit_code"]}


@dataclass(slots=True)
class Outcomes:
    """The number of jobs per outcome in each phase, and the errors."""

    explored: Counter[str] = field(default_factory=Counter)
    searched: Counter[str] = field(default_factory=Counter)
    rejected: list[tuple[str, str]] = field(default_factory=list)  # (invalid input, error)
    failed: list[tuple[str, str]] = field(default_factory=list)  # (job, error)
    holds_not_strict: int = 0
    exit_code: ExitCode = ExitCode.HOLDS

    def to_json(self) -> Mapping[str, object]:
        """Return the outcome keys of the `--json` output."""
        return {
            "explored": dict(sorted(self.explored.items())),
            "searched": dict(sorted(self.searched.items())),
            "holds_not_strict": self.holds_not_strict,
            "refused": [{"file": origin, "error": error} for origin, error in self.rejected],
            "failed": [{"job": name, "error": error} for name, error in self.failed],
        }


def count_outcomes(store: Store) -> Outcomes:
    """Count the stored jobs by outcome, and collect their errors and worst exit code.

    A row without a seed is an exhaustive check, and one with a seed is a random search.
    """
    counts = Outcomes()
    for row in store.rows(
        ["outcome", "exit_code", "seed", "error", "place", "job", "passes_strict"]
    ):
        phase = counts.explored if row["seed"] is None else counts.searched
        phase[row["outcome"]] += 1
        counts.holds_not_strict += fails_only_strict(row)
        counts.exit_code = worst([counts.exit_code, ExitCode(row["exit_code"])])
        # Invalid input is listed apart from other errors. "place" is the model's file or origin.
        if row["exit_code"] == ExitCode.USAGE:
            counts.rejected.append((row["place"], row["error"]))
        elif row["error"] is not None:
            counts.failed.append((f"{row['place']} (job {row['job']})", row["error"]))
    counts.rejected.sort()
    counts.failed.sort()
    return counts
