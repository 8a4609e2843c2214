"""Targeted property-based search: Hypothesis generates runs, maximizes the model's measures and
does the first shrinking pass.

An example consists of a weight for each group of steps and a sequence of choices among the enabled
steps. Forced choices draw nothing and a run ends at its first violation, so fewer draws mean fewer
steps. Smaller draws select earlier steps of the model: protocol steps before environment steps.
`hypothesis.stateful` could do the same, but its bundles and rules cost many times more per step.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import cache, partial
from itertools import count, cycle
from pathlib import Path
from random import Random
from typing import TYPE_CHECKING, TypeVar
from unittest import SkipTest

from hypothesis import HealthCheck, Phase, Verbosity, given, seed, settings, target
from hypothesis import strategies as st
from hypothesis.configuration import set_hypothesis_home_dir, storage_directory
from hypothesis.database import DirectoryBasedExampleDatabase, ExampleDatabase

from .random_walks import weight_groups
from .sampler import Choices, Run, Sampler, peak_measures
from .weights import LazyWeights, Periods, constant

if TYPE_CHECKING:
    from .live_runs import LiveRuns

# Hypothesis biases draws towards built-in constants and those in loaded modules. None is near this
# offset.
DRAW_OFFSET = 1_700_000_000_000
PHASES = (Phase.reuse, Phase.generate, Phase.target, Phase.shrink)
WEIGHTS = (1, 4, 16, 64, 0)  # 0: taken only when nothing else is enabled
# A run on live objects is stored as the bits of its weights, one per byte, and its seed. Three bits
# select a weight, and they are read in a circle.
WEIGHT_BITS = 67
WEIGHTS_BY_BITS = (1, 1, 4, 4, 16, 64, 0, 0)
SEED_BYTES = 8
T = TypeVar("T")
# Part of the stored format: the digest under which release 0.1.0 saved its examples.
STORED_DIGEST = bytes.fromhex(
    "fb6c4630b9ae20a515e480f91af0d9696f3807357b1f663f"
    "f01c35992d01ff95ccebb96c76260abe972751ba32a11c65"
)


def stored_key(key: bytes) -> bytes:
    """Replace the digest in a Hypothesis key, keeping a suffix such as `.secondary`."""
    return STORED_DIGEST + key[len(STORED_DIGEST) :]


class SearchDatabase(ExampleDatabase):
    """The examples of `search --database`, under keys that do not depend on roamcheck's source.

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


class ViolationFound(Exception):
    """Signals to Hypothesis that a run violates a property."""


class EndRound(KeyboardInterrupt):
    """Leaves Hypothesis at once, which would run a failing example again and explain it."""


class InterruptRelay:
    """Propagates Ctrl-C through Hypothesis, which would report an interrupt during its final replay
    as a flaky strategy.
    """

    def __init__(self) -> None:
        self.first: KeyboardInterrupt | None = None

    @contextmanager
    def recording(self) -> Iterator[None]:
        """Record the first interrupt raised in a callback of Hypothesis."""
        try:
            yield
        except KeyboardInterrupt as interrupt:
            self.first = self.first or interrupt
            raise

    @contextmanager
    def reraising(self) -> Iterator[None]:
        """Wrap a call to Hypothesis: suppress `ViolationFound`, and replace any other error with
        the recorded interrupt, if there is one.
        """
        try:
            yield
        except ViolationFound:
            pass
        except BaseException:
            if self.first is not None:
                raise self.first from None
            raise


@contextmanager
def without_cache_folder() -> Iterator[None]:
    """Keep Hypothesis from making `.hypothesis`. The caller's own tests still need that folder."""
    home = storage_directory(intent_to_write=False)
    set_hypothesis_home_dir(os.devnull)
    try:
        yield
    finally:
        set_hypothesis_home_dir(home if isinstance(home, Path) else home.path)  # by version


@without_cache_folder()
def guided(
    sampler: Sampler,
    base_seed: int,
    targets: bool = True,
    database: Path | None = None,
    live: LiveRuns | None = None,
) -> None:
    """Search until every property has failed or the budget is spent. Raises StopSampling.

    Each round ends at the first violation of a property that has not failed yet. Failing examples
    are stored under `database` and tried first next time. Each round has its own subfolder, because
    a later round would delete them as examples that no longer fail.

    With `targets`, Hypothesis steers towards runs that maximize the model's measures. With `live`,
    the runs are on live objects. Their examples have another form, and so other subfolders.
    """
    phases = [phase for phase in PHASES if targets or phase is not Phase.target]
    if live is not None and database is not None and (database / "round-1").is_dir():
        # Examples that were found on the graph are tried there.
        with suppress(SkipTest):  # how Hypothesis says that a round has none
            run_rounds(sampler, partial(run_round, sampler, [Phase.reuse]), base_seed, database)
    if live is None:
        run_rounds(sampler, partial(run_round, sampler, phases), base_seed, database)
    else:
        run_rounds(
            sampler, partial(run_live_round, live), base_seed, database and database / "live"
        )


def run_rounds(
    sampler: Sampler,
    run: Callable[[int, SearchDatabase | None], None],
    base_seed: int,
    database: Path | None,
) -> None:
    """Call `run` with each round's seed and examples, until a round samples nothing."""
    previous_runs = -1
    round_number = 0
    while previous_runs < sampler.run_count:
        previous_runs = sampler.run_count
        round_number += 1
        round_database = (
            None if database is None else SearchDatabase(database / f"round-{round_number}")
        )
        run(base_seed + round_number - 1, round_database)


def round_settings(
    sampler: Sampler, phases: Sequence[Phase], database: SearchDatabase | None
) -> settings:
    return settings(
        # One more than the remaining budget, so that the sampler ends the search.
        max_examples=sampler.examples - sampler.run_count + 1,
        database=database,
        deadline=None,
        phases=phases,
        verbosity=Verbosity.quiet,
        suppress_health_check=list(HealthCheck),
        report_multiple_bugs=False,
        print_blob=False,
    )


def run_live_round(live: LiveRuns, round_seed: int, database: SearchDatabase | None) -> None:
    """As `run_round`, on live objects.

    Hypothesis takes as long for an example as hundreds of steps do there. So it draws only weights,
    and each draw serves several runs, which rotate them and have a seed of their own. Shrinking
    those would not shorten a run. The database holds the weights and the seed of the failing run.
    """
    interrupts = InterruptRelay()
    rng = Random(round_seed)
    draws = count(1)

    def weigh(run: bytes, rng: Random) -> Periods:
        bits = cycle(run[:WEIGHT_BITS])
        weights = (WEIGHTS_BY_BITS[4 * bit + 2 * next(bits) + next(bits)] for bit in bits)
        return constant(LazyWeights(weight_groups(live.model, rng.choice), partial(next, weights)))

    def fails(run: bytes) -> bool:
        return live.sample(int.from_bytes(run), partial(weigh, run))

    if database is not None:
        for stored in sorted(database.fetch(STORED_DIGEST)):
            is_run = len(stored) == WEIGHT_BITS + SEED_BYTES and max(stored[:WEIGHT_BITS]) <= 1
            if is_run and fails(stored):
                return
            database.delete(STORED_DIGEST, stored)

    @round_settings(live.sampler, [Phase.generate], database=None)
    @seed(round_seed)
    # Before it draws a number or bytes, Hypothesis parses all local modules to find constants.
    @given(st.tuples(*[st.booleans()] * WEIGHT_BITS))
    def all_runs_are_good(bits: tuple[bool, ...]) -> None:
        with interrupts.recording():
            # The first draws serve fewer runs, so that a short search still has many weights.
            for shift in range(min(2 * next(draws) - 1, WEIGHT_BITS)):
                run = bytes(bits[shift:] + bits[:shift]) + rng.randbytes(SEED_BYTES)
                if fails(run):
                    if database is not None:
                        database.save(STORED_DIGEST, run)
                    raise EndRound

    with suppress(EndRound), interrupts.reraising():
        all_runs_are_good()


def run_round(
    sampler: Sampler, phases: Sequence[Phase], round_seed: int, database: SearchDatabase | None
) -> None:
    """Run one Hypothesis test against the properties that have not failed yet.

    With `Phase.target`, Hypothesis steers towards runs that maximize the model's measures.
    `database` stores the failing examples.
    """
    names = [measure.name for measure in sampler.measures] if Phase.target in phases else []
    interrupts = InterruptRelay()

    @round_settings(sampler, phases, database)
    @seed(round_seed)  # must be below @settings, because @seed disables the database
    @given(runs(sampler, interrupts))
    def all_runs_are_good(run: Run) -> None:
        if names:
            for name, value in zip(names, peak_measures(sampler, run.nodes), strict=True):
                target(value, label=name)
        if run.violations:
            raise ViolationFound

    with interrupts.reraising():
        all_runs_are_good()


def runs(sampler: Sampler, interrupts: InterruptRelay) -> st.SearchStrategy[Run]:
    """Return the Hypothesis strategy that generates the runs of one round.

    Runs after the first violation are shrink attempts. They check the same properties and do not
    count against the budget.
    """
    properties = frozenset(sampler.pending)

    @st.composite
    def run(draw: st.DrawFn) -> Run:
        initial = draw_item(draw, range(len(sampler.model.initial_states)))
        # For each step, the group whose random weight it shares during this run.
        groups = weight_groups(sampler.model, partial(draw_item, draw))
        group_weights: dict[Hashable, int] = {}
        # Stored examples of a model that is never rebuilt draw all weights first.
        if not sampler.model.semantics.runs_handlers:
            # A lone group keeps weight 1, since it competes with no other.
            kinds = dict.fromkeys(groups, 1)
            group_weights = (
                {kind: draw_item(draw, WEIGHTS) for kind in kinds} if len(kinds) > 1 else kinds
            )

        def choose(choices: Choices) -> int:
            # Drawn on first use, so that an example means the same after the model is rebuilt.
            for step, _ in choices:
                if groups[step] not in group_weights:
                    group_weights[groups[step]] = draw_item(draw, WEIGHTS)
            weights = [group_weights[groups[step]] for step, _ in choices]
            # If every enabled step has weight 0, choose uniformly.
            return draw_weighted_index(draw, weights if any(weights) else [1] * len(choices))

        with interrupts.recording():
            # True until one of this round's properties fails.
            if sampler.pending >= properties:
                sampler.require_budget()
                first = sampler.execute(choose, properties, initial)
                sampler.count(len(first.steps))
                sampler.record(first)
                return first
            # Hypothesis is now shrinking that failure.
            shorter = sampler.execute(choose, properties, initial)
            sampler.record(shorter)
            return shorter

    return run()


@without_cache_folder()
def generate_examples(
    make: Callable[[Callable[[int], int]], T], count: int, random_seed: int
) -> list[T]:
    """Return up to `count` results of `make`, simplest first.

    `make` receives a function that draws an integer in `range(n)`.
    """
    examples: list[T] = []

    @st.composite
    def strategy(draw: st.DrawFn) -> T:
        return make(lambda n: draw_item(draw, range(n)))

    @settings(
        max_examples=count,
        database=None,
        deadline=None,
        phases=(Phase.generate,),
        verbosity=Verbosity.quiet,
        suppress_health_check=list(HealthCheck),
        print_blob=False,
    )
    @seed(random_seed)
    @given(strategy())
    def collect(example: T) -> None:
        examples.append(example)

    collect()
    return examples


def draw_weighted_index(draw: st.DrawFn, weights: Sequence[int]) -> int:
    """Draw an index in proportion to its weight. Shrinks to the first non-zero weight."""
    index = 0
    remainder = draw_item(draw, range(sum(weights)))
    while remainder >= weights[index]:
        remainder -= weights[index]
        index += 1
    return index


def draw_item(draw: st.DrawFn, items: Sequence[T]) -> T:
    """Draw one of `items`, shrinking towards the first. A single item needs no draw."""
    return items[draw(offset_integers(len(items))) - DRAW_OFFSET] if len(items) > 1 else items[0]


@cache
def offset_integers(n: int) -> st.SearchStrategy[int]:
    """Return a strategy for the `n` integers that start at `DRAW_OFFSET`."""
    return st.integers(DRAW_OFFSET, DRAW_OFFSET + n - 1)
