"""Targeted property-based search: Hypothesis draws the plans of runs, and maximizes the measures.

It does not draw single steps. An example takes it as long as a whole run or ten, and its examples
resemble each other, so that runs drawn step by step found far fewer violations than random ones.
Instead, each example is a plan (`plans.py`) that serves a batch of runs: the first follows it, and
the others vary it.

A simpler plan gives another run, not a shorter one. So Hypothesis never sees a failure, and
`shrinking.py` shrinks the steps.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from itertools import count
from pathlib import Path
from random import Random
from typing import TYPE_CHECKING, TypeVar

from hypothesis import Phase, seed, target
from hypothesis import strategies as st

from .hypothesis_calls import draw_item, nestable_given, quiet_settings, without_cache_folder
from .old_examples import retry_old_examples
from .plans import DIGIT_BITS, PLAN_LENGTH, Planner, varied
from .sampler import SampledRun, Sampler
from .stored_runs import StoredRuns

if TYPE_CHECKING:
    from .live_runs import LiveRuns

T = TypeVar("T")
# The examples of one Hypothesis test. It generates the first half, and then improves the best.
ROUND_EXAMPLES = 32
BATCH_GROWTH = 8  # runs; the first batches are small, so that a short search has several plans
MAX_BATCH = 256
MAX_TARGETED_BATCH = 32  # targeting learns once from each batch


@without_cache_folder()
def guided(
    sampler: Sampler,
    base_seed: int,
    targets: bool = True,
    database: Path | None = None,
    live: LiveRuns | None = None,
) -> None:
    """Search until every property has failed or the budget is spent. Raises StopSampling.

    With `targets`, Hypothesis steers towards runs that maximize the model's measures. Failing runs
    are stored under `database`, and tried first next time. With `live`, the runs are on live
    objects.
    """
    stored = None
    if database is not None:
        retry_old_examples(database, sampler, live)
        stored = StoredRuns(database, sampler)
        stored.retry()
    guide = Guide(sampler, live, stored, Random(base_seed), targets)
    while True:
        guide.run_round()


@without_cache_folder()
def draw_plans(use: Callable[[Sequence[int]], None], rng: Random, length: int, count: int) -> None:
    """Pass `count` plans of `length` digits to `use`, as the examples of one Hypothesis test."""
    # Hypothesis always starts with zeros. Without this mask, all seeds would share a plan.
    mask = [rng.getrandbits(DIGIT_BITS) for _ in range(length)]

    # Before it draws a number or bytes, Hypothesis parses all local modules to find constants.
    @quiet_settings(count, [Phase.generate, Phase.target])
    @seed(rng.getrandbits(64))
    @nestable_given(st.tuples(*[st.booleans()] * (length * DIGIT_BITS)))
    def use_bits(bits: tuple[bool, ...]) -> None:
        plan = [*mask]
        for position, bit in enumerate(bits):
            plan[position // DIGIT_BITS] ^= bit << position % DIGIT_BITS
        use(plan)

    use_bits()


class Guide:
    """Samples the runs that Hypothesis plans."""

    def __init__(
        self,
        sampler: Sampler,
        live: LiveRuns | None,
        stored: StoredRuns | None,
        rng: Random,
        targets: bool,
    ) -> None:
        self.sampler = sampler
        self.runs = live or sampler
        self.stored = stored
        self.rng = rng
        self.planner = Planner(sampler.model) if live is None else live.planner()
        self.is_targeted = targets and bool(sampler.measures)  # live objects have no measures
        self.batch_sizes = count(BATCH_GROWTH, BATCH_GROWTH)

    def run_round(self) -> None:
        """Run one Hypothesis test. A new one starts afresh, and so leaves a local maximum."""
        self.sampler.require_budget()
        draw_plans(self.sample_batch, self.rng, PLAN_LENGTH, ROUND_EXAMPLES)

    def sample_batch(self, plan: Sequence[int]) -> None:
        limit = MAX_TARGETED_BATCH if self.is_targeted else MAX_BATCH
        for number in range(min(next(self.batch_sizes), limit)):
            weigh = partial(self.planner.periods, varied(plan, self.rng) if number else plan)
            run_seed = self.rng.getrandbits(64)
            # Measuring a run costs more than taking it.
            if self.is_targeted and not number:
                self.report_peaks(self.sampler.add(self.sampler.walk, run_seed, weigh))
            else:
                self.runs.sample(run_seed, weigh)
            if self.stored is not None:
                self.stored.save_new()

    def report_peaks(self, run: SampledRun) -> None:
        """Give Hypothesis the maximum of each measure in the run."""
        by_measure = zip(*map(run.graph.measure_values, run.nodes), strict=True)
        for measure, values in zip(self.sampler.measures, by_measure, strict=True):
            target(max(values), label=measure.name)


@without_cache_folder()
def generate_examples(
    make: Callable[[Callable[[int], int]], T],
    count: int,
    random_seed: int,
    progress: Callable[[int], None] | None = None,
) -> list[T]:
    """Return up to `count` results of `make`, simplest first.

    `make` receives a function that draws an integer in `range(n)`, and `progress` the number of
    results so far.
    """
    examples: list[T] = []

    @st.composite
    def strategy(draw: st.DrawFn) -> T:
        return make(lambda n: draw_item(draw, range(n)))

    @quiet_settings(count, [Phase.generate])
    @seed(random_seed)
    @nestable_given(strategy())
    def collect(example: T) -> None:
        examples.append(example)
        if progress is not None:
            progress(len(examples))

    collect()
    return examples
