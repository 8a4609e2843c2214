"""Ask the compiled model of a shrunk run's scenario whether it fails as the run does."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from random import Random
from typing import Literal

from roamcheck.checker.core.traces.spaces import ReferenceSpace
from roamcheck.checker.core.traces.violations import find_violations
from roamcheck.checker.engines.memoized.engine import MemoizedSearch
from roamcheck.checker.explorer import sampler
from roamcheck.checker.explorer.lazy_graph import LazyGraph
from roamcheck.checker.hunts.interface import Failure
from roamcheck.checker.papers.config import make_config
from roamcheck.checker.papers.normal.cycles import cycle_keys
from roamcheck.checker.verdicts.failures import NO_EXCEPTION
from roamcheck.checker.verdicts.verdict import (
    Counterexample,
    Exploration,
    Holds,
    Suspected,
    Verdict,
    Violated,
)
from roamcheck.model.interface import Disabled, Model, State, fire, state_after
from roamcheck.model.papers.layout import ScenarioLayout
from roamcheck.model.papers.scenario import Scenario
from roamcheck.nodes.errors import RoamcheckError

from .runs import BrokerRun
from .scenarios import model_steps
from .shrinking import KEPT_CALM_STEPS, calm_start

PROPERTY = 0  # the index of the one that `with_property` keeps
MAX_STATES = 5_000  # of a search; most shrunk scenarios have a few hundred
CONTINUATIONS = 8  # random schedules after the last move
MAX_CALM_STEPS = 500  # in each of them

# The base "lacks" a property of the variant's own. It "survives" if it may fail in the scenario,
# but not under the schedule of the variant's failure.
BaseOutcome = Literal["holds", "lacks", "survives", "fails", "undecided"]


def verdict_of(model: Model, layout: ScenarioLayout, run: BrokerRun, failure: Failure) -> Verdict:
    """Return a run's failure as a path of the model, yet to be replayed. Raises ReplayMismatch.

    A run that did not come to rest is a violation only if the model has a fair cycle.
    """
    steps = tuple(model_steps(model, run.steps))
    if not failure.is_suspected:
        return Violated(Counterexample(0, steps, None, failure.violation))
    model = with_property(model, failure.property)
    verdict = explore(model).verdicts[failure.property]
    if isinstance(verdict, Violated):
        return verdict
    # The search looks for cycles only in a complete graph, and a flood makes that infinite.
    paths = continuations(model, run)
    if lassos := [path.counterexample(PROPERTY) for path in paths if PROPERTY in path.violations]:
        return Violated(min(lassos, key=lambda lasso: lasso.length))
    start = calm_start(run)
    for key in cycle_keys(layout):
        if (lasso := lasso_within(model, key, steps, start)) is not None:
            return Violated(lasso)
    calm_steps = len(steps) - start
    return Suspected(
        f"still busy {calm_steps:,} steps after the last move, but no fair cycle was found",
        initial=0,
        steps=steps[: start + KEPT_CALM_STEPS],
        calm_start=start,
        calm_steps=calm_steps,
        calm_seconds=0.0,  # a scenario has no clock
    )


def lasso_within(
    model: Model, key: Callable[[State], State], steps: tuple[int, ...], start: int
) -> Counterexample | None:
    """Return a prefix of `steps` that ends in a fair cycle after `start`, up to its numbers."""
    states = [state_after(model, 0, steps[:start])] * (start + 1)  # the earlier ones are not read
    first_visits: dict[State, int] = {}
    space = ReferenceSpace(model)
    tried = 0
    for end in range(start, min(len(steps), start + MAX_CALM_STEPS)):
        loop = first_visits.setdefault(key(states[end]), end)
        # A longer cycle may be fair where a shorter is not, but each test builds a model.
        if end - loop > 2 * tried:
            tried = end - loop
            found = find_violations(space, model.properties[PROPERTY], steps[:end], states, loop)
            if not isinstance(found, str):
                return Counterexample(0, steps[:end], loop, found[0])
            first_visits.clear()  # in the first turns, the numbers may not yet rise evenly
        after = fire(model, model.steps[steps[end]], states[end])
        assert not isinstance(after, Disabled)
        states.append(after)
    return None


def may_fail(model: Model, run: BrokerRun) -> bool:
    """Return whether a bounded search of a changed model finds the run's failure, or a worse one.

    An exception or an endless run is worse: it only hides the state in which the property failed.
    """
    assert run.failure is not None
    model = with_property(model, run.failure.property)
    if any(path.violations or not path.node.quiescent for path in continuations(model, run)):
        return True
    exploration = explore(model)
    return exploration.failed is not None or bool(exploration.paths)


def base_outcome(scenario: Scenario, name: str) -> BaseOutcome:
    """Check the property that a variant or mutant violates, with the unchanged protocol.

    The scenario names the base protocol, so this runs none of the user's code.
    """
    try:
        model = with_property(make_config(scenario).model(), name)
        if not model.properties and name != NO_EXCEPTION:  # it would hold vacuously
            return "lacks"
        exploration = explore(model)
    except RoamcheckError:
        return "undecided"
    if exploration.failed is not None or exploration.paths:
        return "fails"
    if exploration.complete and all(isinstance(v, Holds) for v in exploration.verdicts.values()):
        return "holds"
    return "undecided"


def with_property(model: Model, name: str) -> Model:
    return replace(model, properties=tuple(p for p in model.properties if p.name == name))


def explore(model: Model) -> Exploration:
    exploration = MemoizedSearch(model, MAX_STATES, max_depth=None, first=True).explore(None)
    if exploration.interrupted:  # a partial answer would depend on timing
        raise KeyboardInterrupt
    return exploration


def continuations(model: Model, run: BrokerRun) -> Iterator[sampler.SampledRun]:
    """Yield paths that follow the run where they can, and then take random protocol steps.

    The first follows all of it, and the others up to its last move. The model has one property.
    """
    graph = LazyGraph(model)
    random = Random(0)
    steps = [*model_steps(model, run.steps)]
    for length in (len(steps), *[calm_start(run)] * CONTINUATIONS):
        path = sampler.SampledRun(graph, (PROPERTY, sampler.EXCEPTION))
        for step in steps[:length]:
            if model.steps[step].only_when_quiescent:
                settle(path, random)
            path.follow(step)
        settle(path, random)
        yield path


def settle(path: sampler.SampledRun, random: Random) -> None:
    """Take protocol steps. Nothing forces a node to notice a failed link, so that comes last."""
    fairness = path.graph.fairness
    for _ in range(MAX_CALM_STEPS):
        choices = [choice for choice in path.choices() if fairness.is_internal[choice[0]]]
        if not choices:
            return
        fair = [choice for choice in choices if fairness.is_fair[choice[0]]]
        path.take(*random.choice(fair or choices))
