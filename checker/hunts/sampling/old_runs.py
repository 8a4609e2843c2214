"""Make the runs that `checker/stored/old_examples.py` reads from an old database.

A Hypothesis example reproduces its run only if its choices are drawn in the same order as when it
was stored, so the draws of `draw_run` must not change.
"""

from __future__ import annotations

from bisect import bisect
from contextlib import suppress
from functools import partial
from itertools import accumulate
from pathlib import Path
from random import Random
from unittest import SkipTest

from hypothesis import Phase
from hypothesis import strategies as st
from hypothesis.database import ExampleDatabase
from hypothesis.errors import Unsatisfiable

from roamcheck.checker.executions.paths import SampledRun
from roamcheck.checker.stored.old_examples import WEIGHTS, retry_live_runs, stages, step_weights

from .hypothesis_calls import draw_item, nestable_given, quiet_settings
from .sampler import Sampler
from .weights import LazyWeights, Periods, constant, weight_groups
lazy from .live_runs import LiveRuns


class EndStage(KeyboardInterrupt):
    """Ends a Hypothesis test at once. An ordinary failure would be rerun and explained first."""


def retry_old_examples(folder: Path, sampler: Sampler, live: LiveRuns | None) -> None:
    """Replay the stored examples, and delete those that no longer fail. Raises StopSampling."""
    for database in stages(folder):
        retry_on_graph(database, sampler)
    if live is None:
        return

    def weigh(run: bytes, rng: Random) -> Periods:
        groups = weight_groups(live.model, rng.choice)
        return constant(LazyWeights(groups, partial(next, step_weights(run))))

    retry_live_runs(folder, lambda seed, run: live.sample(seed, partial(weigh, run)))


def retry_on_graph(database: ExampleDatabase, sampler: Sampler) -> None:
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
