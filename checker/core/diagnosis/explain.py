"""Find why a search does not end: a cycle that grows, or the factors of its size."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from math import inf
from typing import TYPE_CHECKING

from roamcheck.checker.core.counters.twin import network_with_numbers
from roamcheck.checker.core.networks.buildable import BuildableNetwork
from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.checker.core.results.replay import build_trace
from roamcheck.checker.core.traces.widened import ImpossibleTiming
from roamcheck.checker.verdicts.conflict import Conflict
from roamcheck.checker.verdicts.diagnosis import Diagnosis, GrowingCycle
from roamcheck.model.interface import Model
from roamcheck.nodes.counters.ledger import Ledger, counting
from roamcheck.nodes.errors import RoamcheckError

from .cycles import MAX_CPU_SECONDS, Budget, CycleSearch
from .deadline import Deadline, OutOfTime
from .growth import diagnosis_of
from .sizes import CountingBuilder, count_states, factors

if TYPE_CHECKING:
    from roamcheck.checker.verdicts.conflict import Conflict

# The effort is the number of states in one count; sample runs get half as many steps. It follows
# the size of the search, so that a small limit still gives a quick result.
EFFORT_PER_STATE = 5
MIN_EFFORT = 2_000
MAX_EFFORT = 20_000
MIN_SAMPLE_STEPS = 4_000


def diagnose(
    system: NetworkSystem,
    searched: int,
    max_effort: int = MAX_EFFORT,
    seconds: float = inf,
    keep: Callable[[Diagnosis], None] | None = None,
) -> Diagnosis:
    """Return why the search of `system` goes on after `searched` states.

    Raises OutOfTime after `seconds` of CPU time. `keep` gets each interim diagnosis, for a caller
    that may not wait for the last.
    """
    max_effort = min(max_effort, diagnosis_of(system.runtime).max_effort)
    effort = min(max(EFFORT_PER_STATE * searched, MIN_EFFORT), max_effort)
    deadline = Deadline(seconds)
    # Merging dict orders is sound only once it is verified, so the sample runs do without.
    exact = replace(system, merges_dicts=False)
    try:
        # Of a queue, the sample runs can prove that it grows forever.
        cycle = quick_cycle(system, Deadline(min(seconds, MAX_CPU_SECONDS)), counts_queues=False)
        if cycle is not None:
            return Diagnosis(cycle)
        budget = Budget(max(effort // 2, MIN_SAMPLE_STEPS), deadline)
        # Counters that the search renumbers are not to blame, so they keep their marks here.
        network = system.network
        ledger = Ledger() if network.renumbers_counters else None
        with counting(ledger):
            if ledger is not None:
                exact = replace(exact, network=network_with_numbers(system))
            cycle, runs = exact.with_model(
                lambda model: CycleSearch(model, network, budget).run(keep)
            )
        if cycle is not None or (ledger is not None and ledger.families):  # ints cannot be counted
            return Diagnosis(cycle)
        if keep is not None:
            keep(Diagnosis(runs=runs))
        builder = CountingBuilder(system)
        whole = count_states(builder, effort, deadline)
        states = whole.states if whole.is_complete else None
        counted = Diagnosis(states=states, runs=runs, advice=whole.advice)
        if keep is not None:
            keep(counted)
        return replace(counted, factors=tuple(factors(builder, whole, searched, effort, deadline)))
    except OutOfTime:
        raise
    except (RoamcheckError, MemoryError):  # in states that the search may never have reached
        return Diagnosis()


def quick_cycle(
    system: NetworkSystem, deadline: Deadline, counts_queues: bool
) -> GrowingCycle | None:
    try:
        return diagnosis_of(system.runtime).quick_cycle(system, deadline, counts_queues)
    except (RoamcheckError, MemoryError):  # out of time, or as in `diagnose`
        return None


def impossible_growth(system: BuildableNetwork) -> Conflict | None:
    """Look for a growing cycle in a widened model. If real time rules it out, return why."""
    budget = Budget(MIN_SAMPLE_STEPS, Deadline(inf))

    def execute_growth(model: Model) -> None:
        search = CycleSearch(model, system.network, budget)
        search.run()
        if search.growth is not None:
            build_trace(system, model, search.growth, engine="")

    try:
        replace(system, merges_dicts=False).with_model(execute_growth)
    except ImpossibleTiming as impossible:
        return impossible.conflict
    except (RoamcheckError, MemoryError):  # as in `diagnose`
        pass
    return None
