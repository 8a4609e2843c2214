"""Confirm the failure of a random run with the exhaustive checker's model.

Random runs use a separate, faster executor. So a failing run is shrunk to a small scenario, and its
steps are translated to that scenario's compiled model. If the run never became quiescent, the model
is searched for a fair cycle: an endless loop that starves no step. This module also tests whether
the scenario still fails with another version of the protocol, such as the base.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from random import Random
from typing import Literal

from roamcheck.checker.counterexamples.traces.spaces import ReferenceSpace
from roamcheck.checker.counterexamples.traces.violations import find_violations
from roamcheck.checker.engines.memoized.engine import MemoizedSearch
from roamcheck.checker.executions.lazy_graph import LazyGraph
from roamcheck.checker.executions.paths import EXCEPTION, SampledRun
from roamcheck.checker.families.findings import Failure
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
from .shrinking import KEPT_FINAL_STEPS, fault_free_start

PROPERTY = 0  # the index of the only property in a model that `with_property` returns
MAX_STATES = 5_000  # the limit of each search; most shrunk scenarios have a few hundred states
CONTINUATIONS = 8  # the number of random schedules to try after a run's last move
MAX_FINAL_STEPS = 500  # the most steps to take or examine after a run's last move

# How the base does in a scenario where the user's variant fails. "lacks": only the variant defines
# the property. "survives": the base passes under the failing schedule, but may fail under others.
BaseOutcome = Literal["holds", "lacks", "survives", "fails", "undecided"]


def verdict_of(model: Model, layout: ScenarioLayout, run: BrokerRun, failure: Failure) -> Verdict:
    """Translate a run's failure into a verdict with a path of `model`, which the caller replays.

    A run that never became quiescent is `Violated` if a fair cycle is found, and otherwise
    `Suspected`. Raises ReplayMismatch.
    """
    steps = tuple(model_steps(model, run.steps))
    if not failure.is_suspected:
        return Violated(Counterexample(0, steps, None, failure.violation))
    model = with_property(model, failure.property)
    verdict = explore(model).verdicts[failure.property]
    if isinstance(verdict, Violated):
        return verdict
    # The search finds cycles only in a fully explored graph, and endless messages can make the
    # graph infinite. So look for a cycle along single paths.
    paths = continuations(model, run)
    if lassos := [path.counterexample(PROPERTY) for path in paths if PROPERTY in path.violations]:
        return Violated(min(lassos, key=lambda lasso: lasso.length))
    start = fault_free_start(run)
    for key in cycle_keys(layout):
        if (lasso := lasso_within(model, key, steps, start)) is not None:
            return Violated(lasso)
    fault_free_steps = len(steps) - start
    return Suspected(
        f"still busy {fault_free_steps:,} steps after the last move, but no fair cycle was found",
        initial=0,
        steps=steps[: start + KEPT_FINAL_STEPS],
        fault_free_start=start,
        fault_free_steps=fault_free_steps,
        fault_free_seconds=0.0,  # a scenario has no clock
    )


def lasso_within(
    model: Model, key: Callable[[State], State], steps: tuple[int, ...], start: int
) -> Counterexample | None:
    """Return a prefix of `steps` that ends in a fair cycle after index `start`, or None.

    States are compared by `key`, which ignores the size of growing numbers, such as versions.
    """
    states = [state_after(model, 0, steps[:start])] * (start + 1)  # only index `start` is read
    first_visits: dict[State, int] = {}
    space = ReferenceSpace(model)
    tried = 0
    for end in range(start, min(len(steps), start + MAX_FINAL_STEPS)):
        loop = first_visits.setdefault(key(states[end]), end)
        # A longer cycle may be fair where a shorter one is not. But each test builds a model, so
        # test only a cycle that is more than twice as long as the last one tested.
        if end - loop > 2 * tried:
            tried = end - loop
            found = find_violations(space, model.properties[PROPERTY], steps[:end], states, loop)
            if not isinstance(found, str):
                return Counterexample(0, steps[:end], loop, found[0])
            first_visits.clear()  # restart: numbers may rise unevenly in the first repeats
        after = fire(model, model.steps[steps[end]], states[end])
        assert not isinstance(after, Disabled)
        states.append(after)
    return None


def may_fail(model: Model, run: BrokerRun) -> bool:
    """Return whether the run's failure may persist in `model`, another version of the protocol.

    The search is bounded. An exception or an endless run also gives True, since either may stop the
    search before it reaches the original failure.
    """
    assert run.failure is not None
    model = with_property(model, run.failure.property)
    if any(path.violations or not path.node.quiescent for path in continuations(model, run)):
        return True
    exploration = explore(model)
    return exploration.failed is not None or bool(exploration.paths)


def base_outcome(scenario: Scenario, name: str) -> BaseOutcome:
    """Search the scenario with the unchanged protocol, and return its outcome for property `name`.

    The scenario names the base protocol, so this runs none of the user's code.
    """
    try:
        model = with_property(make_config(scenario).model(), name)
        if not model.properties and name != NO_EXCEPTION:  # a missing property must not pass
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


def continuations(model: Model, run: BrokerRun) -> Iterator[SampledRun]:
    """Yield paths of `model` that follow the run where they can, and then take random steps.

    The first path follows the whole run, and the other paths follow it up to its last move. `model`
    must have exactly one property.
    """
    graph = LazyGraph(model)
    random = Random(0)
    steps = [*model_steps(model, run.steps)]
    for length in (len(steps), *[fault_free_start(run)] * CONTINUATIONS):
        path = SampledRun(graph, (PROPERTY, EXCEPTION))
        for step in steps[:length]:
            if model.steps[step].only_when_quiescent:
                settle(path, random)
            path.follow(step)
        settle(path, random)
        yield path


def settle(path: SampledRun, random: Random) -> None:
    """Extend the path with random protocol steps, until none is enabled or MAX_FINAL_STEPS is hit.

    Steps that fairness does not force, such as noticing a failed link, are taken last.
    """
    fairness = path.graph.fairness
    for _ in range(MAX_FINAL_STEPS):
        choices = [choice for choice in path.choices() if fairness.is_internal[choice[0]]]
        if not choices:
            return
        fair = [choice for choice in choices if fairness.is_fair[choice[0]]]
        path.take(*random.choice(fair or choices))
