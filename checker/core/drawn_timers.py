"""Doubt a liveness violation whose cycle may need an unlucky timer length in every round.

The search picks the length of a timer that a wide draw sets, and may pick the same one forever.
Two candidates of a randomized election then tie forever, which really has probability 0. So a cycle
in which such a timer runs counts only if it fails whatever lengths are picked from there on, or if
the property also fails when the search has no lengths to pick.

Rounded durations also give the search lengths to pick, with which it may undo a lucky draw.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from roamcheck.checker.counterexamples.traces.lassos import drawn_timers_in_cycle, has_drawing_cycle
from roamcheck.checker.counterexamples.traces.spaces import ReferenceGraph
from roamcheck.checker.counterexamples.traces.trace import Trace
from roamcheck.checker.counterexamples.traces.traps import may_be_left
from roamcheck.checker.engines import auto
from roamcheck.checker.verdicts.conflict import Conflict
from roamcheck.checker.verdicts.verdict import Holds, Mistimed, Unknown
from roamcheck.model.interface import Predicate, Property, PropertyKind
from roamcheck.nodes.errors import RoamcheckError
from roamcheck.nodes.learned import FIXED_PERCENTILE, Learned, SettingKey
from roamcheck.nodes.violation import Violation

from .results.assembly import stopped_by
from .results.result import PropertyResult, Result

MAX_STATES = 50_000  # in the search for a way out of a cycle
# The fixed draws lie between these percentiles. Round lengths would keep in step with other timers.
LOW, HIGH = 7, 93
NEEDS_BAD_LUCK = (
    "it fails in a cycle that may need an unlucky length of timer {!r} of {} in every round;"
    " `roamcheck simulate` shows how soon real draws end it"
)
NEEDS_ROUNDING = "it fails with rounded durations, in a cycle that luck may end with the exact ones"

type Search = Callable[[str, Learned], Result]  # checks one property again, with further facts


def with_chance_doubted(result: Result, search: Search | None = None) -> Result:
    """Return `result` without the violations that may need unlucky timers forever."""
    for name, trace in result.traces.items():
        timers = drawn_timers_in_cycle(trace) if result[name].failed else []
        if not timers:
            continue
        node, timer = timers[0]
        doubt = Unknown(NEEDS_BAD_LUCK.format(timer, node))
        judged = PropertyResult(doubt, required=result[name].required)
        try:
            if never_recovers(trace):
                continue
            nodes = [*dict.fromkeys(node for node, _ in timers)]
            if search and (failure := failure_with_fixed_draws(name, nodes, search)) is not None:
                judged = failure
        except KeyboardInterrupt as cause:
            result = stopped_by(result, cause)
        result = replace(result, properties={**result.properties, name: judged})
    return result


def without_rounded_traps(result: Result) -> Result:
    """Withdraw each lasso of a widened model that a draw can leave, so that exact ticks decide.

    The lasso has real times, but the runs that undo a lucky draw may need rounded ones. That does
    not matter if the property can never be true again.
    """
    for name, trace in result.traces.items():
        if not has_drawing_cycle(trace) or drawn_timers_in_cycle(trace):
            continue
        lasso = trace.unfolded
        steps = [step.index for step in lasso.steps[lasso.loop_start :]]
        states = lasso.vectors[lasso.loop_start : -1]
        if may_be_left(ReferenceGraph(lasso.model), steps, states) and not never_recovers(trace):
            verdict = Mistimed(NEEDS_ROUNDING, Conflict(()), trace.length)
            doubted = PropertyResult(verdict, required=result[name].required)
            result = replace(result, properties={**result.properties, name: doubted})
    return result


def never_recovers(trace: Trace) -> bool:
    """Return whether what is false at the end of a lasso stays false in every continuation."""
    assert trace.prop is not None
    kind, predicates, state = trace.prop.kind, trace.prop.predicates, trace.steps[-1].after
    if kind not in (PropertyKind.EVENTUALLY_ALWAYS, PropertyKind.LEADS_TO):
        return False

    def recovery(predicate: Predicate, values: tuple[Any, ...]) -> Violation | None:
        return None if predicate.check(values) else Violation("it has become true")

    goals = predicates[1::2] if kind is PropertyKind.LEADS_TO else predicates
    try:
        unmet = [each for each in goals if each.check(tuple(state[slot] for slot in each.reads))]
        checks = tuple(Predicate(each.reads, partial(recovery, each)) for each in unmet)
        stays = Property("stays false", PropertyKind.EVERY_STATE, checks)
        model = replace(trace.model, initial_states=(state,), properties=(stays,))
        found = auto.explore(model, max_states=MAX_STATES, first=True)
    except Exception:  # in a state that the check has not reached
        return False
    if found.interrupted:
        raise KeyboardInterrupt
    return bool(unmet) and isinstance(found.verdicts[stays.name], Holds)


def failure_with_fixed_draws(
    name: str, nodes: Sequence[str], search: Search
) -> PropertyResult | None:
    """Return a violation if the property fails twice while the wide draws of `nodes` are fixed.

    The nodes' values are spread evenly over each range, first upwards and then downwards.
    """
    rising = [LOW + (HIGH - LOW) * k // max(1, len(nodes) - 1) for k in range(len(nodes))]
    for percentiles in rising, [100 - each for each in rising]:
        fixed: dict[SettingKey, int] = {
            (node, FIXED_PERCENTILE): p for node, p in zip(nodes, percentiles, strict=True)
        }
        try:
            second = search(name, Learned(runtime_settings=fixed))
        except MemoryError, RoamcheckError:
            return None
        if second.stats.interrupted:
            raise KeyboardInterrupt
        if not second[name].failed:
            return None
    return replace(second[name], shortest=False)
