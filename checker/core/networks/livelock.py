"""Warn if a `when_quiescent` property is false in a *livelock*: an endless, never quiescent cycle.

A state is *quiescent* if no protocol step can change it. Suppose that linked nodes exchange beacons
forever. Then only states without links are quiescent, so "neighbours agree" holds in all of them,
even if every beacon is ignored. That verdict is true but misleading. The exit code is not changed.

A second search therefore looks for a fair cycle, without moves or faults, in which the property is
false. The main search cannot do this itself, since checking cycles would disable its reductions.
The second search is skipped if the main one has kept all states and they form no cycle.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace

from roamcheck.checker.core.results.assembly import stopped_by
from roamcheck.checker.core.results.result import Result
from roamcheck.checker.core.system import ONLY_CHECK, System
from roamcheck.checker.engines.memoized.engine import MemoizedSearch
from roamcheck.checker.engines.memoized.partial_order.reduced_search import enabled_steps
from roamcheck.checker.support.interrupts import check_time_limit
from roamcheck.checker.support.options import EngineOptions
from roamcheck.checker.verdicts.failures import UserCodeError
from roamcheck.checker.verdicts.verdict import (
    NO_FAIR_EXECUTION,
    Holds,
    HoldsWithin,
    Mistimed,
    Unknown,
)
from roamcheck.model.compiler.predicates.properties import declared_properties
from roamcheck.model.interface import PropertyKind
from roamcheck.nodes.errors import RoamcheckError
from roamcheck.nodes.warning_codes import Code, CodedWarning

from .buildable import BuildableNetwork

# The second search's state limit. It stores every edge, so millions of states would cost too much.
MAX_STATES = 200_000
# The second search's smaller state limit. It applies if no timer fires, since few such models have
# a cycle, or if the main search is incomplete.
GLANCED_STATES = 5_000
UNSEEN, ON_PATH, DONE = range(3)  # a state's status in the depth-first search

Search = Callable[[System, EngineOptions], Result]


def livelock_warning(system: System, name: str) -> CodedWarning:
    return CodedWarning(
        Code.FALSE_IN_CYCLE,
        f"{system.label(name)} is false in a cycle that is never quiescent, where when_quiescent"
        " does not judge it; list it in eventually_always, or, if the nodes are right to keep"
        " retrying there, make it true while they do",
        system.label(name),
    )


def with_livelock_warnings(result: Result, options: EngineOptions, search: Search) -> Result:
    """Warn of each `when_quiescent` property that is not violated, but is false in a cycle."""
    system = result.system
    stats = result.stats
    assert isinstance(system, BuildableNetwork)
    # Skip the second search if the user is waiting: after Ctrl-C, or an early stop at a failure.
    if stats.interrupted or result.failure or (result.traces and not stats.complete):
        return result
    if not system.runtime.has_cheap_states or not (names := open_to_doubt(result, system)):
        return result
    is_likely = stats.complete and bool(stats.transitions_by_action.get("timeout"))
    most = MAX_STATES if is_likely else GLANCED_STATES
    limits = EngineOptions(
        max_states=min(most, options.max_states or most), max_depth=options.max_depth, audit=0
    )
    system = replace(system, seeks_livelock=True, symmetry_obstacle=ONLY_CHECK)
    try:
        found, is_complete = false_in_cycles(system, names, limits, search)
    except KeyboardInterrupt as cause:
        return stopped_by(result, cause)
    except (MemoryError, RoamcheckError) as cause:
        text = f"the search for cycles that are never quiescent failed: {cause!r}"
        warning = CodedWarning(Code.UNFINISHED_SEARCH, text)
        return replace(result, warnings=(*result.warnings, warning))
    if is_likely and not is_complete and not found:
        note = f"cycles that are never quiescent were sought in {limits.max_states:,} states only"
        stats = replace(stats, notes=(*stats.notes, note))
    warnings = (livelock_warning(system, name) for name in found)
    return replace(result, stats=stats, warnings=(*result.warnings, *warnings))


def surely_rests(result: Result, search: MemoizedSearch) -> bool:
    """Return whether the main search's states surely form no cycle, so no second search is
    needed.
    """
    system = result.system
    stats = result.stats
    assert isinstance(system, BuildableNetwork)
    # The test for cycles needs all states, and `search` lacks some if the native engine took over.
    # With latency, the second search may use another clock tick and so have other states.
    has_all = stats.complete and not stats.reductions and len(search.states) == stats.states
    if not has_all or system.network.latency is not None or stats.interrupted or result.failure:
        return False
    if not system.runtime.has_cheap_states or not open_to_doubt(result, system):
        return False  # the second search will not run anyway
    # With more states than this, the second search is cheaper than `is_acyclic`.
    most = MAX_STATES if stats.transitions_by_action.get("timeout") else 2 * GLANCED_STATES
    return stats.states <= most and is_acyclic(search)


def is_acyclic(search: MemoizedSearch) -> bool:
    """Return whether the states have no cycle without moves or faults. Raises KeyboardInterrupt.

    The search keeps no edges, so they are recomputed from its memo tables.
    """
    is_internal = [*map(search.model.semantics.is_internal, search.model.steps)]
    marks = bytearray(len(search.states))
    stack = [*range(len(marks))]  # ~i stands for leaving state i
    while stack:
        if (i := stack.pop()) < 0:
            marks[~i] = DONE
        elif marks[i] == UNSEEN:
            check_time_limit()
            marks[i] = ON_PATH
            stack.append(~i)
            for step, row in enabled_steps(search, search.states[i]).items():
                # A successor without an id is beyond the model's bounds.
                if is_internal[step] and (j := search.ids.get(row)) is not None:
                    if marks[j] == UNSEEN:
                        stack.append(j)
                    elif marks[j] == ON_PATH and (j != i or not search.needs_effect[step]):
                        return False
    return True


def open_to_doubt(result: Result, system: BuildableNetwork) -> list[str]:
    names = []
    for name, (kind, _) in declared_properties(system.network):
        verdict = result.verdicts.get(name)
        if kind is PropertyKind.TERMINATION and isinstance(verdict, Holds):
            return []
        if kind is PropertyKind.QUIESCENT and isinstance(verdict, Holds | HoldsWithin):
            names.append(name)
    return names


def false_in_cycles(
    system: BuildableNetwork, names: Sequence[str], limits: EngineOptions, search: Search
) -> tuple[list[str], bool]:
    """Return the properties that are false in a cycle, and whether all states were seen."""
    is_single = len(names) == 1
    try:
        second = search(replace(system, selected=tuple(names)), replace(limits, first=is_single))
    except UserCodeError:  # a property written for quiescent states may raise in a cycle
        found = [n for n in names if is_single or false_in_cycles(system, [n], limits, search)[0]]
        return found, False
    if second.stats.interrupted:
        raise KeyboardInterrupt
    return [name for name in names if has_cycle(second, name)], second.stats.complete


def has_cycle(result: Result, name: str) -> bool:
    """Return whether the search found a cycle in which the property `name` is false.

    The cycle counts even if exact times or counter values could neither confirm nor refute it.
    """
    verdict = result.verdicts.get(name)
    if isinstance(verdict, Unknown) and result.stats.complete:
        return not verdict.why.startswith(NO_FAIR_EXECUTION.why)
    return name in result.traces or isinstance(verdict, Mistimed)
