"""Runs a sweep, which checks many configurations and stores a result row for each job.

First each configuration gets an exploration. If that ends incomplete, as at the state limit, a
random search follows for each seed.
"""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from itertools import chain, count
from math import inf
from time import monotonic, time
from typing import Any

from roamcheck.checker.core.loading.projects import FILE_TARGET
from roamcheck.checker.papers.variants.variant import Variant
from roamcheck.checker.probability.analysis import validate
from roamcheck.checker.probability.rates import Loss, format_loss
from roamcheck.checker.support.options import EngineOptions
from roamcheck.checker.sweeps.jobs import Batch, Job, JobFunction, JobList, signature
from roamcheck.checker.sweeps.runners.pipeline import ProgressCallback, in_turns, run_batches
from roamcheck.checker.sweeps.seeds import seed_ranges
from roamcheck.checker.sweeps.stores.seed_record import HYPOTHESIS, SEEDS, seed_record
from roamcheck.checker.sweeps.stores.stop_files import CONFIRM_UNTIL, EXPORT_UNTIL
from roamcheck.checker.sweeps.stores.store import DELIVERY, LOG, PLANNED, Store, gate_record
from roamcheck.checker.sweeps.stores.store import HUNT as HUNT
from roamcheck.checker.verdicts.gate import Gate
from roamcheck.nodes.errors import RoamcheckError

from .added_values import add_values
from .configurations import judge_rows
from .provenance import PlannedJobs, require_own_rows
from .results import json_results
from .rows import JobLimits

NETWORK, SCENARIOS, PROBABILITY = "network", "scenarios", "probability"
# These estimate a random search's duration, until some searches have been timed.
SECONDS_PER_SEARCH, SECONDS_PER_STEP = 0.01, 1e-5


def python_files(targets: Iterable[object]) -> list[str]:
    """Return the files of the models and variants among `targets`, without a ":NAME"."""
    names = (each.file if isinstance(each, Variant) else each for each in targets)
    paths = (os.fspath(name) for name in names if isinstance(name, str | os.PathLike))
    return [match[1] for match in map(FILE_TARGET.fullmatch, paths) if match]


@dataclass(frozen=True)
class SweepPlan:
    """Everything that is needed to run a sweep."""

    kind: str  # NETWORK, SCENARIOS, PROBABILITY, HUNT, DELIVERY or SCOPES
    asked: Mapping[str, Any] = field(repr=False)  # the inputs that `--resume` must match
    jobs: JobList[Job]  # one exploration for each configuration
    limits: JobLimits
    execute: JobFunction
    notes: Sequence[str] = field(default=(), kw_only=True)  # printed before the results
    gate: Gate = field(default_factory=Gate, kw_only=True)
    files: Sequence[str] = field(default=(), kw_only=True)  # of the models and variants

    def prepare(self, store: Store, resume: bool) -> None:
        """Claim the store for this sweep, or verify that it can be resumed. Raises FileError."""
        ranges = seed_ranges(self.limits.seeds)
        record = seed_record(sum(map(len, ranges)), self.limits.strategy)
        planned = PlannedJobs(
            keys=[job.key for job in self.jobs],
            settings=[*self.search_settings()],
            seeds=record.get(SEEDS, 0),
            seed_stop=max((each.stop for each in ranges), default=0),
        )
        record |= gate_record(self.gate) | {"files": self.files}
        if resume:
            paired = getattr(self.execute, "paired_seeds", {})  # only a `HuntWorker` has them
            add_values(store, self.kind, self.asked, self.jobs, planned["settings"], paired)
        store.prepare(self.kind, self.asked, len(self.jobs), resume, planned=planned, **record)
        store.hypothesis = record.get(HYPOTHESIS)
        if not resume:
            return
        manifest = store.manifest() or {}
        require_own_rows(store, manifest)
        # The store keeps the rows of earlier runs, which may have had other values or more seeds.
        spans = store.spans()
        stops = (span.seeds.stop for span in spans if span.is_search)
        planned["seed_stop"] = max([planned["seed_stop"], *stops])
        if self.kind != HUNT:
            explored = {span.job for span in spans if not span.is_search}
            planned["keys"] = [*planned["keys"], *sorted(explored.difference(planned["keys"]))]
        # Store the planned counts before any job runs, so that `report` sees what a kill left
        # undone.
        counts = {"questions": len(planned["keys"]), SEEDS: record.get(SEEDS, 0), PLANNED: planned}
        counts |= gate_record(self.gate)
        if any(manifest.get(name, 0) != value for name, value in counts.items()):
            store.amend(counts)
        if self.kind not in (HUNT, DELIVERY):
            judge_rows(store, self.gate)  # an earlier run may have accepted other doubts

    def search_settings(self) -> tuple[object, ...]:
        return self.limits.strategy, self.limits.examples, self.limits.max_steps

    def at_losses(self, losses: Sequence[Loss]) -> SweepPlan:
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

    def searches(self, job: Job, seeds: range) -> Batch:
        """Return the random searches that follow the incomplete exploration `job`."""
        limits = self.limits
        cost = SECONDS_PER_SEARCH + limits.examples * limits.max_steps * SECONDS_PER_STEP
        return Batch(replace(job, cost=cost, gate=self.gate), seeds, self.search_settings())

    def run(self, store: Store, on_progress: ProgressCallback, deadline: float = inf) -> bool:
        """Explore, and then search the configurations whose exploration ended incomplete.

        Return whether the sweep is complete, which only the `deadline` can prevent.
        """

        def run_phase(name: str, batches: Iterator[Batch]) -> bool:
            if deadline < inf:
                until = epoch_time(deadline)
                timed = (replace(b, job=replace(b.job, shrink_until=until)) for b in batches)
                batches = in_turns(JobList(timed))
            return run_batches(
                store, batches, self.execute, lambda text: on_progress(f"{name}: {text}"), deadline
            )

        if not run_phase("explore", map(Batch, explorations(self, store))):
            return False
        return not self.limits.seeds or run_phase("search", search_batches(self, store))

    def wind_up(self, store: Store, on_progress: ProgressCallback) -> None:
        """After a stop, make a trace for each stored violation that lacks one."""

    def export(self, store: Store) -> None:
        """Update the files that derive from the job rows."""
        if self.kind != NETWORK:
            judge_rows(store, self.gate)  # one scenario may refute the doubt of another
        store.export_violations()
        if self.kind != SCENARIOS:
            store.export_lines(json_results(store))


def epoch_time(deadline: float) -> float:
    """Convert a `monotonic()` time to seconds since the epoch, which other machines can use."""
    return time() + deadline - monotonic()


def run_sweep(
    plan: SweepPlan,
    store: Store,
    resume: bool = False,
    on_progress: ProgressCallback = lambda _: None,
    seconds: float | None = None,
) -> None:
    """Prepare the store and run the unfinished jobs. Raises what `run_jobs` raises."""
    with store.locked():
        plan.prepare(store, resume)
        run_phases(plan, store, on_progress, seconds)


def run_phases(
    plan: SweepPlan, store: Store, on_progress: ProgressCallback, seconds: float | None = None
) -> bool:
    """Run the plan, and return whether it finished. Export its files even if it ends early."""
    try:
        is_complete = plan.run(store, on_progress, monotonic() + (seconds or inf))
    except KeyboardInterrupt:
        store.run_after_stop(lambda: plan.wind_up(store, on_progress), until=CONFIRM_UNTIL)
        store.run_after_stop(lambda: plan.export(store), until=EXPORT_UNTIL)
        raise
    except BaseException:
        with suppress(RoamcheckError, OSError):  # the first error is the one to report
            plan.export(store)
        raise
    plan.export(store)
    if not is_complete:
        LOG.warning("note: the time was up with jobs left; resume the sweep, or give it longer")
    return is_complete


def explorations(plan: SweepPlan, store: Store) -> Iterator[Job]:
    """Yield the plan's exhaustive checks, each with the number of its configuration.

    A job that has a row in `store` keeps that row's number. New jobs get the lowest unused numbers,
    since an earlier run with other parameters may have taken the planned numbers.
    """
    spans = store.stored().firsts.values()
    numbers = {span.job: span.number for span in spans}
    explored = {span.number for span in spans if not span.is_search}
    # If a damaged file has lost an exploration's row, its random searches still have the
    # configuration's number. These are the seeds with which to look them up.
    seeds = {span.seeds.start for span in spans if span.number not in explored}
    taken = set(numbers.values())
    unused = (number for number in count() if number not in taken)
    for job in plan.jobs:
        searches = (plan.searches(job, range(seed, seed + 1)) for seed in seeds)
        keys = chain([job.key], (search.key for batch in searches for search in batch))
        number = next((numbers[key] for key in keys if key in numbers), None)
        yield replace(job, number=next(unused) if number is None else number, gate=plan.gate)


def search_batches(plan: SweepPlan, store: Store) -> Iterator[Batch]:
    """Yield the random searches for each exploration that ended incomplete, without an error."""
    stored = store.stored()
    ranges = seed_ranges(plan.limits.seeds)
    for job in plan.jobs:
        span = stored.firsts.get(job.key)
        if span is not None and not span.is_complete and not span.has_failed:
            numbered = replace(job, number=span.number)
            yield from (plan.searches(numbered, seeds) for seeds in ranges)
