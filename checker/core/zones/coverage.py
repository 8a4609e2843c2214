"""Tell which models and properties zones cover. All others are left to ticks."""

from __future__ import annotations

from roamcheck.checker.core.check_network import NetworkCheck
from roamcheck.checker.engines.reference import PER_STATE_KINDS
from roamcheck.model.compiler.durations import model_tick
from roamcheck.model.interface import Model, PropertyKind
from roamcheck.model.network import ALL


def suits_zones(check: NetworkCheck, model: Model) -> bool:
    """Return whether zones can search a model, and could decide one of its properties."""
    compiler = check.builder.compiler
    net = check.builder.system.network
    learned = check.builder.system.learned
    assert compiler is not None
    return (
        model_tick(model) is not None  # not if a `start` handler has raised
        and compiler.policy.is_fifo
        and net.transport != "tcp"
        and not (net.duplicates or net.symmetric)
        and not (check.endless_moves and check.endless_moves.counters)
        and (net.constraint is None and net.capacity == ALL)
        and not (learned.clock_readers or learned.has_dialling or learned.has_common_clock)
        and len(left_to_ticks(check, model)) < max(1, len(model.properties))
    )


def left_to_ticks(check: NetworkCheck, model: Model) -> set[str]:
    """Return the properties that zones cannot decide."""
    kinds = {*PER_STATE_KINDS, PropertyKind.QUIESCENT, PropertyKind.EVENTUALLY_ALWAYS}
    if check.builder.system.seeks_livelock:
        kinds.add(PropertyKind.TERMINATION)
    if check.builder.system.network.strongly_fair:  # `cycles.py` knows only weak fairness
        kinds -= {PropertyKind.EVENTUALLY_ALWAYS, PropertyKind.TERMINATION}
    return {p.name for p in model.properties if p.kind not in kinds or p.deadline is not None}
