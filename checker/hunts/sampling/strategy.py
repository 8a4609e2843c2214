"""Define all that a strategy can do: ask for one more run.

A strategy is a function of `Runs` and a seed. It chooses each run's seed and step weights, and goes
on until `Runs` raises StopSampling. It does not know how a run is executed, and never sees the
budget or a failure. So all strategies share one way to run, store, shrink and report.
"""

from __future__ import annotations

from functools import cached_property
from pathlib import Path

from .live_runs import LiveRuns
from .sampler import Sampler
from .swarm import Planner
from .weights import Weigh
lazy from .hypothesis_calls import without_cache_folder
lazy from .old_runs import retry_old_examples
lazy from .stored_runs import StoredRuns


class Runs:
    """Makes a strategy's runs: on the user's node objects if `live` is given, or on the graph.

    Without `targets`, the model's measures are hidden from the strategy.
    """

    def __init__(
        self, sampler: Sampler, live: LiveRuns | None = None, targets: bool = True
    ) -> None:
        self.model = (live or sampler).model
        self.has_measures = targets and bool(sampler.measures)  # live objects have no measures
        self._sampler = sampler
        self._live = live
        self._stored: StoredRuns | None = None

    @cached_property
    def planner(self) -> Planner:
        return Planner(self.model) if self._live is None else self._live.planner()

    def use_database(self, folder: Path) -> None:
        """Try the failing runs in `folder`, and store new ones there. Raises StopSampling."""
        with without_cache_folder():
            retry_old_examples(folder, self._sampler, self._live)
            self._stored = StoredRuns(folder, self._sampler)
            self._stored.retry()

    def sample(self, seed: int, weigh: Weigh) -> None:
        """Make one run. Raises StopSampling."""
        (self._live or self._sampler).sample(seed, weigh)
        self._store_failures()

    def measure(self, seed: int, weigh: Weigh) -> dict[str, float]:
        """Make one run, and return each measure's maximum in it, by name. Raises StopSampling."""
        sampler = self._sampler
        run = sampler.add(sampler.walk, seed, weigh)
        self._store_failures()
        by_measure = zip(*map(run.graph.measure_values, run.nodes), strict=True)
        return {
            measure.name: max(values)
            for measure, values in zip(sampler.measures, by_measure, strict=True)
        }

    def _store_failures(self) -> None:
        if self._stored is not None:
            self._stored.save_new()
