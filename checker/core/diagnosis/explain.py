"""Find out why a search of a model's states does not end.

First look for a cycle of steps that enlarges the state each time. If there is none, measure which
features, such as message loss, multiply the number of states.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from math import inf

from roamcheck.checker.core.counters.symbolic_model import network_with_numbers
from roamcheck.checker.core.networks.buildable import BuildableNetwork
from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.checker.core.results.replay import build_trace
from roamcheck.checker.counterexamples.traces.widened import ImpossibleTiming
from roamcheck.checker.verdicts.conflict import Conflict
from roamcheck.checker.verdicts.diagnosis import Diagnosis, GrowingCycle
from roamcheck.model.interface import Model
from roamcheck.nodes.counters.ledger import Ledger, counting
from roamcheck.nodes.errors import RoamcheckError

from .cycles import MAX_CPU_SECONDS, Budget, CycleSearch
from .deadline import Deadline, OutOfTime
from .growth import diagnosis_of
from .sizes import CountingBuilder, count_states, factors

# The effort is the most states that one trial search may count. Sample runs get half as many steps.
# It grows with the real search, so that a check with a small state limit ends quickly.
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
    counts_states: bool = True,
) -> Diagnosis:
    """Return why the search of `system` has not ended after `searched` states.

    Raises OutOfTime after `seconds` of CPU time. `keep` is called with each interim diagnosis, in
    case the caller cannot wait for the final one. Without `counts_states`, only a growing cycle is
    sought.
    """
    max_effort = min(max_effort, diagnosis_of(system.runtime).max_effort)
    effort = min(max(EFFORT_PER_STATE * searched, MIN_EFFORT), max_effort)
    deadline = Deadline(seconds)
    # Don't merge states that differ only in dict order: that would need verifying.
    exact = replace(system, merges_dicts=False)
    try:
        # Leave queues to the sample runs below, which can prove that a queue grows forever.
        cycle = quick_cycle(system, Deadline(min(seconds, MAX_CPU_SECONDS)), counts_queues=False)
        if cycle is not None:
            return Diagnosis(cycle)
        budget = Budget(max(effort // 2, MIN_SAMPLE_STEPS), deadline)
        # If the search renumbers counters, do so here too. As plain ints they would grow, and be
        # blamed wrongly.
        network = system.network
        ledger = Ledger() if network.renumbers_counters else None
        with counting(ledger):
            if ledger is not None:
                exact = replace(exact, network=network_with_numbers(system))
            cycle, runs = exact.with_model(
                lambda model: CycleSearch(model, network, budget).run(keep)
            )
        # Skip counting the states if a cycle was found, or if the model has counters. The count
        # would use plain ints, which may grow forever.
        if cycle is not None or not counts_states or (ledger is not None and ledger.families):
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
    except RoamcheckError, MemoryError:  # an error in a state that the search may never reach
        return Diagnosis()


def quick_cycle(
    system: NetworkSystem, deadline: Deadline, counts_queues: bool
) -> GrowingCycle | None:
    try:
        return diagnosis_of(system.runtime).quick_cycle(system, deadline, counts_queues)
    except RoamcheckError, MemoryError:  # out of time, or an error in the model
        return None


def impossible_growth(system: BuildableNetwork) -> Conflict | None:
    """Look for a cycle that enlarges the state, but that exact timing makes impossible.

    The durations of `system` are rounded to coarse ticks, which allows extra executions. Return the
    timing conflict that rules the cycle out, or None.
    """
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
    except RoamcheckError, MemoryError:  # an error in a state that the search may never reach
        pass
    return None
