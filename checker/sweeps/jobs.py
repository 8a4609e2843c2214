"""Define the independent jobs that a sweep runs, locally or on Spark.

A job function turns each `Job` into a row of results.
"""

from __future__ import annotations

import json
import pickle
import zlib
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from hashlib import sha256
from itertools import islice
from math import inf
from time import monotonic, time
from typing import Any

from roamcheck.checker.cluster.workspace import with_driver_paths
from roamcheck.checker.probability.rates import Loss
from roamcheck.checker.support.winding_up import hurry_when, unfinished_shrinkings
from roamcheck.checker.verdicts.gate import Gate
from roamcheck.nodes.errors import EngineSetupError, RoamcheckError
from roamcheck.nodes.masking import masked_data

from .schema import JobRow, Row

DEFAULT_COST = 0.1  # seconds
BLOCK_JOBS = 256
# The `attempt` that marks a row whose shrinking was cut short. `--resume` replaces such a row.
PROVISIONAL = 0


@dataclass(frozen=True, slots=True)
class Job:
    """A deterministic computation that yields one row."""

    key: str  # a hash of everything that the row depends on
    number: int  # the index of the configuration
    payload: Any  # picklable input of the job's function
    seed: int | None = None
    cost: float = DEFAULT_COST  # estimated seconds
    attempt: int = 1
    loss: Loss | None = None  # if set, the job computes probabilities instead of verdicts
    is_large: bool = False  # the job may take gigabytes, freed only when its process ends
    shrink_until: float = inf  # in seconds since the epoch, which executors share with the driver
    # Judges the row of a check. `key` omits it, since another gate can judge the row again.
    gate: Gate = field(default_factory=Gate)


JobFunction = Callable[[Job], Mapping[str, Any]]  # a JobRow, if the store has that schema


class ReportsDeaths(ABC):
    """A job function that can make the error row for a job whose process has died."""

    @abstractmethod
    def death_row(self, job: Job, how: str) -> JobRow: ...


class KeepsModels(ABC):
    """A job function that can cache more between jobs, once told that it has its process to
    itself.
    """

    @abstractmethod
    def take_process(self) -> None: ...


class SharesSetup(ABC):
    """A job function whose jobs cost less if they run together."""

    @abstractmethod
    def run_together(self, jobs: Iterable[Job]) -> list[Row]:
        """Run the jobs, and return the row that `run_job` would give for each."""


@dataclass(frozen=True, slots=True)
class Batch:
    """One job, or one configuration's random searches for a range of seeds.

    The `Job` for each seed is created only in the process that runs it.
    """

    job: Job  # the only job or, with `seeds`, the template for each seed's job
    seeds: range | None = None  # not empty
    settings: tuple[object, ...] = ()  # further inputs to each seed's key

    def __len__(self) -> int:
        return 1 if self.seeds is None else len(self.seeds)

    def __iter__(self) -> Iterator[Job]:
        if self.seeds is None:
            yield self.job
        for seed in self.seeds or ():
            yield replace(self.job, key=signature(self.job.key, *self.settings, seed), seed=seed)

    @property
    def cost(self) -> float:
        return len(self) * self.job.cost

    def part(self, start: int, stop: int | None) -> Batch:
        """Return the batch of the jobs from `start` to `stop`. The range must not be empty."""
        return self if self.seeds is None else replace(self, seeds=self.seeds[start:stop])


class JobList[T]:
    """Jobs or batches, compressed so that a long plan takes little of the driver's memory."""

    def __init__(self, jobs: Iterable[T]) -> None:
        # Each is a pickled list of up to BLOCK_JOBS jobs, compressed at zlib's fastest level.
        self.blocks: list[bytes] = []
        self.length = 0
        for block in batched(jobs, BLOCK_JOBS):
            self.blocks.append(zlib.compress(pickle.dumps(block), 1))
            self.length += len(block)

    def __repr__(self) -> str:
        keys = (job.key for job in self if isinstance(job, Job))
        return f"<{len(self)} jobs, {signature(*keys)}>"

    def __len__(self) -> int:
        return self.length

    def __iter__(self) -> Iterator[T]:
        for block in self.blocks:
            yield from pickle.loads(zlib.decompress(block))


def batched[T](items: Iterable[T], size: int) -> Iterator[list[T]]:
    remaining = iter(items)
    while batch := list(islice(remaining, size)):
        yield batch


def signature(*parts: object) -> str:
    """Return the first 16 hexadecimal digits of the SHA-256 of `parts` as JSON."""
    text = json.dumps(parts, sort_keys=True, ensure_ascii=False)
    return sha256(text.encode(errors="surrogatepass")).hexdigest()[:16]


def finding_key(key: str, seed: int, name: str) -> str:
    """Return the key of the job that shrinks one seed's violation of the property `name`."""
    return signature(key, "finding", seed, name)


# These columns must keep their text to be run again, or hold only roamcheck's own words. A trace is
# masked by its writer, so that it still replays.
UNMASKED = frozenset({"trace", "warning_traces", "scenario_text", "graph", "lines"})


def run_job(execute: JobFunction, job: Job) -> Row:
    """Run and time a job, and return its masked row with the columns of `schema.BOOKKEEPING`."""
    start_time = monotonic()
    unfinished = unfinished_shrinkings()
    try:
        with hurry_when(lambda: time() >= job.shrink_until):
            row = execute(job)
        if unfinished_shrinkings() > unfinished:
            job = replace(job, attempt=PROVISIONAL)
    except Exception as error:
        row = {"error": describe_job_error(error)}
    row = without_executor_paths(masked_data(row, kept=UNMASKED))
    return {**row, **bookkeeping(job, start_time)}


def without_executor_paths(value: Any) -> Any:
    """Return `value` with the Spark executor's paths replaced by the driver's in all strings."""
    if isinstance(value, dict):
        return {name: without_executor_paths(part) for name, part in value.items()}
    if isinstance(value, list):
        return [without_executor_paths(part) for part in value]
    return with_driver_paths(value) if isinstance(value, str) else value


def bookkeeping(job: Job, start_time: float) -> JobRow:
    return {
        "job": job.key,
        "number": job.number,
        "seed": job.seed,
        "attempt": job.attempt,
        "seconds": monotonic() - start_time,
    }


def describe_job_error(error: Exception) -> str:
    """Return the text for an error row. Re-raise a fault of the machine, for Spark to retry."""
    if isinstance(error, OSError | MemoryError | EngineSetupError):
        raise error
    if isinstance(error, RoamcheckError):
        return str(error)
    return f"roamcheck failed: {type(error).__name__}: {error}"
