"""Evaluate a user's property in a random run, repeating only calls whose inputs have changed.

A parameter such as `a: Peer` *ranges* over all nodes of that class, and the property is called for
each choice of nodes. A call *flags* a violation, or a goal that is reached.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from functools import partial
from itertools import product
from typing import Any

from roamcheck.checker.families.findings import Failure
from roamcheck.checker.hunts.networks.sparse.layout import GuardedLayout, SparseLayout
from roamcheck.checker.hunts.networks.sparse.slots import SparseState
from roamcheck.model.compiler.predicates.lazy_net import LazyNet
from roamcheck.model.compiler.predicates.projections import PropertyReads
from roamcheck.model.compiler.predicates.properties import (
    PropertyCaller,
    PropertyFunction,
    class_parameters,
    guarded_call,
    has_repeats,
    times_of,
)
from roamcheck.model.interface import PropertyKind
from roamcheck.nodes.learned import RebuildWith
from roamcheck.nodes.moments import TIMES
from roamcheck.nodes.snapshot import PropertyCall, node_class
from roamcheck.nodes.violation import Violation

from .lending import Borrower
from .property_orders import PropertyOrders

# A part of the state that a property may read: a node's name, or a tuple such as `("links",)`.
Part = str | tuple[str]
Chosen = tuple[str, ...]  # a node for each parameter that ranges over a class
IN_FLIGHT = ("in_flight",)
TOPOLOGY = frozenset({("links",), ("down",), ("blocked",)})


class SlotView:
    """Adapts a run's state for `LazyNet`, which looks up nodes by position and channels by name."""

    def __init__(self, names: list[str], state: SparseState) -> None:
        self.names = names
        self.state = state

    def __getitem__(self, slot: Any) -> Any:
        return self.state[self.names[slot] if type(slot) is int else slot]


class NotedNet(LazyNet):
    """A property's `net` argument, which records in `reads` the parts that are read."""

    __slots__ = ("reads",)
    reads: set[Part]

    def __getattr__(self, name: str) -> Any:
        self.reads.update(self.compiler.nodes if name == "nodes" else [(name,)])
        return super().__getattr__(name)


class RunProperty:
    """A property that a run checks. `terminates` has no function, so it needs no subclass."""

    def __init__(self, name: str, kind: PropertyKind | None) -> None:
        self.name = name
        self.kind = kind

    @property
    def matches_nodes(self) -> bool:
        return True

    def failure(self) -> Failure:
        """Return a failure with only the property's name. Its replay supplies the message."""
        return Failure(self.name, Violation(self.name))


class WatchedProperty(RunProperty):
    """A property function that is evaluated during one run. `kind` is None for the constraint.

    A goal is *flagged* where it holds, and any other function where it does not.
    """

    def __init__(
        self, layout: SparseLayout, name: str, kind: PropertyKind | None, analysis: PropertyReads
    ) -> None:
        super().__init__(name, kind)
        self.layout = layout
        self.analysis = analysis
        self.func: PropertyFunction = analysis.func
        self.names = [*layout.nodes]
        self.classes = dict(class_parameters(layout, self.func))
        # By parameter, the nodes that it ranges over.
        self.ranging = {
            parameter: dict.fromkeys(
                name
                for name, node in layout.nodes.items()
                if layout.merger or issubclass(node_class(node), annotation)
            )
            for parameter, annotation in self.classes.items()
        }
        self.ranged = {name for names in self.ranging.values() for name in names}
        self.has_fitted = not layout.merger
        self.reads_clock = False  # if so, its result may change although no node does
        self.takes_net = "net" in analysis.parameters
        self.orders = PropertyOrders(layout.choice_source.rng)
        self.named = {p: p for p in analysis.parameters if p not in self.ranging}
        self.is_guarded = not layout.trusts_properties
        self.borrower = Borrower(layout.objects, analysis, needs_copies=self.is_guarded)
        self.plain_call = PropertyCaller(layout, self.func, kind).call
        # Calls with purity checks, by chosen nodes.
        self.calls: dict[tuple[str, ...], PropertyCall] = {}
        # The parts of the state that the function has read, besides the nodes in `ranging`. None if
        # unknown.
        self.reads: set[Part] | None = None
        self.reading: set[Part] | None = None  # the parts that `results` has read so far
        self.witness: set[Part] | None = None  # the parts that the latest flagged call depends on

    @property
    def is_costly(self) -> bool:
        """Whether checking the property after a step takes longer in a larger network."""
        return self.takes_net or len(self.ranging) > 1

    @property
    def matches_nodes(self) -> bool:
        return self.has_fitted and not all(map(has_repeats, product(*self.ranging.values())))

    def flag(self, state: SparseState, changed: Collection[Part] | None = None) -> Failure | None:
        """Return a Failure if the function is flagged in `state`, and otherwise None.

        `changed` has the parts that changed since the last unflagged call. None means all parts.
        """
        reads = self.reads
        if (
            changed
            and reads is not None
            and reads.isdisjoint(changed)
            and self.ranged.isdisjoint(changed)
        ):
            return None
        is_goal = self.kind is PropertyKind.REACHABILITY
        for chosen, result in self.results(state, changed):
            if (result is True) == is_goal:
                self.witness = None if self.reading is None else {*self.reading, *chosen}
                return self.failure()
        return None

    def results(
        self,
        state: SparseState,
        changed: Collection[Part] | None,
        is_wanted: Callable[[Chosen], bool] | None = None,
    ) -> Iterator[tuple[Chosen, bool | str]]:
        """Call the function wherever `changed` may affect it, and yield (chosen nodes, result).

        Choices of nodes that `is_wanted` rejects are skipped.
        If the caller stops iterating early, the next use of this method repeats all calls.
        """
        reads = self.reads
        if changed is None or reads is None or not reads.isdisjoint(changed):
            reads = {*self.named}
            choices: Any = product(*self.ranging.values())
        elif self.ranging:
            choices = self.choices_with(changed)
        else:
            return
        self.reads = None
        is_noted = not isinstance(self.layout, GuardedLayout) and self.analysis.identity is None
        self.reading = reads if is_noted or not self.takes_net else None
        for chosen in choices if is_wanted is None else filter(is_wanted, choices):
            if len(chosen) > 1 and has_repeats(chosen):
                continue
            if not self.layout.merger or self.fits(state, chosen):
                inputs = state, chosen, reads if is_noted else None
                if self.is_guarded:
                    yield chosen, self.evaluate_lent(*inputs)
                else:
                    yield chosen, self.orders.result(self.evaluate_lent, *inputs)
            elif self.kind is PropertyKind.LEADS_TO:
                yield chosen, False
        self.reads = self.reading

    def evaluate_lent(
        self, state: SparseState, chosen: Chosen, reads: set[Part] | None
    ) -> bool | str:
        with self.borrower:
            return self.evaluate(state, chosen, reads)

    def fits(self, state: SparseState, chosen: Chosen) -> bool:
        """Return whether the chosen nodes have the annotated classes, now or at the start."""
        for nodes in map(self.layout.nodes.get, chosen), (state[name].node for name in chosen):
            if all(map(issubclass, map(node_class, nodes), self.classes.values())):
                self.has_fitted = True
                return True
        return False

    def stays_flagged(self, changed: Collection[Part]) -> bool:
        return self.witness is not None and self.witness.isdisjoint(changed)

    def choices_with(self, changed: Collection[Part]) -> Iterator[tuple[Any, ...]]:
        """Yield each choice of nodes for the parameters in which at least one node has changed."""
        options = [*self.ranging.values()]
        for position, candidates in enumerate(options):
            # Sorted, so that every process finds the same violation first.
            touched = sorted(filter(candidates.__contains__, changed))
            yield from product(*options[:position], touched, *options[position + 1 :])

    def evaluate(
        self, state: SparseState, chosen: tuple[str, ...], reads: set[Part] | None
    ) -> bool | str:
        layout = self.layout
        bindings = self.named | dict(zip(self.ranging, chosen, strict=True))
        arguments = {}
        for parameter, name in bindings.items():
            if parameter == "net":
                arguments["net"] = self.net(state, reads)
            else:
                arguments[parameter] = self.borrower.argument(state[name].node)
        call: PropertyCall = self.plain_call
        if self.is_guarded:
            if chosen not in self.calls:
                self.calls[chosen] = guarded_call(layout, self.analysis, bindings, self.kind)
            call = self.calls[chosen]
        elif self.analysis.identity is not None:
            call = partial(self.analysis.identity.call_on_copies, call, bindings)
        if not self.reads_clock:
            try:
                return call(arguments)
            except RebuildWith as request:
                if not request.learned.clock_readers:
                    raise
                layout.learned |= request.learned
                self.reads_clock = True
        return call({**arguments, TIMES: times_of(layout, bindings.values(), state.__getitem__)})

    def net(self, state: SparseState, reads: set[Part] | None) -> Any:
        layout = self.layout
        layout.shown = state
        values: Any = SlotView(self.names, state)
        if reads is None:
            return LazyNet.from_state(layout, values)
        net = NotedNet.from_state(layout, values)
        object.__setattr__(net, "reads", reads)
        return net
