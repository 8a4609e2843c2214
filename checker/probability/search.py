"""Explore the states of a model with random message loss, in order of the losses they need.

Without a limit on losses, many models are infinite: think of a retry counter. But states that need
many losses are unlikely, so the unexplored part soon stops mattering.

The search reuses the tables and the native loop of `MemoizedSearch`. It differs in the order of its
queue, and in continuing after a handler has raised.
"""

from __future__ import annotations

from array import array
from collections import deque
from collections.abc import Iterator, Sequence
from time import monotonic

from roamcheck.checker.core.dispatch import Observer
from roamcheck.checker.engines.context import SearchContext
from roamcheck.checker.engines.liveness.graph import PRUNED
from roamcheck.checker.engines.memoized.engine import MemoizedSearch
from roamcheck.checker.engines.memoized.memo_tables import Case, Row, make_precondition
from roamcheck.checker.support.interrupts import check_interrupt
from roamcheck.model.interface import Disabled, Model, PropertyKind, fire

from .loss_pairs import LossPairs
from .rates import Loss

# Special targets of edges. A third, PRUNED, stands for a state that violates the state constraint.
RAISED = -2  # the step's handler raises
HELD = -3  # the step is held back, as a clock tick is while an event is overdue
STATES_PER_EVALUATION = 20  # running a handler costs about as much as expanding this many states
BATCH_STATES = 64  # the states expanded between two checks of the time


class LossSearch(MemoizedSearch):
    """A search that expands states layer by layer, and records all edges.

    A *layer* holds the states that need the same number of losses. Row k of `graph` has the edges
    of the state `expanded[k]`.
    """

    def __init__(self, model: Model, depth_limit: int | None, context: SearchContext) -> None:
        super().__init__(model, max_states=None, max_depth=None, first=False, context=context)
        self.depth_limit = depth_limit  # limits the path by which a state was first reached
        self.is_too_deep = False  # whether `depth_limit` has left a state unexpanded
        self.expanded = array("i")
        self.layer = 0
        self.queue: deque[int] = deque()  # the rest of this layer
        self.next_layer: dict[int, None] = {}  # may include states that this layer reaches later
        self.queued: set[int] = set()  # the states that have ever been in `queue`
        self.exception: BaseException | None = None  # the first that a handler has raised
        rows = map(self.encode, model.initial_states)
        self.initial = [self.visit(row, origin=-1 - k, arrival=0) for k, row in enumerate(rows)]
        self.queue += dict.fromkeys(i for i in self.initial if i != PRUNED)
        self.queued.update(self.queue)

    def check_kinds(self, i: int, kinds: set[PropertyKind]) -> None:
        """Do nothing: the properties are evaluated on the whole graph at once."""

    def index_invariants(self) -> None:
        self.invariant_checks = self.checks_by_step(())

    def depth(self, i: int) -> int:
        """Return the length of the path by which state i was first reached."""
        return len(self.path(i)[1]) if 0 <= i < len(self.states) else 0

    def prepare(self, losses: Sequence[Loss]) -> None:
        """Build the tables that are indexed by step. Call it again if the model gains steps."""
        self.loss_pairs = LossPairs(self.model, losses)
        self.constraints = {
            index: precondition
            for index, step in enumerate(self.model.steps)
            if step.constraints and (precondition := make_precondition(step))
        }
        self.prepare_loop()

    @property
    def work(self) -> int:
        """The cost of the search so far, in states. It ignores time, and so is repeatable."""
        return len(self.expanded) + STATES_PER_EVALUATION * sum(self.evaluated)

    @property
    def is_complete(self) -> bool:
        return not self.queue and self.queued.issuperset(self.next_layer)

    def explore_layer(self, max_work: int, max_states: int, observe: Observer | None) -> None:
        """Expand states until the layer ends, or `max_work` or `max_states` is exceeded."""
        queue = self.queue
        if not queue:
            self.layer += 1
            queue += [i for i in self.next_layer if i not in self.queued]
            self.queued.update(queue)
            self.next_layer = {}
        while self.work <= max_work:
            check_interrupt()
            if (now := monotonic()) >= self.next_report:
                self.report_progress(len(self.expanded), now - self.began, observe)
            for _ in range(BATCH_STATES):
                if not queue or len(self.states) > max_states:
                    return
                if self.depth_limit is None or self.depth(queue[0]) < self.depth_limit:
                    self.expand(queue[0])
                else:
                    self.is_too_deep = True
                queue.popleft()  # pop last, so that an interrupted state stays queued

    def expand(self, i: int) -> None:
        self.current_step = -1  # `inner_loop` sets this if a step raises
        try:
            steps, targets, is_active = self.inner_loop(i)
        except Exception as error:
            if self.current_step < 0 or not self.model.semantics.is_failure(error):
                raise
            steps, targets, is_active = self.fire_past_exceptions(i)
        queued = self.queued
        is_loss = self.loss_pairs.is_loss
        deliveries = self.loss_pairs.deliveries
        for k, target in enumerate(targets):
            if target in queued:
                continue
            step = steps[k]
            if target < 0:
                constraint = self.constraints.get(step)
                if constraint is not None and self.is_pruned(constraint, self.states[i]):
                    targets[k] = HELD
            elif not is_loss[step]:
                queued.add(target)
                self.queue.append(target)
            elif not deliveries[step].isdisjoint(steps):  # a loss needs an enabled delivery
                self.next_layer[target] = None
        self.graph.steps.extend(steps)
        self.graph.targets.extend(targets)
        self.graph.out.append(len(self.graph.steps))
        if not is_active:
            self.check_inactive(i, steps)
        self.expanded.append(i)

    def fire_past_exceptions(self, i: int) -> tuple[list[int], list[int], bool]:
        """Return the edges of state i like `fire_steps`, with RAISED for the steps that raise."""
        steps, targets = [], []
        for case in [*self.cases_in(self.states[i])]:
            for step, after in self.outcomes(i, case):
                self.fired[step] += after is not None
                if after is None or isinstance(after, int):
                    target = PRUNED if after is None else after
                elif (target := self.ids.get(after, PRUNED)) == PRUNED:
                    target = self.discover(after, i, step)
                if target != i or not self.needs_effect[step]:
                    steps.append(step)
                    targets.append(target)
        edges = zip(steps, targets, strict=True)
        return steps, targets, any(self.is_node_step[step] and to != i for step, to in edges)

    def outcomes(self, i: int, case: Case) -> Iterator[tuple[int, Row | int | None]]:
        """Yield one action's enabled steps in state i, each with its successor.

        The successor is None if a constraint prunes the step, and RAISED if a handler raises.
        """
        row = self.states[i]
        group = case[0].group
        try:
            yield from self.transitions(row, self.quiescent[i] > 0, [case])
            return
        except Exception as error:
            self.record_exception(error)
        failed = self.current_step
        yield failed, RAISED
        # The memoized tables stop at the first outcome that raises. Run the later ones with `fire`.
        for index in range(failed + 1, group.first + group.size):
            try:
                after = fire(self.model, self.model.steps[index], self.state(row))
            except Exception as error:
                self.record_exception(error)
                yield index, RAISED
            else:
                if not isinstance(after, Disabled):
                    yield index, self.encode(after)

    def record_exception(self, error: Exception) -> None:
        """Remember a handler's exception, and raise any other."""
        if not self.model.semantics.is_failure(error):
            raise error
        self.exception = self.exception or error
