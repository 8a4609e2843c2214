"""Confirm a random run by taking the same steps again on the checker's state graph.

For speed, the run was first made on live objects. That mode does not verify that the handlers are
pure, so a failure there may be spurious. The graph stores frozen snapshots of the nodes, and does
verify purity.
"""

from __future__ import annotations

from roamcheck.checker.core.audit.lockstep import NO_CLAIMS, Disagrees, Inconclusive
from roamcheck.checker.core.audit.network_lockstep import NetworkLockstep, lockstep_of
from roamcheck.checker.core.live.executor import Unrepeatable
from roamcheck.checker.core.live.networks import NetworkExecutor
from roamcheck.checker.core.networks.builder import NetworkBuilder
from roamcheck.checker.engines.memoized.predicate_memo import PredicateMemos
from roamcheck.checker.executions.lazy_graph import LazyGraph
from roamcheck.checker.executions.paths import SampledRun
from roamcheck.model.interface import State

from .known_steps import Taken
from .sampler import Sampler


def make_lockstep(
    builder: NetworkBuilder, executor: NetworkExecutor, graph: LazyGraph
) -> NetworkLockstep:
    assert builder.compiler is not None
    memos = PredicateMemos(graph.rows.values)
    kind = lockstep_of(builder.system.runtime)
    return kind(executor, graph.rows, memos, NO_CLAIMS, builder.compiler)


def follow(
    lockstep: NetworkLockstep, sampler: Sampler, start: State | None, taken: Taken
) -> SampledRun | str:
    """Return the run `taken` as repeated on the graph, up to its first violation.

    If the graph disagrees with the live objects, return a text that says what differs.
    """
    if start is None:
        return "the nodes start without an exception"
    try:
        position = lockstep.follow(None, start, lockstep.initial_rows)
        initial = lockstep.initial_rows.index(position.row)
        run = SampledRun(sampler.graph, sampler.pending, initial)
        for index, state in taken:
            choices = run.choices()
            if run.violations:
                break
            outcomes = {
                target.row: (step, target)
                for step, target in reversed(choices)
                if lockstep.counterparts[step] == index
            }
            if not outcomes:
                return f"step {len(run.steps) + 1} is not enabled"
            position = lockstep.follow(position, state, outcomes)
            run.take(*outcomes[position.row])
    except Disagrees as disagrees:
        subject, live, searched = disagrees.args[0]
        return f"{subject} is {live}, and {searched} in the snapshot"
    except Inconclusive, Unrepeatable:
        return "its states cannot be told apart or reached again"
    run.choices()  # records an exception in the last state
    return run
