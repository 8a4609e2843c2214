"""Compute the probabilities again without each assumption that the user has not stated.

If a violation then becomes likelier, that is a doubt. `checker/core/unstated.py` lists the
assumptions.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace

from roamcheck.checker.core.check_system import check_system
from roamcheck.checker.core.networks.buildable import BuildableNetwork
from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.checker.core.second_search import Trial, growing_timeouts, relies_on, size_limit
from roamcheck.checker.core.unstated import ASSUMPTIONS, ATOMIC_HANDLERS, EARLY_TIMEOUTS, Assumption
from roamcheck.checker.support.options import EngineOptions
from roamcheck.nodes.errors import RoamcheckError
from roamcheck.nodes.support.call_limit import recorded_inputs
from roamcheck.nodes.warning_codes import CodedWarning

from .interval import format_interval
from .result import ProbabilityResult

Analyse = Callable[[NetworkSystem, EngineOptions], list[ProbabilityResult]]


def with_assumptions_tried(
    results: list[ProbabilityResult],
    system: NetworkSystem,
    options: EngineOptions,
    analyse: Analyse,
) -> list[ProbabilityResult]:
    """Return the results for the user's `system`, with the doubts that remain."""
    first = results[0]
    assert isinstance(first.system, BuildableNetwork)
    limits = replace(options, audit=0, max_states=size_limit(first.stats.states, first.system))
    for assumption in ASSUMPTIONS:
        signs = assumption.signs(first.warnings)
        if not relies_on(first.system, Trial(assumption, signs, ())):
            results = [replacing(each, signs, []) for each in results]
        elif assumption == ATOMIC_HANDLERS:  # only a check can cut a handler short
            found = check_system(system, options=limits).warnings
            doubts = [each for each in found if each.code is assumption.code]
            results = [replacing(each, signs, doubts) for each in results]
        else:
            results = [replacing(each, signs, []) for each in results]
            results = tried(results, Trial(assumption, signs, ()), system, limits, analyse)
    return results


def tried(
    results: list[ProbabilityResult],
    trial: Trial,
    system: NetworkSystem,
    limits: EngineOptions,
    analyse: Analyse,
) -> list[ProbabilityResult]:
    """Return `results` with the doubts about one assumption.

    Early timeouts are added one by one, until a violation becomes likelier.
    """
    nodes = [each.subject for each in trial.signs if each.subject]
    sizes: list[int] = []
    with recorded_inputs() as inputs:
        is_counted = trial.assumption == EARLY_TIMEOUTS
        series = growing_timeouts(sizes, inputs) if is_counted else [(trial.assumption, True)]
        for assumption, is_needed in series:
            if not is_needed:  # an analysis costs far more than a search of its states
                break
            try:
                others = analyse(assumption.dropped_from(system, nodes), limits)
            except RoamcheckError as error:
                doubt = assumption.untried(str(error).partition("\n")[0])
                return [replacing(each, [], [doubt]) for each in results]
            if others[0].stats.interrupted:
                raise KeyboardInterrupt
            sizes.append(others[0].stats.states)
            pairs = zip(results, others, strict=True)
            doubted = [compared(one, two, assumption) for one, two in pairs]
            if any(new.warnings != old.warnings for new, old in zip(doubted, results, strict=True)):
                return doubted
    return results


def compared(
    result: ProbabilityResult, other: ProbabilityResult, assumption: Assumption
) -> ProbabilityResult:
    """Add a doubt for each property that is likelier to fail in `other`, which has the fault."""
    chances = {}
    for name in dict.fromkeys([*result.required(), *other.required()]):
        if other[name].max > result[name].max:
            chance = format_interval(other[name].max_bounds)
            failure = f"{result.system.label(name)} fails with a chance of up to {chance}"
            chances[assumption.doubt(failure, name)] = other[name].max
    return replace(replacing(result, [], [*chances]), chances={**result.chances, **chances})


def replacing(
    result: ProbabilityResult, old: Sequence[CodedWarning], new: Sequence[CodedWarning]
) -> ProbabilityResult:
    return replace(result, warnings=(*(each for each in result.warnings if each not in old), *new))
