"""List and replace the counters in a state, so that the search can normalize their values.

A counter, such as a sequence number, is a symbolic `Number`. It is identified by a tuple, its
*point* (see `nodes/counters/__init__.py`).

A mutable node is stored in a frozen form, which refers to each Number by name. To renumber the
node, those names are bound to the new Numbers, and the object is thawed and frozen
again. Freezing also normalizes the order of its sets and dicts.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from roamcheck.model.classes.merging import MergedSnapshot, keep_order
from roamcheck.model.classes.packets import FrozenPacket
from roamcheck.model.classes.table import REWRITE, Derivation, LocalState, LocalStateTable
from roamcheck.model.interface import SlotSpec
from roamcheck.nodes.counters.number import BY_SYMBOL, Number, Point, moved_to, point_of
from roamcheck.nodes.counters.rewriting import Rewriter
from roamcheck.nodes.counting import COUNTING
from roamcheck.nodes.interface import NodeState
from roamcheck.nodes.objects.forms import REFERENCE, Form, subterms
from roamcheck.nodes.objects.freezing import freeze
from roamcheck.nodes.objects.references import References
from roamcheck.nodes.objects.thawing import thaw
from roamcheck.nodes.outcomes import HandlerCall

Moves = dict[str, Number]  # maps the name (symbol) of each old Number to its replacement


def numbers_in(value: Any) -> tuple[Point, ...]:
    """Return the distinct points of the counters in a value, sorted."""
    points = set()

    def collect(number: Number) -> Number:
        points.add(point_of(number))
        return number

    SlotRewriter(collect).rewrite(value)
    return tuple(sorted(points))


def renumbered(value: Any, mapping: Mapping[Point, Point], spec: SlotSpec | None = None) -> Any:
    """Return `value` with each counter's point replaced as in `mapping`. May raise RebuildModel."""

    def change(number: Number) -> Number:
        point = point_of(number)
        return moved_to(number, mapping.get(point, point))

    new = SlotRewriter(change).rewrite(value)
    return new if spec is None or new is value else sorted_in(new, spec)


def sorted_in(value: Any, spec: SlotSpec) -> Any:
    """Re-sort `value` if it is an unordered channel, by appending nothing to it, and return it."""
    return spec.append(value, ()) if type(value) is tuple and len(value) > 1 else value


def symbols_of(holder: LocalState | FrozenPacket) -> list[str]:
    if holder.symbols is None:
        names = (term[1] for term in subterms(holder.form) if term[0] == REFERENCE)
        holder.symbols = sorted(filter(BY_SYMBOL.__contains__, names))
    return holder.symbols


class SlotRewriter(Rewriter):
    def rewrite_object(self, value: Any) -> Any:
        # Most values are a NodeState, where only `node` can hold a counter.
        if type(value) is not NodeState:
            return super().rewrite_object(value)
        node = self.rewrite(value.node)
        return (
            value if node is value.node else NodeState(node, value.links, value.up).at(value.time)
        )

    def rewrite_frozen(self, value: Any) -> Any:
        is_packet = type(value) is FrozenPacket
        moves = {}
        for symbol in symbols_of(value if is_packet else value.variants[0]):
            if (new := self.change(BY_SYMBOL[symbol])) is not BY_SYMBOL[symbol]:
                moves[symbol] = new
        if not moves:
            return value
        if is_packet:
            return packet_of(thaw_with(value.form, value.references, moves), value.references)
        return moved_snapshot(value, moves)


def packet_of(message: object, references: References) -> FrozenPacket:
    return FrozenPacket(freeze(message, references, copies_containers=True).form, references)


def thaw_with(form: Form, references: References, moves: Moves) -> Any:
    try:
        references.objects.update(moves)
        return thaw(form, references)
    finally:
        for symbol in moves:
            references.objects[symbol] = BY_SYMBOL[symbol]


def moved_snapshot(old: MergedSnapshot, moves: Moves) -> MergedSnapshot:
    """Return the snapshot of a node with its counters replaced as in `moves`.

    A snapshot has one variant for each order of the node's dict entries. All variants are
    renumbered, including those that the search finds later.
    """
    merger = old.merger
    first = old.variants[0]
    new = merger.snapshot(moved_state(merger.table, first, moves))
    if old.has_failed:
        return new.failed
    if old.is_merged and new not in old.watchers:
        done = 1

        def move_variants() -> None:
            nonlocal done
            while done < len(old.variants):
                if merger.snapshot(moved_state(merger.table, old.variants[done], moves)) is not new:
                    keep_order(first)
                done += 1

        move_variants()
        old.watchers[new] = move_variants
    merger.discharge()
    return new


def moved_state(table: LocalStateTable, old: LocalState, moves: Moves) -> LocalState:
    rewriter = partial(Rewriter, lambda number: moves.get(number._symbol, number))
    if old.is_thawable:
        node = thaw_with(old.form, old.definition.references, moves)
        return table.intern(old.definition, node, old.timers, derivation(old, rewriter))
    new = rewritten_state(table, old, rewriter)
    moved = (moves.get(symbol, BY_SYMBOL[symbol]) for symbol in symbols_of(old))
    expected = [number._symbol for number in moved if type(number) is Number]
    if symbols_of(new) != sorted(expected) and (ledger := COUNTING.value) is not None:
        ledger.refuse("keeps a counter in a generator or a closure", place=old.kind.__name__)
    return new


def rewritten_state(
    table: LocalStateTable, old: LocalState, rewriter: Callable[..., Rewriter]
) -> LocalState:
    """Return the state that results from applying `rewriter` to the restored node object.

    Unlike thawing, this keeps the attributes that the frozen form omits, such as those in `ignore`.
    """
    way = derivation(old, rewriter)
    node = old.restore()
    old.repeat(node, [way])
    return table.intern(old.definition, node, old.timers, way)


def derivation(old: LocalState, rewriter: Callable[..., Rewriter]) -> Derivation:
    def rewrite(node: object) -> None:
        constants = old.definition.references.constants
        rewriter(in_place=True, ignore=old.kind.ignore, constants=constants).rewrite(node)

    return Derivation(old, HandlerCall(old.definition.name, REWRITE, (rewrite,)), ())
