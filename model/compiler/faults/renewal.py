"""Model `concurrent_moves`, which limits how many moves of the environment happen at once.

Deep bugs need many moves, but few at a time. A total limit (`at_most`) misses those bugs, and with
no limit messages pile up for ever. So optional (`may`) moves spend a small budget. A *renewal* step
refills it whenever no work is pending.

Work is *pending* if it can go on without a move: a protocol step is enabled, or will be after a
delay. Deferred or blocked messages, timers and failing `Open`s do not count. They may wait or
repeat until a move happens, so counting them could stop the moves for good and hide bugs. Counting
too little only adds executions.

A renewal is optional and changes only the budget, so it never keeps a network from counting as
finished. Liveness is judged on executions with finitely many renewals, whose moves therefore stop.
If timeouts spend the budget too, periodic timers need renewals for ever. Only the moves must then
stop.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import Any

from roamcheck.model.compiler.bounds import OUTSIDE_CONSTRAINT, StateConstraints
from roamcheck.model.compiler.budget import RENEW, depends_on_fairness
from roamcheck.model.compiler.execution import Outcome
from roamcheck.model.compiler.layout import BUDGET
from roamcheck.model.compiler.steps import Action, StepFactory
from roamcheck.model.interface import (
    Disabled,
    Footprint,
    Predicate,
    Step,
    StepConstraint,
    StepContext,
    StepKind,
)
from roamcheck.model.network import ALL, Network
from roamcheck.nodes.errors import HandlerError
from roamcheck.nodes.handlers import has_method
from roamcheck.nodes.learned import Learned
from roamcheck.nodes.runtime import runtime_of, shared_runtime
from roamcheck.nodes.values.identity import memoize
from roamcheck.nodes.violation import Violation

from .base import Fault, never_while, node_classes
from .time import next_wait

PENDING_CACHE_SIZE = 10_000  # the most inputs cached for one action


class Renewal(Fault):
    @staticmethod
    def assumption(net: Network, learned: Learned) -> str | None:
        count = net.concurrent_moves
        if net.at_most == ALL:
            how_many = "any finite number" if depends_on_fairness(net) else "any number"
            moves = f"{how_many} of moves from `may`, at most {count}"
        else:
            moves = f"at most {count} of the moves from `may`"
        has_timers = any(has_method(kind, "timeout") for _, kind in node_classes(net))
        timers = " (timers may be running)" if has_timers else ""
        if has_timers and net.counts_timeouts:
            timers = " (a timeout counts as a move)"
            if not net.may:
                moves = f"any number of timeouts, at most {count}"
        elif not net.may:
            return None
        return f"{moves} between two moments when nothing is pending{timers}"

    def add_bounds(self, bounds: StateConstraints) -> None:
        def is_covered(values: tuple[Any, ...]) -> Violation | None:
            return OUTSIDE_CONSTRAINT if values[0].concurrent_moves < 0 else None

        if self.net.counts_timeouts:  # this constraint needs no name: results state it anyway
            bounds.predicates.append(Predicate((self.layout.slot[BUDGET],), is_covered))

    def renewed(self, budget: Any) -> Any:
        return replace(budget, concurrent_moves=self.net.concurrent_moves)

    def steps(self, factory: StepFactory) -> Iterator[Step]:
        budget = self.layout.slot[BUDGET]
        most = self.net.concurrent_moves

        def renew(context: StepContext) -> None:
            context[budget] = self.renewed(context[budget])

        # This constraint comes first, since engines test the later ones only if it passes.
        has_moved = never_while(
            budget, lambda left: left.concurrent_moves == most, "a move from `may` has happened"
        )
        yield Step(
            RENEW,
            (),
            # If timers need renewals, the renewal must not be a MAY step. An endless cycle would
            # otherwise go unreported, because cycles with a MAY step are ignored.
            StepKind.LOSS if self.net.counts_timeouts else StepKind.MAY,
            act=renew,
            footprint=Footprint(reads=(budget,)),
            fairness_class=lambda _: (RENEW, (), None),
            constraints=(has_moved, *self.at_rest(factory)),
            is_transient=not self.net.counts_timeouts,
        )

    def at_rest(self, factory: StepFactory) -> Iterator[StepConstraint]:
        """Yield the conditions that together mean that no work is pending, the cheapest first."""
        layout = self.layout
        nodes = range(len(layout.nodes))  # their slots
        runtime = shared_runtime(runtime_of(kind) for _, kind in node_classes(self.net))

        def has_ready_work(node: Any) -> bool:
            """Return whether a node has unfinished work, which shows as a timer of 0 ticks."""
            try:
                return any(runtime.own_timer_ticks(name) == 0 for name in layout.timers(node))
            except HandlerError:  # the node's own step reports the error
                return True

        for slot, name in enumerate(layout.names):
            if slot in nodes:
                yield never_while(slot, has_ready_work, f"{name} has no unfinished work")
            elif self.net.latency is not None:
                yield never_while(slot, lambda queue: next_wait([queue]) > 0, "nothing is underway")
        # Leave out timeouts, which are the actions whose source is a node's slot.
        actions = [action for action in factory.actions if action.source not in nodes]
        for action in sorted(actions, key=lambda action: len(action.footprint.reads)):
            yield self.is_done(factory, action)

    def is_done(self, factory: StepFactory, action: Action) -> StepConstraint:
        """Return the constraint that fails while an action has work to do."""
        pending = Violation(f"{action.label} is not pending")

        def check(values: tuple[Any, ...]) -> Violation | None:
            try:
                return pending if any(map(is_work, action.outcomes_on(values))) else None
            except HandlerError:  # the action's own step reports the error
                return pending

        # Cache by the channel's first message. Engines memoize by the whole channel, but many
        # channels begin alike.
        by_head = memoize(check, limit=PENDING_CACHE_SIZE)

        def check_head(values: tuple[Any, ...]) -> Violation | None:
            return by_head((*values[:-1], values[-1][:1]))

        predicate = Predicate(
            action.inputs, check if action.footprint.takes is None else check_head
        )
        # One slot usually shows that the action is disabled, which spares a call of `check`.
        if action.footprint.takes is not None:
            return StepConstraint(action.footprint.takes, bool, predicate)
        if action.key in factory.dynamic_footprints:
            slot, select = factory.dynamic_footprints[action.key]
            return StepConstraint(slot, lambda v: not isinstance(select(v), Disabled), predicate)
        return StepConstraint(self.layout.slot[BUDGET], lambda _: True, predicate)


def is_work(outcome: Outcome | Disabled) -> bool:
    return isinstance(outcome, Outcome) and all(
        handler != "open_failed" for _, handler, _ in outcome.events
    )
