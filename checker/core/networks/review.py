"""Collect what a check reports about a network besides its verdicts.

That includes warnings, the bounds that limited the search, and code that was never reached.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

from roamcheck.checker.core.system import OtherMeaning, Review
from roamcheck.checker.hooks import NetworkHooks
from roamcheck.checker.verdicts.unreached import Unreached, far_limit
from roamcheck.checker.verdicts.verdict import Exploration, Holds, Violated
from roamcheck.model.compiler.guards import NetworkGuards
from roamcheck.model.compiler.network_compiler import NetworkCompiler
from roamcheck.model.compiler.network_layout import NodeBinding
from roamcheck.model.compiler.predicates.properties import (
    ambiguous_pairs,
    default_properties,
)
from roamcheck.model.interface import Model
from roamcheck.model.network import ALL
from roamcheck.nodes.class_node import NO_EXCEPTION
from roamcheck.nodes.handler_code import HandlerFunction
from roamcheck.nodes.recording import Recorder
from roamcheck.nodes.support.records import record
from roamcheck.nodes.warning_codes import Code, CodedWarning
lazy from roamcheck.nodes.limits.gauge import executed_lines

from .buildable import BuildableNetwork
from .unreached import SearchGaps, missed_lines
from .warnings import network_warnings, unrequested_failures
lazy from .holding_warnings import untried_faults

if TYPE_CHECKING:
    from roamcheck.model.classes.lowering import Lowering
    from roamcheck.nodes.limits.gauge import Gauge

SKIPPED_ORDERS = (Code.SET_ORDER, Code.LIBRARY_SET_ORDER, Code.START_ORDER)


def may_pass(exploration: Exploration) -> bool:
    """Return whether a property holds, or else the built-in one that no handler raises."""
    kinds = {type(verdict) for verdict in exploration.verdicts.values()}
    return Holds in kinds or (exploration.complete and Violated not in kinds)


@record(frozen=True)
class NetworkReview(Review):
    """The source of a network's warnings and coverage after a search.

    Its fields are copied from the `NetworkBuilder`.
    """

    system: BuildableNetwork
    compiler: NetworkCompiler | None
    lowering: Lowering | None
    guards: NetworkGuards
    recorder: Recorder | None
    gauge: Gauge | None
    handler_functions: Sequence[HandlerFunction]
    verify: Callable[[], None]

    def warnings(
        self, model: Model | None, exploration: Exploration | None
    ) -> Iterator[CodedWarning]:
        yield from self.system.param_warnings
        yield from self.system.symmetry_notes()
        if not self.system.has_drawn_graph:
            yield from NetworkHooks.of(self.system.network).graph_caveats()
        yield from self.guards.warnings()
        # Warn of failing optional properties only if the user made no selection. A selection of
        # exactly the default properties is ignored, since a search over all small graphs makes it
        # automatically.
        selected = set(self.system.selected) - {NO_EXCEPTION}
        if not self.system.selected or selected == set(default_properties(self.system.network)):
            yield from unrequested_failures(self.system.network, self.guards.texts)
        yield from network_warnings(model, exploration, self.compiler, self.lowering)
        if self.compiler is not None and exploration is not None and may_pass(exploration):
            yield from untried_faults(self.compiler)

    def guard_bounds(self) -> list[str]:
        cuts = [] if self.lowering is None else sorted(self.lowering.nodes.precision.cuts)
        most = self.system.network.concurrent_moves
        return cuts if most == ALL else [f"concurrent_moves={most}", *cuts]

    def runtime_warnings(self) -> Iterator[CodedWarning]:
        self.verify()
        class_guards = [] if self.lowering is None else [self.lowering.nodes.guards]
        for guards in (*class_guards, *self.guards.in_use()):
            yield from guards.runtime_warnings()

    def other_meanings(self) -> Iterator[OtherMeaning]:
        for name, old, new in ambiguous_pairs(self.compiler) if self.compiler else ():
            yield OtherMeaning(
                name,
                system=replace(self.system, pairing=NodeBinding.SAME, selected=(name,)),
                condition=f"{old!r} and {new!r} were one node instead of two",
                advice="to mean one, use one name; to mean two, give the response both",
            )

    def has_skipped_orders(self) -> bool:
        warnings = [*self.guards.warnings()]
        if self.compiler is not None:
            warnings += self.compiler.handler_warnings()
        if self.lowering is not None:
            warnings += self.lowering.own_warnings()
        return any(warning.code in SKIPPED_ORDERS for warning in warnings)

    def unreached(self, model: Model, exploration: Exploration) -> Iterator[Unreached]:
        if self.recorder is None or self.compiler is None:
            return
        self.verify()
        symmetric = () if self.system.symmetry_obstacle else self.system.network.symmetric
        gaps = SearchGaps(self.compiler, model, exploration, symmetric)
        yield from gaps.handlers()
        yield from gaps.faults()
        if self.gauge is not None:
            executed = executed_lines(self.handler_functions, self.recorder)
            yield from map(far_limit, self.gauge.far(executed))
        hooks = NetworkHooks.of(self.system.network)
        shown = (f for f in self.handler_functions if not hooks.hides_file(f.code.co_filename))
        yield from missed_lines(shown, self.recorder)
