"""Check that a property of the whole network, `net`, does not depend on the order of dict keys.

Two routers with six variants each make 36 combinations, and the property must give the same answer
on all of them.

More variants may be found after the search has moved on. So each `Evaluation` keeps the slots that
it read, and can be repeated.

Some combinations may occur in no execution. So a differing answer or an exception is never
reported. The model is rebuilt without merging instead, which is always correct.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable
from functools import cache
from itertools import product
from math import prod
from typing import Any, NamedTuple, NoReturn

from roamcheck.nodes.analysis.field_reads import fields_behind, node_reads
from roamcheck.nodes.errors import RebuildModel
from roamcheck.nodes.interface import NodeState
from roamcheck.nodes.moments import TIMES
from roamcheck.nodes.values.identity import identity

from .merging import MergedSnapshot, keep_order
from .table import LocalState
from .views import ObjectProperty, VariantPool

# The budget of property calls: FREE_CALLS, which take a few seconds, plus CALLS_PER_EVALUATION for
# each evaluation. Beyond it, merging is given up, since combinations can explode. Ten replicas that
# copy their leader's order of three keys have 6**10 combinations, of which only 6 occur.
FREE_CALLS = 100_000
CALLS_PER_EVALUATION = 16
MAX_EVALUATIONS = 300_000  # bounds the memory, since every evaluation must be kept


class ReadSlots(dict[int, Any]):
    """A view of a state that records which slots have been read, with their values."""

    def __init__(self, state: Any) -> None:
        self.state = state

    def __missing__(self, slot: int) -> Any:
        value = self[slot] = self.state[slot]
        return value


class VariantSlot(NamedTuple):
    """A node as a property sees it in `net`: one exact state, its links, and whether it is up."""

    node: LocalState
    links: frozenset[str]
    up: bool


class NetProperty:
    """A property that takes `net`, with its other parameters bound to particular nodes."""

    def __init__(self, prop: ObjectProperty, arguments: dict[str, Any]) -> None:
        self.prop = prop
        self.views = prop.views
        self.compiler = arguments["net"].compiler
        self.make_net = arguments["net"].from_state
        initial = (node for nodes in self.compiler.initial_nodes for node in nodes.values())
        self.has_merged_nodes = any(map(is_merged, initial))
        # Find the node attributes that the property reads. The engines memoize the property by the
        # same attributes, so both group snapshots into the same `VariantPool`s.
        reads = node_reads(prop.function, [name for name in arguments if name != TIMES])
        self.fields = cache(lambda kind: None if reads is None else fields_behind(reads, kind))
        self.watched: set[Hashable] = set()  # a key for each evaluation
        self.calls_left = FREE_CALLS

    def __call__(self, arguments: dict[str, Any]) -> bool | str:
        """Return the property's result, on which all variants agree. May request a rebuild."""
        if not self.has_merged_nodes:
            return self.call(arguments, arguments["net"], {})
        named = {name: node for name, node in arguments.items() if name != "net"}
        slots = ReadSlots(arguments["net"].values)
        try:
            result = self.call(named, self.make_net(self.compiler, slots), {})
        except RebuildModel, MemoryError:
            raise
        except Exception:
            # Do not report the exception if dict order may matter: these variants may never occur
            # together, and others may not raise.
            if nodes := self.nodes_with_order(named, slots):
                keep_orders(nodes)
            raise
        if nodes := self.nodes_with_order(named, slots):
            self.watch(Evaluation(self, named, dict(slots), nodes, holds=result is True))
        return result

    def call(self, named: dict[str, Any], net: Any, chosen: dict[str, LocalState]) -> bool | str:
        """Call the property once, with each node's `chosen` variant, or else with its first."""
        states = {**named, "net": net}
        for name, node in named.items():
            if type(node) is MergedSnapshot:
                states[name] = chosen.get(node.name, node.variants[0])
        self.views.has_shown_nodes = False
        return self.views.call(self.prop, states)

    def nodes_with_order(self, named: dict[str, Any], slots: ReadSlots) -> list[MergedSnapshot]:
        """Return the merged nodes whose dict order the latest call may have seen."""
        nodes = [*named.values()]
        if self.views.has_shown_nodes:
            nodes += [value.node for value in slots.values() if isinstance(value, NodeState)]
        return [
            node
            for node in {node.name: node for node in nodes if is_merged(node)}.values()
            if self.views.projection(node.variants[0], self.fields(node.kind)).has_order
        ]

    def watch(self, evaluation: Evaluation) -> None:
        """Repeat an evaluation for the other variants, now and whenever one is found."""
        parts = (*evaluation.named.values(), *evaluation.slots.values())
        key = (*evaluation.slots, *map(self.key, parts))
        if key in self.watched:
            return
        if len(self.watched) >= MAX_EVALUATIONS:
            keep_orders(evaluation.nodes)
        self.calls_left += CALLS_PER_EVALUATION
        evaluation()
        for source in evaluation.sources:
            source.watchers[evaluation] = evaluation
        self.watched.add(key)

    def key(self, value: Any) -> Hashable:
        """Return a cache key for an argument or a slot's value. Unread node attributes are
        ignored.
        """
        if type(value) is MergedSnapshot:
            return self.views.projected_key(value, self.fields(value.kind))
        if isinstance(value, NodeState):
            return self.key(value.node), value.links, value.up
        return identity(value)


class Evaluation:
    """One call of a property on the first variants of `nodes`, kept for later comparison.

    Every other combination of their variants must give the same answer.
    """

    __slots__ = ("has_read_nodes", "holds", "named", "nodes", "prop", "slots", "sources", "tried")

    def __init__(
        self,
        prop: NetProperty,
        named: dict[str, Any],
        slots: dict[int, Any],
        nodes: list[MergedSnapshot],
        holds: bool,
    ) -> None:
        self.prop = prop
        self.named = named
        self.slots = slots
        self.nodes = nodes
        self.holds = holds
        views = prop.views
        # Save whether the property read `net.nodes` now: `views.pool` may call properties again,
        # and so overwrite the flag.
        self.has_read_nodes = views.has_shown_nodes
        self.sources = [views.pool(node, prop.fields(node.kind)) or node for node in nodes]
        # For each node, the variants tried so far. Every combination of them has been tried.
        self.tried: list[tuple[LocalState, ...]] = [(node.variants[0],) for node in nodes]

    def __call__(self) -> None:
        """Call the property on each untried combination of variants. May request a rebuild."""
        for index in range(len(self.nodes)):
            if not (new := self.new_variants(index)):
                continue
            options = [*self.tried[:index], new, *self.tried[index + 1 :]]
            self.prop.calls_left -= prod(map(len, options))
            if self.prop.calls_left < 0 or not all(map(self.agrees, product(*options))):
                keep_orders(self.nodes)
            self.tried[index] += new

    def new_variants(self, index: int) -> tuple[LocalState, ...]:
        """Return the variants of node `index` that still need to be tried.

        Variants count as the same if they agree in the attributes that the property reads.
        """
        source = self.sources[index]
        if len(source.variants) == 1:
            return ()
        fields = self.prop.fields(self.nodes[index].kind)
        project = self.prop.views.projection
        variants = source.variants.values() if isinstance(source, VariantPool) else source.variants
        new = {project(state, fields).key: state for state in variants}
        for state in self.tried[index]:
            new.pop(project(state, fields).key, None)
        return tuple(new.values())

    def agrees(self, variants: tuple[LocalState, ...]) -> bool:
        """Return whether the property gives the same answer on `variants` as in the first call.

        Reading an extra slot counts as disagreeing. The search reuses the answer wherever the slots
        of the first call have the same values.
        """
        prop = self.prop
        chosen = {state.definition.name: state for state in variants}
        slots = dict(self.slots)
        for name, state in chosen.items():
            if (slot := prop.compiler.slot[name]) in slots:
                slots[slot] = VariantSlot(state, slots[slot].links, slots[slot].up)
        try:
            result = prop.call(self.named, prop.make_net(prop.compiler, slots), chosen)
        except RebuildModel, MemoryError:
            raise
        except Exception:  # includes the KeyError from reading a slot that was not kept
            return False
        if prop.views.has_shown_nodes and not self.has_read_nodes:
            return False
        return (result is True) == self.holds


def is_merged(node: Any) -> bool:
    return type(node) is MergedSnapshot and node.is_merged


def keep_orders(nodes: Iterable[MergedSnapshot]) -> NoReturn:
    keep_order(*(node.variants[0] for node in nodes))
