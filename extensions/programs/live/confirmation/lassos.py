"""Find a cycle that proves a liveness failure in programs whose state includes the time.

If programs share a clock, each state holds the time, so no state ever repeats. But take two idle
states that differ only in the time. If no program has used the time between them, the steps between
them can be repeated for ever (see `planned/fingerprints.py`). The run is then a *lasso*: a prefix
and a cycle.

The fast run on real objects only suggests such a pair. The guarded model compares its own two
states when it confirms the lasso and whenever the trace is replayed.
"""

from __future__ import annotations

from typing import Any

from roamcheck.model.classes.merging import MergedSnapshot
from roamcheck.model.interface import State
from roamcheck.nodes.interface import NodeState
from roamcheck.programs.live.ending import SETTLING
from roamcheck.programs.live.fault_free import FaultFreePhase
from roamcheck.programs.live.network import is_program
from roamcheck.programs.live.planned.fingerprints import Fingerprints, timeless_program
from roamcheck.programs.runtime.discarded import COPIES


def extend_to_cycle(phase: FaultFreePhase) -> int | None:
    """Extend the run until a state repeats, ignoring the time. Return where the cycle begins.

    The result is the run's length at the first visit, or None if no state repeats.
    """
    schedule = phase.schedule
    fingerprints = Fingerprints(schedule)
    clock_uses = fingerprints.clock_uses()
    visits: dict[str, int] = {}
    while phase.length < SETTLING.least_steps and not phase.is_over:
        now = schedule.now
        phase.extend(phase.length + 1)
        if schedule.now == now:  # compare states only just after time has passed
            continue
        earlier_uses = clock_uses
        clock_uses = fingerprints.clock_uses()
        if clock_uses != earlier_uses:
            visits.clear()
            continue
        fingerprint = fingerprints.take(context=(schedule.busy_steps, schedule.lag))
        if fingerprint is None or fingerprint.timeless is None:
            continue
        if fingerprint.timeless in visits:
            for clock in fingerprints.clocks():
                for node, text in fingerprint.assumptions:
                    clock.precision.assume(node, text)
            return visits[fingerprint.timeless]
        visits[fingerprint.timeless] = len(phase.run.taken)
    return None


def differ_only_in_time(first: State, last: State) -> bool:
    """Return whether two states of one run of the guarded model are equal except for the time."""
    return all(a == b or is_same_program(a, b) for a, b in zip(first, last, strict=True))


def is_same_program(first: Any, last: Any) -> bool:
    if not isinstance(first, NodeState) or not is_program(first.node):
        return False
    if (first.links, first.up, first.clocks) != (last.links, last.up, last.clocks):
        return False
    described = describe(first.node)
    return described is not None and described == describe(last.node)


def describe(snapshot: MergedSnapshot) -> object:
    """Return a program's state without the time, with its count of clock uses and its timers.

    Return None if the state cannot be read, or if the program has a clock of its own.
    """
    state = snapshot.variants[0]
    with COPIES.uncollected():
        program: Any = state.restore()
        clock = program._loop.clock
        timeless = clock.is_common and timeless_program(program, state.definition.references)
    if not timeless:
        return None
    return timeless, clock.readings.time_uses(), [name for name, _ in state.timers]
