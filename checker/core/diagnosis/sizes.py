"""Find which features make a model large, to explain why its search takes long.

A feature, such as message loss or clocks, is measured by counting the states with and without it.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any

from roamcheck.checker.core.networks.assumptions import KEYWORDS
from roamcheck.checker.core.networks.builder import NetworkBuilder
from roamcheck.checker.engines.memoized.engine import MemoizedSearch
from roamcheck.checker.engines.memoized.memo_tables import Row
from roamcheck.checker.engines.reference import StopSearch
from roamcheck.checker.support.collector import gc_disabled
from roamcheck.checker.verdicts.diagnosis import Factor
from roamcheck.checker.verdicts.verdict import StepFailed
from roamcheck.model.compiler.channels import Ended, Timed
from roamcheck.model.compiler.durations import format_microseconds, model_tick
from roamcheck.model.interface import Model, Step, StepKind
from roamcheck.nodes.errors import RebuildModel
from roamcheck.nodes.interface import NodeState
from roamcheck.nodes.values.identity import identity

from .deadline import Deadline
from .growth import diagnosis_of

SAMPLING_ADVICE = "Random runs get through many ticks sooner: try `roamcheck hunt`."
MIN_FACTOR = 1.5  # a feature that multiplies the states by less is not reported
# A handler call costs as much as this many states. A count also ends if its calls cost too much.
STATES_PER_EVALUATION = 4
STATES_PER_TEST = 100  # the states between two tests of the deadline and the handler calls
MAX_DEPTH = 1_000  # deeper states of a narrow model may be too large to hold


class CountingBuilder(NetworkBuilder):
    """Builds models for counting states, and postpones `verify` until a count is complete.

    Verifying that the order of dicts does not matter may cost more than the count itself.
    """

    def verify(self) -> None:
        return

    def verify_complete_count(self) -> None:
        super().verify()


@dataclass(frozen=True)
class Count:
    """The outcome of a breadth-first search without properties."""

    states: int
    is_complete: bool
    by_depth: list[int]  # the number of states up to each depth that was fully discovered
    faults: list[str]  # the `Network` keywords of the model's faults, such as "losses"
    clocks: Factor | None
    advice: tuple[str, ...]  # sentences about node settings that multiply the states


def fault_of(step: Step) -> str | None:
    """Return the keyword of `Network` without which the model would not have this step."""
    keyword = dict(step.arguments).get("budget") or KEYWORDS.get(step.action)
    # "act" is a node's step, not a move.
    is_move = step.kind is StepKind.MAY and step.action != "act"
    return keyword or ("may" if is_move else None)


def count_states(
    builder: CountingBuilder, max_states: int, deadline: Deadline, without: str | None = None
) -> Count:
    """Count up to `max_states` states as a check would, but without partial-order reduction.

    `without` names a fault whose steps are left out. The network is not compiled again, so all
    counts share the memoized handler calls, which are most of the cost.
    """

    def next_threshold(search: MemoizedSearch) -> int | None:
        deadline.check()
        is_costly = sum(search.evaluated) * STATES_PER_EVALUATION > max_states
        return None if is_costly else len(search.states) + STATES_PER_TEST

    def count(model: Model) -> Count:
        model, context = builder.with_symmetry(model, builder.context)
        steps = tuple(step for step in model.steps if not without or fault_of(step) != without)
        model = replace(model, steps=steps, properties=())
        search = MemoizedSearch(model, max_states, MAX_DEPTH, first=False, context=context)
        search.threshold = STATES_PER_TEST
        search.on_threshold = next_threshold
        is_complete = False
        try:
            with gc_disabled(), suppress(StopSearch):
                search.run(None)  # unlike `explore`, this lets Ctrl-C through
                builder.verify_complete_count()
                is_complete = True
        except StepFailed as failed:
            if isinstance(failed.cause, RebuildModel):
                raise failed.cause from None
        advice = diagnosis_of(builder.system.runtime).size_advice(model)
        if builder.system.scale:
            advice += (SAMPLING_ADVICE,)
        return Count(
            states=len(search.states),
            is_complete=is_complete,
            by_depth=search.levels[1:],
            faults=sorted({*filter(None, map(fault_of, steps))}),
            clocks=None if without else clock_factor(search),
            advice=advice,
        )

    return builder.with_model(count)


def factors(
    builder: CountingBuilder, whole: Count, searched: int, max_states: int, deadline: Deadline
) -> list[Factor]:
    """Return the features that multiply the number of states, the largest factor first.

    `whole` is the count with all features. `searched` is the number of states that the real search
    found.
    """
    found = [
        *budget_factors(builder, whole, searched, max_states, deadline),
        *filter(None, [whole.clocks]),
    ]
    large = [each for each in found if each.states_with >= MIN_FACTOR * each.states_without > 0]
    return sorted(large, key=lambda each: each.states_without / each.states_with)


def budget_factors(
    builder: CountingBuilder, whole: Count, searched: int, max_states: int, deadline: Deadline
) -> Iterator[Factor]:
    for keyword in whole.faults:
        without = count_states(builder, max_states, deadline, keyword)
        known = max(whole.states, searched)
        total = without.states if without.is_complete else None
        if total is not None and known >= MIN_FACTOR * total:
            yield Factor(keyword, total, known, total_without=total)
            continue
        # The full size is unknown, so compare at the greatest depth that both counts reached.
        depth = min(len(whole.by_depth), len(without.by_depth)) - 1
        if depth >= 0 and not whole.is_complete:
            yield Factor(keyword, without.by_depth[depth], whole.by_depth[depth], depth, total)


def clock_factor(search: MemoizedSearch) -> Factor | None:
    """Return the factor by which clocks multiply the states, or None if the model is not timed.

    States that differ only in their clocks are counted once. Searching again without latency would
    measure a different model, in which timers fire in any order.
    """
    tick = model_tick(search.model)
    if tick is None:
        return None
    untimed = [identity(without_clocks(value)) for value in search.values]
    rows: list[Row] = search.states
    distinct = {tuple(map(untimed.__getitem__, row)) for row in rows}
    timers = [
        (latest, f"{name!r} of {spec.name}")
        for spec, ids in zip(search.model.layout.slots, search.value_ids, strict=True)
        for value in map(search.values.__getitem__, ids.values())
        if isinstance(value, NodeState)
        for name, _, latest in value.clocks
    ]
    ticks, timer = max(timers, default=(0, ""))
    return Factor(
        name="latency",
        states_without=len(distinct),
        states_with=len(search.states),
        tick=format_microseconds(tick),
        longest_timer=f"timer {timer} takes {ticks:,}" if ticks > 1 else None,
    )


def without_clocks(value: Any) -> Any:
    match value:
        case NodeState():
            return value.with_clocks()
        case Timed():
            return value.item
        case Ended():
            return replace(value, messages=without_clocks(value.messages))
    return tuple(map(without_clocks, value)) if type(value) is tuple else value
