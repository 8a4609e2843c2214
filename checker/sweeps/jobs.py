"""Jobs, the function that turns them into rows, and their grouping into Spark tasks."""

from __future__ import annotations

import json
import pickle
import zlib
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from hashlib import sha256
from itertools import islice
from time import monotonic
from typing import Any

from roamcheck.checker.probability.rates import Loss
from roamcheck.nodes.errors import EngineSetupError, RoamcheckError

from .schema import Row

DEFAULT_COST = 0.1  # seconds
MIN_CHUNK_SECONDS, MAX_CHUNK_SECONDS = 1.0, 8.0
MAX_CHUNK_JOBS = 256
CHUNKS_PER_SLOT = 4  # of the remaining work
BLOCK_JOBS = 256
GOLDEN_RATIO = (1 + 5**0.5) / 2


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


JobFunction = Callable[[Job], Row]


class JobList:
    """Jobs in compressed blocks, so that a long plan takes little of the driver's memory."""

    def __init__(self, jobs: Iterable[Job]) -> None:
        # Each is a pickled list of up to BLOCK_JOBS jobs, compressed at zlib's fastest level.
        self.blocks: list[bytes] = []
        self.length = 0
        for block in batched(jobs, BLOCK_JOBS):
            self.blocks.append(zlib.compress(pickle.dumps(block), 1))
            self.length += len(block)

    def __repr__(self) -> str:
        return f"<{len(self)} jobs, {signature(*(job.key for job in self))}>"

    def __len__(self) -> int:
        return self.length

    def __iter__(self) -> Iterator[Job]:
        for block in self.blocks:
            yield from pickle.loads(zlib.decompress(block))


def batched(jobs: Iterable[Job], size: int) -> Iterator[list[Job]]:
    remaining = iter(jobs)
    while batch := list(islice(remaining, size)):
        yield batch


def signature(*parts: object) -> str:
    """Return the first 16 hexadecimal digits of the SHA-256 of `parts` as JSON."""
    text = json.dumps(parts, sort_keys=True, ensure_ascii=False)
    return sha256(text.encode(errors="surrogatepass")).hexdigest()[:16]


def run_job(execute: JobFunction, job: Job) -> Row:
    """Run and time a job, and return its row with the columns of `schema.BOOKKEEPING`."""
    start_time = monotonic()
    try:
        row = execute(job)
    except Exception as error:
        row = {"error": describe_job_error(error)}
    return row | bookkeeping(job, start_time)


def bookkeeping(job: Job, start_time: float) -> Row:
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


def longest_first(jobs: Iterable[Job]) -> list[Job]:
    """Sort jobs by cost, and scatter those whose cost says nothing about their configuration.

    Neighbours in a grid take similar times, so the slow ones would end up in one task. Taking every
    n-th job only moves the problem to a parameter with n values. The fractional parts of the
    multiples of the golden ratio have no period, and spread any run of neighbours evenly.
    """

    def rank(entry: tuple[int, Job]) -> tuple[float, float]:
        index, job = entry
        # The explorations of a scenario have estimates, and stay together to share caches.
        is_estimated = job.cost != DEFAULT_COST and job.seed is None
        return -job.cost, index if is_estimated else index * GOLDEN_RATIO % 1

    return [job for _, job in sorted(enumerate(jobs), key=rank)]


def make_chunks(jobs: Iterable[Job], slots: int) -> list[list[Job]]:
    """Group jobs into chunks of one Spark task each, the longest jobs first.

    Chunks shrink with the remaining work (guided self-scheduling), so the slots finish together.

    `slots` is the number of tasks that can run at once, and a job's `cost` is its estimated
    seconds.
    """
    ordered = longest_first(jobs)
    remaining = sum(job.cost for job in ordered)
    # A chunk gets 1/`shares` of the remaining seconds. The lower limit keeps Spark's cost per task
    # small, but gives way in a short sweep, so that every slot still gets work.
    shares = slots * CHUNKS_PER_SLOT
    smallest = min(MIN_CHUNK_SECONDS, remaining / shares)
    chunks: list[list[Job]] = []
    budget = 0.0  # the seconds that still fit into the last chunk
    for job in ordered:
        if not chunks or job.cost > budget or len(chunks[-1]) == MAX_CHUNK_JOBS:
            chunks.append([])
            budget = min(MAX_CHUNK_SECONDS, max(smallest, remaining / shares))
        chunks[-1].append(job)
        budget -= job.cost
        remaining -= job.cost
    return chunks
