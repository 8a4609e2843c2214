"""Judge a run whose failure may need endless bad luck, or may break `strongly_fair`.

The fast path follows one schedule and one result of each draw, and makes no optional move at its
end. So it only notes such a failure, as `Unproved`. A search of the compiled model then finds a
trap, rules one out, or leaves a suspicion (`checker/counterexamples/traces/traps.py`).
"""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace

from roamcheck.checker.core.drawn_timers import with_chance_doubted
from roamcheck.checker.core.results.assembly import make_result
from roamcheck.checker.core.results.replay import build_trace
from roamcheck.checker.core.results.result import Result
from roamcheck.checker.core.system import ModelBuilder
from roamcheck.checker.counterexamples.traces.spaces import ReferenceSpace
from roamcheck.checker.counterexamples.traces.traps import TrapSearch, suspicion
from roamcheck.checker.families.networks.findings import generalized
from roamcheck.checker.families.networks.settings import NetworkHunt
from roamcheck.checker.hunts.networks.runs import Ending, FastRun
from roamcheck.checker.verdicts.stats import Stats
from roamcheck.checker.verdicts.verdict import Holds, Verdict, Violated
from roamcheck.model.interface import Model
from roamcheck.nodes.errors import ModelError, UsageError

from .confirmation import as_hunted, beginning

MAX_DRAWN_NODES = 5  # a larger drawn graph is not searched, since it would exceed the bound
MAX_OWN_NODES = 32  # the same for a model's own network, where one search can serve all seeds


class RunTraps:
    """Decides the `Unproved` failures of a hunt's runs."""

    def __init__(self) -> None:
        self.whole: dict[str, Verdict | None] = {}  # what `from_start` says of each network
        self.undecided: set[tuple[str, int]] = set()  # where `from_end` has searched in vain

    def decided(self, hunt: NetworkHunt, run: FastRun) -> FastRun:
        """Return the run with those of its unproved failures that are confirmed or suspected."""
        if run.unproved is None or run.needs_trap or not all(f.is_suspected for f in run.failures):
            return run
        failures = []
        cleared = set()
        for failure in map(generalized, run.unproved.failures):
            verdict = self.verdict(hunt, run, failure.property) if is_small(hunt, run) else None
            if isinstance(verdict, Holds):
                cleared.add(failure.property)
            elif isinstance(verdict, Violated) or run.unproved.is_suspicious:
                failures.append(replace(failure, is_suspected=not isinstance(verdict, Violated)))
        if failures:
            run = replace(run, steps=run.steps[: run.unproved.length], ending=Ending.VIOLATION)
            return replace(run, failures=(*failures,), needs_trap=True)
        unchecked = tuple(name for name in run.unchecked if name not in cleared)
        return replace(run, judged=run.judged | cleared, unchecked=unchecked)

    def verdict(self, hunt: NetworkHunt, run: FastRun, name: str) -> Verdict | None:
        assert run.unproved is not None
        key = repr((run.graph, run.burst_bounds, hunt.tried, name, run.clock_seed))
        if key not in self.whole:
            result = from_start(hunt, run, name)
            self.whole[key] = None if result is None else result[name].verdict
        is_futile = not run.unproved.is_suspicious or (key, run.unproved.state) in self.undecided
        if self.whole[key] or is_futile:
            return self.whole[key]
        prop = from_end(hunt, run, name)[name]
        if prop.suspected:
            self.undecided.add((key, run.unproved.state))
        return prop.verdict


def confirm_trap(hunt: NetworkHunt, run: FastRun, name: str) -> Result:
    """Repeat the search behind a failure of `RunTraps.decided`, and return its trace."""
    result = from_start(hunt, run, name)
    return from_end(hunt, run, name) if result is None else result


def is_small(hunt: NetworkHunt, run: FastRun) -> bool:
    return len(run.graph) <= (MAX_DRAWN_NODES if hunt.takes_graph else MAX_OWN_NODES)


def from_start(hunt: NetworkHunt, run: FastRun, name: str) -> Result | None:
    """Search the run's network as a check would. Return None if that decides nothing."""
    if run.clock_seed or not is_small(hunt, run):  # a search tries only some readings of a clock
        return None
    builder = hunt.widened(run.burst_bounds).system(run.graph).builder()

    def search(model: Model) -> Result | None:
        verdict = TrapSearch(model).from_start(name)
        return None if verdict is None else result_of(builder, hunt, model, name, verdict)

    with suppress(ModelError, UsageError):  # not every timed model allows ticks
        return builder.with_model(search)
    return None


def from_end(hunt: NetworkHunt, run: FastRun, name: str) -> Result:
    """Follow the run to its unproved failure on the compiled model, and search from there."""
    system = hunt.widened(run.burst_bounds).system(run.graph)
    system = as_hunted(system, run.clock_seed, run.draw_seed)
    builder = system.builder()

    def search(model: Model) -> Result:
        assert run.unproved is not None
        path = beginning(system, model, run, run.unproved.length)
        result = None
        if is_small(hunt, run):
            states = build_trace(builder.system, model, path, engine="").unfolded.vectors
            space = ReferenceSpace(model)
            verdict = TrapSearch(model).from_end(space, name, path.initial, path.steps, states)
            result = result_of(builder, hunt, model, name, verdict)
        if result is None:
            result = result_of(
                builder, hunt, model, name, suspicion(model, path.initial, path.steps)
            )
        assert result is not None
        return result

    return builder.with_model(search)


def result_of(
    builder: ModelBuilder, hunt: NetworkHunt, model: Model, name: str, verdict: Verdict
) -> Result | None:
    """Return a search's verdict with its trace, or None if `check` would doubt that trace."""
    result = make_result(builder, hunt.strategy, model, {name: verdict}, Stats(complete=False))
    result = with_chance_doubted(result)
    return result if result[name].failed or not isinstance(verdict, Violated) else None
