"""Check cheaply, during random runs, that handlers are pure if static analysis cannot prove it.

One use of `ipaddress`, or an `open` that never runs, is enough to defeat that analysis. An
exhaustive check then uses the slow guards: it copies the node, runs each call under their hook,
and repeats calls to compare their results. Random runs instead call the handler once on the live
node, with the same hook, and iterate over each set in a random order. `audit` later detects
nondeterminism by giving a new node the same inputs.

If a call needs more than this, the run starts again under the guards. Each seed decides that anew,
since a run must not depend on earlier seeds.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from functools import partial
from random import Random
from types import FrameType
from typing import Any

from roamcheck.checker.core.live.executor import NeedsGuards, Unrepeatable
from roamcheck.checker.core.live.live_nodes import LiveState
from roamcheck.model.classes.calls import member_order
from roamcheck.model.classes.live import LiveCall, LiveNode
from roamcheck.model.classes.table import observes_sends
from roamcheck.nodes.analysis.usage import Usage
from roamcheck.nodes.calls.built_sets import LiveOrders, sampled_order
from roamcheck.nodes.errors import RoamcheckError
from roamcheck.nodes.guards.purity import Guards
from roamcheck.nodes.handlers import MAY_ORDER
from roamcheck.nodes.objects.freezing import freeze
from roamcheck.nodes.outcomes import HandlerCall
from roamcheck.nodes.sends import FIFO
from roamcheck.nodes.values.identity import identity
from roamcheck.nodes.values.set_slots import intercepted
from roamcheck.nodes.values.sets import MAX_PERMUTED

SHUFFLES = 8  # of a large set, in one test of the orders that runs never draw


class DrawnOrders(LiveOrders):
    """Chooses the iteration order of every set during one handler call."""

    def __init__(self, effects: LiveCall) -> None:
        super().__init__(member_order(effects.definition), choices=())
        self.effects = effects
        self.needs_guards = False

    def ordered(self, source: Any, members: list[Any], usage: Usage, read: int) -> list[Any] | None:
        effects = self.effects
        if usage is Usage.SENDING and not observes_sends(effects.definition, type(effects.node)):
            return sorted(members, key=self.sort_key)
        ordered = super().ordered(source, members, usage, read)
        # Fall back on the guards in two cases. This kind of event may be unable to vary a set's
        # order. Or the order was assumed not to matter, which is safe only for newly built sets.
        # This code cannot tell new sets from stored sets.
        self.needs_guards |= self.has_assumed or effects.event not in MAY_ORDER
        return ordered

    def pick(self, count: int) -> int:
        return self.effects.pick(count)


class ProbedOrders(DrawnOrders):
    """Gives each large set the `sampled_order` with this number, or a shuffle if it is negative."""

    def __init__(self, effects: LiveCall, number: int) -> None:
        super().__init__(effects)
        self.number = number

    def new_order(self, size: int, is_first_only: bool) -> Sequence[int]:
        if size <= MAX_PERMUTED or is_first_only:
            return range(size)
        if self.number < 0:
            return Random(self.number).sample(range(size), size)
        return sampled_order(size, self.number % (size + 1))


class CallWatch:
    """Wraps and watches each handler call on a live node. It is installed as `Guards.live_call`.

    `is_cleared` says that the code is known to be deterministic, so only its sets are watched.
    """

    def __init__(self, guards: Guards, is_hooked: bool, is_cleared: bool) -> None:
        self.guards = guards
        self.is_hooked = is_hooked
        self.is_cleared = is_cleared
        # Why the guards are needed. It is stored too, since a step may swallow `NeedsGuards`.
        self.doubt: str | None = None
        self.sampled: set[str] = set()  # the places where an order that is never drawn matters
        self.large_reads = Counter[str]()  # by place
        self.is_probing = False
        self.probed_order: int | None = None  # for `ProbedOrders`, during the call under test

    def __call__(self, effects: LiveCall, run: Callable[[], Any], call: HandlerCall) -> Any:
        listener = partial(self.on_set_read, effects)
        refuse = partial(self.guards.refuse, call)
        try:
            if (stubs := effects.definition.stubs).patches:
                with stubs:  # under the hook, since a stub may itself draw a number
                    return intercepted(listener, self.guards.run, run, refuse)
            if self.is_hooked:
                return intercepted(listener, self.guards.run, run, refuse)
            return intercepted(listener, run)
        finally:
            if (orders := effects.set_orders) is not None:
                effects.set_orders = None  # it refers back to `effects`
                self.review(orders, call)

    def on_set_read(
        self, effects: LiveCall, source: Any, frame: FrameType, read: int
    ) -> Iterator[Any] | None:
        if effects.set_orders is None:  # most calls read no set
            number = self.probed_order
            effects.set_orders = (
                DrawnOrders(effects) if number is None else ProbedOrders(effects, number)
            )
        orders: DrawnOrders = effects.set_orders
        return orders.on_set_read(source, frame, read)

    def review(self, orders: DrawnOrders, call: HandlerCall) -> None:
        """Raise NeedsGuards if a call's orders could not be drawn, and test its large sets."""
        if self.is_probing:
            return
        if orders.needs_guards:
            self.doubt = self.doubt or f"a set is iterated at {min(p for p, _, _ in orders.loops)}"
            raise NeedsGuards(self.doubt)
        if not orders.is_sample:
            return
        # For a large set, only rotations of one order are drawn. That suffices for a fold or a
        # broadcast. If the loop's purpose is unknown, test other orders, less and less often.
        large = {
            (p, size)
            for p, usage, size in orders.loops
            if usage is Usage.UNKNOWN and size > MAX_PERMUTED
        }
        places = {place for place, _ in large} - self.sampled
        self.large_reads.update(places)
        is_due = any(self.large_reads[place].bit_count() == 1 for place in places)
        if is_due and not self.draws_suffice(orders.effects, call, max(n for _, n in large)):
            self.sampled |= places

    def draws_suffice(self, effects: LiveCall, call: HandlerCall, size: int) -> bool:
        """Return whether some shuffles of a call's sets give only results that runs can draw."""
        if effects.earlier is None:
            return False
        self.is_probing = True
        try:
            twin = LiveNode(effects.definition, uses_stubs=True)
            twin.observes_send_order = effects.observes_send_order
            twin.records_all = True
            twin.rerun(effects.earlier)
            drawn = {self.result(twin, call, number) for number in range(size + 1)}
            return all(self.result(twin, call, -1 - k) in drawn for k in range(SHUFFLES))
        except RoamcheckError:
            return False
        finally:
            self.is_probing = False

    def result(self, twin: LiveNode, call: HandlerCall, number: int) -> Hashable:
        """Return what a call does in the order `number` of `ProbedOrders`, and undo the call."""
        definition = twin.definition
        point = twin.rewind_point()
        self.probed_order = number
        try:
            if (effects := twin.handle(call)) is None:
                return None
            sends = tuple(effects.sends)
            if not observes_sends(definition, type(twin.node)):
                sends = FIFO.normalize(sends, across_receivers=True)
            # The order of a dict's keys follows that of the loop, and runs vary it as they do that.
            node = freeze(twin.node, definition.references, unordered=True, lenient=True)
            return node.digest, identity(sends), repr(sorted(effects.timers.items()))
        except RoamcheckError:
            raise
        except Exception as error:
            return type(error).__name__
        finally:
            self.probed_order = None
            twin.rewind(point, call)

    def require_no_doubt(self) -> None:
        doubt = self.doubt
        self.doubt = None
        if self.guards.undo_cached_changes():
            doubt = "a node changes the result of a cached function"
        if doubt is not None:
            raise NeedsGuards(doubt)


def audit(nodes: Iterable[Any]) -> None:
    """Raise Unrepeatable unless each watched node is a function of its inputs alone."""
    for state in nodes:
        watch = type(state) is LiveState and state.live.definition.guards.live_call
        if isinstance(watch, CallWatch) and not watch.is_cleared:
            state.restore()
            form = state.live.form()
            state.rebuild()
            if state.live.form() != form:
                raise Unrepeatable
