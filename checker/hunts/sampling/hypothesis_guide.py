"""Let Hypothesis steer the random runs with which a model is tested.

Each Hypothesis example is a mix (`mixes.py`). A mix is used for a batch of runs: unchanged for the
first, and with random variations for the others. If the model has *measures* (numeric scores of a
state), Hypothesis seeks mixes that maximize them.

Letting Hypothesis draw each step found far fewer violations than random runs did: one example takes
as long as one to ten whole runs, and the examples resemble each other.

Hypothesis is never told of a failure, since shrinking a mix would give a different run, not a
shorter one. `shrinking.py` shortens the run instead.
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

from roamcheck.checker.executions.paths import SampledRun
from roamcheck.checker.stored.old_examples import retry_old_examples

from .hypothesis_calls import draw_item, nestable_given, quiet_settings, without_cache_folder
from .mixes import DIGIT_BITS, MIX_LENGTH, Planner, varied
from .sampler import Sampler
from .stored_runs import StoredRuns

if TYPE_CHECKING:
    from .live_runs import LiveRuns

T = TypeVar("T")
# The number of examples in one Hypothesis test. Hypothesis generates the first half, and then tries
# to improve the best of them.
EXAMPLES_PER_TEST = 32
# Each batch has this many more runs than the last. Starting small lets a short search try several
# mixes.
BATCH_GROWTH = 8
MAX_BATCH = 256
MAX_TARGETED_BATCH = 32  # smaller, since Hypothesis gets feedback only once per batch


@without_cache_folder()
def guided(
    sampler: Sampler,
    base_seed: int,
    targets: bool = True,
    database: Path | None = None,
    live: LiveRuns | None = None,
) -> None:
    """Make runs until every property has failed or the budget is spent; then raise StopSampling.

    With `targets`, Hypothesis steers towards runs that maximize the model's measures. Failing runs
    are stored under `database`, and tried first next time. With `live`, the runs use the user's
    node objects directly, and not the state graph.
    """
    stored = None
    if database is not None:
        retry_old_examples(database, sampler, live)
        stored = StoredRuns(database, sampler)
        stored.retry()
    guide = Guide(sampler, live, stored, Random(base_seed), targets)
    while True:
        guide.run_test()


@without_cache_folder()
def draw_mixes(use: Callable[[Sequence[int]], None], rng: Random, length: int, count: int) -> None:
    """Pass `count` mixes of `length` digits to `use`, as the examples of one Hypothesis test."""
    # Hypothesis's first example is all zeros, whatever the seed. XOR with a random mask gives each
    # seed its own first mix.
    mask = [rng.getrandbits(DIGIT_BITS) for _ in range(length)]

    # Draw only booleans. Before Hypothesis draws a number or bytes, it parses all local modules to
    # find constants, which is slow.
    @quiet_settings(count, [Phase.generate, Phase.target])
    @seed(rng.getrandbits(64))
    @nestable_given(st.tuples(*[st.booleans()] * (length * DIGIT_BITS)))
    def use_bits(bits: tuple[bool, ...]) -> None:
        mix = [*mask]
        for position, bit in enumerate(bits):
            mix[position // DIGIT_BITS] ^= bit << position % DIGIT_BITS
        use(mix)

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

    def run_test(self) -> None:
        """Run one Hypothesis test. Each starts afresh, so the search can escape a local maximum."""
        self.sampler.require_budget()
        draw_mixes(self.sample_batch, self.rng, MIX_LENGTH, EXAMPLES_PER_TEST)

    def sample_batch(self, mix: Sequence[int]) -> None:
        limit = MAX_TARGETED_BATCH if self.is_targeted else MAX_BATCH
        for number in range(min(next(self.batch_sizes), limit)):
            weigh = partial(self.planner.periods, varied(mix, self.rng) if number else mix)
            run_seed = self.rng.getrandbits(64)
            # Score only the first run of a batch, since scoring a run costs more than making it.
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
    """Return up to `count` results of `make`, generated by Hypothesis, simplest first.

    `make` receives a function that draws an integer in `range(n)`. `progress` receives the number
    of results so far.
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
