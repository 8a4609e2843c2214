"""Monte Carlo simulation: run a model with random delays, and count the violations."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import asdict, dataclass, field, replace
from functools import cached_property
from math import sqrt
from pathlib import Path
from typing import Any

from roamcheck.checker.failures import NO_EXCEPTION, summarize
from roamcheck.checker.html import html_table
from roamcheck.checker.interrupts import heed, held_back
from roamcheck.checker.options import require_choice, require_integer
from roamcheck.checker.result import PropertyName, property_name
from roamcheck.checker.runs.lookup import Graph, Raised
from roamcheck.checker.runs.sampler import EXCEPTION
from roamcheck.checker.runs.shrinking import shrink
from roamcheck.checker.runs.told import told
from roamcheck.checker.system import System
from roamcheck.checker.text import format_table
from roamcheck.checker.traces.replay import Execution, build_trace
from roamcheck.checker.traces.trace import Trace
from roamcheck.checker.verdict import RESTLESS, Counterexample, ExitCode
from roamcheck.model.interface import Model, Scope
from roamcheck.simulator.clocks import Clocks
from roamcheck.simulator.pace import Timing
from roamcheck.spec.breach import Breach
from roamcheck.spec.errors import UsageError

COLUMNS = ("property", "runs", "95% interval", "first seen")
Z_95 = 1.96
STEPS_PER_INTERRUPT_CHECK = 1000


@dataclass(frozen=True, slots=True)
class Occurrences:
    """How often a property was violated or, for a `sometimes` goal, reached."""

    is_goal: bool = False
    runs: int = 0
    first_run: int | None = None  # from 1
    first_time: float | None = None  # simulated seconds into that run
    path: Counterexample | None = field(default=None, repr=False)


@dataclass(repr=False)
class SimulationResult:
    """What `simulate` observed. `result[name]` is the count for one property."""

    system: System
    model: Model
    seed: int
    timing: Timing
    properties: dict[str, Occurrences]
    runs: int = 0
    steps: int = 0
    interrupted: bool = False
    executions: list[Execution] = field(default_factory=list)  # only with keep_runs

    def __getitem__(self, key: PropertyName) -> Occurrences:
        name = property_name(key)
        require_choice("the property", name, (*self.properties, NO_EXCEPTION))
        return self.properties.get(name, Occurrences())

    def __iter__(self) -> Iterator[str]:
        return iter(self.properties)

    @property
    def exit_code(self) -> ExitCode:
        """The exit code of `roamcheck simulate`."""
        if self.interrupted:
            return ExitCode.INTERRUPTED
        violated = [
            name for name, seen in self.properties.items() if seen.runs and not seen.is_goal
        ]
        counts = any(self.system.is_required(n) or n in self.system.selected for n in violated)
        return ExitCode.VIOLATED if counts else ExitCode.HOLDS

    @property
    def ok(self) -> bool:
        """Whether no run violated a required property. This proves nothing about other runs."""
        return self.exit_code is ExitCode.HOLDS

    def __bool__(self) -> bool:
        return self.ok

    @property
    def unused_option(self) -> str | None:
        """Why the loss rate had no effect, if so."""
        if self.timing.loss and not any(
            step.action in ("lose", "miss") for step in self.model.steps
        ):
            return "--loss has no effect, because the model allows no losses; see --losses"
        return None

    def interval(self, name: PropertyName) -> tuple[float, float]:
        """Return the 95% Wilson interval for the share of runs that violate the property."""
        runs = max(1, self.runs)
        share, scale = self[name].runs / runs, 1 + Z_95**2 / runs
        centre = (share + Z_95**2 / (2 * runs)) / scale
        radius = Z_95 * sqrt(share * (1 - share) / runs + Z_95**2 / (4 * runs**2)) / scale
        return max(0.0, centre - radius), min(1.0, centre + radius)

    @cached_property
    def traces(self) -> dict[str, Trace]:
        """The first run that violates each property, shrunk. A cut-off run is a plain execution."""
        indices = {prop.name: index for index, prop in enumerate(self.model.properties)}
        traces, graph = {}, Graph(self.model)
        with self.system.imports():
            for name, seen in self.properties.items():
                if seen.path is not None and seen.path.breach == RESTLESS:
                    traces[name] = self.trace_of(seen.path)
                elif seen.path is not None:
                    path = shrink(graph, indices.get(name, EXCEPTION), seen.path)
                    traces[name] = self.trace_of(path, name)
        return traces

    def all_traces(self) -> Iterator[Trace]:
        """Yield every run, if they were kept."""
        return map(self.trace_of, self.executions)

    def trace_of(self, path: Execution | Counterexample, name: str | None = None) -> Trace:
        with self.system.imports():
            return build_trace(
                self.system, self.model, path, name, engine="simulator", seed=self.seed
            )

    def to_json(self, paths: Mapping[str, Path] | None = None) -> dict[str, Any]:
        """Return the object that `--json` prints. `paths` says where the traces were saved."""
        properties = {
            name: {
                "runs": seen.runs,
                "likely_share": [round(bound, 6) for bound in self.interval(name)],
                "first": seen.first_run,
                "after": seen.first_time,
                "trace": str(paths[name]) if paths and name in paths else None,
            }
            for name, seen in self.properties.items()
        }
        return {
            "name": self.model.name,
            **self.system.describe(),
            "digest": self.system.digest(),
            "runs": self.runs,
            "steps": self.steps,
            "seed": self.seed,
            "pace": asdict(self.timing),
            "properties": properties,
        }

    def rows(self) -> list[tuple[str, ...]]:
        """Return a table row for each property."""
        return [
            (
                self.system.label(name),
                f"{'reached' if seen.is_goal else 'violated'} in {seen.runs:,} of {self.runs:,}",
                "{:.1%}–{:.1%}".format(*self.interval(name)),
                f"run {seen.first_run}, {seen.first_time:.2f} seconds in" if seen.runs else "",
            )
            for name, seen in self.properties.items()
        ]

    def footer(self) -> list[str]:
        return [f"{self.runs:,} runs of at most {self.timing.most:g} s, {self.steps:,} steps"]

    def __repr__(self) -> str:
        return "\n".join(
            [*self.system.heading(), *format_table(COLUMNS, self.rows()), *self.footer()]
        )

    def _repr_html_(self) -> str:
        return html_table(self.system.heading(), COLUMNS, self.rows(), self.footer())


def simulate_system(
    system: System,
    runs: int,
    seed: int,
    timing: Timing,
    keep_runs: bool = False,
    progress: Callable[[int], None] | None = None,
) -> SimulationResult:
    """Simulate `runs` runs, or as many as finish before an interrupt."""
    require_integer("runs", runs or 0, 1)
    if not isinstance(timing, Timing):
        raise UsageError(f"timing must be a roamcheck.Timing, got {timing!r}")

    def simulate_model(model: Model) -> SimulationResult:
        properties = {p.name: Occurrences(p.scope is Scope.SOMETIMES) for p in model.properties}
        result, graph = SimulationResult(system, model, seed, timing, properties), Graph(model)
        with suppress(KeyboardInterrupt), held_back():
            for number in range(1, runs + 1):
                execution = add_run(result, graph, Clocks(model, timing, f"{seed} {number}"))
                if keep_runs:
                    result.executions.append(execution)
                if progress is not None:
                    progress(number)
                heed()
        result.interrupted = result.runs < runs
        return result

    return system.with_model(simulate_model)


def add_run(result: SimulationResult, graph: Graph, clocks: Clocks) -> Execution:
    """Simulate one run and add it to the counts. It ends once a handler could raise."""
    initial = clocks.draw.randrange(len(graph.model.initial_states))
    nodes, steps, times, failure = [graph.initial(initial)], list[int](), [0.0], None
    try:
        while True:
            successors = dict(graph.out(nodes[-1]))
            step = clocks.choose(graph.state(nodes[-1]), [*successors])
            if step is None:
                break
            nodes.append(successors[step])
            steps.append(step)
            times.append(clocks.now)
            if not len(steps) % STEPS_PER_INTERRUPT_CHECK:
                heed()
    except Raised as raised:
        failure = Counterexample(
            initial, (*steps, raised.step), None, Breach(summarize(raised.cause))
        )
    violations = {
        name: (times[length], Counterexample(initial, tuple(steps[:length]), None, violation))
        for name, (length, violation) in told(graph, nodes).items()
        if failure is None or violation != RESTLESS
    }
    if failure is not None:
        violations[NO_EXCEPTION] = times[-1], failure
    result.runs += 1
    result.steps += len(steps)
    for name, (time, path) in violations.items():
        seen = result[name]
        if not seen.runs:
            seen = replace(seen, first_run=result.runs, first_time=time, path=path)
        result.properties[name] = replace(seen, runs=seen.runs + 1)
    return Execution(tuple(steps), initial)
