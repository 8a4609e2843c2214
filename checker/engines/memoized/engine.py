"""Explore all states of a model breadth first, in Python, with cached step results.

This engine needs no NumPy and no batches, which makes it the fastest for small and mid-size models.
It finds the same states in the same order as the plain search in `checker/engines/reference.py`.
Three things save time:

* Each step's results are cached in the tables of `memo_tables.py`.
* In most new states, a predicate is checked only if the last step may have changed a slot that it
  reads. The previous state has passed the other predicates.
* The inner loop runs as native code, if the extension is built.

At each threshold, a callback may stop this search and hand over to a search with partial-order
reduction, or to the compiled engine.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable
from dataclasses import replace

from roamcheck import native
from roamcheck.checker.engines import reference
from roamcheck.checker.engines.context import NO_CONTEXT, SearchContext
from roamcheck.checker.engines.liveness.graph import PRUNED
from roamcheck.checker.engines.reference import PER_STATE_KINDS, StopSearch
from roamcheck.checker.support.collector import gc_disabled
from roamcheck.checker.verdicts.verdict import Exploration, Growth, Progress, StepFailed
from roamcheck.model.interface import Model, Predicate, Step, fire
from roamcheck.nodes.violation import Violation

from .memo_tables import BY_CHANNEL, NEVER_ENABLED, MemoTables, Row, projection
from .predicate_memo import MAX_RESULTS, PredicateMemo, PredicateMemos

if native.is_built():
    from roamcheck.native.extension import SearchLoop

# A predicate in the inner loop; see `make_check`.
Check = tuple[Callable[[Row], Hashable], set[Hashable], Callable[[Row], bool], PredicateMemo]
Edges = tuple[list[int], list[int], bool]  # steps, targets, whether a node step changes the state


def make_check(memo: PredicateMemo) -> Check:
    """Return a predicate's `Check`, with which a row that is known to pass costs one lookup.

    A `Check` has four parts:

    * `project`, which maps a row to the value ids that the predicate reads;
    * `passed`, the set of those projections that are known to pass;
    * `fails`, the full test, which adds to `passed`;
    * `memo`, for the native loop.
    """
    project = projection(tuple(memo.predicate.observed))
    passed = set[Hashable]()

    def fails(row: Row) -> bool:
        if memo.fails(row):
            return True
        # The set is only a cache, so it is emptied to bound its memory.
        if len(passed) >= MAX_RESULTS:
            passed.clear()
        passed.add(project(row))
        return False

    return project, passed, fails, memo


def written_slots(step: Step) -> frozenset[int | None]:
    """Return the slots that a step may change, which include those that it reads."""
    footprint = step.footprint
    budget = None if step.cost is None else step.cost[0]
    return frozenset((footprint.takes, budget, *footprint.reads, *footprint.appends))


class MemoizedSearch(MemoTables, reference.ReferenceSearch):
    """A breadth-first search over rows: states in which each slot's value is replaced by an id.

    States are numbered in the order of discovery.
    """

    def __init__(
        self,
        model: Model,
        max_states: int | None,
        max_depth: int | None,
        first: bool,
        context: SearchContext = NO_CONTEXT,
    ) -> None:
        """Set up the search. With `first`, it stops once violations or goals decide the check."""
        MemoTables.__init__(self, model)
        self.predicates = PredicateMemos(self.values)
        self.context = context
        self.start_afresh(max_states, max_depth, first)

    def start_afresh(self, max_states: int | None, max_depth: int | None, first: bool) -> None:
        """Forget all states and findings, but keep the memo tables."""
        context = self.context
        reference.ReferenceSearch.__init__(self, self.model, max_states, max_depth, first, context)
        self.canonical: Callable[[Row], Row] | None = None  # maps a row to its representative
        if context.symmetry is not None:
            self.canonical = context.symmetry.representatives(self.values)
        # Called at `threshold` states. It returns the next threshold, or None to hand over.
        self.on_threshold: Callable[[MemoizedSearch], int | None] = lambda search: None
        self.threshold: int | None = None
        self.hands_over = False  # whether the search stopped so that another can take over
        self.seeks_early_lasso = first  # look for fair cycles at the first threshold
        self.failed_state: int | None = None  # the state whose expansion raised
        # By step: the predicates to check again after it, since it may change what they read.
        self.constraint_checks: list[list[Check]] = []
        self.invariant_checks: list[list[Check]] = []
        self.inner_loop: Callable[..., Edges] = self.fire_steps  # or its native version
        self.current_state = 0  # the last state that the inner loop has begun to expand

    def explore(self, observe: Callable[[Progress], None] | None) -> Exploration:
        with gc_disabled():
            return super().explore(observe)

    def run(self, observe: Callable[[Progress], None] | None) -> None:
        """Search to the end. A resumed search first completes the level in which a step raised."""
        self.prepare_loop()
        # A resumed search continues at `failed_state`, whose expansion raised. First finish that
        # state's level, which ends at the id `levels[-1]`.
        if self.failed_state is not None:
            i = self.failed_state
            while i < self.levels[-1]:
                i = self.expand_from(i, self.levels[-1])
        super().run(observe)

    def prepare_loop(self) -> None:
        """Set up the inner loop for the model's current steps."""
        self.constraint_checks = self.checks_by_step(self.model.constraints)
        self.index_invariants()
        if native.is_built():
            self.inner_loop = SearchLoop(self, NEVER_ENABLED, BY_CHANNEL, PRUNED).fire_steps

    def index_invariants(self) -> None:
        """List, for each step, the invariants and reachability goals to recheck after it.

        Properties that already have a counterexample are left out.
        """
        self.invariant_checks = self.checks_by_step(
            predicate
            for prop in self.model.properties
            if prop.kind in PER_STATE_KINDS and prop.name not in self.counterexamples
            for predicate in prop.predicates
        )

    def checks_by_step(self, predicates: Iterable[Predicate]) -> list[list[Check]]:
        """Return for each step the predicates that read a slot which it may change."""
        observed = [(p.observed, make_check(self.predicates[p])) for p in predicates]
        # Symmetry reduction may rename the nodes in a successor, which can change any slot.
        if self.canonical is not None:
            return [[check for _, check in observed]] * len(self.model.steps)
        written = [*map(written_slots, self.model.steps)]
        affected = {
            slots: [check for reads, check in observed if not slots.isdisjoint(reads)]
            for slots in set(written)
        }
        return [affected[slots] for slots in written]

    def encode(self, state: Row) -> Row:
        row = super().encode(state)
        return row if self.canonical is None else self.canonical(row)

    def expand_from(self, i: int, end: int) -> int:
        """Expand state i, and perhaps further states before `end`; return the next state's id.

        Raises StepFailed.
        """
        # The inner loop can expand many states, but returns only the last one's edges. So give it a
        # single state if all edges are needed.
        needs_all_edges = self.keeps_edges or self.admissions.watched
        self.current_step = -1  # the loop sets it if the exception is a step's
        try:
            steps, targets, is_active = self.inner_loop(i, i if needs_all_edges else end)
        except Exception as cause:
            # Only a step's own exception is reported as a failed step.
            if self.current_step < 0 or isinstance(cause, MemoryError):
                raise
            i = self.failed_state = self.current_state
            failed = self.model.steps[self.current_step]
            error = self.reference_error(failed, self.states[i], cause)
            raise StepFailed(failed, self.current_step, *self.path(i), error) from cause
        i = self.current_state
        # `record_edges` also checks the properties of quiescent states. So call it for a state that
        # no node step changes, even if no edges are kept.
        if self.keeps_edges or self.admissions.watched or not is_active:
            self.record_edges(i, steps, targets, is_active)
        return i + 1

    def fire_steps(self, i: int, end: int = 0) -> Edges:
        """Discover the successors of state i, and return its edges.

        Keep this method and `discover` in step with their native copy, `SearchLoop` in
        `native/memoized.pxi`. Only that copy uses `end`, to go on with the states before that id.
        It stops at a cache miss, or at a state that no node's step changes.
        """
        self.current_state = i
        fired, lookup, canonical = self.fired, self.ids.get, self.canonical  # locals are faster
        steps, targets = [], []
        is_active = False  # whether a node's step changes the state
        for step, after in self.transitions(self.states[i], self.quiescent[i] > 0):
            target: int | None
            # A step constraint has pruned the step.
            if after is None:
                target = PRUNED
            else:
                fired[step] += 1
                if (target := lookup(after)) == i:
                    # The step has changed nothing. With `needs_effect`, it then counts as disabled.
                    if not self.needs_effect[step]:
                        steps.append(step)
                        targets.append(i)
                    continue
                # With symmetry reduction, the successor may have been visited under other node
                # names.
                if target is None and canonical is not None:
                    target = lookup(after := canonical(after))
                if target is None:
                    target = self.discover(after, i, step)
            is_active = is_active or self.is_node_step[step]
            steps.append(step)
            targets.append(target)
        return steps, targets, is_active

    def discover(self, row: Row, origin: int, step: int) -> int:
        """Add and check a successor `row`, and return its id, or PRUNED if it breaks a constraint.

        `step` leads to it from the state with the id `origin`. That state passed every check, so
        only the checks that the step affects are repeated.
        """
        # `project` extracts the ids that a predicate reads, `passed` holds those known to satisfy
        # it, and `fails` is the full test.
        for project, passed, fails, _ in self.constraint_checks[step]:
            if project(row) not in passed and fails(row):
                if not self.pruned:  # one pruned state suffices to mark the search as bounded
                    self.pruned.add(row)
                return PRUNED
        i = len(self.states)
        if i == self.max_states:
            raise StopSearch
        if self.threshold is not None and i >= self.threshold:
            self.pass_threshold()
        self.ids[row] = i
        self.states.append(row)
        self.origin.append(origin)
        self.arrival.append(step)
        self.quiescent.append(is_quiescent := self.declares_quiescence and self.is_quiescent(row))
        # Further properties apply to a quiescent state, so it gets the full check.
        if is_quiescent:
            self.check_state(i)
            return i
        for project, passed, fails, _ in self.invariant_checks[step]:
            if project(row) not in passed and fails(row):
                self.check_state(i)
                break
        return i

    def pass_threshold(self) -> None:
        """Ask `on_threshold` for the next threshold. Raises StopSearch to hand over or to finish.

        A search that should stop at its first violation also looks for fair cycles at the first
        threshold, among all the states expanded so far.
        """
        if self.seeks_early_lasso:
            self.seeks_early_lasso = False
            if self.early_cycles.check_expanded(self):
                raise StopSearch
        self.threshold = self.on_threshold(self)
        if self.threshold is None:
            self.hands_over = True
            raise StopSearch

    def check_state(self, i: int) -> None:
        """Check state i, and stop watching the properties that it decides."""
        decided = len(self.counterexamples)
        super().check_state(i)
        if len(self.counterexamples) > decided:
            self.index_invariants()

    def reference_error(self, step: Step, row: Row, cause: Exception) -> Exception:
        """Rerun a failed step without caches. Return what it raises then, or else `cause`."""
        try:
            fire(self.model, step, self.state(row))
        except Exception as raised:
            return raised
        return cause

    def evaluate(self, predicate: Predicate, row: Row, /) -> Violation | None:
        return self.predicates[predicate].violation(row)

    def is_at_limit(self) -> bool:
        """Return whether a search limit ended the search. A hand-over does not count."""
        return super().is_at_limit() and not self.hands_over

    def is_idle(self, state: Row) -> bool:
        return super().is_idle(self.state(state))

    def busy(self, i: int) -> frozenset[int]:
        """Return the variables of state i that have pending work."""
        return self.busy_slots(self.states[i])

    def is_budget_spent(self, i: int) -> bool:
        """Return whether the environment has used up its budget of moves in state i."""
        return bool(self.call(self.budget_spent, self.states[i]))

    def result(
        self, complete: bool, interrupted: bool, failed: StepFailed | None = None
    ) -> Exploration:
        """Return the result so far, with statistics of the memo tables."""
        slots = self.model.layout.slots
        steps = self.model.steps
        values = {spec.name: len(ids) for spec, ids in zip(slots, self.value_ids, strict=True)}
        evaluations = {str(step): times for step, times in zip(steps, self.evaluated, strict=True)}
        return replace(
            super().result(complete, interrupted, failed),
            growth=Growth(values, evaluations),
        )


def task(model: Model, context: SearchContext) -> tuple[object, ...]:
    """Return a key for a search's initial states, properties, constraints and symmetry.

    A search can be resumed on a rebuilt model only if the key is the same. Adding steps does not
    change it.
    """
    parts = (*model.properties, *model.constraints, context.symmetry)
    return model.initial_states, *map(id, parts)
