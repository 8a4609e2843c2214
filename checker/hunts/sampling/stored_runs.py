"""Store the failing runs of `hunt --database`, so that the next search tries them first.

A run is stored in a Hypothesis example database as the names of its steps, under its property's
name. Unlike a random seed, step names keep their meaning however the run is executed, in another
release, and after most edits of the model.
"""

from __future__ import annotations

import json
from pathlib import Path

from hypothesis.database import DirectoryBasedExampleDatabase

from roamcheck.checker.executions.paths import SampledRun
from roamcheck.nodes.support.parsing import parse_json

from .sampler import Sampler


class StoredRuns:
    """The stored runs of the sampler's model."""

    def __init__(self, folder: Path, sampler: Sampler) -> None:
        self.files = DirectoryBasedExampleDatabase(folder / "runs")
        self.sampler = sampler
        self.step_names = [
            " ".join([step.action, *map("=".join, step.arguments)]) for step in sampler.model.steps
        ]
        self.saved: set[str] = set()  # the properties whose counterexample is stored

    def retry(self) -> None:
        """Sample the stored runs, and delete those that no longer fail. Raises StopSampling."""
        sampler = self.sampler
        self.save_new()
        for index, name in sampler.names.items():
            for stored in sorted(self.files.fetch(name.encode())):
                match parse(stored):
                    case initial, steps if initial < len(sampler.model.initial_states):
                        if index not in sampler.pending or len(steps) > sampler.max_steps:
                            continue
                        if sampler.add(self.follow, index, initial, steps).violations:
                            self.saved.add(name)
                            continue
                self.files.delete(name.encode(), stored)

    def follow(self, property_index: int, initial: int, steps: list[str]) -> SampledRun:
        """Take the named steps in order, skipping any that is disabled, and return the run."""
        indices = {name: index for index, name in enumerate(self.step_names)}
        run = SampledRun(self.sampler.graph, (property_index,), initial)
        for name in steps:
            if name in indices:
                run.follow(indices[name])
            else:
                run.choices()  # triggers a rebuild if the step is not compiled yet
        return run

    def save_new(self) -> None:
        """Store the sampler's new counterexamples."""
        for name in self.sampler.counterexamples.keys() - self.saved:
            path = self.sampler.counterexamples[name].counterexample
            steps = [self.step_names[step] for step in path.steps]
            stored = json.dumps({"initial": path.initial, "steps": steps})
            self.files.save(name.encode(), stored.encode())
            self.saved.add(name)


def parse(stored: bytes) -> tuple[int, list[str]] | None:
    """Return a stored run's initial state and steps, or None if it is damaged."""
    try:
        record = parse_json(stored)
    except ValueError:
        return None
    match record:
        case {"initial": int(initial), "steps": list(steps)} if initial >= 0:
            return initial, [*map(str, steps)]
    return None
