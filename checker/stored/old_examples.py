"""Replay the failing runs that releases up to 0.3 stored with `search --database`.

Each is a Hypothesis example: a record of random choices. It reproduces its run only if this file
draws those choices in the same order, so the draws must not change. Those releases searched in
stages. Each stage ended at a new violation, and has a folder of its own.
"""

from __future__ import annotations

from bisect import bisect
from collections.abc import Iterable, Iterator
from contextlib import suppress
from functools import partial
from itertools import accumulate, count, cycle, takewhile
from pathlib import Path
from random import Random
from unittest import SkipTest

from hypothesis import Phase
from hypothesis import strategies as st
from hypothesis.database import DirectoryBasedExampleDatabase, ExampleDatabase
from hypothesis.errors import Unsatisfiable

from roamcheck.checker.executions.paths import SampledRun
from roamcheck.checker.hunts.sampling.hypothesis_calls import (
    draw_item,
    nestable_given,
    quiet_settings,
)
from roamcheck.checker.hunts.sampling.random_walks import weight_groups
from roamcheck.checker.hunts.sampling.sampler import Sampler
from roamcheck.checker.hunts.sampling.weights import LazyWeights, Periods, constant
lazy from roamcheck.checker.hunts.sampling.live_runs import LiveRuns

WEIGHTS = (1, 4, 16, 64, 0)  # 0: taken only when nothing else is enabled
# A run on the user's own node objects is stored as this many bits, one per byte, and then its seed.
# Each step's weight uses three of the bits, which are reused cyclically.
WEIGHT_BITS = 67
WEIGHTS_BY_BITS = (1, 1, 4, 4, 16, 64, 0, 0)
SEED_BYTES = 8
# Part of the stored format: the digest under which release 0.1.0 saved its examples.
STORED_DIGEST = bytes.fromhex(
    "fb6c4630b9ae20a515e480f91af0d9696f3807357b1f663f"
    "f01c35992d01ff95ccebb96c76260abe972751ba32a11c65"
)


def stored_key(key: bytes) -> bytes:
    """Replace the digest in a Hypothesis key, keeping a suffix such as `.secondary`."""
    return STORED_DIGEST + key[len(STORED_DIGEST) :]


class StageDatabase(ExampleDatabase):
    """The examples of one stage, under keys that do not depend on roamcheck's source.

    Hypothesis starts each key with a digest of the test function's source, so any edit of that
    function would hide the examples that users have stored.
    """

    def __init__(self, folder: Path) -> None:
        super().__init__()
        self.files = DirectoryBasedExampleDatabase(folder)

    def fetch(self, key: bytes) -> Iterable[bytes]:
        return self.files.fetch(stored_key(key))

    def save(self, key: bytes, value: bytes) -> None:
        self.files.save(stored_key(key), value)

    def delete(self, key: bytes, value: bytes) -> None:
        self.files.delete(stored_key(key), value)


class EndStage(KeyboardInterrupt):
    """Ends a Hypothesis test at once. An ordinary failure would be rerun and explained first."""


def retry_old_examples(folder: Path, sampler: Sampler, live: LiveRuns | None) -> None:
    """Replay the stored examples, and delete those that no longer fail. Raises StopSampling."""
    for database in stages(folder):
        retry_on_graph(database, sampler)
    if live is not None:
        for database in stages(folder / "live"):
            retry_on_live_objects(database, live)


def stages(folder: Path) -> Iterator[StageDatabase]:
    folders = (folder / f"round-{number}" for number in count(1))
    return map(StageDatabase, takewhile(Path.is_dir, folders))


def retry_on_live_objects(database: StageDatabase, live: LiveRuns) -> None:
    def weigh(run: bytes, rng: Random) -> Periods:
        bits = cycle(run[:WEIGHT_BITS])
        weights = (WEIGHTS_BY_BITS[4 * bit + 2 * next(bits) + next(bits)] for bit in bits)
        return constant(LazyWeights(weight_groups(live.model, rng.choice), partial(next, weights)))

    for run in sorted(database.fetch(STORED_DIGEST)):
        is_run = len(run) == WEIGHT_BITS + SEED_BYTES and max(run[:WEIGHT_BITS]) <= 1
        if is_run and live.sample(int.from_bytes(run), partial(weigh, run)):
            return
        database.delete(STORED_DIGEST, run)


def retry_on_graph(database: StageDatabase, sampler: Sampler) -> None:
    @st.composite
    def runs(draw: st.DrawFn) -> SampledRun:
        return sampler.add(draw_run, draw, sampler)

    @quiet_settings(sampler.examples, [Phase.reuse], database)
    @nestable_given(runs())
    def retry(run: SampledRun) -> None:
        if run.violations:
            raise EndStage

    # Hypothesis raises SkipTest or Unsatisfiable if no stored example fits the model.
    with suppress(EndStage, SkipTest, Unsatisfiable):
        retry()


def draw_run(draw: st.DrawFn, sampler: Sampler) -> SampledRun:
    """Return a run whose step weights, and whose step in each state, are drawn by Hypothesis."""
    model = sampler.model
    run = SampledRun(
        sampler.graph, sampler.pending, draw_item(draw, range(len(model.initial_states)))
    )
    groups = weight_groups(model, partial(draw_item, draw))
    by_step = LazyWeights(groups, partial(draw_item, draw, WEIGHTS))
    # Keep the old order of draws: a model without handlers draws all weights up front, and none if
    # it has only one group of steps.
    if not model.semantics.runs_handlers:
        kinds = dict.fromkeys(groups)
        by_step.by_group = {kind: by_step.draw() if len(kinds) > 1 else 1 for kind in kinds}
    while len(run.steps) < sampler.max_steps and (choices := run.choices()):
        weights = [int(by_step[step]) for step, _ in choices]
        sums = [*accumulate(weights if any(weights) else [1] * len(choices))]
        run.take(*choices[bisect(sums, draw_item(draw, range(sums[-1])))])
    return run
