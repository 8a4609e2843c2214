"""Run the audit, which tests a finished search against random executions in plain Python.

The audit has a budget of steps. If the two disagree, the search's `holds` verdicts are withdrawn.
"""

from __future__ import annotations

from contextlib import nullcontext
from dataclasses import replace
from functools import cache
from hashlib import sha256
from math import isqrt
from random import Random

from roamcheck.checker.core.live.executor import Executor
from roamcheck.checker.core.networks.builder import NetworkBuilder
from roamcheck.checker.core.results.result import Result, is_hypothesis_example
from roamcheck.checker.core.system import ModelBuilder
from roamcheck.checker.engines.memoized.engine import MemoizedSearch
from roamcheck.checker.engines.memoized.memo_tables import MemoTables
from roamcheck.checker.engines.memoized.predicate_memo import PredicateMemos
from roamcheck.checker.support.collector import gc_disabled
from roamcheck.checker.verdicts.audit_report import Audit, Disagreement
from roamcheck.checker.verdicts.stats import Stats
from roamcheck.checker.verdicts.verdict import Holds, Unreachable
from roamcheck.model.interface import Model

from .lockstep import MAX_LENGTH, SEED, Claims, Lockstep
from .network_lockstep import lockstep_of

PREDICATES_PER_STEP = 50  # this many evaluations of predicates cost as much as a step
MIN_STEPS = 40  # even after a tiny search, which may be tiny because it wrongly merged states
DISAGREES = "the audit disagrees with the search"
# The audits that have agreed in a Hypothesis test, by `repetition_key`. A third of a test's
# examples may repeat an earlier scenario. Each entry takes about 200 bytes.
AGREED: dict[bytes | None, Audit] = {}
MAX_REMEMBERED_TRANSITIONS = 20_000  # a larger search outlasts its audit, and is costly to hash


def default_budget(stats: Stats, model: Model, base_steps: int) -> int:
    """Return how many steps to audit: about 50 ms worth, or a twentieth of a longer search.

    The number depends on counts and not on time, so that results are repeatable. It grows with the
    square root of the transitions, because larger searches are faster per transition.
    """
    predicates = sum(len(prop.predicates) for prop in model.properties)
    affordable = max(base_steps, isqrt(stats.transitions) // 3)
    affordable = affordable * PREDICATES_PER_STEP // max(predicates, PREDICATES_PER_STEP)
    return max(MIN_STEPS, min(affordable, MIN_STEPS + 2 * stats.transitions))


def audited(
    result: Result, builder: ModelBuilder, search: MemoizedSearch | None, budget: int | None
) -> Result:
    """Audit a result, and return it with the outcome. A disagreement withdraws every `holds`.

    `builder` must still hold the result's model. `search` has the memo tables, if they were filled
    in this process. A `budget` of None selects the default.
    """
    builder.verify()  # a search that has to be repeated needs no audit
    key = repetition_key(result, builder, search) if search and budget is None else None
    if key in AGREED:
        return replace(result, audit=AGREED[key])
    lockstep = None
    try:
        lockstep = make_lockstep(result, builder, search)
        if lockstep is None:
            return result
        # Twice the depth of the search, because a random walk takes detours.
        max_length = min(2 * result.stats.depth + 10, MAX_LENGTH)
        steps = budget or default_budget(result.stats, lockstep.model, lockstep.base_steps)
        # A garbage collection would walk all stored states, and cost more than the audit.
        with nullcontext() if budget else gc_disabled(may_collect=False):
            found = lockstep.run(steps, max_length)
    except KeyboardInterrupt:
        audit = None if lockstep is None else replace(outcome(lockstep), interrupted=True)
        return replace(result, audit=audit, stats=replace(result.stats, interrupted=True))
    # Ignore a mismatch if a node has mutated a cached result: in the search, it mutated only a
    # copy. A warning already says so.
    has_changed = isinstance(builder, NetworkBuilder) and builder.undo_live_changes()
    if has_changed and found is not None:
        return result
    result = replace(result, audit=outcome(lockstep, found))
    if found is None:
        if key is not None:
            builder.verify()  # do not remember an audit in which a handler has changed a global
            AGREED[key] = outcome(lockstep)
        return result
    # Withdraw "unreachable" too, since it is also a claim about all states.
    properties = {
        name: prop.doubted(DISAGREES) if isinstance(prop.verdict, Unreachable) else prop
        for name, prop in result.properties.items()
    }
    return replace(result, properties=properties).doubted(DISAGREES)


def repetition_key(result: Result, builder: ModelBuilder, search: MemoizedSearch) -> bytes | None:
    """Return a hash of all that a scenario's audit depends on, or None if it must run anyway.

    An audit has a fixed seed. So it repeats an earlier audit step for step if the code, the
    scenario, the claims and the contents of the memo tables are the same. A user's network gets no
    key, since live objects may have state that its sources and the tables do not show.
    """
    is_small = result.stats.transitions <= MAX_REMEMBERED_TRANSITIONS
    if isinstance(builder, NetworkBuilder) or not (is_small and is_hypothesis_example()):
        return None
    sources = builder.system.sources()  # None if the user has patched the protocol's modules
    predicates = (each for prop in search.model.properties for each in prop.predicates)
    memos = [search.predicates[each].results for each in predicates]
    tables = search.value_ids, search.channels, [*search.patches.values()], memos
    parts = sources, builder.system.settings(), result.verdicts, result.stats.transitions, tables
    return sha256(repr(parts).encode()).digest() if sources else None


def outcome(lockstep: Lockstep, found: Disagreement | None = None) -> Audit:
    return Audit(lockstep.agreed, lockstep.executor.has_live_objects, found)


def make_lockstep(
    result: Result, builder: ModelBuilder, search: MemoizedSearch | None
) -> Lockstep | None:
    claimed = [n for n, v in result.verdicts.items() if isinstance(v, Holds | Unreachable)]
    claims = Claims(
        properties=claimed,
        found_exception=result.failure is not None,
        skipped_orders=cache(builder.review().has_skipped_orders),
    )
    model = result.model
    assert model is not None
    return lockstep_for(builder, model, search, claims)


def lockstep_for(
    builder: ModelBuilder, model: Model, search: MemoizedSearch | None, claims: Claims
) -> Lockstep | None:
    """Return a `Lockstep` that audits a search of `model`, or None if there is nothing to compare.

    `search` has the memo tables, if they were filled in this process. Only a user's network can run
    on ordinary objects. For any other model, only those tables are audited.
    """
    if not isinstance(builder, NetworkBuilder) or builder.compiler is None:
        if search is None:
            return None
        return Lockstep(Executor(model, Random(SEED)), search, search.predicates, claims)
    # Without the search's tables, fill new ones. They still use its snapshots and cached calls.
    tables = MemoTables(model) if search is None else search
    memos = PredicateMemos(tables.values) if search is None else search.predicates
    kind = lockstep_of(builder.system.runtime)
    trusts_properties = builder.lowering is None or builder.lowering.views.shares_copies
    executor = builder.make_executor(kind.executor_class(), Random(SEED), trusts_properties)
    return kind(executor, tables, memos, claims, builder.compiler)
