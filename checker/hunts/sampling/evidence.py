"""Count what the sampler's runs on the state graph could have refuted."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field

from roamcheck.checker.executions.paths import SampledRun


@dataclass
class Evidence:
    """The totals of the runs on one build of a model."""

    # By property, the runs with a state in which it is evaluated.
    judged: Counter[str] = field(default_factory=Counter)
    # The properties whose premise, such as that an event is due, has held in such a state.
    tested: set[str] = field(default_factory=set)
    cut_off_runs: int = 0  # the runs that the limit of steps has ended
    steps: set[int] = field(default_factory=set)  # the indices of the steps that were taken

    def add(self, run: SampledRun, max_steps: int) -> None:
        graph = run.graph
        self.steps.update(run.steps)
        if len(run.steps) >= max_steps and not (run.is_over or graph.is_terminal(run.node)):
            self.cut_off_runs += 1
        for prop in graph.model.properties:
            # Begin at the end, where most properties are judged.
            nodes = (node for node in reversed(run.nodes) if graph.is_checked(prop, node))
            last = next(nodes, None)
            if last is None:
                continue
            self.judged[prop.name] += 1
            if prop.premise and prop.name not in self.tested:
                premises = (graph.first_violation(prop.premise, n.row) for n in (last, *nodes))
                if any(each is not None for each in premises):
                    self.tested.add(prop.name)
