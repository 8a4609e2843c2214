"""Build the symbolic model: a copy in which unbounded counters have finitely many states.

Each counter is a `Number` that is renumbered after every step. A `Ledger` says how much detail is
kept, and records when the user's code needs more.

The exact value of a counter is forgotten. A `Point` stores what is still known, such as a lower
bound.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator, Mapping
from dataclasses import replace
from functools import partial
from typing import Any

from roamcheck.checker.core.networks.buildable import BuildableNetwork
from roamcheck.checker.core.networks.builder import NetworkBuilder
from roamcheck.checker.core.system import OtherMeaning, Review
from roamcheck.checker.engines.normal_form import NormalForm, Renumbering
from roamcheck.checker.verdicts.unreached import Unreached
from roamcheck.checker.verdicts.verdict import Exploration
from roamcheck.model.compiler.faults.base import node_classes
from roamcheck.model.counters.marking import marked_network
from roamcheck.model.counters.renumbering import numbers_in, renumbered
from roamcheck.model.interface import Layout, Model, Slot, StepContext
from roamcheck.model.network import Network
from roamcheck.nodes.counters.forms import normal_forms
from roamcheck.nodes.counters.ledger import Ledger, counting
from roamcheck.nodes.counters.number import Point
from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.warning_codes import CodedWarning


class Inexact(Exception):
    """An operation on a counter had no certain answer, so the symbolic states mean nothing."""


class SymbolicModel(Review):
    """The symbolic copy of the model that `original` builds, for one `Ledger`.

    The symbolic model runs the handlers, so it also supplies the warnings about them (a `Review`).
    A new ledger needs a new symbolic model, because a memoized call would not report again what
    detail it needs.
    """

    model: Model

    def __init__(self, original: NetworkBuilder, ledger: Ledger) -> None:
        self.original = original
        self.ledger = ledger
        with counting(ledger):
            self.network = network_with_numbers(original.system)
        builder = replace(original.system, network=self.network).builder()
        assert isinstance(builder, NetworkBuilder)
        builder.recorder = original.recorder
        builder.handler_functions = original.handler_functions
        self.builder = builder
        # The real model's layout at the last `follow`. A rebuild that only adds steps keeps it.
        self.followed: Layout | None = None
        self.shares_fairness = False  # whether any step's key for fairness contained a counter
        renumbering = Renumbering(
            numbers=lambda slot, value: numbers_in(value),
            forms=lambda points: normal_forms(points, ledger),
            renumbered=self.renumbered,
            on_return=self.tell_apart,
            verify=self.require_exact,
        )
        self.form = NormalForm(renumbering=renumbering)

    def follow(self, real: Model) -> None:
        """Build the symbolic copy of `real`. Both then have the same steps at the same indices."""
        if real.layout is not self.followed:
            self.builder.discard_model()
            self.followed = real.layout
        self.builder.system = replace(self.original.system, network=self.network)
        with counting(self.ledger):
            model, _ = self.builder.build()
        if [*map(str, model.steps)] != [*map(str, real.steps)]:
            raise ModelError("the network does not start as it does with ints")
        steps = [
            replace(step, fairness_class=partial(self.fairness_class, step.fairness_class))
            if step.fairness_class is not None
            else step
            for step in model.steps
        ]
        for index, step in enumerate(steps):
            if step.strong_class is not None:
                steps[index] = replace(
                    step, strong_class=partial(without_counters, step.strong_class)
                )
        self.model = replace(model, steps=tuple(steps))

    def renumbered(self, slot: Slot, value: Any, mapping: Mapping[Point, Point]) -> Any:
        return renumbered(value, mapping, self.model.layout.slots[slot])

    def fairness_class(self, of: Callable[[StepContext], Hashable], inputs: StepContext) -> Any:
        """Return the key that identifies a step for fairness, with counters replaced by their
        ranks.

        For example, 7 and 9 become 0 and 1. Renumbering must not change the key. Otherwise a
        message could wait under one key and arrive under another, and a fair cycle would look
        unfair.
        """
        key = of(inputs)
        if not (points := numbers_in(key)):
            return key
        self.shares_fairness = True
        return renumbered(key, {point: (point[0], 0, rank) for rank, point in enumerate(points)})

    def tell_apart(self, old: frozenset[Point], new: frozenset[Point]) -> None:
        """Request more detail if it is unclear whether a step has changed any real counter.

        That decides whether a state is quiescent. For example, `x = y + 1` may or may not change x
        if we know only that x is at least y + 1.
        """
        if all(may_equal(p, new) for p in old) and all(may_equal(p, old) for p in new):
            self.ledger.need_gap(1)

    def require_exact(self) -> None:
        if not self.ledger.is_exact:
            raise Inexact

    def warnings(
        self, model: Model | None, exploration: Exploration | None
    ) -> Iterator[CodedWarning]:
        with counting(self.ledger):
            return iter([*self.builder.review().warnings(model and self.model, exploration)])

    def unreached(self, model: Model, exploration: Exploration) -> Iterator[Unreached]:
        with counting(self.ledger):
            return iter([*self.builder.review().unreached(self.model, exploration)])

    def guard_bounds(self) -> list[str]:
        return self.builder.review().guard_bounds()

    def has_skipped_orders(self) -> bool:
        return self.original.own_review().has_skipped_orders()

    def runtime_warnings(self) -> Iterator[CodedWarning]:
        return self.original.own_review().runtime_warnings()

    def other_meanings(self) -> Iterator[OtherMeaning]:
        return self.original.own_review().other_meanings()


def may_equal(point: Point, others: frozenset[Point]) -> bool:
    """Return whether the real value of `point` may equal that of any point in `others`.

    A point is (family, tier, lower bound), and only points of one family are compared. The real
    value is the bound plus an unknown excess. A higher tier has at least as much excess, so it may
    make up for a smaller bound.
    """
    family, tier, least = point
    return any(
        least == its_least or (tier - its_tier) * (least - its_least) < 0
        for its_family, its_tier, its_least in others
        if its_family == family
    )


def network_with_numbers(system: BuildableNetwork) -> Network:
    """Return the network, built again if its function has called `counter` itself."""
    if system.remake is None:
        return marked_network(system.network)
    fresh = system.remake()
    # If the function defines node classes, they are new too. Then take the whole new network, since
    # the old properties refer to the old classes.
    if [*node_classes(fresh)] != [*node_classes(system.network)]:
        return marked_network(fresh)
    return marked_network(replace(system.network, nodes=fresh.nodes))


def without_counters(of: Callable[[StepContext], Hashable], inputs: StepContext) -> Hashable:
    """Return a step's strong class, or None if the class contains a counter.

    A message whose counter keeps growing looks the same each time, once it is renumbered. But no
    real message then recurs, so strong fairness promises nothing.
    """
    key = of(inputs)
    return None if numbers_in(key) else key
